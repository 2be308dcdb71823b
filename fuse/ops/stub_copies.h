#pragma once

#include <cstdint>
#include <deque>
#include <set>
#include <string_view>
#include <utility>

#include "brick/base/id.h"
#include "brick/base/mutex.h"

namespace voldfs::fuse {

// A brick's backup holds link stubs: empty files under the names of files on other bricks. rsync copies a stub to a
// temporary file, sets its attributes, and renames it over the real file that another backup has restored. The mount
// knows such a copy by its attribute, and the thread that has made it cannot rename it over an existing name.
//
// The last kStubCopiesMax copies are remembered. Any thread.
class StubCopies {
 public:
  // Whether only link stubs have this extended attribute, on a brick of voldfs or of GlusterFS.
  static bool is_mark(std::string_view attribute);

  void add(uint32_t pid, const Id& file);
  bool has_any(uint32_t pid) const;
  bool has(uint32_t pid, const Id& file) const;

 private:
  using Copy = std::pair<uint32_t, Id>;

  mutable Mutex<LockLevel::kLeaf> mutex_;
  std::set<Copy> copies_ GUARDED_BY(mutex_);
  std::deque<Copy> by_age_ GUARDED_BY(mutex_);  // oldest first
};

}  // namespace voldfs::fuse
