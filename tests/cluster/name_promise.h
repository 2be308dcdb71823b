#pragma once

#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "brick/base/id.h"

namespace voldfs::test {

// Follows a client's calls, and says whether a tree keeps the promise of docs/recovery.md after a power cut.
class NamePromise {
 public:
  using Name = std::pair<Id, std::string>;  // in a directory
  using Names = std::map<Name, Id>;

  const Names& names() const { return names_; }

  // Call these before the operation, which may take effect although it fails.
  void link(const Id& object, const Name& name) {
    if (const auto old = names_.find(name); old != names_.end() && synced_.contains(old->second))
      replaced_.emplace(*old);
    names_[name] = object;
    had_[object].insert(name);
  }
  void unlink(const Name& name) {
    names_.erase(name);
    replaced_.erase(name);
  }

  // Call after an fsync. A file with several names is promised one of them.
  void synced(const Id& object) {
    synced_.insert(object);
    std::erase_if(had_[object], [&](const Name& name) { return !names_.contains(name) || names_.at(name) != object; });
  }

  // What is wrong with the tree below `top`; empty: nothing.
  std::string check(const Id& top, const Names& found) const {
    std::set<Id> reached{top};
    for (size_t before = 0; std::exchange(before, reached.size()) != reached.size();)
      for (const auto& [name, object] : found)
        if (reached.contains(name.first) && had_.contains(object) && had_.at(object).contains(name))
          reached.insert(object);
    for (const auto& [name, object] : names_)
      if (synced_.contains(object) && !reached.contains(object)) return name.second + " has none of its names";
    for (const auto& [name, old] : replaced_)
      if (!found.contains(name) && !reached.contains(old)) return name.second + " has neither its old nor its new file";
    return "";
  }

 private:
  Names names_;
  Names replaced_;                    // to the first synced object that has lost the name so
  std::map<Id, std::set<Name>> had_;  // since the object's last sync
  std::set<Id> synced_;
};

}  // namespace voldfs::test
