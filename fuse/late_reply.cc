#include "fuse/late_reply.h"

#include <algorithm>
#include <cstdint>
#include <utility>

#include "fuse/kernel_caches.h"

namespace voldfs::fuse {
namespace {

struct InHand {
  KernelCaches* caches = nullptr;  // null: nothing may be kept
  int64_t until_ms = INT64_MAX;    // the earliest end, by Node::kernel_ms()
};
thread_local InHand in_hand;

}  // namespace

void note_reply_lasts(KernelCaches& caches, double seconds) {
  if (seconds > 0) in_hand = {&caches, std::min(in_hand.until_ms, dht::Node::end_of_validity(seconds))};
}

void see_to_late_reply() {
  const InHand reply = std::exchange(in_hand, {});
  if (reply.caches && dht::Node::kernel_ms() >= reply.until_ms) reply.caches->drop_run_out();
}

}  // namespace voldfs::fuse
