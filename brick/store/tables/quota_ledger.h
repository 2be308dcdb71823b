#pragma once

#include <bitset>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <span>
#include <unordered_map>

#include "brick/base/config/quota_table.h"
#include "brick/store/disk/fair_shared_mutex.h"
#include "brick/store/tables/request_epochs.h"
#include "brick/wire/quota_peers.h"

namespace voldfs::store {

// What one inode adds to the root's quota, and to that of its label.
struct QuotaCharge {
  uint32_t label = kWholeVolume;
  wire::QuotaUsage usage{};
};

// This brick's usage of each quota, and what is still to be counted (docs/design/quotas.md). It does no I/O.
// CountedInode makes the entries, and QuotaCounter does the counting. Any thread.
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
    QuotaCharge charge_;
  };

  // A directory whose entries are to get the label `number`.
  struct Scan {
    Id directory;
    uint32_t number = kWholeVolume;
    bool is_first = false;  // of a new quota
  };

  bool is_on() const { return is_on_; }
  RequestEpochs& requests() { return requests_; }
  // Comes after all other locks of the store. A thread takes one at a time.
  FairSharedMutex& inode_lock(uint64_t inode) { return inode_locks_.at(inode % inode_locks_.size()); }
  void set_peers(std::shared_ptr<wire::QuotaPeers> peers);
  std::shared_ptr<wire::QuotaPeers> peers() const;  // null: none yet

  // Queues a scan for each new quota.
  void set_table(const QuotaTable& table, uint64_t map_version);
  uint64_t map_version() const;
  // The quota that is set on this very directory, or else kWholeVolume.
  uint32_t number_of(const Id& directory) const;
  // The label of a quota that has been removed means kWholeVolume.
  uint32_t meaning_of(uint32_t label) const;

  // EDQUOT. Near the limit it asks the other bricks first. REQUIRES: `into` is unused
  Result<void> reserve(const QuotaCharge& more, Reservation& into);
  wire::QuotaSpace space(uint32_t label) const;
  // Notes a change of the inode, and ends `used`. REQUIRES: inode_lock()
  void record(uint64_t inode, const QuotaCharge& before, const QuotaCharge& after, Reservation& used);

  // Answers wire::QuotaQuery::kUsage.
  wire::QuotaReport report(const Id& stream, uint64_t since, std::vector<wire::QuotaRow>& rows) const;
  std::vector<wire::QuotaRow> rows() const;  // of all quotas, by number
  // Takes the figures of the brick's earlier life. Exact ones need no recount.
  void restore(std::span<const wire::QuotaRow> rows, bool are_exact);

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
    uint64_t changed = 0;        // sequence_ then
    uint32_t scans = 0;          // queued or running
    bool is_unfinished = false;  // an earlier life was labelling its tree, and the recount does the rest
  };
  enum class Fit : uint8_t { kSurely, kIfFiguresHold, kNo };
  static constexpr size_t kInodesPerPage = 256;

  // These REQUIRE mutex_.
  static void each_account(auto& accounts, uint32_t label, const auto& visit);
  Fit judge(Account& account, const wire::QuotaUsage& more) const;
  void release(Reservation& reservation);
  void push_scan(const Scan& scan);

  std::atomic<bool> is_on_ = false;
  std::atomic<uint64_t> scanned_ = 0;
  RequestEpochs requests_;
  std::array<FairSharedMutex, 509> inode_locks_;  // a prime, because inode numbers come in strides

  mutable std::mutex mutex_;  // guards all below; taken under an inode's lock
  std::shared_ptr<wire::QuotaPeers> peers_;
  std::map<uint32_t, Account> accounts_;
  std::unordered_map<Id, uint32_t> numbers_;
  Id stream_;
  uint64_t sequence_ = 0, map_version_ = 0;
  std::vector<Scan> scans_;
  bool is_scanning_ = false, is_recount_due_ = false, is_recounting_ = false;
  uint32_t failures_ = 0, former_failures_ = 0;
  std::unordered_map<uint64_t, std::bitset<kInodesPerPage>> recounted_;  // inodes
};

}  // namespace voldfs::store
