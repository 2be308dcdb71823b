#pragma once

#include "dht/names/volume_lookup.h"

namespace voldfs::dht {

// The volume-wide lock under which directories move from parent to parent, held at the root's home. Lost when the
// client dies, and when it is not asked for again within the brick's lease; so hold it for as little as possible.
class TreeLock {
 public:
  TreeLock(const Namespace& ns, const Caller& caller) : ns_(ns), caller_(caller) {}
  ~TreeLock();
  TreeLock(const TreeLock&) = delete;
  TreeLock& operator=(const TreeLock&) = delete;

  // Waits for it; EBUSY after kBusyMaxMs.
  Result<void> acquire();
  // Call right before the step that the lock protects. EBUSY: it was taken so long ago that another client may have had
  // it since; start over.
  Result<void> check_fresh() const;

 private:
  const Namespace& ns_;
  const Caller& caller_;
  const Id id_ = Id::random();
  bool held_ = false;
  int64_t asked_ms_ = 0;  // boottime_ms(): the brick's lease goes on while this host sleeps
};

// Where the directory's home lies. Without a name: outside of the tree. ESTALE: it has been removed.
Result<Node::Name> place_of_home(const Namespace& ns, const NodePtr& dir, const Caller& caller);

// EINVAL: `dir` is `moved` itself or lies below it. Walks up through the names as their authorities have them, and on
// the way ends the renames that other clients have left half done. REQUIRES: TreeLock. ESTALE: `dir` has moved since
// this mount looked it up.
Result<void> check_not_below(const Namespace& ns, const Id& moved, const NodePtr& dir, const Caller& caller);

}  // namespace voldfs::dht
