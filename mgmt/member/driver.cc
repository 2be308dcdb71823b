#include "mgmt/member/driver.h"

#include <spdlog/spdlog.h>
#include <unistd.h>

#include "brick/base/clock.h"
#include "mgmt/util/fault_point.h"

namespace voldfs::mgmt {

namespace {

constexpr auto kDriverPeriod = std::chrono::milliseconds(200);
constexpr int64_t kLeaderlessMs = 2'000;  // after this time without a leader, the node asks the others

}  // namespace

void Driver::start() {
  thread_.start("driver", [this] { run(); });
}

Driver::~Driver() {
  thread_.stop();
  local_.wake_waiters();
}

void Driver::run() {
  int64_t next_look_ms = boottime_ms() + kLeaderlessMs;
  for (;;) {
    local_.await_wakeup(kDriverPeriod);
    if (thread_.stop_token().stop_requested()) return;
    lifecycle_.check();
    const ConsensusStatus status = log_.status();
    if (is_joining()) fault_point("join.waiting");
    refresh_identity_files();
    repair_secret_file();
    if (recovery_.is_in_progress()) recovery_.finish();
    else if (status.leading) reconfigurer_.step(status);
    relocator_.step();
    if (is_joining()) joiner_.request_renewal();
    if (status.leader != 0) next_look_ms = boottime_ms() + kLeaderlessMs;
    if (boottime_ms() < next_look_ms) continue;
    if (!log_.is_open()) lifecycle_.reopen();
    else look_for_majority();
    next_look_ms = boottime_ms() + kLeaderlessMs;
  }
}

bool Driver::is_joining() const { return local_.identity().standing == Identity::Standing::kJoining; }

// Keeps the addresses of the peers in node.json, where they survive the loss of the log. It also repairs that file.
void Driver::refresh_identity_files() {
  const auto held = lifecycle_.try_lock();  // its holder may be writing another identity
  if (!held) return;
  if (is_joining() && log_.is_open() && log_.status().applied == 0) return;  // no member before it has the log
  const auto identity = local_.refresh_identity();
  if (!identity) return;
  if (auto written = local_.write_identity(*identity); !written)
    spdlog::warn("identity_not_saved reason=\"{}\"", written.error());
}

// Only a missing file is written again. A file that differs holds the secret for the next start of the daemons.
void Driver::repair_secret_file() {
  const std::string path = local_.secret_path();
  if (::access(path.c_str(), F_OK) == 0 || errno != ENOENT) return;
  const auto held = lifecycle_.try_lock();  // its holder may be taking another secret
  if (held && local_.write_secret(local_.secret())) spdlog::warn("secret_mended path={}", path);
}

// This node has no leader. The others may have one, have moved, or have lost their majority too.
void Driver::look_for_majority() {
  const uint64_t voter = local_.identity().voter;
  const Json majority_state = peers_.fetch_majority_state();
  if (joiner_.is_left_out(majority_state)) joiner_.leave();
  else if (majority_state.is_null()) recovery_.try_automatic();
  else if (joiner_.is_retired_standby(majority_state)) lifecycle_.renumber(voter);
  else local_.adopt_contacts(majority_state);
}

}  // namespace voldfs::mgmt
