#include "fuse/coherence/forgotten_nodes.h"

#include <utility>

namespace voldfs::fuse {
namespace {

uint64_t number_of(const dht::NodePtr& node) { return reinterpret_cast<uint64_t>(node.get()); }

}  // namespace

void ForgottenNodes::note(dht::NodeTable& nodes, dht::NodePtr node) {
  dht::NodePtr oldest;
  {
    std::lock_guard lock(mutex_);
    nodes_.push_back(std::move(node));
    if (nodes_.size() <= kMax) return;
    oldest = std::move(nodes_.front());
    nodes_.pop_front();
  }
  nodes.forget(oldest.get(), 0);  // the table has no use for its entry either, if nobody else has one for the node
}

dht::NodePtr ForgottenNodes::find(dht::NodeTable& nodes, uint64_t number) {
  {
    std::lock_guard lock(mutex_);
    for (const dht::NodePtr& node : nodes_)
      if (number_of(node) == number) return node;
  }
  // Another lookup may have brought it back, or its FORGET is still on its way.
  dht::NodePtr found;
  nodes.for_each([&](const dht::NodePtr& node) {
    if (number_of(node) == number) found = node;
  });
  return found;
}

}  // namespace voldfs::fuse
