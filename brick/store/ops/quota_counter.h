#pragma once

#include "brick/base/background_thread.h"
#include "brick/base/disk/pacer.h"
#include "brick/base/mutex.h"
#include "brick/store/disk/state/quota_file.h"
#include "brick/store/tables/quota_ledger.h"

namespace voldfs::store {

class Disk;
class Store;

// Applies the quota settings of the volume map to the store's QuotaLedger, and does the ledger's disk work in a
// background thread. The thread runs the queued scans (QuotaScans) and the recounts (QuotaRecount) at the pace of the
// brick's Pacer, and saves the figures. It starts when quotas are first enabled.
class QuotaCounter {
 public:
  // Loads the saved figures, so create it before the first change. The background thread uses the calling thread's
  // Disk.
  explicit QuotaCounter(Store& store);

  // Applies the brick's newest volume map. Any thread may call this once the slots are recovered.
  void heed_map();
  // Call after the last change. If `is_orderly` is true, the figures are saved, so that the next run need not recount.
  void stop(bool is_orderly);

 private:
  // Lives while the thread walks.
  struct Count {
    Pacer::Job job;
    double names_met = 0, names_expected = 0;  // unless it is a recount
  };

  void take_table() REQUIRES(mutex_);
  void run();
  bool goes_on() const;
  bool is_time_to_recount() const;
  void recount();
  void scan_all_directories(Count& count);
  void label_trees();
  void run_queued_scans(Count& count);
  void scan_directory(Count& count, const Id& id, const QuotaScan* scan);
  void scan_parked(Count& count);
  void scan_entries(Count& count, int dir, const std::function<void(const std::string&)>& visit);
  void pace(Count& count);  // REQUIRES: no lock is held
  void drain_requests(Count& count);
  void save_if_due();
  void save(bool is_exact);

  Store& store_;
  QuotaLedger& ledger_;
  Disk& disk_;
  std::atomic<uint64_t> generation_ = 0;       // of the map's table and its incarnation
  std::atomic<int64_t> awaited_until_ms_ = 0;  // a command may wait for the count until then

  // While it holds this mutex, take_table() reads the volume map, looks up directories and calls the ledger, all of
  // which take their own locks.
  Mutex<LockLevel::kUnordered> mutex_;
  uint64_t maps_taken_ GUARDED_BY(mutex_) = 0;
  bool may_start_ GUARDED_BY(mutex_) = true;

  // The background thread owns the following members while it runs.
  QuotaFile file_;
  uint64_t counted_generation_ = 0;
  int64_t counted_at_s_ = 0, recount_from_ms_ = 0, audit_from_ms_ = 0, retry_ms_ = 0, save_at_ms_ = 0;
  bool is_saved_ = true;
  BackgroundThread thread_;
};

}  // namespace voldfs::store
