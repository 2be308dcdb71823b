#pragma once

#include "dht/restore/restore.h"
#include "dht/restore/tree_match.h"

namespace voldfs::dht {

// What the parts of a restore share. The newer snapshot has just been taken, and stands for the live volume. One
// thread.
struct RestoreJob {
  Volume& volume;
  const SnapshotPair& pair;
  const ChangedTrees& trees;
  const TreeMatch& match;
  StepCount& steps;
  RestoreReport& report;
};

// refusals.cc
Explained<void> check_restore_room(const RestoreJob& job);
Explained<void> check_no_writers(const RestoreJob& job);

// tree_writer.cc. Makes the live tree like the older one, and durable.
Explained<void> write_older_tree(const RestoreJob& job);

// object_writer.cc. `object` is of the older snapshot.
// Gives it a name, with its data and attributes. A directory is empty and only root's.
Result<NodePtr> bring_back(const RestoreJob& job, const SnapshotObject& object, const NodePtr& dir,
                           const std::string& name);
// Gives its data and attributes to a live object.
Result<void> write_over(const RestoreJob& job, const SnapshotObject& object, const Entry& live);

}  // namespace voldfs::dht
