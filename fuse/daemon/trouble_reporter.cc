#include "fuse/daemon/trouble_reporter.h"

#include <netdb.h>
#include <spdlog/spdlog.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <climits>
#include <set>
#include <system_error>
#include <utility>
#include <vector>

#include "brick/base/clock.h"
#include "brick/base/status/operation_metrics.h"
#include "brick/base/text/json_input.h"
#include "brick/base/text/user_text.h"
#include "brick/client/connection.h"
#include "brick/wire/echo.h"
#include "brick/wire/mount_report.h"
#include "dht/map/brick_address.h"

namespace voldfs::fuse {
namespace {

constexpr int64_t kReportPeriodMs = 1'000;
constexpr uint32_t kReportTimeoutMs = 2'000;
constexpr size_t kReportedDirectoryMax = 256;  // The report has to fit into a small packet.

std::string own_host_name() {
  std::array<char, HOST_NAME_MAX + 1> name{};
  return ::gethostname(name.data(), HOST_NAME_MAX) == 0 ? name.data() : "";
}

// Returns an empty text for a unix socket.
std::string local_address_of(const client::Connection& connection) {
  sockaddr_storage storage{};
  auto* const address = reinterpret_cast<sockaddr*>(&storage);
  socklen_t size = sizeof storage;
  std::array<char, NI_MAXHOST> text{};
  const bool is_known = !connection.is_local() && ::getsockname(connection.fd(), address, &size) == 0 &&
                        ::getnameinfo(address, size, text.data(), text.size(), nullptr, 0, NI_NUMERICHOST) == 0;
  return is_known ? text.data() : "";
}

std::vector<client::BrickAddress> report_receivers(const dht::VolumeMap& map) {
  std::vector<client::BrickAddress> receivers;
  for (const dht::BrickEntry& brick : map.bricks) {
    if (brick.state == dht::BrickState::kGone) continue;
    const client::BrickAddress address = dht::address_of(brick);
    if (address.replicas.empty()) receivers.push_back(address);
    for (size_t i = 0; i < address.replicas.size(); ++i) receivers.push_back(address.of_replica(i));
  }
  return receivers;
}

bool send_report(status::MountReport report, const client::BrickAddress& receiver, const client::ClientOptions& options,
                 const std::stop_token& stop) {
  const auto connection = client::Connection::open(receiver, options, wire::ConnectionKind::kAsk, 0, stop);
  if (!connection || !(*connection)->has_feature(wire::kFeatureEcho)) return false;
  report.address = local_address_of(**connection);
  const std::string json = dump_json(status::written(report));
  const wire::Request request(wire::Op::kMountReport, std::as_bytes(std::span(json)));
  return (*connection)->ask_within(request, kReportTimeoutMs).has_value();
}

}  // namespace

TroubleReporter::TroubleReporter(Mount& mount, const std::string& directory, dev_t device)
    : mount_(mount),
      directory_(escape_invalid_utf8(directory.substr(0, kReportedDirectoryMax))),
      device_(device),
      receivers_(mount.volume->client_options().client.bytes.back()) {  // Many mounts spread over the bricks.
  thread_.start("trouble_report", [this] { run(); });
}

void TroubleReporter::run() {
  int64_t heard_ms = boottime_ms();  // when the cluster last knew the truth
  while (thread_.wait(kReportPeriodMs)) {
    const int64_t wait_ms = longest_wait_ms();
    const bool is_stuck = wait_ms >= kStuckMs;
    if (wait_ms_.exchange(wait_ms) < kStuckMs && is_stuck) spdlog::warn("call_stuck for_ms={}", wait_ms);
    const FailedCalls::Series failed = mount_.failed_calls.current(boottime_ms());
    const bool is_well = !is_stuck && failed.count == 0;
    if (is_well || deliver({.client = mount_.volume->client_options().client.hex(),
                            .host = own_host_name(),
                            .directory = directory_,
                            .stuck_ms = is_stuck ? wait_ms : 0,
                            .failures = failed.count,
                            .operation = failed.count != 0 ? request_name(failed.opcode) : "",
                            .error = failed.count != 0 ? std::generic_category().message(failed.error) : ""}))
      heard_ms = boottime_ms();
    mount_.has_unreported_trouble = boottime_ms() - heard_ms >= kReportPeriodMs;
  }
}

// Sampling keeps clocks out of the path of a request. The result is too low by up to one period.
int64_t TroubleReporter::longest_wait_ms() {
  const int64_t now_ms = monotonic_us() / 1000;  // It stands still while the host is suspended.
  int64_t oldest_ms = now_ms;
  const std::map<uint64_t, int64_t> before = std::exchange(first_seen_ms_, {});
  const auto waits_for_brick = [this](uint64_t ticket) { return mount_.volume->lock_waits_for_brick(ticket); };
  for (const uint64_t request : mount_.interrupts.unanswered(waits_for_brick)) {
    const auto seen = before.find(request);
    oldest_ms = std::min(oldest_ms, first_seen_ms_[request] = seen != before.end() ? seen->second : now_ms);
  }
  return now_ms - oldest_ms;
}

// If many receivers are silent, a later call goes on with those that have not been tried.
bool TroubleReporter::deliver(const status::MountReport& report) {
  std::vector<client::BrickAddress> untried = report_receivers(*mount_.volume->map());
  std::set<uint16_t> up;
  for (const dht::BrickUse& brick : mount_.volume->brick_use())
    if (brick.up) up.insert(brick.ordinal);
  client::ClientOptions options = mount_.volume->client_options();
  options.connect_timeout_ms = kReportTimeoutMs;
  const int64_t until_ms = boottime_ms() + wire::kMountReportTermMs / 2;
  while (!untried.empty() && boottime_ms() < until_ms) {
    const client::BrickAddress receiver = receivers_.take_best(untried, up);
    const bool is_taken = send_report(report, receiver, options, thread_.stop_token());
    receivers_.note(receiver, is_taken);
    if (is_taken) return true;
  }
  return false;
}

std::string TroubleReporter::prometheus(const std::string& labels) const {
  Exposition text("voldfs_mount_", labels);
  text.add("longest_wait_seconds",
           "Age of the oldest unanswered request of the kernel. Waits for a lock's holder do not count.",
           wait_ms_ / 1000);
  text.add("failures_total", "Requests of the kernel that have failed through no fault of the caller.",
           mount_.failed_calls.total());
  text.add("trouble_unreported", "Whether calls hang or fail, and no brick has taken the mount's report of that.",
           mount_.has_unreported_trouble.load());
  text.add("device", "The mount's device number, which tells it from an earlier mount on the same directory.", device_);
  return text.take();
}

}  // namespace voldfs::fuse
