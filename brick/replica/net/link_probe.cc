#include "brick/replica/net/link_probe.h"

#include <vector>

#include "brick/base/clock.h"
#include "brick/replica/net/limits.h"

namespace voldfs::replica {
namespace {

constexpr int64_t kLinkProbeEveryMs = 1'000;
constexpr int64_t kOlderReplicaPauseMs = 600'000;
constexpr int64_t kQuickEchoMs = 20;
constexpr uint16_t kEchoKiB = 9;  // more than a jumbo frame
constexpr uint16_t kShortProbeKiB = 64, kLongProbeKiB = 1'024;

// A message's type says how many KiB the answer is to have.
Result<void> send_filler(Link& link, uint16_t kib, uint16_t answer_kib) {
  return link.send(answer_kib, {std::vector<std::byte>(size_t{kib} << 10U)});
}

Result<int64_t> exchange_ms(Link& link, uint16_t kib, uint16_t answer_kib) {
  const int64_t began_ms = boottime_ms();
  return send_filler(link, kib, answer_kib)
      .and_then([&] { return link.receive(kLinkSendMs); })
      .map([&](const Message&) { return boottime_ms() - began_ms; });
}

// It sends more only while the path looks slow.
Result<bool> is_path_fast(Link& link) {
  const auto echo_ms = exchange_ms(link, kEchoKiB, kEchoKiB);
  if (!echo_ms) return fail(echo_ms.error());
  if (*echo_ms <= kQuickEchoMs) return true;
  for (const uint16_t kib : {kShortProbeKiB, kLongProbeKiB}) {
    const int64_t limit_ms = int64_t{kib} * 1'024 / kSlowLinkBytesPerMs;
    auto took_ms = exchange_ms(link, kib, 0);
    if (took_ms && *took_ms <= limit_ms) took_ms = exchange_ms(link, 0, kib);
    if (!took_ms) return fail(took_ms.error());
    if (*took_ms <= limit_ms) return true;
  }
  return false;
}

}  // namespace

LinkProbe::LinkProbe(Dialer dial, const Id& replica) : dial_(std::move(dial)), replica_(replica) {
  thread_.start("link-probe", [this] {
    // A link that breaks says nothing about speed. The heartbeats notice an outage.
    for (int64_t pause_ms = kLinkProbeEveryMs; thread_.wait(pause_ms); is_in_doubt_ = false)
      pause_ms = probe_while_wanted() == fail(EPROTONOSUPPORT) ? kOlderReplicaPauseMs : kLinkProbeEveryMs;
    has_stopped_ = true;
  });
}

void LinkProbe::stop() {
  thread_.stop();
  const MutexLock lock(mutex_);
  if (const auto link = link_.lock()) link->shut_down();
}

Result<void> LinkProbe::probe_while_wanted() {
  if (!is_wanted_.load()) return {};
  auto dialed = dial_(replica_, LinkKind::kProbe);
  if (!dialed) return fail(dialed.error());
  const std::shared_ptr<Link> link = std::move(*dialed);
  {
    const MutexLock lock(mutex_);
    link_ = link;
  }
  for (int64_t pause_ms = 0; thread_.wait(pause_ms) && is_wanted_.load();) {
    is_in_doubt_ = true;
    const auto is_fast = is_path_fast(*link);
    if (!is_fast) return fail(is_fast.error());
    is_in_doubt_ = !*is_fast;
    pause_ms = kLinkProbeEveryMs;
  }
  return {};
}

void answer_probes(Link& link) {
  while (const auto probe = link.receive(kLinkSendMs))
    if (probe->type > kLongProbeKiB || !send_filler(link, probe->type, 0)) return;
}

}  // namespace voldfs::replica
