#include "brick/server/state/grace_period.h"

#include <spdlog/spdlog.h>

#include <algorithm>

#include "brick/server/state/limits.h"

namespace voldfs::server {

GracePeriod::GracePeriod(ServerState& server, int64_t length_ms, std::optional<int64_t> elected_ms)
    : server_(server),
      length_ms_(length_ms),
      elected_ms_(elected_ms),
      lasts_(server.store.in_grace() && !server.sessions.all_reclaimed()) {
  if (!lasts_) server_.end_grace();
}

void GracePeriod::advance() {
  if (!lasts_) return;
  looked_ms_ = boottime_ms();
  const auto is_held_up = [](const auto& session) { return session->to_reclaim() && session->stalls.load() != 0; };
  if (std::ranges::any_of(server_.sessions.all(), is_held_up)) server_.reclaimed_ms.store(looked_ms_);
  if (is_over(looked_ms_)) {
    spdlog::info("grace_ended all_reclaimed={}", server_.sessions.all_reclaimed());
    lasts_ = false;
    return server_.end_grace();
  }
  if (!elected_ms_) return;
  if (!server_.sessions.awaits_lock_holder()) server_.holds_locks.store(false);
  if (server_.holds_changes.load() && may_change(looked_ms_)) {
    spdlog::info("changes_admitted reason=\"the grants of absent clients have ended\"");
    server_.admit_changes();
  }
}

void GracePeriod::stand_still() {
  serves_since_ms_ = boottime_ms();
  end_ms_ += serves_since_ms_ - looked_ms_;
  looked_ms_ = serves_since_ms_;
}

// Not by the clock alone: files that have no name any more go with it, and a client asks for one after the other.
bool GracePeriod::is_over(int64_t now_ms) const {
  if (server_.sessions.all_reclaimed()) return true;
  if (now_ms < end_ms_) return false;
  const bool is_quiet = now_ms - server_.reclaimed_ms.load() >= length_ms_ / kGraceQuietShare;
  return is_quiet || now_ms >= end_ms_ + (kGracesMax - 1) * length_ms_;
}

// Grants to cache run out whether or not the set serves. But a client with gathered writes must have had its chance.
bool GracePeriod::may_change(int64_t now_ms) const {
  if (!elected_ms_ || now_ms < *elected_ms_ + wire::kGrantsMsMax) return false;
  if (server_.sessions.has_writer_of_earlier_boot()) return false;
  return !server_.sessions.awaits_writer(Id{}) ||
         now_ms >= std::max(serves_since_ms_, server_.reclaimed_ms.load()) + kWriterReturnMs;
}

}  // namespace voldfs::server
