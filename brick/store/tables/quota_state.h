#pragma once

#include <atomic>
#include <memory>
#include <unordered_map>
#include <unordered_set>
#include <vector>

#include "brick/base/mutex.h"
#include "brick/store/tables/inode_set.h"
#include "brick/store/tables/quota_accounts.h"
#include "brick/wire/quota_peers.h"

namespace voldfs::store {

// Says how the holes of a sparse file are counted.
enum class HoleRule : uint8_t {
  kCount,    // Holes count as data, because the volume's quotas do not nest (QuotaTable::nests).
  kForget,   // Holes count as data once the file changes, because the local file system does not report them in time.
  kMeasure,  // Holes do not count.
};

// A request to change the labels of a directory's entries from `former` to `number`.
struct QuotaScan {
  Id directory;
  uint32_t number = kWholeVolume, former = kWholeVolume;
  // True for the scan that starts the work for a new or removed quota. It relabels only the directory itself, which
  // in turn queues the scan of the entries.
  bool is_first = false;
};

// The data that QuotaLedger shares with its parts: QuotaTree, QuotaEnforcer, QuotaScans and QuotaRecount. No other
// class uses it.
//
// One mutex guards all of it, because several operations must be atomic across the parts. For example, a new quota gets
// its account and its first scan in one step, so that no report shows it as empty and fully counted.
struct QuotaState {
  struct Scans {
    std::vector<QuotaScan> queue;    // The newest scan is last.
    std::unordered_set<Id> waiting;  // The directories of the queued scans, except for first scans.
    bool is_running = false;

    bool is_idle() const { return queue.empty() && !is_running; }
  };
  struct Recount {
    bool is_due = false, is_running = false;
    uint32_t failures = 0;         // The failures since the latest recount started.
    uint32_t former_failures = 0;  // The failures before that. They are reported until the recount ends.
    InodeSet counted;              // The inodes that the running recount has counted.
  };

  bool nests() const { return hole_rule != HoleRule::kCount; }

  std::atomic<HoleRule> hole_rule = HoleRule::kCount;
  std::atomic<uint64_t> scanned = 0;  // The names visited by the current scans or recount, for progress reports.

  // A thread may take this mutex while it holds an inode's lock. The only lock that is taken under it is the one in
  // wire::QuotaPeers::figure().
  mutable Mutex<LockLevel::kUnordered> mutex;
  std::shared_ptr<wire::QuotaPeers> peers GUARDED_BY(mutex);
  QuotaAccounts accounts GUARDED_BY(mutex);
  std::unordered_map<Id, uint32_t> numbers GUARDED_BY(mutex);  // The number of each quota, by its directory.
  Scans scans GUARDED_BY(mutex);
  Recount recount GUARDED_BY(mutex);
};

}  // namespace voldfs::store
