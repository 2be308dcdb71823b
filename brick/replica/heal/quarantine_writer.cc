#include "brick/replica/heal/quarantine_writer.h"

#include <fcntl.h>
#include <spdlog/spdlog.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>

#include "brick/base/disk/disk_health.h"
#include "brick/base/disk/extents.h"
#include "brick/base/disk/sparse_file.h"
#include "brick/base/disk/sync_file_system.h"
#include "brick/base/disk/xattr_names.h"
#include "brick/base/text/user_text.h"
#include "brick/replica/heal/inode_path.h"
#include "brick/replica/heal/limits.h"
#include "brick/replica/tree/ctime_table.h"
#include "brick/replica/util/checksummed_file.h"
#include "brick/store/disk/calls/credentials.h"
#include "brick/store/disk/calls/disk.h"
#include "brick/store/disk/calls/small_file.h"

namespace voldfs::replica {
namespace {

using Content = QuarantineEntry::Content;

constexpr const char* kNoUpdateReason = "A heal found a difference that no recorded change explains, as after a crash.";
constexpr const char* kSkippedReason =
    "A heal could not read the primary's copy, so this one may be outdated or incomplete. It is not served.";
constexpr const char* kTieOverwrittenReason =
    "A heal replaced this copy while it was unknown which of the differing copies is intact.";
constexpr const char* kOutOfBandSourceReason =
    "A heal replaced this copy with the only one in sync, which had been modified outside of voldfs.";
constexpr const char* kMountedOnReason =
    "Something is mounted on an entry of this directory in the brick. Unmount it, and restart this replica.";

// Returns true for the brick's own files. Users' files are located in .voldfs only while they are parked, staged, or
// kept for a snapshot.
bool is_bookkeeping(const std::string& path) {
  return path.starts_with("/.voldfs/") && !path.starts_with("/.voldfs/parked/") &&
         !path.starts_with("/.voldfs/replica/") && !path.ends_with(".gone");
}

uint64_t allocated_bytes(const struct stat& status) { return static_cast<uint64_t>(status.st_blocks) * S_BLKSIZE; }

// Returns the ranges in which `from` has data and `to` has none yet.
Result<RangeSet<uint64_t>> ranges_to_copy(int from, int to, uint64_t begin, uint64_t end) {
  RangeSet<uint64_t> ranges;
  for (const int fd : {from, to}) {
    ExtentReader extents(fd);
    for (uint64_t offset = begin; fd >= 0 && offset < end;) {
      const auto extent = extents.at(offset, end);
      if (!extent) return fail(extent.error());
      offset = extent->end;
      if (extent->kind != Extent::Kind::kData) continue;
      if (fd == from) ranges.add(extent->begin, extent->end);
      else ranges.remove(extent->begin, extent->end);
    }
  }
  return ranges;
}

// Data that the disk cannot read is already lost, and stays a hole in the copy.
Result<void> copy_readable(int from, int to, uint64_t begin, uint64_t end) {
  std::vector<std::byte> buffer(std::min(end - begin, kHealBlockBytes));
  for (uint64_t offset = begin; offset < end; offset += buffer.size()) {
    const auto size =
        pread_fully(from, std::span(buffer).first(std::min<uint64_t>(buffer.size(), end - offset)), offset);
    if (!size && !is_disk_error(size.error())) return fail(size.error());
    if (auto written = pwrite_fully(to, std::span(buffer).first(size.value_or(0)), offset); !written) return written;
  }
  return {};
}

// A lost inode has no path until a heal has brought it back.
void add_paths_to_unrepaired(const Tree& tree, Quarantine& quarantine) {
  std::vector<QuarantineEntry> unrepaired = quarantine.unrepaired_entries();
  std::erase_if(unrepaired, [](const QuarantineEntry& entry) { return entry.path.starts_with('/'); });
  if (unrepaired.empty()) return;
  std::vector<InodeKey> keys(unrepaired.size());
  std::ranges::transform(unrepaired, keys.begin(), &QuarantineEntry::inode);
  const std::vector<std::string> paths = paths_of(tree, keys);
  for (size_t i = 0; i < unrepaired.size(); ++i) {
    unrepaired[i].path = path_below(paths[i], unrepaired[i].name);
    quarantine.raise_or_log(std::move(unrepaired[i]));
  }
}

}  // namespace

void mark_damaged(const Tree& tree, Quarantine& quarantine, std::span<const Item> items, const Reason& reason) {
  std::vector<InodeKey> keys(items.size());
  std::ranges::transform(items, keys.begin(), &Item::inode);
  const std::vector<std::string> paths = paths_of(tree, keys);
  const bool has_users_file = !std::ranges::all_of(paths, is_bookkeeping);
  for (size_t i = 0; i < items.size(); ++i) {
    // This skips, for example, the temporary name from which a new directory is renamed.
    if (has_users_file && is_bookkeeping(paths[i])) continue;
    QuarantineEntry entry{.reason = reason, .inode = keys[i]};
    entry.name = escape_invalid_utf8(items[i].name);
    entry.path = path_below(paths[i], entry.name);
    quarantine.raise_or_log(entry);
  }
  if (sync_file_system(tree.dot()) != 0) spdlog::warn("dispute_unwritten error={}", errno);
}

void mark_unreadable(const Tree& tree, Quarantine& quarantine, const Item& item) {
  if (quarantine.mark_of(item.inode) >= Mark::kDamaged) return;
  const store::RootScope root;
  const std::string path = path_below(path_of(tree, item.inode), item.name);
  quarantine.raise_or_log({.path = path, .reason = kUnreadableReason, .inode = item.inode});
}

// Closing the unexplained entries writes nothing. After a failed heal, the disputed entries stay open.
QuarantineWriter::~QuarantineWriter() {
  static_cast<void>(quarantine_.close_entries([](const QuarantineEntry& entry) { return !entry.is_disputed; }));
}

Result<void> QuarantineWriter::finish() {
  add_paths_to_unrepaired(tree_, quarantine_);
  std::vector<InodeKey> repaired;
  auto closed = quarantine_.close_entries([&](const QuarantineEntry& entry) {
    const bool is_still_tied = entry.mark == Mark::kTied && entry.content == Content::kNone;
    if (is_still_tied || entry.needs_fsck || skipped_.contains(entry.inode)) return false;
    if (compared_.contains(entry.inode)) repaired.push_back(entry.inode);
    return true;
  });
  for (const InodeKey& key : repaired)
    if (closed) closed = tree_.ctimes().lower_unverified_level(key, UnverifiedLevel::kNone);
  return closed;
}

void QuarantineWriter::distrust_source(const InodeKey& key) {
  if (untrusted_.size() < kLostInodesMax) untrusted_.add(key, key_after(key));
  else untrusted_.add_joined(key, key_after(key));
}

// An inode that this heal has just created has no id yet, and needs no entry. Lack of space for an entry that is only
// about attributes does not stop the heal.
Result<void> QuarantineWriter::before_attributes(const InodeKey& key, const LinkedInode& inode,
                                                 const InodeState& wanted) {
  const InodeStat& own = inode.state.stat;
  has_untrusted_directory_ |= S_ISDIR(own.mode) && untrusted_.contains(key);
  const bool has_same_rights = own.uid == wanted.stat.uid && own.gid == wanted.stat.gid && own.mode == wanted.stat.mode;
  if (has_same_rights || !untrusted_.contains(key) || !inode.state.xattrs.contains(store::kXattrId)) return {};
  const Reason reason = as_last_copy(fmt::format("{} It had the owner {}:{} and the mode {:04o}.",
                                                 kOutOfBandSourceReason, own.uid, own.gid, own.mode & ALLPERMS));
  const auto raised = quarantine_.raise({.path = known_path_of(tree_, inode.fd.get()), .reason = reason, .inode = key});
  return raised || store::is_full(raised.error()) ? Result<void>() : raised;
}

Result<void> QuarantineWriter::skip(const InodeKey& key, const std::optional<std::string>& outdated_path) {
  const auto marked =
      !outdated_path ? Result<void>()
                     : quarantine_.raise(
                           {.path = *outdated_path, .reason = kSkippedReason, .inode = key, .mark = Mark::kWithheld});
  if (quarantine_.find_open(key, std::nullopt)) skipped_.insert(key);
  return marked;
}

Result<void> QuarantineWriter::leave_to_fsck(const InodeKey& key, const std::string& path, Mark mark,
                                             bool is_mounted_on) {
  return quarantine_.raise({.path = path,
                            .reason = is_mounted_on ? kMountedOnReason : kNeedsFsckReason,
                            .inode = key,
                            .mark = mark,
                            .needs_fsck = true});
}

Result<void> QuarantineWriter::open() {
  for (const QuarantineEntry& entry : quarantine_.unrepaired_entries())
    if (entry.mark != Mark::kTied) compared_.insert(entry.inode);
  return tree_.mapped_files().map([&](std::set<InodeKey> keys) { mapped_ = std::move(keys); });
}

LostName QuarantineWriter::classify_lost_name(const InodeKey& dir_key, int dir, const char* name, const InodeKey& key,
                                              const LostName* of_dir) const {
  using enum LostName::Cause;
  const std::string escaped = escape_invalid_utf8(name);
  LostName lost = of_dir != nullptr ? *of_dir : LostName{known_path_of(tree_, dir)};
  lost.path = path_below(lost.path.empty() ? "?" : lost.path, escaped);
  lost.dir = of_dir != nullptr ? InodeKey{} : dir_key;
  lost.name = name;
  if (lost.cause == kDamage) return lost;
  if (logged_changes_.has_name(dir_key, name)) lost.cause = kUpdate;
  else if (untrusted_.contains(dir_key))
    return {lost.path, kDamage, as_last_copy(kOutOfBandSourceReason), lost.dir, lost.name};
  // Damage to one entry makes the other differences in its directory suspect too.
  const auto beside = lost.cause == kUpdate ? std::nullopt : quarantine_.find_open(dir_key, std::nullopt);
  for (const auto& entry : {quarantine_.find_open(key), quarantine_.find_open(dir_key, escaped), beside}) {
    if (entry && entry->is_disputed) return {lost.path, kDamage, entry->reason, lost.dir, lost.name};
  }
  return lost;
}

LostName QuarantineWriter::find_lost_name(const InodeKey& key) const {
  using enum LostName::Cause;
  if (const auto entry = quarantine_.find_open(key); entry && entry->is_disputed)
    return {entry->path, kDamage, entry->reason};
  return {"?", quarantine_.has_unrepaired() ? kDamage : kUnknown,
          as_last_copy("A heal of a damaged copy was interrupted.")};
}

Result<void> QuarantineWriter::before_staging(const LostName& lost, const InodeKey& key) {
  if (lost.cause != LostName::Cause::kDamage || key.is_none() || is_bookkeeping(lost.path)) return {};
  if (const auto known = quarantine_.find_open(key); known && known->is_disputed) return {};
  QuarantineEntry entry{
      .is_disputed = true, .path = lost.path, .reason = as_removal(lost.reason), .inode = key, .is_open = true};
  // The inode's size counts only when it is moved into the quarantine. Until then it is safe in the staging folder.
  return conclude(entry, claim_space(entry, 0).and_then([&] { return quarantine_.save(entry); })).map([](bool) {});
}

Result<void> QuarantineWriter::withdraw(const InodeKey& key) {
  const auto entry = quarantine_.find_open(key);
  const bool is_needless = entry && entry->content == Content::kNone && entry->reason.is_removal;
  return is_needless ? quarantine_.discard(entry->id, true) : Result<void>();
}

Result<bool> QuarantineWriter::keep_inode(const LostName& lost, int inode, const InodeKey& key, const Move& move) {
  if (lost.cause == LostName::Cause::kUpdate || is_bookkeeping(lost.path)) return false;
  struct stat status {};
  if (::fstat(inode, &status) != 0) return fail_errno();
  // An empty file, such as a stub, is not saved. If it has a disputed entry, that entry stays and records the name.
  if (status.st_size == 0) return false;
  QuarantineEntry entry{.is_disputed = lost.cause == LostName::Cause::kDamage, .path = lost.path, .inode = key};
  entry.reason = entry.is_disputed ? lost.reason : Reason(kNoUpdateReason);
  const auto known = quarantine_.find_open(key);
  if (known && known->is_disputed && known->content == Content::kNone) entry = *known;
  return conclude(entry, claim_space(entry, allocated_bytes(status)).and_then([&] {
    entry.bytes = allocated_bytes(status);
    return move_inode(entry, inode, move);
  }));
}

// The key is removed first, so that no crash leaves a key that leads into the quarantine.
Result<void> QuarantineWriter::move_inode(QuarantineEntry& entry, int inode, const Move& move) {
  const auto folder = quarantine_.open_folder();
  if (!folder) return fail(folder.error());
  entry.content = Content::kWhole;
  entry.is_open = true;
  const auto remove_key = [inode] {
    const bool is_gone = store::Disk::plain().removexattrat(inode, "", store::kXattrKey) == 0 || errno == ENODATA;
    return is_gone ? Result<void>() : fail_errno();
  };
  auto moved = quarantine_.save(entry)
                   .and_then([&] { return while_unprotected(inode, remove_key); })
                   .and_then([&] { return entry.inode.is_none() ? Result<void>() : tree_.forget(entry.inode); })
                   .and_then([&] { return move(folder->get(), entry.id.c_str()); });
  if (!moved) entry.content = Content::kNone, entry.bytes = 0;
  entry.is_open = !moved;
  // The entry is on the disk already, so this matters less than the outcome of the move.
  if (const auto saved = quarantine_.save(entry); !saved && moved)
    spdlog::warn("quarantine_entry_unwritten id={} error={}", entry.id, saved.error().code);
  return moved;
}

RangeSet<uint64_t> QuarantineWriter::at_risk(const InodeKey& key, uint64_t begin, uint64_t end) const {
  const auto entry = quarantine_.find_open(key);
  if (mapped_.contains(key) || (entry && entry->content == Content::kWhole)) return {};
  return (entry && entry->is_disputed) || untrusted_.contains(key) ? RangeSet<uint64_t>().gaps(begin, end)
                                                                   : logged_changes_.unexplained(key, begin, end);
}

Result<void> QuarantineWriter::before_write(const InodeKey& key, const LinkedInode& file, uint64_t offset,
                                            std::span<const std::byte> data, std::span<std::byte> buffer) {
  const RangeSet<uint64_t> risks = at_risk(key, offset, offset + data.size());
  if (risks.empty() || next_data(file.fd.get(), offset).value_or(offset) >= offset + data.size()) return {};
  const auto present = buffer.first(data.size());  // The comparison has brought the range into the page cache.
  // A block that cannot be read as a whole may still have intact parts.
  if (pread_fully(file.fd.get(), present, offset).value_or(0) != present.size())
    return before_clearing(key, file, offset, offset + data.size());
  // Zeros are usually just the result of growing the file. In a marked copy, however, they may be the correct bytes.
  const bool keeps_zeros = quarantine_.mark_of(key) != Mark::kNone;
  const auto loses_nothing = [&](std::byte old, std::byte next) {
    return old == next || (old == std::byte{0} && !keeps_zeros);
  };
  for (const auto& [begin, end] : risks) {
    const size_t at = begin - offset, size = end - begin;
    if (!std::ranges::equal(present.subspan(at, size), data.subspan(at, size), loses_nothing))
      return keep_range(key, file, offset, offset + data.size());
  }
  return {};
}

Result<void> QuarantineWriter::before_clearing(const InodeKey& key, const LinkedInode& file, uint64_t begin,
                                               uint64_t end) {
  for (const auto& [from, to] : at_risk(key, begin, end)) {
    const auto data = next_data(file.fd.get(), from);
    if (!data) return fail(data.error());
    if (auto kept = *data < to ? keep_range(key, file, from, to) : Result<void>(); !kept) return kept;
  }
  return {};
}

Result<void> QuarantineWriter::keep_range(const InodeKey& key, const LinkedInode& file, uint64_t begin, uint64_t end) {
  QuarantineEntry entry = quarantine_.find_open(key).value_or(QuarantineEntry{});
  if (entry.id.empty()) {
    entry = {.path = known_path_of(tree_, file.fd.get()), .reason = kNoUpdateReason, .inode = key, .is_open = true};
    if (untrusted_.contains(key)) entry.is_disputed = true, entry.reason = as_last_copy(kOutOfBandSourceReason);
  }
  if (entry.content == Content::kWhole || is_bookkeeping(entry.path)) return {};
  return conclude(entry, copy_range(entry, file, begin, end)).map([](bool) {});
}

Result<void> QuarantineWriter::copy_range(QuarantineEntry& entry, const LinkedInode& file, uint64_t begin,
                                          uint64_t end) {
  const uint64_t size = file.state.stat.size;
  const bool is_whole = size <= kKeptWholeBytesMax;
  // Whole pages are copied, because the holes of the copy tell which ranges have not been saved yet.
  begin = is_whole ? 0 : begin / kHealPageBytes * kHealPageBytes;
  end = is_whole ? size : std::min(size, (end + kHealPageBytes - 1) / kHealPageBytes * kHealPageBytes);
  const auto folder = quarantine_.open_folder();
  if (!folder) return fail(folder.error());
  constexpr int kFlags = O_RDWR | O_CREAT | O_NOFOLLOW | O_CLOEXEC;
  const bool has_copy = entry.content != Content::kNone;
  unique_fd copy(has_copy ? ::openat(folder->get(), entry.id.c_str(), kFlags, 0600) : -1);
  const auto ranges = has_copy && !copy ? fail_errno() : ranges_to_copy(file.fd.get(), copy.get(), begin, end);
  if (!ranges || ranges->empty()) return ranges.map([](const auto&) {});
  uint64_t bytes = 0;
  for (const auto& [from, to] : *ranges) bytes += to - from;
  if (auto claimed = claim_space(entry, bytes); !claimed) return claimed;
  if (!has_copy) {
    if (auto saved = quarantine_.save(entry); !saved) return saved;
    copy.reset(::openat(folder->get(), entry.id.c_str(), kFlags | O_TRUNC, 0600));
    if (!copy || ::ftruncate(copy.get(), static_cast<off_t>(size)) != 0) return fail_errno();
  }
  for (const auto& [from, to] : *ranges)
    if (auto copied = copy_readable(file.fd.get(), copy.get(), from, to); !copied) return copied;
  if (entry.is_disputed && (::fsync(copy.get()) != 0 || (!has_copy && ::fsync(folder->get()) != 0)))
    return fail_errno();
  entry.content = is_whole && !has_copy ? Content::kWhole : Content::kRanges;
  if (entry.mark == Mark::kTied) entry.reason = as_last_copy(kTieOverwrittenReason);
  entry.bytes += bytes;
  return quarantine_.save(entry);
}

Result<void> QuarantineWriter::claim_space(const QuarantineEntry& entry, uint64_t bytes) const {
  return quarantine_.has_space(entry.is_disputed, {entry.id.empty() ? 1U : 0U, bytes}, entry.bytes) ? Result<void>()
                                                                                                    : fail(EDQUOT);
}

// Returns true if the copy was saved, and false if it was dropped for lack of space.
Result<bool> QuarantineWriter::conclude(const QuarantineEntry& entry, const Result<void>& kept) {
  const bool lacks_space = !kept && store::is_full(kept.error());
  if (entry.is_disputed) path_without_space_ = lacks_space ? std::optional(entry.path) : std::nullopt;
  if (lacks_space && !entry.is_disputed) return quarantine_.note_dropped(entry.path), false;
  return kept.map([] { return true; });
}

}  // namespace voldfs::replica
