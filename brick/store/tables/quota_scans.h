#pragma once

#include <optional>
#include <set>

#include "brick/store/tables/quota_state.h"

namespace voldfs::store {

// The queue of directories whose entries must be relabeled. When the label of a directory changes, for example because
// a quota is set on it or because it is renamed into another quota, only the directory itself is relabeled at once.
// Its entries are queued here, and each subdirectory that is relabeled queues its own entries in turn.
//
// The queue also counts the pending scans of each quota, because the usage of a quota is incomplete until they end.
//
// This is a part of QuotaLedger, which explains labels. Any thread may queue a scan. Only the thread of QuotaCounter
// runs scans, one at a time, between take() and end().
class QuotaScans {
 public:
  explicit QuotaScans(QuotaState& state) : state_(state) {}

  // Queues a scan that is not a first scan. If such a scan of the same directory is still queued, that one gets the new
  // `number` instead. It keeps its `former`, because the entries still have that label.
  void queue(const QuotaScan& scan);
  // Removes the newest scan from the queue. The scan remains pending until end() is called.
  std::optional<QuotaScan> take();
  // Returns true if this scan is the only pending one that moves entries into its quota.
  bool is_last(const QuotaScan& scan) const;
  void end(const QuotaScan& scan);
  // Returns true if any pending scan moves entries into this quota.
  bool is_labeling(uint32_t number) const;
  // Counts one name that a scan or a recount has visited, for progress reports.
  void note_scanned() { ++state_.scanned; }

  // QuotaLedger calls the following two as steps of larger atomic operations.

  // Appends a scan without looking for another scan of the same directory.
  static void push(QuotaState& state, const QuotaScan& scan) REQUIRES(state.mutex);
  // Returns the quotas whose usage the pending scans may still change.
  static std::set<uint32_t> affected_quotas(const QuotaState& state) REQUIRES(state.mutex);

 private:
  QuotaState& state_;
};

}  // namespace voldfs::store
