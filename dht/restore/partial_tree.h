#pragma once

#include <map>
#include <string>
#include <unordered_map>
#include <vector>

#include "dht/snapshot/reader.h"

namespace voldfs::dht {

// Identifies a directory entry by the id of its directory and its name in that directory.
struct TreeName {
  // This is the null id for the top entry of a tree, because that entry's directory is not part of the tree.
  Id dir{};
  std::string name{};

  auto operator<=>(const TreeName&) const = default;  // NOLINT(modernize-use-nullptr): a false finding
};

// Holds a subset of the directory tree of one snapshot in memory: some directory entries, and the objects (files and
// directories) that they refer to. A diff or a restore builds one for each of two snapshots, with only the entries that
// may have changed and the directories above them, and then compares the two.
//
// Entries are keyed by the id of their directory instead of by path, so they can be added in any order, and the entries
// of a renamed directory have the same keys in both trees. Objects can also be found by their own id, which is how
// renames and hard links are detected.
//
// Call add() for each entry, and then prune() if some entries may have no path to the top. The class is a copyable
// value that performs no I/O and no locking.
class PartialTree {
 public:
  // `top_path` is the path of the top entry within the volume. Only path_of() uses it.
  explicit PartialTree(std::string top_path = "/") : top_path_(std::move(top_path)) {}

  // Adds an entry that refers to `object`, unless the entry exists already. If the tree has an object with the same id
  // and a different type, nothing is added, and has_ambiguous_id() returns true from then on.
  void add(const TreeName& name, const SnapshotObject& object);
  // Removes the entries that cannot be reached from the top.
  void prune();

  // These return null if the tree does not contain the entry or the object.
  const SnapshotObject* find(const TreeName& name) const;
  const SnapshotObject* find(const Id& id) const;
  // These throw std::out_of_range if the tree does not contain the entry or the object.
  const SnapshotObject& at(const TreeName& name) const { return at(names_.at(name)); }
  const SnapshotObject& at(const Id& id) const { return items_.at(id).object; }
  // Returns the entries that refer to the object, in the order in which they were added. There is at least one.
  // REQUIRES: The tree contains the object.
  const std::vector<TreeName>& names_of(const Id& id) const { return items_.at(id).names; }
  // Returns true if the object is a file that has more hard links than entries in this tree.
  // REQUIRES: The tree contains the object.
  bool has_other_names(const Id& id) const;
  // Returns true if objects of different types share an id, within either tree or between the two. Only damage or a
  // modified client can cause that, and such trees cannot be compared.
  bool has_ambiguous_id(const PartialTree& other) const;

  // Returns all entries that can be reached from the top. Each directory comes before its contents.
  std::vector<TreeName> top_down() const;
  // Returns the absolute path of an entry within the volume.
  // REQUIRES: The tree contains all directories between the top and the entry.
  std::string path_of(const TreeName& name) const;
  // Returns the path of the object's first entry.
  std::string path_of(const Id& id) const { return path_of(names_of(id).front()); }

 private:
  struct Item {
    SnapshotObject object{};
    std::vector<TreeName> names{};
  };

  std::string top_path_;
  // The map is ordered, so the entries of one directory are adjacent.
  std::map<TreeName, Id> names_;
  std::unordered_map<Id, Item> items_;
  bool has_ambiguous_id_ = false;
};

}  // namespace voldfs::dht
