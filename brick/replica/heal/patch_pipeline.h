#pragma once

#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <vector>

#include "brick/replica/heal/heal_channel.h"
#include "brick/replica/heal/heal_source.h"
#include "brick/replica/heal/patch.h"

namespace voldfs::replica {

// Sends the steps of a heal (the primary's statements about its inodes, see PatchStep) to the target replica in
// batches, and collects the target's replies. While the target applies one batch, the primary fills the next, so that
// both disks work at the same time. At most one batch is unanswered.
//
// heal() creates one pipeline. PatchMaker and SourceDamage add steps, and take the answers out when has_answers() is
// true. A method that adds a step may first have to send a full batch, so it can block and can fail with the channel's
// error. All other requests go through ask(), which keeps them in order with the steps. Only the heal's thread uses the
// object.
class PatchPipeline {
 public:
  // The inode that a step is about, with its encoded attributes as the primary has read them. Every batch that has
  // steps about the inode repeats the attributes, so that the target can apply each batch on its own.
  struct Subject {
    InodeKey key;
    std::vector<std::byte> state{};
  };
  // A kCompare step for the bytes [begin, end), together with the block hashes that the target has returned.
  struct Comparison {
    std::shared_ptr<const Subject> file;
    uint64_t begin = 0, end = 0;
    std::vector<uint64_t> hashes{};
  };

  // `batch_steps` is the maximum number of steps in a batch. `wanted` is called with each region (a part of the files
  // that has to be compared) that the target reports. `pace` is called before each step, and may sleep to throttle the
  // heal.
  PatchPipeline(HealChannel& channel, HealProgress& progress, size_t batch_steps,
                std::function<void(const Region&)> wanted, std::function<void()> pace);

  // Adds a step with the inode's attributes, unless the current batch has already selected this subject.
  Result<void> select(const std::shared_ptr<const Subject>& subject);
  // Selects the inode, and adds a step about it.
  Result<void> add(const std::shared_ptr<const Subject>& subject, const PatchStep& step);
  // Adds a step that consists only of a key, such as kGone.
  Result<void> add(PatchStep::Kind kind, const InodeKey& key);
  Result<void> add_logged_change(const Region& region);
  // Sends the current batch, and waits until the target has applied all steps.
  Result<void> drain();
  // Drains the pipeline, sends a request of another type, and waits for the reply. Returns true if repeating the
  // request would report more regions.
  Result<bool> ask(HealMessage type, const VarintWriter& payload = {});

  // Returns true if take_comparison() or take_nameless() has something to return.
  bool has_answers() const { return !compared_.empty() || !nameless_.empty(); }
  // Removes and returns an answered kCompare step, if there is one.
  std::optional<Comparison> take_comparison();
  // Throttles the heal before a read that may add no step.
  void pace() { pace_(); }
  // Removes and returns the inodes that the target has reported in HealReport::nameless, which normally means that it
  // has no name for them.
  std::vector<InodeKey> take_nameless() { return std::exchange(nameless_, {}); }

  // Returns the amount of work in all steps so far, counted in inodes, entries and blocks.
  uint64_t cost() const { return cost_; }

 private:
  struct Batch {
    std::shared_ptr<const Subject> subject;  // The inode that was selected last.
    size_t steps = 0;
    uint64_t hashed_bytes = 0;  // The amount of data that the kCompare steps ask about.
    std::vector<Comparison> comparisons;
  };

  void append(const PatchStep& step);
  Result<void> send_batch_if_full();
  Result<void> send_batch();
  Result<void> await_batch();
  Result<bool> receive_report(std::vector<Comparison> asked);

  HealChannel& channel_;
  HealProgress& progress_;
  const size_t batch_steps_;
  const std::function<void(const Region&)> wanted_;
  const std::function<void()> pace_;
  VarintWriter encoded_;  // The encoded steps of open_.
  Batch open_;            // The batch that is being filled.
  Batch sent_;            // The batch that awaits its reply. If it has no steps, no reply is due.
  std::deque<Comparison> compared_;
  std::vector<InodeKey> nameless_;
  uint64_t cost_ = 0;
};

}  // namespace voldfs::replica
