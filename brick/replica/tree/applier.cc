#include "brick/replica/tree/applier.h"

#include <fcntl.h>
#include <linux/fs.h>
#include <spdlog/spdlog.h>
#include <sys/stat.h>

#include <algorithm>
#include <array>

#include "brick/base/disk/listing.h"
#include "brick/base/disk/reflink.h"
#include "brick/base/disk/shared_blocks.h"
#include "brick/base/disk/sync_file_system.h"
#include "brick/base/encoding.h"
#include "brick/base/system_call.h"
#include "brick/replica/tree/descriptor_cache.h"
#include "brick/replica/tree/secondary_reserve.h"
#include "brick/replica/tree/shared_space.h"
#include "brick/replica/tree/update_codec.h"
#include "brick/replica/tree/update_notes.h"
#include "brick/replica/util/checksummed_file.h"
#include "brick/store/disk/calls/credentials.h"
#include "brick/store/disk/calls/disk.h"
#include "brick/store/disk/space/write_room.h"

namespace voldfs::replica {
namespace {

// With kCreate the inode inherits its ACL and flags from the directory, as it did on the primary.
Result<void> apply_create(Tree& tree, DescriptorCache& descriptors, int dir, const TreeUpdate& update) {
  const PostImage& inode = update.inodes[1];
  const bool has_state = update.op == TreeUpdate::Op::kCreateWithState;
  std::span<const std::byte> rest = update.data;
  const auto state = has_state ? take_state(rest) : InodeState{inode.stat, 0, std::string(encoding::as_text(rest)), {}};
  if (!state || (has_state && !rest.empty())) return fail(EBADMSG);
  auto made = make_inode(dir, update.name.c_str(), inode.stat, state->target);
  if (!made) return fail(made.error());
  if (auto enrolled = tree.enroll(made->get(), inode.key); !enrolled) return enrolled;
  const int fd = descriptors.put(inode.key, std::move(*made), S_ISREG(inode.stat.mode));
  return has_state ? write_state(fd, *state) : Result<void>();
}

Result<void> apply_failed_call(int fd, const TreeUpdate& update) {
  store::Disk& disk = store::Disk::plain();
  const uint64_t size = update.inodes[0].stat.size;
  const auto present = read_stat(fd);
  if (!present) return fail(present.error());
  if (present->size != size && disk.truncate(fd, static_cast<off_t>(size)) != 0) return fail_errno();
  const bool has_capability = update.argument != 0;
  if (has_capability || disk.removexattrat(fd, "", "security.capability") == 0 || errno == ENODATA) return {};
  return fail_errno();
}

// The kernel may refuse what the primary's has accepted, for example if the blocks are larger here. A copy is no
// substitute, because the overwrite that follows could then become durable before it. So the update fails, this replica
// is healed, and it gets no further clones.
Result<void> apply_clone(Tree& tree, DescriptorCache& descriptors, int to, const TreeUpdate& update) {
  const auto from = descriptors.get(update.source.range.file);
  if (!from) return fail(from.error());
  const auto cloned = clone_blocks(*from, update.source.range.offset, to, update.offset, update.size);
  if (cloned) tree.shared_space().note_clone(to, update.argument);
  if (cloned == fail(EINVAL) || cloned == fail(EOPNOTSUPP) || cloned == fail(EXDEV)) tree.shared_space().note_refusal();
  return cloned;
}

// Makes the update's system call. That has the same side effects as on the primary, such as the loss of capabilities.
Result<void> repeat_call(Tree& tree, DescriptorCache& descriptors, const TreeUpdate& update) {
  using enum TreeUpdate::Op;
  store::Disk& disk = store::Disk::plain();
  const PostImage& first = update.inodes[0];
  const bool writes = update.op == kWrite || update.op == kStore || update.op == kTruncate || update.op == kAllocate ||
                      update.op == kClone;
  const auto fd = writes ? descriptors.get_writable(first.key) : descriptors.get(first.key);
  // The primary may store into a mapping after it has removed the file.
  if (!fd) return update.op == kStore && fd.error().code == ESTALE ? Result<void>() : fail(fd.error());
  const auto second = update.op == kLink || update.op == kRename ? descriptors.get(update.inodes[1].key) : fd;
  if (!second) return fail(second.error());
  const char* const name = update.name.c_str();
  const int argument = static_cast<int>(update.argument);
  switch (update.op) {
    case kCreate:
    case kCreateWithState: return apply_create(tree, descriptors, *fd, update);
    case kLink: return call_result(disk.linkat(*second, "", *fd, name, AT_EMPTY_PATH));
    case kUnlink: return call_result(disk.unlinkat(*fd, name, argument));
    case kRename: return call_result(disk.renameat2(*fd, name, *second, update.new_name.c_str(), update.argument));
    case kSetStat: return {};
    case kSetOwner:
      return while_unprotected(*fd, [&] { return call_result(disk.fchown(*fd, first.stat.uid, first.stat.gid)); });
    case kSetFlags:
      if (update.argument & FS_NOCOW_FL) store::disable_copy_on_write(*fd);
      return write_flags(*fd, update.argument);
    case kSetXattr: return call_result(disk.setxattrat(*fd, "", name, update.data, 0));
    case kRemoveXattr:
      // The attribute may have existed only on the primary's server.
      if (disk.removexattrat(*fd, "", name) == 0 || errno == ENODATA) return {};
      return fail_errno();
    case kWrite:
      return disk.write_all(*fd, update.data, update.offset).map([&] { tree.note_written(first.key, update.size); });
    case kStore: return disk.write_all(*fd, update.data, update.offset);
    case kTruncate: return call_result(disk.ftruncate(*fd, static_cast<off_t>(first.stat.size)));
    case kAllocate:
      return call_result(
          disk.fallocate(*fd, argument, static_cast<off_t>(update.offset), static_cast<off_t>(update.size)));
    case kFailedCall: return while_unprotected(*fd, [&] { return apply_failed_call(*fd, update); });
    case kClone: return apply_clone(tree, descriptors, *fd, update);
    case kCopy: break;  // read_source() has turned it into a kWrite.
  }
  return fail(EBADMSG);
}

// Turns a kCopy into the equivalent kWrite, with its data in `buffer`. Returns false if the source contains different
// bytes on this replica.
Result<bool> read_source(DescriptorCache& descriptors, TreeUpdate& update, std::vector<std::byte>& buffer) {
  const FileRange& range = update.source.range;
  buffer.resize(range.size);
  update.op = TreeUpdate::Op::kWrite;
  update.data = buffer;
  const auto size = descriptors.get(range.file).and_then([&](int fd) { return pread_fully(fd, buffer, range.offset); });
  if (!size) return fail(size.error());
  return *size == range.size && digest_of_piece(buffer) == update.source.digest;
}

// Returns the key of the inode with this name, or an empty key if the name is free or its inode has no key.
Result<InodeKey> occupant(Tree& tree, DescriptorCache& descriptors, const InodeKey& dir, const std::string& name) {
  const auto key = descriptors.get(dir).and_then([&](int fd) { return tree.key_at(fd, name.c_str()); });
  return !key && (key.error().code == ENOENT || key.error().code == ENODATA) ? InodeKey() : key;
}

bool is_set_stat(const TreeUpdate& update, uint64_t variant) {
  return update.op == TreeUpdate::Op::kSetStat && update.offset == variant;
}

bool makes_inode(const TreeUpdate& update) {
  return update.op == TreeUpdate::Op::kCreate || update.op == TreeUpdate::Op::kCreateWithState;
}

// Returns the post-images of the inodes that existed before the update.
std::span<const PostImage> existing_inodes(const TreeUpdate& update) {
  if (update.op == TreeUpdate::Op::kStore) return {};
  return std::span(update.inodes).first(makes_inode(update) ? 1 : update.inodes.size());
}

// Returns whether the operation can have changed the owner and mode from `before` to `after`.
bool explains_rights(const TreeUpdate& update, const InodeStat& before, const InodeStat& after) {
  using enum TreeUpdate::Op;
  const auto sets = [&](uint64_t keeps) { return update.op == kSetOwner && !(update.offset & keeps); };
  if (before.uid != after.uid && !sets(TreeUpdate::kKeepsUid)) return false;
  if (before.gid != after.gid && !sets(TreeUpdate::kKeepsGid)) return false;
  if (is_set_stat(update, 0) || (update.op == kSetXattr && update.name == "system.posix_acl_access")) return true;
  const bool drops_set_id = update.op == kSetOwner || update.op == kWrite || update.op == kTruncate ||
                            update.op == kAllocate || update.op == kClone || update.op == kFailedCall;
  return before.mode == (after.mode | (drops_set_id ? before.mode & (S_ISUID | S_ISGID) : 0));
}

uint64_t size_after(const TreeUpdate& update, uint64_t before) {
  using enum TreeUpdate::Op;
  if (update.op == kTruncate || update.op == kFailedCall) return update.inodes[0].stat.size;
  const bool extends = update.op == kWrite || update.op == kClone ||
                       (update.op == kAllocate && !(update.argument & FALLOC_FL_KEEP_SIZE));
  return extends ? std::max(before, update.offset + update.size) : before;
}

// Checks for a name that refers to a different inode than on the primary. The system call would not detect that, and
// would remove or replace the wrong inode.
Result<std::optional<Conflict>> find_wrong_name(Tree& tree, DescriptorCache& descriptors, const TreeUpdate& update) {
  using enum TreeUpdate::Op;
  const auto& inodes = update.inodes;
  const auto expect_at = [&](const InodeKey& dir, const std::string& name, const InodeKey& wanted) {
    return occupant(tree, descriptors, dir, name).map([&](const InodeKey& found) {
      return found.is_none() || found == wanted ? std::nullopt : std::optional(Conflict{found});
    });
  };
  if (update.op == kUnlink && inodes.size() == 2) return expect_at(inodes[0].key, update.name, inodes[1].key);
  if (update.op == kRename && !(update.argument & RENAME_EXCHANGE))
    return expect_at(inodes[1].key, update.new_name, inodes.size() > 2 ? inodes[2].key : InodeKey());
  return std::nullopt;
}

Result<std::optional<Conflict>> find_conflict(Tree& tree, DescriptorCache& descriptors, const TreeUpdate& update) {
  using enum TreeUpdate::Op;
  if (auto conflict = find_wrong_name(tree, descriptors, update); !conflict || *conflict) return conflict;
  if (update.op == kClone) {
    const FileRange& range = update.source.range;
    const auto source = descriptors.get(range.file).and_then(read_stat);
    if (!source) return fail(source.error());
    if (source->size < range.offset + range.size) return Conflict{};
  }
  for (const PostImage& image : existing_inodes(update)) {
    if (image.stat.links == 0 || image.key == store::kDotKey) continue;
    // If the inode was moved out of the brick, somebody may be copying it back through a mount. These operations would
    // then destroy the source of that copy.
    const bool begins_writing = update.op == kTruncate || is_set_stat(update, TreeUpdate::kOnlyChecks);
    const bool loses_name = (update.op == kUnlink || update.op == kRename) && S_ISDIR(image.stat.mode);
    if (begins_writing) descriptors.drop(image.key);
    const auto fd = descriptors.get(image.key);
    const auto present = fd.and_then(read_stat);
    if (!present) return fail(present.error());
    if ((begins_writing || loses_name) && tree.is_moved_out(*fd, image.key, true)) return fail(ESTALE);
    if (size_after(update, present->size) != image.stat.size || !explains_rights(update, *present, image.stat))
      return Conflict{};
  }
  return std::nullopt;
}

// Sets the attributes that depend on the primary's clock and caller, and checks the type and size. The link count is
// not checked, because a backup on either disk may have additional links.
Result<void> apply_post_image(Tree& tree, DescriptorCache& descriptors, const TreeUpdate& update,
                              const PostImage& image) {
  using enum TreeUpdate::Op;
  if (image.key == store::kDotKey) return {};  // Its attributes are not replicated.
  const auto fd = image.stat.links != 0 ? descriptors.get(image.key) : -1;
  const auto present = image.stat.links != 0 ? fd.and_then(read_stat) : image.stat;
  if (!present) return fail(present.error());
  if (present->links == 0) {
    descriptors.drop(image.key);
    return update.op == kUnlink || update.op == kRename ? tree.forget(image.key) : fail(EUCLEAN);
  }
  if (((present->mode ^ image.stat.mode) & S_IFMT) || present->size != image.stat.size) return fail(EUCLEAN);
  const bool with_atime = update.op == kCreate || (update.op == kSetStat && update.argument != 0);
  const auto write = [&] { return write_stat(*fd, *present, image.stat, with_atime); };
  const auto written = write();
  return written || written.error().code != EPERM ? written : while_unprotected(*fd, write);
}

// The clone of a file that was modified out of band contains that modification.
Result<void> inherit_unverified_level(Tree& tree, DescriptorCache& descriptors, const InodeKey& source,
                                      const InodeKey& target) {
  const auto from = descriptors.get(source), to = descriptors.get(target);
  if (!from || !to) return fail(from ? to.error() : from.error());
  const UnverifiedLevel level = tree.ctimes().unverified_level(*from, source);
  return level > tree.ctimes().unverified_level(*to, target) ? tree.ctimes().accept(*to, target, level)
                                                             : Result<void>();
}

// Repeats a change of data that has failed with ENOSPC. An overwrite of shared blocks needs space here, although it may
// have needed none on the primary.
Result<void> repeat_on_full_disk(SecondaryReserve& reserve, int fd, const TreeUpdate& update,
                                 const SecondaryReserve::Change& call) {
  using enum store::Reserve::Purpose;
  const bool is_write = update.op == TreeUpdate::Op::kWrite;
  // After a blackout, a client's read makes the primary send bytes that this copy usually has already.
  std::vector<std::byte> present(is_write ? update.size : 0);
  if (is_write && pread_fully(fd, present, update.offset) == present.size() && std::ranges::equal(present, update.data))
    return {};
  // A user's data must leave the last part of the reserve for removals.
  constexpr uint64_t kRecordBytesMax = 4096;
  const uint64_t end = update.offset + update.size;
  const bool is_user_data = update.size > kRecordBytesMax || next_shared(fd, update.offset, end) < end;
  const Result<void> done = reserve.run_again(is_user_data ? kNewName : kUpkeep, call);
  if (done || !is_write) return done;
  // The failed write has moved the mtime, and this replica may now have to take over. Its error takes precedence.
  const Timestamp& mtime = update.inodes[0].stat.mtime;
  const std::array<timespec, 2> times{timespec{0, UTIME_OMIT}, timespec{mtime.seconds, mtime.nanoseconds}};
  static_cast<void>(::futimens(fd, times.data()));
  return done;
}

Result<void> repeat_with_reserve(SecondaryReserve& reserve, DescriptorCache& descriptors, const TreeUpdate& update,
                                 const SecondaryReserve::Change& call) {
  using enum TreeUpdate::Op;
  reserve.refill();
  if (update.op != kWrite && update.op != kStore && update.op != kAllocate && update.op != kClone)
    return reserve.run(store::Reserve::Purpose::kUpkeep, call);
  if (auto done = call(); done != fail(ENOSPC)) return done;
  return descriptors.get_writable(update.inodes[0].key).and_then([&](int fd) {
    return repeat_on_full_disk(reserve, fd, update, call);
  });
}

// A power loss can leave holes in the files that a primary maps, and a heal treats a short hole as zeros. Allocating
// all their blocks now lets this replica map the files even if it becomes primary on a full disk.
void allocate_mapped_files(int dot) {
  const store::RootScope root;
  std::vector<std::string> paths = names_in(dot, "sessions").value_or(std::vector<std::string>());
  for (std::string& path : paths) path.insert(0, "sessions/");
  paths.emplace_back("settled");
  paths.emplace_back("named");
  for (const std::string& path : paths) {
    const unique_fd fd(::openat(dot, path.c_str(), O_RDWR | O_NOFOLLOW | O_CLOEXEC));
    const off_t size = fd ? ::lseek(fd.get(), 0, SEEK_END) : -1;
    if (size == 0 || (size > 0 && ::fallocate(fd.get(), 0, 0, size) == 0)) continue;
    if (errno != ENOENT) spdlog::warn("mapped_file_unallocated file={} error={}", path, errno);
  }
}

}  // namespace

UpdateApplier::UpdateApplier(Tree& tree)
    : tree_(tree),
      descriptors_(std::make_unique<DescriptorCache>(tree)),
      reserve_(std::make_unique<SecondaryReserve>(tree.dot())) {
  allocate_mapped_files(tree.dot());
  reserve_->refill();
}

UpdateApplier::~UpdateApplier() = default;

Result<std::optional<Conflict>> UpdateApplier::apply(std::span<const std::byte> update,
                                                     std::span<const InodeCtime> ctimes) {
  using enum TreeUpdate::Op;
  auto decoded = decode_update(update);
  if (!decoded) return fail(decoded.error());
  const store::RootScope root;
  if (is_set_stat(*decoded, TreeUpdate::kAdopts)) return fail(EREMOTE);
  if (const auto is_same = decoded->op == kCopy ? read_source(*descriptors_, *decoded, copied_) : true; is_same != true)
    return is_same.map([](bool) { return std::optional(Conflict{}); });
  if (auto conflict = find_conflict(tree_, *descriptors_, *decoded);
      !conflict || *conflict || is_set_stat(*decoded, TreeUpdate::kOnlyChecks))
    return conflict;
  UpdateNotes notes(tree_, *descriptors_);
  for (const PostImage& image : existing_inodes(*decoded)) notes.begin(image.key);
  if (decoded->op == kRename)
    notes.begin(occupant(tree_, *descriptors_, decoded->inodes[0].key, decoded->name).value_or(InodeKey()));
  if (makes_inode(*decoded)) notes.begin_new(decoded->inodes[1].key);
  for (const InodeCtime& inode : ctimes) notes.begin(inode.key);
  auto done = repeat_with_reserve(*reserve_, *descriptors_, *decoded,
                                  [&] { return repeat_call(tree_, *descriptors_, *decoded); });
  if (!done && (done.error().code == EEXIST || done.error().code == ENOTEMPTY)) {
    if (!makes_inode(*decoded) && decoded->op != kLink) return Conflict{};
    return occupant(tree_, *descriptors_, decoded->inodes[0].key, decoded->name).map([](const InodeKey& key) {
      return std::optional(Conflict{key});
    });
  }
  for (const PostImage& image : decoded->inodes)
    if (done && decoded->op != kStore) done = apply_post_image(tree_, *descriptors_, *decoded, image);
  // A new inode inherits attributes from its directory, and a rename moves whichever inode has the name on this
  // replica. So neither result can be trusted if the directory was modified out of band.
  if (done && (makes_inode(*decoded) || decoded->op == kRename))
    done = notes.propagate_unverified_level(decoded->inodes[0].key, decoded->inodes[1].key);
  if (done && decoded->op == kRename && (decoded->argument & RENAME_EXCHANGE))
    done = notes.propagate_unverified_level(decoded->inodes[1].key, decoded->inodes[0].key);
  if (done) done = notes.finish(ctimes);
  if (done && decoded->op == kClone)
    done = inherit_unverified_level(tree_, *descriptors_, decoded->source.range.file, decoded->inodes[0].key);
  return done.map([] { return std::optional<Conflict>(); });
}

Result<void> sync_inode(Tree& tree, InodeKey inode, SyncScope scope) {
  if (scope == SyncScope::kFileSystem) return call_result(sync_file_system(tree.root()));
  const auto fd = tree.open_inode(inode, O_RDONLY);
  if (!fd) return fd.error().code == ESTALE ? Result<void>() : fail(fd.error());
  return call_result(scope == SyncScope::kData ? ::fdatasync(fd->get()) : ::fsync(fd->get()));
}

}  // namespace voldfs::replica
