#include "fuse/coherence/late_reply.h"

#include <cstdint>
#include <vector>

#include "fuse/coherence/kernel_caches.h"

namespace voldfs::fuse {
namespace {

constexpr int64_t kLateMs = 10;  // less is within what Node::end_of_validity() allows for

struct Told {
  dht::NodePtr node;
  double seconds;
  int64_t until_ms;  // by Node::kernel_ms(), as below
};
struct InHand {
  KernelCaches* caches = nullptr;
  int64_t since_ms = 0;
  std::vector<Told> told;
};
thread_local InHand in_hand;

}  // namespace

void note_in_reply(KernelCaches& caches, const dht::NodePtr& node, double seconds) {
  if (seconds <= 0) return;
  if (in_hand.told.empty()) in_hand.caches = &caches, in_hand.since_ms = dht::Node::kernel_ms();
  in_hand.told.push_back({node, seconds, dht::Node::end_of_validity(seconds)});
}

void see_to_late_reply() {
  if (!in_hand.told.empty() && dht::Node::kernel_ms() - in_hand.since_ms > kLateMs)
    for (const Told& told : in_hand.told) {
      told.node->note_kept(told.seconds, 0);
      if (dht::Node::kernel_ms() >= told.until_ms) in_hand.caches->drop_late(told.node);
    }
  in_hand.told.clear();
}

}  // namespace voldfs::fuse
