#pragma once

#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <utility>

#include "brick/replica/verify/comparison_responder.h"

namespace voldfs::replica {

// The replicas whose copies are compared: the primary, which has the number 0, and those at the other ends of kVerify
// links. It asks them at the same time. A replica without kLinkRepair gets only probes. One thread.
class ComparisonGroup {
 public:
  struct Survey {
    SweepSchedule::Due due;     // what satisfies all
    std::set<InodeKey> marked;  // on any, unless that waits for fsck
    std::vector<Id> intact;     // the voters that need no sweep, and know of no damage
  };
  struct Digests {
    InodeKey inode;
    uint64_t attributes = 0, content = 0;
  };

  struct Listing {
    Reading reading;
    std::vector<EntryDigest> entries;
  };
  // How the readings of a walk rest. Each secondary does so by its own pacer.
  struct Pacing {
    Pacer::Job* job = nullptr;  // null: nobody rests
    std::function<bool()> goes_on{};
  };

  ComparisonGroup(const ComparedCopy& own, const Id& self, std::vector<std::shared_ptr<Link>> links);
  ~ComparisonGroup();
  ComparisonGroup(const ComparisonGroup&) = delete;
  ComparisonGroup& operator=(const ComparisonGroup&) = delete;

  const std::vector<Id>& voters() const { return voters_; }
  bool supports_repair() const { return do_all_know(kLinkRepair); }
  bool supports_passes() const { return do_all_know(kLinkPasses); }
  ChangeLog& own_changes() const { return own_changes_; }
  // Returns the former.
  Pacing set_pacing(Pacing pacing) { return std::exchange(pacing_, std::move(pacing)); }
  // For what the primary reads besides the probes.
  void rest();
  // A sentence for the error of any call.
  std::string explain_failure(Error error) const;

  // For each probe, the readings of the replicas from the number `first` on.
  Result<std::vector<std::vector<Reading>>> read(std::span<const Probe> probes, size_t first = 0);
  // For one probe of entries. REQUIRES: supports_passes()
  Result<std::vector<Listing>> read_names(const Probe& probe);
  Result<Survey> survey();
  // Has all store the later of their passes and these, and the primary the latest of all. Returns about how many
  // inodes the longest sweep has left.
  Result<uint64_t> exchange_passes(const Passes& passes);
  // Fills in the evidence.
  Result<void> collect_evidence(std::span<Difference> differences);
  // All copies have matched since survey().
  Result<void> confirm(std::span<const Digests> matched);
  // All copies of these touched inodes have matched entirely.
  Result<void> mark_verified(std::span<const InodeKey> keys);
  // Of each entry, the inode, mark, path and reason count. Mark::kNone closes the inode's disputes.
  Result<void> mark(size_t replica, std::span<const QuarantineEntry> entries);
  Result<void> note_swept(Depth depth, const InodeKey& from, const InodeKey& limit);

 private:
  using Take = std::function<void(size_t replica, VarintReader& reply)>;

  bool do_all_know(uint64_t link_feature) const;
  bool knows(size_t replica, uint64_t link_feature) const;
  std::optional<HealMessage> as_known_to(size_t replica, HealMessage type) const;
  Reading take_reading(size_t replica, VarintReader& reply) const;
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
