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

}  // namespace voldfs
