#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "brick/base/mutex.h"
#include "dht/volume.h"
#include "fuse/snapshot/snapshot_locks.h"
#include "fuse/snapshot/snapshot_nodes.h"
#include "fuse/snapshot/used_snapshots.h"

namespace voldfs::fuse {

inline constexpr std::string_view kSnapsName = ".snaps";

// What a mount shows of its volume's snapshots (docs/design/snapshots.md, "Reading"). Blocking; any thread.
class Snapshots {
 public:
  // `root`: the directory that is mounted. `is_exported`: the mount has export=on.
  Snapshots(dht::Volume& volume, const Id& root, bool is_exported)
      : used(volume), volume_(volume), root_(root), is_exported_(is_exported) {}

  // Whether the caller sees set-id bits, capabilities and device numbers below `.snaps`. Only root does, so that its
  // copies are exact. Others could use them to run an old program with a hole that cannot be fixed there. An NFS server
  // does not either, because an NFS client shares what it has seen among its users.
  bool sees_privileges(const dht::Caller& caller) const;

  // Whether directories have a `.snaps`.
  bool are_browsable() const;
  // Asks the bricks, unless that was done less than `age_max_ms` ago.
  Result<std::shared_ptr<const SnapshotList>> list(int64_t age_max_ms, const dht::Caller& caller);

  // What the live directory was in the snapshot: itself, or else the directory that had its path. ENOENT: there was
  // neither below the mount's root.
  Result<SnapshotNode> enter(const dht::NodePtr& dir, const SnapshotList& list, const Snapshot& snapshot,
                             const dht::Caller& caller) const;
  // The root for a mount of the snapshot. `path`: of a directory in it; may be empty.
  Explained<SnapshotNode> root_to_mount(const std::string& name, const std::string& path);

  // ESTALE: the node's snapshot has been deleted, or `.snaps` turned off. EIO: the snapshot is broken.
  Result<void> check(const SnapshotNode& node, const dht::Caller& caller);
  // As users see them; see sees_privileges().
  Result<wire::Attr> attributes(const SnapshotNode& node, const dht::Caller& caller);
  Result<dht::SnapshotXattrs> xattrs(const SnapshotNode& node, const dht::Caller& caller);

  // Returns the handle of a new open.
  uint64_t next_open() { return ++opens_; }

  SnapshotNodes nodes;
  SnapshotLocks locks;
  UsedSnapshots used;

 private:
  dht::SnapshotReader reader_of(const SnapshotList& list, const Snapshot& snapshot) const;

  dht::Volume& volume_;
  const Id root_;
  const bool is_exported_;
  std::atomic<uint64_t> opens_ = 0;
  Mutex<LockLevel::kLeaf> mutex_;
  std::shared_ptr<const SnapshotList> list_ GUARDED_BY(mutex_);
  int64_t listed_ms_ GUARDED_BY(mutex_) = 0;
  std::chrono::nanoseconds list_time_ GUARDED_BY(mutex_){};  // The timestamp that `.snaps` shows, since 1970.
};

// Whether the volume was opened with a named key that can read nothing but snapshots. It may ask a brick.
bool has_snapshots_key(dht::Volume& volume);

}  // namespace voldfs::fuse
