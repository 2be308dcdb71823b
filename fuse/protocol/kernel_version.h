#pragma once

#include <string_view>

#include "brick/base/result.h"

// The oldest kernel that a mount accepts. The release decides, not the FUSE protocol's minor version: a mount also
// depends on how the page cache and the dentry cache behave, and vendors backport protocol features to older kernels.
namespace voldfs::fuse {

// `release` is as uname(2) gives it, such as "6.1.0-28-amd64". The error is a sentence for the user.
Explained<void> check_kernel_release(std::string_view release);
Explained<void> check_running_kernel();

}  // namespace voldfs::fuse
