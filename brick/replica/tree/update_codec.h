#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "brick/base/result.h"
#include "brick/replica/tree/copy_source.h"
#include "brick/replica/tree/inode_state.h"
#include "brick/replica/tree/item.h"

namespace voldfs::replica {

// An inode as a change has left it on the primary.
struct PostImage {
  InodeKey key;
  InodeStat stat{};
};
static_assert(sizeof(PostImage) == 80);

// The outcome of one change. docs/reference/replica-updates.md says which fields each operation uses.
struct TreeUpdate {
  enum class Op : uint8_t {
    kCreate = 1,
    kCreateWithState = 2,
    kLink = 3,
    kUnlink = 4,
    kRename = 5,
    kSetStat = 6,
    kSetOwner = 7,
    kSetFlags = 8,
    kSetXattr = 9,
    kRemoveXattr = 10,
    kWrite = 11,
    kTruncate = 12,
    kAllocate = 13,
    kFailedCall = 14,
    kStore = 15,
    kCopy = 16,
  };

  // The `offset` of a kSetStat. With 0 it sets the mode.
  static constexpr uint64_t kOnlyChecks = 1, kSetsTimes = 2, kAdopts = 3;
  // Bits in the `offset` of a kSetOwner.
  static constexpr uint64_t kKeepsUid = 1, kKeepsGid = 2;

  Op op = Op::kSetStat;
  uint32_t argument = 0;
  uint64_t offset = 0, size = 0;
  std::vector<PostImage> inodes{};
  std::string name{}, new_name{};
  std::span<const std::byte> data{};  // borrowed
  CopySource source{};                // of a kCopy, which has no data
};

// All of the update but its data, which follows.
std::vector<std::byte> encode_update_head(const TreeUpdate& update);
// The result has the inodes and names that its operation needs. EBADMSG.
Result<TreeUpdate> decode_update(std::span<const std::byte> bytes);
// Nothing: it is no kCopy, or malformed.
std::optional<FileRange> copied_range(std::span<const std::byte> update);

}  // namespace voldfs::replica
