#pragma once

#include <map>
#include <string>
#include <unordered_map>
#include <vector>

#include "dht/snapshot/reader.h"

namespace voldfs::dht {

struct TreeName {
  Id dir{};  // none: this is the tree's top
  std::string name{};

  auto operator<=>(const TreeName&) const = default;  // NOLINT(modernize-use-nullptr): a false finding
};

// Some names of a snapshot, and what they lead to. A value.
class PartialTree {
 public:
  explicit PartialTree(std::string top_path = "/") : top_path_(std::move(top_path)) {}

  void add(const TreeName& name, const SnapshotObject& object);
  // Drops the names that cannot be reached from the top.
  void prune();

  const SnapshotObject* find(const TreeName& name) const;  // null: there is none
  const SnapshotObject* find(const Id& id) const;
  const SnapshotObject& at(const TreeName& name) const { return at(names_.at(name)); }
  const SnapshotObject& at(const Id& id) const { return items_.at(id).object; }
  const std::vector<TreeName>& names_of(const Id& id) const { return items_.at(id).names; }
  // Whether it is a file with hard links that the tree lacks.
  bool has_other_names(const Id& id) const;
  // Whether one id has two types, in this tree or between the two.
  bool has_ambiguous_id(const PartialTree& other) const;

  std::vector<TreeName> top_down() const;  // each directory before what is in it
  std::string path_of(const TreeName& name) const;
  std::string path_of(const Id& id) const { return path_of(names_of(id).front()); }

 private:
  struct Item {
    SnapshotObject object{};
    std::vector<TreeName> names{};
  };

  std::string top_path_;
  std::map<TreeName, Id> names_;
  std::unordered_map<Id, Item> items_;
  bool has_ambiguous_id_ = false;
};

}  // namespace voldfs::dht
