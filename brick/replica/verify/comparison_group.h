#pragma once

#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <utility>

#include "brick/replica/verify/comparison_responder.h"

namespace voldfs::replica {

// The primary's handle on the replicas whose copies it compares. Each method sends one request to the secondaries,
// answers the same request for the primary's own copy in the meantime, and collects the replies. All disks therefore
// work in parallel, and only digests cross the network. A ComparisonResponder answers on each replica.
//
// The replicas are numbered as in voters(), and the primary has the number 0. LinkOpener::open_group() creates a group.
// A background comparison typically calls survey(), passes the group to verify(), and records the result with mark()
// and note_swept().
//
// A secondary that runs an older release is not sent the requests that it does not know. Without kLinkRepair it only
// reads probes. A method fails with EPROTO if a reply is malformed, or with the error of the link or of the primary's
// disk. The class is not thread-safe.
class ComparisonGroup {
 public:
  // The work that the replicas need.
  struct Survey {
    SweepSchedule::Due due;     // A sweep that covers what every replica needs.
    std::set<InodeKey> marked;  // The inodes with a damage mark on any replica, except marks that need fsck.
    std::vector<Id> intact;     // The voters that need no sweep and know of no damage.
  };
  // The digests of a whole inode. `content` covers the data of a file or the entries of a directory.
  struct Digests {
    InodeKey inode;
    uint64_t attributes = 0, content = 0;
  };

  // One replica's reading of a directory, together with the digest of each entry.
  struct Listing {
    Reading reading;
    std::vector<EntryDigest> entries;
  };
  // Throttles the reads in favor of the clients. `job` throttles the primary, and each secondary uses its own pacer.
  struct Pacing {
    Pacer::Job* job = nullptr;        // If it is null, no replica is throttled.
    std::function<bool()> goes_on{};  // If it returns false during a pause, the throttling ends.
  };

  // `own` and `self` are the primary's copy and voter id. `links` contains an accepted kVerify link to each secondary.
  ComparisonGroup(const ComparedCopy& own, const Id& self, std::vector<std::shared_ptr<Link>> links);
  ~ComparisonGroup();
  ComparisonGroup(const ComparisonGroup&) = delete;
  ComparisonGroup& operator=(const ComparisonGroup&) = delete;

  const std::vector<Id>& voters() const { return voters_; }
  // Returns whether all replicas run a release that can mark damaged copies and collect evidence.
  bool supports_repair() const { return do_all_know(kLinkRepair); }
  // Returns whether all replicas run a release that stores the progress of comparisons (see Pass) and supports
  // read_names().
  bool supports_passes() const { return do_all_know(kLinkPasses); }
  ChangeLog& own_changes() const { return own_changes_; }
  // Replaces the throttling, and returns the previous setting.
  Pacing set_pacing(Pacing pacing) { return std::exchange(pacing_, std::move(pacing)); }
  // Pauses if the throttling requires it. Call it for disk reads that the primary makes outside of this class.
  void rest();
  // Turns an error from any method of this class into a message for the administrator.
  std::string explain_failure(Error error) const;

  // Makes the replicas with the number `first` or higher compute the digests of `probes`. The result has an element for
  // each probe, which lists the readings of these replicas in order. REQUIRES: There are at most kProbesMax probes.
  Result<std::vector<std::vector<Reading>>> read(std::span<const Probe> probes, size_t first = 0);
  // Reads one probe of directory entries, and returns the listing of each replica. REQUIRES: supports_passes()
  Result<std::vector<Listing>> read_names(const Probe& probe);
  // Asks each replica which sweep it needs and which inodes it has marked. Each replica also notes the time for
  // confirm().
  Result<Survey> survey();
  // Exchanges the progress of the daily sweep and the verification with every replica, so that a new primary can resume
  // them. Each replica stores `passes` unless its own position is further along, and the primary stores the furthest
  // position of all. Returns an estimate of the inodes left to sweep on the replica that has the most left.
  Result<uint64_t> exchange_passes(const Passes& passes);
  // Fills in Difference::evidence, which must already have an element for each replica. The replicas check their copies
  // against their stored digests, which may read all data of the inodes.
  Result<void> collect_evidence(std::span<Difference> differences);
  // Makes every replica store the digests on which all copies have agreed, as evidence for later comparisons. A replica
  // stores no digest for an inode that has changed since survey().
  Result<void> confirm(std::span<const Digests> matched);
  // Makes every replica trust these inodes again, after another program has modified them directly in a brick.
  // REQUIRES: All copies of the inodes have matched completely.
  Result<void> mark_verified(std::span<const InodeKey> keys);
  // Makes one replica record damage marks in its quarantine, and sync them. Only the inode, mark, path and reason of
  // each entry are used. Mark::kNone closes the inode's open entries.
  Result<void> mark(size_t replica, std::span<const QuarantineEntry> entries);
  // Tells every replica that the inodes in [from, limit) have been compared (see SweepSchedule::advance()).
  Result<void> note_swept(Depth depth, const InodeKey& from, const InodeKey& limit);

 private:
  // Decodes the reply of one replica.
  using Take = std::function<void(size_t replica, VarintReader& reply)>;

  bool do_all_know(uint64_t link_feature) const;
  bool knows(size_t replica, uint64_t link_feature) const;
  std::optional<HealMessage> as_known_to(size_t replica, HealMessage type) const;
  Reading take_reading(size_t replica, VarintReader& reply) const;
  // Sends the request to the replicas with numbers in [first, limit), and calls `take` for each reply in order.
  Result<void> ask(HealMessage type, const VarintWriter& request, const Take& take = {}, size_t first = 0,
                   size_t limit = SIZE_MAX);

  ComparisonResponder own_;
  SweepSchedule& own_sweeps_;
  ChangeLog& own_changes_;
  Pacing pacing_;
  const std::vector<std::shared_ptr<Link>> links_;
  std::vector<Id> voters_;
  std::deque<HealChannel> channels_;
};

}  // namespace voldfs::replica
