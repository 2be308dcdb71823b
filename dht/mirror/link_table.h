#pragma once

#include <array>
#include <functional>
#include <string>

#include "brick/base/mutex.h"
#include "dht/mirror/live_tree.h"

namespace voldfs::dht {

// Tells a walk which live file stands for a file of the source that has several names (docs/design/mirrors.md, "The
// walk").
//
// The table is a temporary directory in the mirror's root. It thus needs no memory, survives a failover, and is durable
// at each cursor. For each file it has two entries. A hard link is named after the source's id. A symbolic link is
// named after the live id, and says which file of the source has claimed that inode, and under which path. A power
// failure can lose either entry of a file beyond the cursor. Any thread may use the table.
class LinkTable {
 public:
  struct Placed {
    Entry live{};
    // True for exactly one name of each file, which has to copy the data and the attributes.
    bool is_first = false;
  };

  // `name` is that of the directory, which is created when it is first needed.
  LinkTable(Volume& volume, std::string name) : volume_(volume), name_(std::move(name)) {}

  const std::string& name() const { return name_; }

  // Makes `source.name` in `dir` refer to the live file that stands for `source`. `live` is the file that has this name
  // now. If no live file stands for `source` yet, `live` does from now on, unless it stands for another file. In that
  // case, or if there is none, `create` is called to create the name.
  Result<Placed> place(const SnapshotObject& source, const NodePtr& dir, const std::string& path, MaybeEntry live,
                       const std::function<Result<Entry>()>& create);

 private:
  Result<NodePtr> directory();
  // Claims `live` for the source's `id` unless it has a claim. Returns whether `path` is the first name, or nothing if
  // the claim is that of another file.
  Result<std::optional<bool>> claim(const NodePtr& table, const Entry& live, const Id& id, const std::string& path);
  // Returns the live file that stands for the source's `id`, if there is one.
  Result<std::optional<Placed>> find(const NodePtr& table, const Id& id, const std::string& path);

  Volume& volume_;
  const std::string name_;
  // These locks are held across requests. Each of the first kind stands for some ids of the source, and comes before
  // mutex_.
  std::array<Mutex<LockLevel::kUnordered>, 256> file_mutexes_;
  Mutex<LockLevel::kUnordered> mutex_;
  NodePtr directory_ GUARDED_BY(mutex_);
};

}  // namespace voldfs::dht
