#pragma once

#include <string>
#include <string_view>
#include <unordered_map>

#include "brick/base/id.h"
#include "brick/base/mutex.h"
#include "brick/store/past/records.h"

namespace voldfs::store::past {

// The names that mounts have told of their open files. After a restart the brick opens those by their handles, and the
// kernel then knows no path of them. Without a name in a file's state, a diff has to search the volume. Any thread.
class NameHints {
 public:
  static constexpr size_t kFilesMax = 65'536;  // beyond this, the earlier hints are forgotten

  void set(const Id& file, const Id& dir, std::string_view name) {
    const MutexLock lock(mutex_);
    if (names_.size() >= kFilesMax) names_.clear();
    names_.insert_or_assign(file, Name{dir, std::string(name)});
  }

  // Sets the state's parent and name, if they are unknown.
  void complete(const Id& file, State& state) const {
    if (!state.parent.is_none()) return;
    const MutexLock lock(mutex_);
    if (const auto told = names_.find(file); told != names_.end())
      state.parent = told->second.dir, state.name = told->second.name;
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
