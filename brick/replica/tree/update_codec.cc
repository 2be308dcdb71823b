#include "brick/replica/tree/update_codec.h"

#include <fcntl.h>

#include <algorithm>
#include <cstdio>
#include <optional>

#include "brick/base/disk/xattr_names.h"
#include "brick/base/encoding.h"
#include "brick/replica/tree/item_codec.h"
#include "brick/replica/tree/limits.h"
#include "brick/replica/tree/tree.h"
#include "brick/replica/tree/update_sink.h"

namespace voldfs::replica {
namespace {

struct TreeUpdateHeader {
  TreeUpdate::Op op;
  uint8_t inodes, name_size, new_name_size;
  uint32_t argument;
  uint64_t offset, size;
};
static_assert(sizeof(TreeUpdateHeader) == 24);

// What an update with a given operation may contain.
struct UpdateShape {
  enum class Names : uint8_t { kNone, kXattr, kEntry, kTwoEntries };

  size_t inodes_min, inodes_max;
  Names names;
  uint32_t argument_bits;
  bool has_data;
};

std::optional<UpdateShape> shape_of(TreeUpdate::Op op) {
  using enum TreeUpdate::Op;
  using enum UpdateShape::Names;
  switch (op) {
    case kCreate:
    case kCreateWithState: return UpdateShape{2, 2, kEntry, 0, true};
    case kLink: return UpdateShape{2, 2, kEntry, 0, false};
    case kUnlink: return UpdateShape{1, 2, kEntry, AT_REMOVEDIR, false};
    case kRename: return UpdateShape{2, 4, kTwoEntries, RENAME_NOREPLACE | RENAME_EXCHANGE, false};
    case kSetStat:
    case kFailedCall: return UpdateShape{1, 1, kNone, 1, false};
    case kSetOwner:
    case kCopy:
    case kTruncate: return UpdateShape{1, 1, kNone, 0, false};
    case kClone:
    case kSetFlags: return UpdateShape{1, 1, kNone, UINT32_MAX, false};
    case kSetXattr: return UpdateShape{1, 1, kXattr, 0, true};
    case kRemoveXattr: return UpdateShape{1, 1, kXattr, 0, false};
    case kWrite:
    case kStore: return UpdateShape{1, 1, kNone, 0, true};
    case kAllocate:
      return UpdateShape{1, 1, kNone, FALLOC_FL_KEEP_SIZE | FALLOC_FL_PUNCH_HOLE | FALLOC_FL_ZERO_RANGE, false};
  }
  return std::nullopt;
}

bool has_valid_names(const TreeUpdate& update, UpdateShape::Names names) {
  using enum UpdateShape::Names;
  const auto is_shared = [&](size_t dir, const std::string& name) {
    return is_entry_name(name) && !Tree::is_local(update.inodes[dir].key, name);
  };
  if (names == kTwoEntries) return is_shared(0, update.name) && is_shared(1, update.new_name);
  if (!update.new_name.empty()) return false;
  if (names == kEntry) return is_shared(0, update.name);
  if (names == kNone) return update.name.empty();
  return !update.name.empty() && update.name != store::kXattrKey && update.name.find('\0') == std::string::npos;
}

bool is_well_formed(const TreeUpdate& update) {
  const auto shape = shape_of(update.op);
  if (!shape || update.inodes.size() < shape->inodes_min || update.inodes.size() > shape->inodes_max) return false;
  if (std::ranges::any_of(update.inodes, [](const PostImage& inode) { return inode.key.is_none(); })) return false;
  if ((update.argument & ~shape->argument_bits) != 0) return false;
  if (update.offset > INT64_MAX || update.size > INT64_MAX - update.offset) return false;
  const FileRange& source = update.source.range;
  if (update.has_source() && (!source.is_valid() || source.size != update.size)) return false;
  if (update.op == TreeUpdate::Op::kCopy && update.size > kUpdateDataMax) return false;
  if (update.op == TreeUpdate::Op::kClone &&
      (update.size == 0 || update.size > kClonedBytesMax || update.argument > update.size))
    return false;
  return update.data.size() == (shape->has_data ? update.size : 0) && has_valid_names(update, shape->names);
}

bool has_op(std::span<const std::byte> update, TreeUpdate::Op op) {
  return !update.empty() && update.front() == static_cast<std::byte>(op);
}

}  // namespace

std::vector<std::byte> encode_update_head(const TreeUpdate& update) {
  std::vector<std::byte> head;
  head.reserve(sizeof(TreeUpdateHeader) + update.inodes.size() * sizeof(PostImage) + update.name.size() +
               update.new_name.size());
  encoding::put(head, TreeUpdateHeader{.op = update.op,
                                       .inodes = static_cast<uint8_t>(update.inodes.size()),
                                       .name_size = static_cast<uint8_t>(update.name.size()),
                                       .new_name_size = static_cast<uint8_t>(update.new_name.size()),
                                       .argument = update.argument,
                                       .offset = update.offset,
                                       .size = update.data.empty() ? update.size : update.data.size()});
  for (const PostImage& inode : update.inodes) encoding::put(head, inode);
  encoding::put_text(head, update.name);
  encoding::put_text(head, update.new_name);
  if (update.has_source()) encoding::put(head, update.source);
  return head;
}

Result<TreeUpdate> decode_update(std::span<const std::byte> bytes) {
  TreeUpdateHeader header{};
  if (bytes.size() > kUpdateMax || !encoding::take(bytes, header)) return fail(EBADMSG);
  TreeUpdate update{.op = header.op, .argument = header.argument, .offset = header.offset, .size = header.size};
  update.inodes.resize(header.inodes);
  for (PostImage& inode : update.inodes)
    if (!encoding::take(bytes, inode)) return fail(EBADMSG);
  if (!encoding::take_text(bytes, header.name_size, update.name) ||
      !encoding::take_text(bytes, header.new_name_size, update.new_name)) {
    return fail(EBADMSG);
  }
  if (update.has_source() && !encoding::take(bytes, update.source)) return fail(EBADMSG);
  update.data = bytes;
  if (!is_well_formed(update)) return fail(EBADMSG);
  return update;
}

std::optional<FileRange> copied_range(std::span<const std::byte> update) {
  if (!has_op(update, TreeUpdate::Op::kCopy) && !has_op(update, TreeUpdate::Op::kClone)) return std::nullopt;
  const auto decoded = decode_update(update);
  return decoded ? std::optional(decoded->source.range) : std::nullopt;
}

CopyWork copy_work_of(std::span<const std::byte> update) {
  if (has_op(update, TreeUpdate::Op::kClone)) return {kCloneChargeBytes, /*is_clone=*/true};
  return {copied_range(update).value_or(FileRange{}).size};
}

}  // namespace voldfs::replica
