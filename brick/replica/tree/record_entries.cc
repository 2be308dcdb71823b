#include "brick/replica/tree/record_entries.h"

#include <fcntl.h>

#include <climits>
#include <cstdio>
#include <cstring>

#include "brick/base/system_call.h"
#include "brick/replica/tree/item_codec.h"

namespace voldfs::replica {
namespace {

// The last component of a path, and its directory.
struct EntryPlace {
  KeyedInode dir;
  const char* name = nullptr;
  unique_fd opened_dir{};

  Item item() const { return {Item::Kind::kEntry, dir.key, name}; }
  Result<unique_fd> open() const { return open_result(::openat(dir.fd, name, O_PATH | O_NOFOLLOW | O_CLOEXEC)); }
};

// The inode that an entry referred to before the locks were taken. Keeping it open also postpones the freeing of a
// large file until the locks have been released.
struct Occupant {
  unique_fd fd;  // Invalid if the name was free.
  InodeKey key;
  struct stat stat {};

  KeyedInode inode() const { return {fd.get(), key}; }
};

Result<EntryPlace> find_place(Recorder& recorder, int dir, const char* path) {
  EntryPlace place{{dir, {}}, path};
  if (const char* slash = std::strrchr(path, '/')) {
    place.opened_dir.reset(::openat(dir, std::string(path, slash).c_str(), O_PATH | O_DIRECTORY | O_CLOEXEC));
    if (!place.opened_dir) return recorder.report(Error::from_errno(), {});
    place.dir.fd = place.opened_dir.get();
    place.name = slash + 1;
  }
  if (!is_entry_name(place.name)) return fail(std::strlen(place.name) > NAME_MAX ? ENAMETOOLONG : EINVAL);
  const auto key = recorder.ensure_key(place.dir.fd);
  if (!key) return fail(key.error());
  if (Tree::is_local(*key, place.name)) return fail(EPERM);
  place.dir.key = *key;
  return place;
}

// Does not assign a key to an inode that has none, so that a full disk does not prevent the inode's removal.
Result<Occupant> find_occupant(Recorder& recorder, const EntryPlace& place) {
  if (const auto in_tree = recorder.check_in_tree(place.dir); !in_tree) return fail(in_tree.error());
  const auto failed = [&](Error error) { return recorder.report(error, std::array{place.item()}); };
  auto fd = place.open();
  if (!fd) return fd.error().code == ENOENT ? Result<Occupant>() : failed(fd.error());
  const auto key = recorder.tree.key_of(fd->get());
  if (!key && key.error().code != ENODATA) return failed(key.error());
  Occupant occupant{std::move(*fd), key.value_or(InodeKey())};
  if (::fstat(occupant.fd.get(), &occupant.stat) != 0) return failed(Error::from_errno());
  return occupant;
}

// Returns whether the entry still refers to `occupant`. It returns false only if another change has intervened, so a
// retry loop terminates. Any error is left for the system call to report.
bool is_current(Recorder& recorder, const EntryPlace& place, const Occupant& occupant) {
  struct stat now {};
  if (::fstatat(place.dir.fd, place.name, &now, AT_SYMLINK_NOFOLLOW) != 0) return errno != ENOENT || !occupant.fd;
  if (!occupant.fd || now.st_ino != occupant.stat.st_ino) return false;
  return !occupant.key.is_none() || !recorder.tree.key_of(occupant.fd.get());
}

// Removes the entry that was just created, and returns `cause`. Only the directory's new mtime remains to be
// replicated.
tl::unexpected<Error> undo_create(RecordedChange& change, const EntryPlace& place, Error cause) {
  const auto removed = while_unprotected(place.dir.fd, [&] {
    const int done = ::unlinkat(place.dir.fd, place.name, 0);
    return call_result(done != 0 && errno == EISDIR ? ::unlinkat(place.dir.fd, place.name, AT_REMOVEDIR) : done);
  });
  if (!removed) return change.diverged(removed.error());
  const auto recorded = change.record({.op = TreeUpdate::Op::kSetStat, .offset = TreeUpdate::kSetsTimes}, {place.dir});
  return recorded ? change.failed(cause) : fail(cause);
}

// Returns the encoded state of a file without links, which the secondaries do not have yet. Returns an empty vector for
// any other inode.
Result<std::vector<std::byte>> describe_if_unlinked(int fd) {
  std::vector<std::byte> encoded;
  const auto stat = read_stat(fd);
  if (!stat) return fail(stat.error());
  if (stat->links != 0) return encoded;
  if (stat->size != 0) return fail(ENOENT);  // The kernel returns this for a file that has lost its last link.
  const auto state = open_entry(fd, "").and_then([](const unique_fd& file) { return read_state(file.get()); });
  if (!state) return fail(state.error());
  encode_state(*state, encoded);
  if (encoded.size() > kUpdateDataMax) return fail(E2BIG);
  return encoded;
}

}  // namespace

Result<unique_fd> record_create(Recorder& recorder, int dir, const char* path, const MakeEntry& make,
                                std::string_view target) {
  const auto place = find_place(recorder, dir, path);
  if (!place) return fail(place.error());
  RecordedChange change(recorder, {place->item()}, {place->dir});
  if (const auto begun = change.begin({}); !begun) return fail(begun.error());
  auto fd = make(place->dir.fd, place->name);
  if (!fd) return change.failed(fd.error());
  if (!fd->valid()) fd = place->open();
  const auto key = fd ? recorder.tree.ensure_key(fd->get()) : fail(fd.error());
  if (!key) return undo_create(change, *place, key.error());
  const auto recorded =
      change.record({.op = TreeUpdate::Op::kCreate, .name = place->name, .data = std::as_bytes(std::span(target))},
                    {place->dir, {fd->get(), *key}});
  if (!recorded) return fail(recorded.error());
  return fd;
}

Result<void> record_link(Recorder& recorder, int fd, int dir, const char* path) {
  const auto place = find_place(recorder, dir, path);
  if (!place) return fail(place.error());
  const auto key = recorder.ensure_key(fd);
  const auto before = key ? read_stat(fd) : fail(key.error());
  if (!before) return fail(before.error());
  std::vector<Item> items{place->item()};
  // After a crash, an inode whose key is newer than the last checkpoint counts as changed entirely. A file that was
  // created with O_TMPFILE may have an older key, so it is logged explicitly.
  if (before->links == 0) items.push_back({Item::Kind::kData, *key});
  else if (recorder.tree.key_at(recorder.tree.dot(), "open") != place->dir.key)
    items.push_back({Item::Kind::kAttributes, *key});  // NameSuspects relies on the file being dirty.
  RecordedChange change(recorder, std::move(items), {place->dir, {fd, *key}});
  if (auto begun = change.begin(*key); !begun) return begun;
  const auto state = describe_if_unlinked(fd);
  if (!state) return change.failed(state.error());
  if (::linkat(fd, "", place->dir.fd, place->name, AT_EMPTY_PATH) != 0) return change.failed(Error::from_errno());
  const auto op = state->empty() ? TreeUpdate::Op::kLink : TreeUpdate::Op::kCreateWithState;
  return change.record({.op = op, .name = place->name, .data = *state}, {place->dir, {fd, *key}});
}

Result<void> record_unlink(Recorder& recorder, int dir, const char* path, int flags) {
  const auto place = find_place(recorder, dir, path);
  if (!place) return fail(place.error());
  while (true) {
    const auto victim = find_occupant(recorder, *place);
    if (!victim || !victim->fd) return victim ? fail(ENOENT) : fail(victim.error());
    RecordedChange change(recorder, {place->item()}, {place->dir, victim->inode()});
    if (auto begun = change.begin(victim->key); !begun) return begun;
    if (!is_current(recorder, *place, *victim)) continue;
    recorder.name_suspects->note_leaving(place->dir.key, victim->key);
    if (::unlinkat(place->dir.fd, place->name, flags) != 0) return change.failed(Error::from_errno());
    return change.record({.op = TreeUpdate::Op::kUnlink, .argument = static_cast<uint32_t>(flags), .name = place->name},
                         {place->dir, victim->inode()});
  }
}

Result<void> record_rename(Recorder& recorder, int from_dir, const char* from_path, int to_dir, const char* to_path,
                           unsigned flags) {
  if (flags & ~(RENAME_NOREPLACE | RENAME_EXCHANGE)) return fail(EINVAL);
  const auto from = find_place(recorder, from_dir, from_path);
  const auto to = from ? find_place(recorder, to_dir, to_path) : fail(from.error());
  if (!to) return fail(to.error());
  while (true) {
    const auto source = find_occupant(recorder, *from);
    if (!source || !source->fd) return source ? fail(ENOENT) : fail(source.error());
    const auto target = find_occupant(recorder, *to);
    if (!target) return fail(target.error());
    std::vector<Item> items{from->item(), to->item()};
    // On XFS an exchange changes the mtime of a directory that gets another parent.
    const auto is_redated = [&](const Occupant& moved) {
      return (flags & RENAME_EXCHANGE) && S_ISDIR(moved.stat.st_mode) && !moved.key.is_none();
    };
    for (const Occupant* moved : {&*source, &*target})
      if (is_redated(*moved)) items.push_back({Item::Kind::kAttributes, moved->key});
    RecordedChange change(recorder, std::move(items), {from->dir, to->dir, source->inode(), target->inode()});
    if (auto begun = change.begin_rename(source->inode(), target->key); !begun) return begun;
    if (!is_current(recorder, *from, *source) || !is_current(recorder, *to, *target)) continue;
    recorder.name_suspects->note_leaving(from->dir.key, source->key);
    recorder.name_suspects->note_leaving(to->dir.key, target->key);
    if (::renameat2(from->dir.fd, from->name, to->dir.fd, to->name, flags) != 0)
      return change.failed(Error::from_errno());
    return change.record({.op = TreeUpdate::Op::kRename, .argument = flags, .name = from->name, .new_name = to->name},
                         {from->dir, to->dir, target->inode(), is_redated(*source) ? source->inode() : KeyedInode()});
  }
}

}  // namespace voldfs::replica
