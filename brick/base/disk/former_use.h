#pragma once

#include <string>

#include "brick/base/id.h"

// What a directory was before somebody makes it a brick. Blocking; any thread.
namespace voldfs {

// kXattrBrick of a brick's root: the ids of volume and brick. It is still there if `.voldfs` was lost or removed.
std::string brick_mark(const Id& volume, const Id& brick);

// Whether this thread can read trusted.* attributes. Without CAP_SYS_ADMIN the kernel answers as if there were none
// (xattr(7)): then their absence says nothing.
bool may_see_trusted();

// Whether there is something in it that a user may want. `.voldfs` is not, nor an empty lost+found, which mkfs makes.
// Also if that cannot be seen.
bool holds_files(const std::string& directory);

// Whether it holds the files of a GlusterFS brick, which former_use() advises to clean.
bool is_glusterfs_brick(const std::string& directory);

// Why a new brick would hide or lose files that are there, and what to do about them: "it ..."; empty: it would not.
// `mark`: of the brick that it is to become; one that has lost its `.voldfs` gets it back. Empty: of a new one.
std::string former_use(const std::string& directory, const std::string& mark = {});

}  // namespace voldfs
