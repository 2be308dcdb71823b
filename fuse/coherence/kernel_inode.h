#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "dht/node/node.h"
#include "fuse/coherence/data_stamp.h"
#include "fuse/coherence/kernel_listing.h"
#include "fuse/coherence/kernel_pages.h"

namespace voldfs::fuse {

// When a validity ends that the kernel is given now and takes in at once; by kernel_ms().
int64_t end_of_validity(double seconds);

// A node together with what the kernel may cache of it. Every node of a mount is one (make_kernel_inode). Any thread;
// the mutex comes before the node's other locks and before that of KernelPages.
class KernelInode final : public dht::Node {
 public:
  using Node::Node;

  // Attributes

  // Call when the kernel is told that it may keep the attributes for so long, with this mode.
  void note_kept(double seconds, uint32_t mode);
  // Does not go by the clock, because the kernel counts from when it takes a reply in, which may be any time later.
  bool may_be_kept() const { return is_kept_.load(std::memory_order_acquire); }
  // When the kernel was last given a validity or new permissions; by kernel_ms().
  int64_t told_to_keep_ms() const { return told_to_keep_ms_.load(std::memory_order_acquire); }
  // The attributes count as not kept if their last validity has ended. REQUIRES: Grants::between_deliveries().
  void end_if_run_out();
  // Call when the kernel asks for the ACL. It keeps the reply until the attributes are invalidated.
  void note_acl_kept() { is_acl_kept_.store(true, std::memory_order_release); }
  // Whether the kernel may still keep the attributes or, `with_acl`, the ACL. Resets that, so call it right before they
  // are invalidated. REQUIRES: Grants::between_deliveries().
  bool end_kept(bool with_acl);
  // The same for a mode with set-id bits.
  bool end_kept_set_id() { return kept_set_id_.exchange(false, std::memory_order_acq_rel); }

  // Call for each reply with attributes. False while the kernel may not have taken in new permissions or owners; then
  // it must not keep the reply. What it keeps gets invalidated, it ignores a reply that an invalidation has overtaken,
  // and it would then go by the old permissions (fs/fuse/dir.c, fuse_permission).
  bool tell_permissions(const wire::Attr& attr);
  // Call before the reply to a SETATTR, which the kernel always takes in.
  void note_permissions_taken(const wire::Attr& attr);

  // Call first for each reply with attributes. The kernel takes it in when the asking thread runs again, which may be
  // much later. `thread`: the application's; 0: unknown.
  void note_told_to(uint32_t thread);
  // Whether another thread has got a reply since the last call.
  bool end_told_to_others(uint32_t thread);

  // Files

  // Not null while the file is open through the daemon, rather than passed through.
  std::shared_ptr<KernelPages> pages() const;
  bool make_pages(const wire::Attr& as_opened, const DataStamp& stamp);  // false: they exist
  // What the file looked like when it was last opened.
  SmallStamp exchange_data_stamp(const SmallStamp& stamp);
  // The file has changed, so its next open cannot trust the stamp.
  void forget_data_stamp() { exchange_data_stamp({}); }
  // It has been open, and has not changed since. So the kernel probably has its pages.
  bool has_data_stamp() const;

  // Directories

  // Where the kernel has the directory's one dentry, as far as it has been told. No parent: nowhere yet.
  struct Dentry {
    Id parent;
    std::string name;
  };
  Dentry exchange_dentry(Dentry now);
  // Calls `use` with the lock held; it must not take another one.
  void use_listing(const std::function<void(KernelListing&)>& use);

 private:
  // Allocated on first use, because most nodes have neither.
  struct Content {
    std::shared_ptr<KernelPages> pages;
    KernelListing listing;
    Dentry dentry;
  };

  void open_ended() override;

  // Ordered so that there is little padding.
  std::atomic<int64_t> told_to_keep_ms_ = 0;
  std::atomic<uint32_t> kept_until_ms_ = 0;  // kernel_ms(), wraps around; 0: never
  std::atomic<uint16_t> told_to_ = 0;        // a hash of the thread, or that there are several
  std::atomic<uint16_t> permissions_ = 0;    // a hash of those that the kernel was told last; 0: none
  std::atomic<bool> is_kept_ = false, is_acl_kept_ = false, kept_set_id_ = false, has_pages_ = false;
  mutable dht::SmallMutex content_mutex_;  // guards all below
  SmallStamp data_stamp_;
  std::unique_ptr<Content> content_;
};

// For dht::VolumeOptions::make_node.
dht::NodePtr make_kernel_inode(const Id& id, wire::ObjectType type);

// REQUIRES: the node is of a volume that was opened with make_kernel_inode.
inline KernelInode& inode_of(dht::Node& node) { return static_cast<KernelInode&>(node); }
inline const KernelInode& inode_of(const dht::Node& node) { return static_cast<const KernelInode&>(node); }

}  // namespace voldfs::fuse
