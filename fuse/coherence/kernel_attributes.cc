#include "fuse/coherence/kernel_attributes.h"

#include <chrono>
#include <thread>

#include "fuse/coherence/kernel_inode.h"

namespace voldfs::fuse {

namespace {

// From a reply until the kernel has made an inode of it, at most. Worker and application both need a CPU for that, and
// the worker may be the last to get one (idle_wait.h).
constexpr int64_t kNewInodeMs = 500;
constexpr std::chrono::microseconds kNewInodeStep{50};  // it usually takes less

// The pages that go with the attributes. A directory's are locked only for moments. A file's are locked while they are
// read or written, and that may wait for the client that waits for this invalidation.
int64_t first_page_of(const dht::Node& node) { return node.is_directory() ? 0 : -1; }

}  // namespace

// What the kernel does not keep is not invalidated. It would ignore the reply that it may be waiting for, and with it a
// size or permissions that it learns nowhere else (kernel_pages.h, KernelInode::tell_permissions()).
Result<bool> KernelAttributes::drop_kept(const dht::NodePtr& node, bool with_acl) {
  KernelInode& inode = inode_of(*node);
  const bool is_directory = node->is_directory();
  const MutexLock alone(invalidating_[IdHash{}(node->id()) % invalidating_.size()]);
  bool may_be_kept = grants_.between_deliveries([&] { return inode.end_kept(with_acl || is_directory); });
  if (is_directory) inode.use_listing([&](KernelListing& listing) { may_be_kept |= listing.end_kept(); });
  if (!may_be_kept) return false;
  return drop(node).map([] { return true; });
}

Result<void> KernelAttributes::drop_all(dht::SubvolumeId brick) {
  Result<void> result;
  nodes_.for_each([&](const dht::NodePtr& node) {
    if (!node->is_directory() && node->location().brick != brick) return;
    // After a lease has ended, calls may be waiting for attributes that others have changed since. The kernel must not
    // be made to ignore those.
    grants_.between_deliveries([&] { inode_of(*node).end_if_run_out(); });
    const auto was_kept = drop_kept(node, true);
    if (!was_kept) result = fail(was_kept.error());
    if (!was_kept.value_or(false)) return;
    if (const auto pages = inode_of(*node).pages()) pages->note_answers_overtaken();
  });
  return result;
}

// Another thread may have been answered before the change, and its kernel may take that reply in after the change, for
// as long as the lease lasts. A change of names or of extended attributes does not prevent that (fs/fuse/dir.c,
// fuse_dir_changed, fuse_update_ctime), but an invalidation does. It costs a GETATTR, so a thread that works alone is
// spared it.
Result<void> KernelAttributes::outdate_replies(const dht::NodePtr& node, uint32_t thread) {
  KernelInode& inode = inode_of(*node);
  if (!inode.end_told_to_others(thread) || !grants_.between_deliveries([&] { return inode.may_be_kept(); })) return {};
  return drop(node);
}

Result<void> KernelAttributes::drop(const dht::NodePtr& node) {
  for (;;) {
    const auto found = link_.invalidate(*node, first_page_of(*node));
    if (!found) return fail(found.error());
    if (*found) return {};
    // The kernel has forgotten the inode or never had it; or it will make it from a counted reply that is on its way.
    const bool may_come = nodes_.is_counted(*node) && kernel_ms() - inode_of(*node).told_to_keep_ms() <= kNewInodeMs;
    if (!may_come) return {};
    std::this_thread::sleep_for(kNewInodeStep);
  }
}

void KernelAttributes::drop_set_id(const dht::NodePtr& node) {
  if (inode_of(*node).end_kept_set_id()) static_cast<void>(drop(node));  // it logs an error; the data is written
}

void KernelAttributes::drop_late(const dht::NodePtr& node) {
  static_cast<void>(link_.invalidate(*node, first_page_of(*node)));  // it logs an error, and nobody waits for this
  if (const auto pages = inode_of(*node).pages()) pages->note_answers_overtaken();
}

}  // namespace voldfs::fuse
