#pragma once

#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <span>
#include <unordered_map>
#include <unordered_set>

#include "brick/base/config/quota_table.h"
#include "brick/store/disk/calls/fair_shared_mutex.h"
#include "brick/store/tables/inode_set.h"
#include "brick/store/tables/label_audit.h"
#include "brick/store/tables/quota_nesting.h"
#include "brick/store/tables/recent_renames.h"
#include "brick/store/tables/request_epochs.h"
#include "brick/wire/quota_peers.h"

namespace voldfs::store {

// What one inode adds to the quota of its label, and to all around that.
struct QuotaCharge {
  uint32_t label = kWholeVolume;
  wire::QuotaUsage usage{};
};

// What the holes of a file count for.
enum class HoleRule : uint8_t {
  kCount,    // as data, because the volume's quotas do not nest
  kForget,   // as data once the file changes, because this file system cannot tell them
  kMeasure,  // nothing
};

// This brick's usage of each quota, those within it included, and what is still to be counted
// (docs/design/quotas.md). It does no I/O. CountedInode makes the entries, and QuotaCounter does the counting.
// Any thread.
class QuotaLedger {
 public:
  // Room that is promised to one change, until that is recorded or has failed.
  class Reservation {
   public:
    Reservation() = default;
    ~Reservation();
    Reservation(const Reservation&) = delete;
    Reservation& operator=(const Reservation&) = delete;

   private:
    friend class QuotaLedger;
    QuotaLedger* ledger_ = nullptr;
    wire::QuotaUsage usage_;
    std::vector<uint32_t> quotas_;
  };

  // A directory whose entries are to get the label `number` instead of `former`.
  struct Scan {
    Id directory;
    uint32_t number = kWholeVolume, former = kWholeVolume;
    bool is_first = false;  // of a quota that is new or removed
  };

  bool is_on() const { return is_on_; }
  bool nests() const { return hole_rule_ != HoleRule::kCount; }
  HoleRule hole_rule() const { return hole_rule_; }
  RequestEpochs& requests() { return requests_; }
  LabelAudit& audit() { return audit_; }
  RecentRenames& renames() { return renames_; }
  // Comes after all other locks of the store. A thread takes one at a time.
  FairSharedMutex& inode_lock(uint64_t inode) { return inode_locks_.at(inode % inode_locks_.size()); }
  // For HoleGuard, which takes it also while quotas are off, because a write may still run when they are turned on.
  // Comes before all other locks of the store. A thread takes one at a time.
  FairSharedMutex& write_lock(const Id& file) { return write_locks_.at(IdHash{}(file) % write_locks_.size()); }
  void set_peers(std::shared_ptr<wire::QuotaPeers> peers);
  std::shared_ptr<wire::QuotaPeers> peers() const;  // null: none yet

  // Queues a scan for each new quota, and for each removed one that lay in another. `sees_holes`: in st_blocks.
  void set_table(const QuotaTable& table, uint64_t map_version, bool sees_holes);
  uint64_t map_version() const;
  // The quota that is set on this very directory, or else kWholeVolume.
  uint32_t number_of(const Id& directory) const;
  // The label of a quota that has been removed means kWholeVolume.
  uint32_t meaning_of(uint32_t label) const;

  // Notes the quota that the parent of `inner`'s directory is in. The usage follows.
  void nest(uint32_t inner, uint32_t outer);
  bool is_within(uint32_t inner, uint32_t outer) const;  // or the same
  // The quotas that the label counts for, the innermost first.
  std::vector<uint32_t> quotas_of(uint32_t label) const;

  // In all quotas of the label but `except`. EDQUOT; for no usage, if a limit on bytes is exceeded. Near the limit it
  // asks the other bricks first. REQUIRES: `into` is unused
  Result<void> reserve(const QuotaCharge& more, Reservation& into, std::span<const uint32_t> except = {});
  wire::QuotaSpace space(uint32_t label) const;
  // Notes a change of the inode, and ends `used`. REQUIRES: inode_lock()
  void record(uint64_t inode, const QuotaCharge& before, const QuotaCharge& after, Reservation& used);

  // Answers wire::QuotaQuery::kUsage.
  wire::QuotaReport report(const Id& stream, uint64_t since, std::vector<wire::QuotaRow>& rows) const;
  // Of all quotas, by number. `outers` gets the nesting that they were added up by.
  std::vector<wire::QuotaRow> rows(QuotaNesting::Outers* outers = nullptr) const;
  // Takes the figures of the brick's earlier life. Exact ones need no recount.
  void restore(std::span<const wire::QuotaRow> rows, const QuotaNesting::Outers& outers, bool are_exact);

  // A scan of the same directory that still waits takes this one's `number` instead.
  void queue_scan(const Scan& scan);
  // The newest one. Its quota shows as counting until end_scan().
  std::optional<Scan> take_scan();
  bool is_last_scan(const Scan& scan) const;
  void end_scan(const Scan& scan);
  bool is_labelling(uint32_t number) const;
  void note_scanned() { ++scanned_; }

  // The figures may be wrong.
  void request_recount();
  // Logs that an inode could not be read or labelled, and requests a recount.
  void note_failure(Error error, std::string_view name);
  bool is_recount_due() const;
  // From now on record() also counts each inode that it meets, once. The old figures hold until end_recount().
  void begin_recount();
  uint32_t end_recount();  // returns the number of failures
  bool is_exact() const;

 private:
  struct Account {
    Quota quota;
    wire::QuotaUsage used, recounted, reserved;
    wire::QuotaUsage spent;  // since the other bricks were asked in `spent_round`
    uint64_t spent_round = 0;
    uint64_t changed = 0;  // sequence_ then
    int scans = 0;         // queued or running
    int scans_out = 0;     // likewise, of directories that have left it
  };
  enum class Fit : uint8_t { kSurely, kIfFiguresHold, kNo };

  // These REQUIRE mutex_.
  static void each_account(auto& ledger, uint32_t label, const auto& visit);
  QuotaNesting::Moved usage_mover();
  // Returns the scans that relabel what they had in other quotas.
  std::vector<Scan> close_accounts(const std::set<uint32_t>& numbers);
  std::set<uint32_t> quotas_being_scanned() const;
  Fit judge(Account& account, const wire::QuotaUsage& more) const;
  void release(Reservation& reservation);
  void push_scan(const Scan& scan);
  void count_scan(const Scan& scan, int change);

  std::atomic<bool> is_on_ = false;
  std::atomic<HoleRule> hole_rule_ = HoleRule::kCount;
  std::atomic<uint64_t> scanned_ = 0;
  RequestEpochs requests_;
  LabelAudit audit_;
  RecentRenames renames_;
  std::array<FairSharedMutex, 509> inode_locks_;  // a prime, because inode numbers come in strides
  std::array<FairSharedMutex, 509> write_locks_;

  mutable std::mutex mutex_;  // guards all below; taken under an inode's lock
  std::shared_ptr<wire::QuotaPeers> peers_;
  std::map<uint32_t, Account> accounts_;
  std::unordered_map<Id, uint32_t> numbers_;
  QuotaNesting nesting_;
  Id stream_;
  uint64_t sequence_ = 0, map_version_ = 0;
  std::vector<Scan> scans_;
  std::unordered_set<Id> waiting_;  // the directories of those that are not first scans
  bool is_scanning_ = false, is_recount_due_ = false, is_recounting_ = false;
  uint32_t failures_ = 0, former_failures_ = 0;
  InodeSet recounted_;
};

}  // namespace voldfs::store
