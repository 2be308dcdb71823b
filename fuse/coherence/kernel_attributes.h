#pragma once

#include <array>

#include "brick/base/mutex.h"
#include "dht/lease/grants.h"
#include "fuse/coherence/kernel.h"

namespace voldfs::fuse {

// Takes attributes back from the kernel, and with them ACLs and the listings of directories. It never waits for an
// operation in flight, so a file's pages stay; they go before the next read (kernel_caches.h). Any thread.
class KernelAttributes {
 public:
  KernelAttributes(const KernelLink& link, dht::Grants& grants, dht::NodeTable& nodes)
      : link_(link), grants_(grants), nodes_(nodes) {}

  // Invalidates what the kernel may keep of the node: attributes, a directory's listing and ACL and, `with_acl`, a
  // file's ACL. False: it keeps nothing.
  Result<bool> drop_kept(const dht::NodePtr& node, bool with_acl = false);
  // The same for all directories, and for the files of this subvolume.
  Result<void> drop_all(dht::SubvolumeId brick);
  // Invalidates the attributes, whether the kernel keeps them or not.
  Result<void> drop(const dht::NodePtr& node);
  // Call when a thread's own call has changed the node, and the kernel will ask for the new attributes by itself.
  Result<void> outdate_replies(const dht::NodePtr& node, uint32_t thread);

  // Call after a write past the kernel's pages, which takes set-id bits away at the brick alone.
  void drop_set_id(const dht::NodePtr& node);
  // Invalidates the attributes without waiting for an inode, because the caller may hold the reply that makes it
  // (late_reply.h).
  void drop_late(const dht::NodePtr& node);

 private:
  const KernelLink link_;
  dht::Grants& grants_;
  dht::NodeTable& nodes_;
  // Striped by node. A recall that finds nothing left to invalidate must not be acknowledged while another thread is
  // still invalidating. Comes before the locks of Grants and KernelInode.
  std::array<Mutex<LockLevel::kUnordered>, 64> invalidating_;
};

}  // namespace voldfs::fuse
