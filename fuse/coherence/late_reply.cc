#include "fuse/coherence/late_reply.h"

#include <cstdint>
#include <vector>

#include "fuse/coherence/kernel_attributes.h"
#include "fuse/coherence/kernel_inode.h"
#include "fuse/transport/reply_hook.h"

namespace voldfs::fuse {
namespace {

constexpr int64_t kLateMs = 10;  // less is within what end_of_validity() allows for

struct Told {
  dht::NodePtr node;
  double seconds;
  int64_t until_ms;  // by kernel_ms(), as below
};
struct InHand {
  KernelAttributes* attributes = nullptr;
  int64_t since_ms = 0;
  std::vector<Told> told;
};
thread_local InHand in_hand;

void see_to_late_reply() {
  if (!in_hand.told.empty() && kernel_ms() - in_hand.since_ms > kLateMs)
    for (const Told& told : in_hand.told) {
      inode_of(*told.node).note_kept(told.seconds, 0);
      if (kernel_ms() >= told.until_ms) in_hand.attributes->drop_late(told.node);
    }
  in_hand.told.clear();
}

}  // namespace

void note_in_reply(KernelAttributes& attributes, const dht::NodePtr& node, double seconds) {
  if (seconds <= 0) return;
  if (in_hand.told.empty()) in_hand.attributes = &attributes, in_hand.since_ms = kernel_ms();
  reply_hook = see_to_late_reply;
  in_hand.told.push_back({node, seconds, end_of_validity(seconds)});
}

}  // namespace voldfs::fuse
