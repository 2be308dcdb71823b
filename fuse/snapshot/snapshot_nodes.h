#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <unordered_map>
#include <vector>

#include "brick/base/mutex.h"
#include "dht/snapshot/reader.h"

namespace voldfs::fuse {

// A directory that a user had to search on the way to another, as it was then.
struct PassedDirectory {
  wire::Attr attr{};
  std::vector<std::byte> acl{};  // empty: it had none
};

// One tree of a snapshot: DIRECTORY/.snaps/NAME, or a whole mount.
struct SnapshotView {
  dht::SnapshotReader reader;
  Id entrance{};                       // the live DIRECTORY; none: the snapshot is mounted
  std::vector<PassedDirectory> way{};  // between the mount's root and the tree

  bool is_mounted() const { return entrance.is_none(); }
  // Whether some user may have been unable to pass the way.
  bool has_closed_way() const;
  // The kernel allows a directory only one place, so each view has its own nodes.
  uint64_t node_number(const Id& id, bool is_directory) const;
  // Beside the live file it must differ from that one's, or cp takes the two for the same file.
  uint64_t inode_number(const Id& id) const;
};

// An object in a view, or else a `.snaps`. Constant.
struct SnapshotNode {
  std::shared_ptr<const SnapshotView> view{};
  dht::SnapshotObject object{};
  dht::NodePtr snaps_of{};  // the live directory, if this is its `.snaps`; the other two are empty then
  bool is_top = false;      // it is DIRECTORY/.snaps/NAME
  // It is root's own node of an object with privileges, and shows them. The kernel shares a node's attributes among all
  // users, so the others get another node.
  bool is_roots = false;

  // Whether it is a set-id file or a device below `.snaps`.
  bool has_privileges() const;
  // Whether the mount has to check each user's permission to pass the view's way.
  bool is_guarded() const { return is_top && view->has_closed_way(); }
  uint64_t node_number() const;
  uint64_t inode_number() const { return view ? view->inode_number(object.id()) : node_number(); }
};

// Those that the kernel has looked up and not forgotten. Their numbers are hashes, as unlikely to meet a live node's as
// another live node's is. Any thread.
class SnapshotNodes {
 public:
  // Null: the number is no snapshot's. Every request asks, so an empty table takes no lock.
  std::shared_ptr<const SnapshotNode> find(uint64_t number) const { return size() == 0 ? nullptr : search(number); }
  // Counts one lookup. Returns how many nodes have ever been added if this one is new, and otherwise 0.
  uint64_t count(uint64_t number, const SnapshotNode& node);
  // False: the number is no snapshot's.
  bool forget(uint64_t number, uint64_t lookups);
  size_t size() const { return size_.load(); }
  std::vector<uint64_t> numbers() const;
  std::vector<uint64_t> some_files(size_t max) const;  // regular ones

 private:
  struct Counted {
    std::shared_ptr<const SnapshotNode> node{};
    uint64_t lookups = 0;
  };
  std::shared_ptr<const SnapshotNode> search(uint64_t number) const;

  std::atomic<size_t> size_ = 0;
  mutable SharedMutex mutex_;  // No other lock is taken while this one is held.
  std::unordered_map<uint64_t, Counted> nodes_ GUARDED_BY(mutex_);
  uint64_t added_ GUARDED_BY(mutex_) = 0;
};

}  // namespace voldfs::fuse
