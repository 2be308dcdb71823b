#pragma once

#include <algorithm>
#include <cerrno>
#include <cstdint>

#include "brick/base/clock.h"
#include "brick/base/disk/disk_health.h"
#include "brick/client/brick_client.h"

// The limits of retries, and the classes of errors that decide about them.
namespace voldfs::dht {

using client::Caller;

inline constexpr int kRetriesMax = 16;           // of replies that make the client learn something and ask again
inline constexpr int64_t kBusyMaxMs = 15'000;    // other clients are in the way: then EBUSY. Above settle_after_ms
inline constexpr uint32_t kBusyDelayMs = 1;      // before the second try; doubled for each further one
inline constexpr uint32_t kBusyDelayMaxMs = 64;  // where the doubling ends
inline constexpr uint32_t kRestartMs = 3'000;    // a brick that is down for less is restarting: none stands in for it
inline constexpr size_t kAncestorsMax = 4096;    // PATH_MAX; a longer chain of parents is a loop

// For how long an operation has been retried because other clients were in its way. Time spent waiting for a brick that
// is down does not count, so each round adds kRoundMaxMs at most. One thread.
class Patience {
 public:
  // Other clients have been in the way for too long: give up with EBUSY.
  bool is_over() { return waited_ms() >= kBusyMaxMs; }
  int64_t waited_ms() {  // since the first call
    const int64_t now = boottime_ms();
    if (asked_ms_ != 0) waited_ms_ += std::min(now - asked_ms_, kRoundMaxMs);
    asked_ms_ = now;
    return waited_ms_;
  }
  // How long to sleep before the next try; grows with each call.
  uint32_t next_delay_ms() { return std::min(kBusyDelayMs << std::min(waits_++, 16), kBusyDelayMaxMs); }

 private:
  static constexpr int64_t kRoundMaxMs = 250;
  int64_t asked_ms_ = 0, waited_ms_ = 0;
  int waits_ = 0;
};

// Sleeps before the next try. EBUSY: the patience is over. EINTR: the caller gives up.
Result<void> wait_busy(Patience& patience, const Caller& caller);

// For requests that another brick can answer, or that can be repeated later: they fail with EHOSTDOWN once the brick
// has been down for kRestartMs. A shorter outage is waited out, because a stand-in may know less than the brick had
// reported.
inline Caller unless_down(Caller caller) {
  caller.only_if_up = true;
  caller.patience_ms = kRestartMs;
  return caller;
}

// It is unknown whether the request was carried out: its reply is lost, or the brick's disk failed on the way. The
// operation must end with this error, because the result does not tell its own work from another client's.
inline bool is_unknown(const Error& error) {
  switch (error.code) {
    case wire::kUnsettled:
    case EIO:
    case EINTR:
    case EHOSTDOWN:
    case ENOTCONN: return true;
    default: return false;
  }
}

// The brick does not have what the request names.
inline bool is_gone(const Error& error) {
  return error.code == wire::kDirAbsent || error.code == wire::kDirRemoved || error.code == ENOENT;
}

}  // namespace voldfs::dht
