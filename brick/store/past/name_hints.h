#pragma once

#include <string>
#include <string_view>
#include <unordered_map>

#include "brick/base/id.h"
#include "brick/base/mutex.h"
#include "brick/store/past/records.h"

namespace voldfs::store::past {

// Remembers the names of open files whose paths the kernel does not know.
//
// When a brick (the process that serves one storage directory of a volume) saves a file's attributes for a snapshot, it
// includes the file's parent directory and name. Without them, a comparison of two snapshots would have to search the
// whole volume for the changed file. The name normally comes from /proc/self/fd. After a restart, however, the brick
// reopens its clients' files by file handle, and the kernel may know no path for them. The clients therefore send the
// names (wire::SnapshotQuery::kOpenNames), the server stores them with set(), and CopyOnWrite::save_state() uses them
// through fill_in().
//
// The names are only hints, so they may be outdated or dropped. Any thread may use the class.
class NameHints {
 public:
  // When this many files have a hint, the next set() discards all of them.
  static constexpr size_t kFilesMax = 65'536;

  // Notes that the file with the id `file` is called `name` in the directory with the id `dir`.
  void set(const Id& file, const Id& dir, std::string_view name) {
    const MutexLock lock(mutex_);
    if (names_.size() >= kFilesMax) names_.clear();
    names_.insert_or_assign(file, Name{dir, std::string(name)});
  }

  // Sets `state.parent` and `state.name` from the file's hint, if the parent is unknown and a hint exists.
  void fill_in(const Id& file, InodeState& state) const {
    if (!state.parent.is_none()) return;
    const MutexLock lock(mutex_);
    if (const auto hint = names_.find(file); hint != names_.end())
      state.parent = hint->second.dir, state.name = hint->second.name;
  }

 private:
  struct Name {
    Id dir{};
    std::string name{};
  };

  mutable Mutex<LockLevel::kLeaf> mutex_;
  std::unordered_map<Id, Name> names_ GUARDED_BY(mutex_);
};

}  // namespace voldfs::store::past
