#pragma once

#include <string_view>

#include "brick/base/result.h"
#include "brick/store/tables/quota_state.h"

namespace voldfs::store {

// Rebuilds the usage of all quotas while the brick keeps serving. A recount is needed whenever the figures may be
// wrong, for example after a crash, or after an inode could not be read.
//
// Between begin() and end(), every inode that is passed to QuotaLedger::record() is also added to a second set of
// figures, exactly once. It makes no difference whether the walk of QuotaCounter or a client's request reaches the
// inode first, so a rename cannot hide an inode from the walk. The old figures are enforced until end() replaces them.
//
// This is a part of QuotaLedger. Any thread may request a recount. Only the thread of QuotaCounter runs one.
class QuotaRecount {
 public:
  explicit QuotaRecount(QuotaState& state) : state_(state) {}

  // Marks the figures as possibly wrong. If a recount is running, another one is due after it.
  void request();
  // Requests a recount because the inode `name` could not be read or labeled. The first few failures are logged.
  void note_failure(Error error, std::string_view name);
  bool is_due() const;

  // Starts a recount, and discards the progress of an unfinished one.
  void begin();
  // Replaces the figures with the recounted ones. Returns the number of failures since begin().
  uint32_t end();

  // Adds an inode or its change to the running recount, if there is one. This is a step of QuotaLedger::record().
  static void count(QuotaState& state, uint64_t inode, const QuotaCharge& before, const QuotaCharge& after)
      REQUIRES(state.mutex);

 private:
  QuotaState& state_;
};

}  // namespace voldfs::store
