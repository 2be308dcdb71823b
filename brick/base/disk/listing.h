#pragma once

#include <dirent.h>

#include <functional>
#include <string>
#include <vector>

#include "brick/base/result.h"

// Reads a local directory: `path` below the descriptor `dir`, whose position stays as it is. "." and ".." are left out.
// Errors are those of open(2) and readdir(3); a symbolic link as the last part of `path` is not followed. Blocking; any
// thread.
namespace voldfs {

// `visit` returns false to stop. Its entry is valid during the call.
Result<void> each_entry(int dir, const char* path, const std::function<bool(const dirent&)>& visit);

// All names, sorted.
Result<std::vector<std::string>> names_in(int dir, const char* path = ".");

struct WalkedEntry {
  int dir;  // may be O_PATH
  const char* name;
  const std::string& path;  // from the top of the walk, as "/a/b"
  unsigned char type = DT_DIR;
  ino_t inode = 0;
};
enum class Walk : uint8_t { kGoOn, kSkipBelow, kStop };

// Visits everything below `path` in `dir`. It does not recurse, because users choose the depth. `on_failure` gets each
// directory that cannot be listed, unless that has gone. Returns false if `visit` has stopped it.
bool walk_tree(int dir, const char* path, const std::function<Walk(const WalkedEntry&)>& visit,
               const std::function<void(const WalkedEntry&, Error)>& on_failure = {});

// Removes the directory `path` in `dir` with all that is in it. It stops with EBUSY at a mount point.
Result<void> remove_tree(int dir, const std::string& path);

}  // namespace voldfs
