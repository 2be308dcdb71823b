#include "brick/replica/tree/tree.h"

#include <fcntl.h>
#include <sys/stat.h>

#include <algorithm>
#include <array>
#include <system_error>

#include "brick/base/disk/disk_health.h"
#include "brick/base/disk/listing.h"
#include "brick/base/disk/mount_entry.h"
#include "brick/base/system_call.h"
#include "brick/replica/tree/ctime_table.h"
#include "brick/replica/tree/digest_table.h"
#include "brick/replica/tree/key_map.h"
#include "brick/replica/tree/page_flusher.h"
#include "brick/replica/tree/shared_space.h"
#include "brick/store/disk/attributes/xattr.h"
#include "brick/store/disk/calls/credentials.h"
#include "brick/store/disk/calls/magic_link.h"
#include "brick/store/disk/handles/id_folder.h"

namespace voldfs::replica {
namespace {

constexpr char kTreeFolder[] = "replica";
constexpr std::array kSharedInDot{"backup", "index",    "mover",   "named", "open",  "parked", "past",       "quotas",
                                  "served", "sessions", "settled", "tmp",   "tombs", "txn",    "volume-lock"};

Result<unique_fd> open_tree_folder(int dot) {
  return open_result(::openat(dot, kTreeFolder, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC));
}

// Does not wait for the write-back to finish, because that would consume an error that the next fsync has to report.
void submit_dirty_pages(const Tree& tree, const InodeKey& file) {
  if (const auto fd = tree.open_inode(file, O_RDONLY | O_NONBLOCK, S_IFREG))
    ::sync_file_range(fd->get(), 0, 0, SYNC_FILE_RANGE_WRITE);
}

}  // namespace

Result<void> Tree::create(int root, int dot) {
  const store::RootScope scope;
  // The links in index/ may hold keys of an earlier set. Without the root's link, the store writes them all again.
  const std::string root_link = "index/" + store::IdFolder::path(kRootId);
  if (::unlinkat(dot, root_link.c_str(), 0) != 0 && errno != ENOENT) return fail_errno();
  if (::mkdirat(dot, kTreeFolder, S_IRWXU) != 0 && errno != EEXIST) return fail_errno();
  const auto folder = open_tree_folder(dot);
  if (!folder) return fail(folder.error());
  if (auto made = KeyMap::create(folder->get()); !made) return made;
  const auto keys = KeyMap::open(root, folder->get());
  if (!keys) return fail(keys.error());
  if (auto enrolled = (*keys)->enroll(root, store::kRootKey); !enrolled) return enrolled;
  if (auto enrolled = (*keys)->enroll(dot, store::kDotKey); !enrolled) return enrolled;
  // open() restores the two records from the attributes, so their table needs no sync.
  for (const int fd : {folder->get(), dot, root})
    if (::fsync(fd) != 0) return fail_errno();
  return {};
}

Explained<std::unique_ptr<Tree>> Tree::open(int root, int dot) {
  const auto unreadable = [](Error error) {
    return explain("The replica's index .voldfs/replica/inodes cannot be read: " +
                   std::generic_category().message(error.code) + ". Check the disk, or replace the replica.");
  };
  auto folder = open_tree_folder(dot);
  if (!folder) return unreadable(folder.error());
  auto keys = KeyMap::open(root, folder->get());
  if (!keys) return unreadable(keys.error());
  for (const auto& [fd, expected] : {std::pair(root, store::kRootKey), std::pair(dot, store::kDotKey)}) {
    const auto key = (*keys)->key_at(fd, "");
    if (!key && key.error().code != ENODATA) return unreadable(key.error());
    if (!key || *key != expected)
      return explain(
          "The brick directory is a copy of a replica, and a copy cannot replace the original. "
          "Add an empty replica instead.");
  }
  auto ctimes = open_tables_folder(folder->get()), digests = open_tables_folder(folder->get());
  if (!ctimes || !digests) return unreadable(ctimes ? digests.error() : ctimes.error());
  return std::unique_ptr<Tree>(
      new Tree(root, dot, std::move(*folder), std::move(*keys), std::move(*ctimes), std::move(*digests)));
}

Tree::Tree(int root, int dot, unique_fd folder, std::unique_ptr<KeyMap> keys, unique_fd ctimes, unique_fd digests)
    : root_(root),
      dot_(dot),
      is_on_bind_mount_(mount_entry_of(root).value_or(MountEntry{}).root.size() > 1),
      folder_(std::move(folder)),
      keys_(std::move(keys)),
      metadata_watch_(std::make_unique<MetadataWatch>(root, keys_->index())),
      in_flight_(std::make_unique<InFlight>()),
      ctimes_(std::make_unique<CtimeTable>(std::move(ctimes), *keys_, *in_flight_)),
      digests_(std::make_unique<DigestTable>(std::move(digests))),
      flusher_(std::make_unique<PageFlusher>([this](const InodeKey& file) { submit_dirty_pages(*this, file); })),
      shared_space_(std::make_unique<SharedSpace>(*this)) {}

Tree::~Tree() = default;

bool Tree::is_local(const InodeKey& dir, std::string_view name) {
  return dir == store::kDotKey && std::ranges::find(kSharedInDot, name) == kSharedInDot.end();
}

bool Tree::is_damage(Error error) const { return error.code == EXDEV || voldfs::is_damage(error, dot_); }

bool Tree::was_created_out_of_band(int dir, const InodeKey& key, const char* name) const {
  struct statx entry {};
  if (ctimes_->unverified_level(dir, key) <= UnverifiedLevel::kUnconfirmed ||
      ::statx(dir, name, AT_SYMLINK_NOFOLLOW, STATX_BTIME, &entry) != 0 || !(entry.stx_mask & STATX_BTIME))
    return false;
  // A birth time in the future comes from a clock that has been set back since, and says nothing about the order.
  const Timestamp born{entry.stx_btime.tv_sec, entry.stx_btime.tv_nsec};
  return born > ctimes_->watched_from() && born <= time_of_day();
}

// The kernel reports "/" if it knows no path, or if the inode is outside of the bind mount through which it was opened.
Result<std::string> Tree::cached_path(int fd) const {
  const std::string root = store::MagicLink(root_).target(), whole = store::MagicLink(fd).target();
  if (fd == root_ || (whole == root && root.size() > 1)) return "/";
  if (whole == "/") return fail(ENOENT);
  if (whole.empty() || whole.ends_with(" (deleted)")) return fail(ENAMETOOLONG);
  if (root.size() > 1 && !whole.starts_with(root + "/")) return fail(EXDEV);
  const std::string path = whole.substr(root.size() > 1 ? root.size() : 0);
  constexpr std::string_view kDot = "/.voldfs/";
  const std::string in_dot =
      path.starts_with(kDot) ? path.substr(kDot.size(), path.find('/', kDot.size()) - kDot.size()) : kTreeFolder;
  if (in_dot != kTreeFolder && is_local(store::kDotKey, in_dot)) return fail(EXDEV);  // For example, in the quarantine.
  return path;
}

// The kernel always knows the path of a directory. Moving a file changes its ctime, so an unmodified file has not
// moved.
bool Tree::is_moved_out(int fd, const InodeKey& key, bool if_uncertain) const {
  const auto path = key > store::kDotKey ? cached_path(fd) : "/";
  const auto stat = path == fail(EXDEV) || path == fail(ENOENT) ? read_stat(fd) : fail(ENOENT);
  if (!stat || S_ISDIR(stat->mode)) return stat && stat->links != 0;
  if (stat->links > 1 && path == fail(EXDEV)) {  // The directories of a backup made with `cp -al` have no keys.
    const std::string outside = store::MagicLink(fd).target();
    return key_at(AT_FDCWD, outside.substr(0, outside.rfind('/') + 1).c_str()).has_value();
  }
  const bool is_uncertain =
      if_uncertain && is_on_bind_mount_ && ctimes_->unverified_level(fd, key) != UnverifiedLevel::kNone;
  return stat->links == 1 && (path == fail(EXDEV) || is_uncertain);
}

Result<std::set<InodeKey>> Tree::mapped_files() const {
  std::vector<std::string> paths{"settled", "named"};
  const auto listed = each_entry(dot_, "sessions", [&](const dirent& entry) {
    paths.push_back(std::string("sessions/") + entry.d_name);
    return true;
  });
  if (!listed && listed.error().code != ENOENT) return fail(listed.error());
  std::set<InodeKey> keys;
  for (const std::string& path : paths) {
    const auto key = key_at(dot_, path.c_str());
    if (key) keys.insert(*key);
    else if (key.error().code != ENOENT && key.error().code != ENODATA) return fail(key.error());
  }
  return keys;
}

// Users' files have an id and mapped files do not, so most calls avoid listing `sessions/`.
bool Tree::is_mapped(int fd, const InodeKey& key) const {
  return !store::get_id(fd) && mapped_files().value_or(std::set<InodeKey>()).contains(key);
}

Result<unique_fd> Tree::open_inode(const InodeKey& key, int flags, mode_t type) const {
  return keys_->open_inode(key, flags, type);
}

Result<bool> Tree::is_lost(const InodeKey& key) const { return keys_->is_lost(key); }

// The order of the checks matters. A removal is in flight from before the last link is removed until the record is
// erased, so a concurrent removal is never mistaken for a loss.
Result<bool> Tree::is_lost_or_unlinked(const InodeKey& key) const {
  const auto stat = open_inode(key, O_PATH).and_then([](const unique_fd& fd) { return read_stat(fd.get()); });
  if (!stat && stat.error().code != ESTALE) return fail(stat.error());
  if ((stat && stat->links != 0) || in_flight_->contains(key)) return false;
  return is_indexed(key);
}

Result<bool> Tree::is_indexed(const InodeKey& key) const { return keys_->is_indexed(key); }

Result<InodeKey> Tree::key_at(int dir, const char* name) const { return keys_->key_at(dir, name); }
Result<void> Tree::enroll(int fd, const InodeKey& key) {
  if (key.is_none()) return fail(EINVAL);
  const CtimeTable::Change change(*ctimes_, fd, key, /*is_new=*/true);
  return keys_->enroll(fd, key);
}

Result<void> Tree::forget(const InodeKey& key) {
  return keys_->forget(key).and_then([&] { return ctimes_->forget(key); }).and_then([&] {
    return digests_->forget(key);
  });
}

Result<std::vector<InodeKey>> Tree::keys_from(const InodeKey& first, size_t count) const {
  return keys_->index().keys_from(first, count);
}

Result<bool> Tree::each_key(const InodeKey& first, const InodeKey& limit, const KeyVisitor& visit) const {
  return keys_->index().each_key(first, limit, visit);
}

Result<InodeKey> Tree::key_limit() const {
  return keys_->index().list_tables().map(
      [](const auto& tables) { return tables.empty() ? InodeKey() : tables.back().limit; });
}

Result<std::pair<uint64_t, uint64_t>> Tree::index_size() const {
  return keys_->index().list_tables().map([](const auto& tables) {
    uint64_t records = 0;
    for (const KeyTable::TableSize& table : tables) records += table.limit.serial;
    return std::pair<uint64_t, uint64_t>(tables.size(), records);
  });
}

Result<uint64_t> Tree::count_keys(const InodeKey& first, const InodeKey& limit) const {
  const auto tables = keys_->index().list_tables();
  if (!tables) return fail(tables.error());
  uint64_t count = 0;
  for (const KeyTable::TableSize& table : *tables) {
    const InodeKey begin = std::max(first, InodeKey{table.limit.term, 1}), end = std::min(limit, table.limit);
    if (begin < end) count += std::min(end.serial - begin.serial, table.records_allocated);
  }
  return count;
}

void Tree::begin_term(uint64_t term) {
  const MutexLock lock(mutex_);
  next_key_ = std::max(next_key_, InodeKey{term, keys_->index().first_serial()});
}

InodeKey Tree::next_key() const {
  const MutexLock lock(mutex_);
  return next_key_;
}

Result<InodeKey> Tree::take_key() {
  const MutexLock lock(mutex_);
  if (next_key_.term == 0) return fail(ENODATA);
  return InodeKey{next_key_.term, next_key_.serial++};
}

Result<InodeKey> Tree::ensure_key(int fd) {
  std::optional<CtimeTable::Change> change;
  return keys_->ensure_key(fd, [&] {
    auto key = take_key();
    if (key) change.emplace(*ctimes_, fd, *key, /*is_new=*/true);
    return key;
  });
}

Result<InodeKey> Tree::ensure_key_at(int dir, const char* name) {
  if (*name == '\0') return ensure_key(dir);
  if (auto key = key_at(dir, name); key || key.error().code != ENODATA) return key;
  const unique_fd fd(::openat(dir, name, O_PATH | O_NOFOLLOW | O_CLOEXEC));
  return fd ? ensure_key(fd.get()) : fail_errno();
}

void Tree::note_written(const InodeKey& file, uint64_t bytes) { flusher_->note(file, bytes); }
uint64_t Tree::unwritten_bytes() const { return flusher_->backlog_bytes(); }

}  // namespace voldfs::replica
