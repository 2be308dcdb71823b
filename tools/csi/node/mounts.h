#pragma once

#include <sys/types.h>

#include <optional>
#include <string>

#include "brick/base/disk/mount_entry.h"
#include "tools/csi/call/claim_id.h"
#include "tools/csi/call/deadline.h"

// The node's mounts. Nothing here waits beyond its deadline.
namespace voldfs::csi {

// The mount on top of the directory. Nothing: it is no mount point. No file system is asked.
Result<std::optional<MountEntry>> top_mount(const std::string& directory);

// Whether mounts below the directory reach other mount namespaces.
Result<bool> propagates_mounts(const std::string& directory);

// Whether it is a mount of voldfs, dead or alive, whose source fits the id. A source shows neither its volume's id nor
// a snapshot, and the id's path may have a suffix.
bool is_mount_of(const MountEntry& mount, const ClaimId& id);
// Whether it also has this SERVERS:/VOLUME.
bool is_mount_of(const MountEntry& mount, const ClaimId& id, const std::string& source);

// A daemon's mount. Its device tells it from the bare directory, and from the mounts of other daemons.
struct Staging {
  std::string directory;
  dev_t device = 0;
  bool is_read_only = false;
  bool has_bricks_down = false;
};

// The inode number of the mount's root, as the kernel remembers it.
Result<uint64_t> root_inode(const Staging& staging, const Deadline& deadline);

// Binds `path` of the staged claim (empty: its root) on top of `target`, which is made if it is missing. `flags` are
// MS_*. No link is followed.
//
// The mount appears in one step with its flags, so also the host's copy has them. It is in a peer group of its own, so
// what is mounted over it later reaches no other target (mount_namespaces(7)).
Result<void> bind_mount(const Staging& from, const std::string& path, const std::string& target, unsigned long flags,
                        const Deadline& deadline);

// Puts a bind of the staged claim in the place of the topmost mount on `target`, which is never bare meanwhile.
// Containers keep their copies of the old mount. Before Linux 6.5 this can only cover the old mount.
Result<void> replace_mount(const Staging& from, const std::string& target, unsigned long flags,
                           const Deadline& deadline);

// Detaches the topmost mount.
Result<void> unmount_top(const std::string& directory, const Deadline& deadline);
// Detaches the claim's mounts from the top of the directory, layer by layer. False: another's mount is on top.
Result<bool> unmount_layers(const std::string& directory, const ClaimId& id, const Deadline& deadline);

// Gives the claim's root this group, and g+rwxs.
Result<void> set_root_group(const Staging& staging, gid_t group, const Deadline& deadline);

}  // namespace voldfs::csi
