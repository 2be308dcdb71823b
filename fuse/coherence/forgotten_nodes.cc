#include "fuse/coherence/forgotten_nodes.h"

#include <utility>

namespace voldfs::fuse {

void ForgottenNodes::note(dht::NodeTable& nodes, HandleTable& handles, dht::NodePtr node) {
  dht::NodePtr oldest;
  {
    std::lock_guard lock(mutex_);
    nodes_.push_back(std::move(node));
    if (nodes_.size() <= kMax) return;
    oldest = std::move(nodes_.front());
    nodes_.pop_front();
  }
  if (!nodes.is_counted(*oldest)) handles.note(*oldest);  // otherwise it comes here once more
  nodes.forget(oldest.get(), 0);  // the table has no use for its entry either, if nobody else has one for the node
}

}  // namespace voldfs::fuse
