#pragma once

#include <deque>
#include <functional>
#include <memory>
#include <set>

#include "brick/replica/verify/examiner.h"

namespace voldfs::replica {

// The replicas whose copies are compared: the primary, which has the number 0, and those at the other ends of kVerify
// links. It asks them at the same time. A replica without kLinkDisputes gets only probes. One thread.
class Panel {
 public:
  struct Survey {
    SweepSchedule::Due due;     // what satisfies all
    std::set<InodeKey> marked;  // on any, unless that waits for fsck
    std::vector<Id> sound;      // the voters that need no sweep, and know of no damage
  };
  struct Digests {
    InodeKey inode;
    uint64_t attributes = 0, content = 0;
  };

  Panel(const ExaminedCopy& own, const Id& self, std::vector<std::shared_ptr<Link>> links);
  ~Panel();
  Panel(const Panel&) = delete;
  Panel& operator=(const Panel&) = delete;

  const std::vector<Id>& voters() const { return voters_; }
  bool has_disputes() const { return do_all_know(kLinkDisputes); }
  // A sentence for the error of any call.
  std::string explain_failure(Error error) const;

  // For each probe, the readings of the replicas from the number `first` on.
  Result<std::vector<std::vector<Reading>>> read(std::span<const Probe> probes, size_t first = 0);
  Result<Survey> survey();
  // Fills in the evidence.
  Result<void> weigh(std::span<Difference> differences);
  // All copies have matched since survey().
  Result<void> confirm(std::span<const Digests> matched);
  // All copies of these touched inodes have matched entirely.
  Result<void> vouch(std::span<const InodeKey> keys);
  // Of each entry, the inode, mark, path and reason count. Mark::kNone closes the inode's disputes.
  Result<void> mark(size_t replica, std::span<const QuarantineEntry> entries);
  Result<void> note_swept(Depth depth, const InodeKey& from, const InodeKey& limit);

 private:
  using Take = std::function<void(size_t replica, VarintReader& reply)>;

  bool do_all_know(uint64_t link_feature) const;
  bool knows(size_t replica, uint64_t link_feature) const;
  Result<void> ask(HealMessage type, const VarintWriter& request, const Take& take = {}, size_t first = 0,
                   size_t limit = SIZE_MAX);

  Examiner own_;
  const std::vector<std::shared_ptr<Link>> links_;
  std::vector<Id> voters_;
  std::deque<HealChannel> channels_;
};

}  // namespace voldfs::replica
