#include "fuse/coherence/node_limit.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "fuse/coherence/kernel_inode.h"

namespace voldfs::fuse {
namespace {

constexpr std::chrono::seconds kTaken{1};  // what the kernel is told of it has by then, as a rule
constexpr size_t kNodesMax = 1'000'000;
constexpr size_t kSteps = 8;  // in which the limit is reached: each looks at all nodes

}  // namespace

// An older kernel also unmounts what is mounted on a file whose name it forgets: only if the user wants it.
NodeLimit::NodeLimit(const KernelLink& link, dht::Volume& volume, const MountBehaviour& behaviour)
    : link_(link),
      volume_(volume),
      keeps_names_(behaviour.keeps_names()),
      can_prune_(prune({})),
      max_(behaviour.nodes_max.value_or(can_prune_ ? kNodesMax : 0)) {}

void NodeLimit::note_new() {
  if (max_ == 0 || ++new_ % (max_ / kSteps + 1) != 0 || volume_.nodes().counted() <= max_) return;
  later_.run(kTaken, [this] { forget_oldest(); });
}

void NodeLimit::forget_oldest() {
  const auto last_told_ms = [](const dht::Node& node) { return inode_of(node).told_to_keep_ms(); };
  volume_.nodes().for_oldest_counted(max_, last_told_ms, [this](std::vector<dht::NodePtr> oldest) {
    if (!can_prune_) {
      for (dht::NodePtr& node : oldest) take_name(std::move(node));
      return;
    }
    std::vector<uint64_t> numbers;
    for (const dht::NodePtr& node : oldest) numbers.push_back(link_.number_of(*node));
    oldest.clear();  // or they would stay when the kernel has forgotten them
    prune(numbers);
  });
}

// False: the kernel is older than 6.18.
bool NodeLimit::prune(const std::vector<uint64_t>& numbers) const { return link_.kernel.prune(numbers).has_value(); }

// An older kernel forgets a file when its name is invalidated. That takes the directory's lock: not while a brick is
// down, for who waits for that may have the lock, and others would wait behind this. Directories stay, for one that
// somebody works in would lose its path; and so does everything where something may be mounted on a name.
void NodeLimit::take_name(dht::NodePtr node) const {
  if (node->is_directory() || node->state().is_open() || !keeps_names_) return;
  const dht::Node::Name name = node->name();
  node.reset();
  const auto bricks = volume_.brick_use();
  if (!name.parent || !std::ranges::all_of(bricks, &dht::BrickUse::up)) return;
  // After an error the kernel keeps the node, and is asked again with the next ones.
  static_cast<void>(link_.kernel.invalidate_entry(link_.number_of(*name.parent), name.name, Kernel::Entry::kDrop));
}

}  // namespace voldfs::fuse
