#pragma once

#include <sys/stat.h>

// Hides voldfs's own changes of a directory from the ctime that clients see. No system call sets a ctime, so the one to
// report is saved in `trusted.voldfs.ctime` (disk-format.md). Any thread.
namespace voldfs::store {

// Saves the directory's ctime, unless one is saved already. Call before a change that users are not to see. A failure
// is logged, and the change then shows.
void keep_ctime(int dir);

// Lets the inode's ctime count again. Call after a user has changed the directory's attributes or renamed it.
void release_ctime(int dir);

// Puts the ctime to report into `seen`, which statx(2) has just returned for `name` in `at`, or for `at` itself if
// `name` is empty.
void apply_kept_ctime(int at, const char* name, struct statx& seen);

}  // namespace voldfs::store
