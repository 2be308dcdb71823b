#pragma once

#include <optional>
#include <string_view>
#include <vector>

#include "fuse/options/option_list.h"

// The options of mount.glusterfs that change nothing in voldfs. mount_options.cc has those that do.
namespace voldfs::fuse {

std::vector<std::string_view> glusterfs_option_names();

// Returns nothing if the item is no such option. Returns an empty text if it is accepted without effect. Otherwise
// ignoring it would mislead, and the text says why.
std::optional<std::string_view> glusterfs_objection(const OptionItem& item);

}  // namespace voldfs::fuse
