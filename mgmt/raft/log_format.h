#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "mgmt/raft/libraft.h"

// What the log's entries and snapshots look like on the disk and on their way to other voters.
namespace voldfs::mgmt {

// An entry is the command's size (u64), the command, and zeros up to a multiple of 8 bytes, as libraft wants it.
// libraft frees it. Without `base`: out of memory.
raft_buffer encode_command(std::string_view command);
std::string_view decode_command(const raft_buffer& buffer);  // into the buffer; empty: it is none

// libraft's own checksum of a snapshot is of what it says about the snapshot, not of the content. Ours (XXH3_64) stands
// behind it.
std::string with_sum(std::string snapshot);
std::optional<std::string_view> without_sum(std::string_view bytes);  // nothing: it is damaged

}  // namespace voldfs::mgmt
