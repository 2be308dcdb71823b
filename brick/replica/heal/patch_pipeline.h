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

// Gathers steps into batches, and fills the next batch while the target applies the last. One thread.
class PatchPipeline {
 public:
  // An inode as the primary has read it. Each batch with steps about it repeats this.
  struct Subject {
    InodeKey key;
    std::vector<std::byte> state{};
  };
  // A kCompare with the target's answer.
  struct Comparison {
    std::shared_ptr<const Subject> file;
    uint64_t begin = 0, end = 0;
    std::vector<uint64_t> hashes{};
  };

  // `wanted` gets each region that the target reports. `pace` is called before each step.
  PatchPipeline(HealChannel& channel, HealProgress& progress, size_t batch_steps,
                std::function<void(const Region&)> wanted, std::function<void()> pace);

  // Sends the inode's attributes, unless the last step was about it.
  Result<void> select(const std::shared_ptr<const Subject>& subject);
  Result<void> add(const std::shared_ptr<const Subject>& subject, const PatchStep& step);
  // For a step that has only a key.
  Result<void> add(PatchStep::Kind kind, const InodeKey& key);
  Result<void> add_logged_change(const Region& region);
  // Waits until the target has applied all steps.
  Result<void> drain();
  // Any other request, after all steps. Returns HealReport::has_more.
  Result<bool> ask(HealMessage type, const VarintWriter& payload = {});

  // What the target has answered so far.
  bool has_answers() const { return !compared_.empty() || !nameless_.empty(); }
  std::optional<Comparison> take_comparison();
  // For reads that add no step.
  void pace() { pace_(); }
  std::vector<InodeKey> take_nameless() { return std::exchange(nameless_, {}); }

  // Of all steps so far, in inodes, entries and blocks.
  uint64_t cost() const { return cost_; }

 private:
  struct Batch {
    std::shared_ptr<const Subject> subject;  // of the last step
    size_t steps = 0;
    uint64_t hashed_bytes = 0;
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
  VarintWriter encoded_;  // of open_
  Batch open_;
  Batch sent_;  // without steps: it is answered
  std::deque<Comparison> compared_;
  std::vector<InodeKey> nameless_;
  uint64_t cost_ = 0;
};

}  // namespace voldfs::replica
