#pragma once

#include <cstdint>
#include <optional>

#include "brick/server/state/server_state.h"

namespace voldfs::server {

// Decides when a server that has started stops waiting for the clients of its earlier life (docs/design/sessions.md).
// A plain brick holds changes and new locks for the whole period. A primary lets each go on as soon as it is safe.
// One thread at a time.
class GracePeriod {
 public:
  // `elected_ms`: of a primary. REQUIRES: the sessions are loaded
  GracePeriod(ServerState& server, int64_t length_ms, std::optional<int64_t> elected_ms);

  // Ends what is due.
  void advance();
  // Instead, while clients cannot come back: the time since the last call does not count.
  void stand_still();

 private:
  bool is_over(int64_t now_ms) const;
  bool may_change(int64_t now_ms) const;

  ServerState& server_;
  const int64_t length_ms_;
  const std::optional<int64_t> elected_ms_;
  int64_t looked_ms_ = boottime_ms();
  int64_t serves_since_ms_ = looked_ms_;
  int64_t end_ms_ = looked_ms_ + length_ms_;
  bool lasts_ = true;
};

}  // namespace voldfs::server
