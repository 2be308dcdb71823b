#include "brick/replica/net/link_probe.h"

#include <cstring>
#include <vector>

#include "brick/base/clock.h"
#include "brick/replica/net/limits.h"

namespace voldfs::replica {
namespace {

constexpr int64_t kLinkProbeEveryMs = 1'000;
constexpr int64_t kOlderReplicaPauseMs = 600'000;
constexpr int64_t kAllSlowPauseMs = 60'000;
constexpr int64_t kReferenceAnswerMs = 1'000;  // This is longer than any exchange on a fast path.
constexpr int64_t kQuickEchoMs = 20;
constexpr uint16_t kEchoKiB = 9;  // This is more than a jumbo frame.
constexpr uint16_t kShortProbeKiB = 64, kLongProbeKiB = 1'024;
constexpr uint16_t kReferenceType = 0x8000;

// Sends `kib` KiB of filler. The message's type tells the peer how many KiB to send back.
Result<void> send_filler(Link& link, uint16_t kib, uint16_t answer_kib) {
  return link.send(answer_kib, {std::vector<std::byte>(size_t{kib} << 10U)});
}

Result<int64_t> exchange_ms(Link& link, uint16_t kib, uint16_t answer_kib, int64_t timeout_ms) {
  const int64_t began_ms = boottime_ms();
  return send_filler(link, kib, answer_kib).and_then([&] { return link.receive(timeout_ms); }).map([&](const Message&) {
    return boottime_ms() - began_ms;
  });
}

// Measures the rate in both directions. The long probe is sent only if the short one is too slow, which can also be
// caused by a long round-trip time.
Result<bool> has_fast_rate(Link& link, int64_t timeout_ms) {
  for (const uint16_t kib : {kShortProbeKiB, kLongProbeKiB}) {
    const int64_t limit_ms = int64_t{kib} * 1'024 / kSlowLinkBytesPerMs;
    auto took_ms = exchange_ms(link, kib, 0, timeout_ms);
    if (took_ms && *took_ms <= limit_ms) took_ms = exchange_ms(link, 0, kib, timeout_ms);
    if (!took_ms) return fail(took_ms.error());
    if (*took_ms <= limit_ms) return true;
  }
  return false;
}

// A quick echo makes the measurement unnecessary. It shows that no data is queued on the path, so even a low rate does
// no harm.
Result<bool> is_path_fast(Link& link) {
  const auto echo_ms = exchange_ms(link, kEchoKiB, kEchoKiB, kLinkSendMs);
  if (!echo_ms) return fail(echo_ms.error());
  return *echo_ms <= kQuickEchoMs ? true : has_fast_rate(link, kLinkSendMs);
}

// Returns true if the peer has a fast path to `third`. A peer whose release cannot answer this question is assumed to
// have one.
Result<bool> is_reference_fast(Link& link, const Id& third) {
  if ((link.features() & kLinkReferences) == 0) return true;
  return link.send(kReferenceType, {std::as_bytes(std::span(&third, 1))})
      .and_then([&] { return link.receive(kLinkSendMs); })
      .map([](const Message& answer) { return answer.type != 0; });
}

Result<void> answer_reference(Link& link, std::span<const std::byte> payload, const Dialer& dial) {
  Id third;
  if (payload.size() != sizeof third) return fail(EPROTO);
  std::memcpy(&third, payload.data(), sizeof third);
  const auto dialed = dial(third, LinkKind::kProbe);
  if (!dialed) return fail(dialed.error());  // This ends the link, and the primary soon asks again.
  // The echo comes first because it fits into the socket, so a path that drops large frames cannot block the send.
  const bool is_fast = exchange_ms(**dialed, kEchoKiB, kEchoKiB, kReferenceAnswerMs) &&
                       has_fast_rate(**dialed, kReferenceAnswerMs) == true;
  return link.send(is_fast ? 1 : 0, {});
}

}  // namespace

LinkProbe::LinkProbe(Dialer dial, const Id& replica) : dial_(std::move(dial)), replica_(replica) {
  thread_.start("link-probe", [this] {
    // A link that breaks says nothing about speed. The heartbeats notice an outage.
    for (int64_t pause_ms = kLinkProbeEveryMs; thread_.wait(pause_ms); seems_slow_ = false)
      pause_ms = probe_while_wanted();
    has_stopped_ = true;
  });
}

void LinkProbe::stop() {
  thread_.stop();
  const MutexLock lock(mutex_);
  if (const auto link = link_.lock()) link->shut_down();
}

void LinkProbe::compare_with(const Id& third) {
  const MutexLock lock(mutex_);
  third_ = third;
}

Id LinkProbe::third() const {
  const MutexLock lock(mutex_);
  return third_;
}

int64_t LinkProbe::probe_while_wanted() {
  if (third().is_none()) return kLinkProbeEveryMs;
  auto dialed = dial_(replica_, LinkKind::kProbe);
  if (!dialed) return dialed.error().code == EPROTONOSUPPORT ? kOlderReplicaPauseMs : kLinkProbeEveryMs;
  const std::shared_ptr<Link> link = std::move(*dialed);
  {
    const MutexLock lock(mutex_);
    link_ = link;
  }
  bool has_passed = false;
  for (int64_t pause_ms = 0; thread_.wait(pause_ms);) {
    const Id other = third();
    if (other.is_none()) break;
    const auto has_better = has_passed ? true : is_reference_fast(*link, other);
    if (has_better != true) return has_better ? kAllSlowPauseMs : kLinkProbeEveryMs;
    seems_slow_ = true;
    const auto is_fast = is_path_fast(*link);
    if (!is_fast) break;
    // After the first failure the reference is asked at once, because the whole site may have become slow.
    pause_ms = has_passed && !*is_fast ? 0 : kLinkProbeEveryMs;
    has_passed = *is_fast;
    seems_slow_ = !has_passed;
  }
  return kLinkProbeEveryMs;
}

void answer_probes(Link& link, const Dialer& dial) {
  while (const auto probe = link.receive(kLinkSendMs)) {
    if (probe->type == kReferenceType) {
      if (!answer_reference(link, probe->payload, dial)) return;
    } else if (probe->type > kLongProbeKiB || !send_filler(link, probe->type, 0)) {
      return;
    }
  }
}

}  // namespace voldfs::replica
