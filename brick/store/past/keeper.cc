#include "brick/store/past/keeper.h"

#include <fcntl.h>

#include "brick/base/disk/exists_at.h"
#include "brick/store/disk/credentials.h"
#include "brick/store/disk/kept_id.h"
#include "brick/store/disk/xattr.h"
#include "brick/store/past/trim.h"
#include "brick/wire/status.h"

namespace voldfs::store::past {

// Only the brick's own files are reached by paths of several parts.
Result<Entry> Entry::at(int dir, const char* path) {
  const auto parent = std::strchr(path, '/') == nullptr ? find_id(dir) : Id{};
  const auto occupant = parent ? read_occupant(dir, path) : fail(parent.error());
  if (!occupant) return fail(occupant.error());
  return Entry{dir, path, *parent, *occupant};
}

// A deleted layer takes an id's records for as long as it has some, so that no change waits for their merge.
Result<Need> Keeper::need(const RecordKey& key) const {
  using enum Need::Kind;
  const LayerSpan open = key.id.is_none() ? LayerSpan() : set_->open();
  for (size_t at = open.size(); at-- > 0;) {
    Layer* const layer = open[at].get();
    const RecordPaths paths(layer->number, key);
    const auto value = read_value(past_.dot, paths.state());
    if (!value) return fail(value.error());
    if (*value && (*value)->empty()) return Need{kNew, layer, paths};
    const auto is_gone = exists_at(past_.dot, paths.gone().c_str());
    if (!is_gone) return fail(is_gone.error());
    if (*is_gone) break;
    if (*value)
      return State::decode(**value).map([&](const State& kept) {
        return Need{kButState, layer, paths, kept.attr.size};
      });
    if (at == 0) return Need{kAll, layer, paths};
  }
  return Need{};
}

Result<void> Keeper::put(const Need& need, const std::string& path, std::span<const std::byte> value) {
  return KeepingScope::check_room().and_then([&] { return past_.records.put(*need.layer, path, value); });
}

Result<void> Keeper::note_new(const RecordKey& key) {
  // A file that a mover brings back may not have reached its layer since it left.
  const auto is_in_transit = KeepingScope::is_move() ? exists_at(past_.dot, transit_path(key.id, true).c_str()) : false;
  if (!is_in_transit) return fail(is_in_transit.error());
  if (auto buried = *is_in_transit ? bury(key.id, true) : Result<void>(); !buried) return buried;
  return need(key).and_then([this](const Need& found) {
    return found.kind == Need::Kind::kAll ? put(found, found.paths.state(), {}) : Result<void>();
  });
}

Result<Need> Keeper::keep_state(const RecordKey& key, int at, const char* path) {
  auto found = need(key);
  if (!found || key.id.is_none()) return found;
  if (found->kind == Need::Kind::kNothing && find_id(at, path).map(is_kept_id) == true) return fail(wire::kStaleHandle);
  if (found->kind != Need::Kind::kAll) return found;
  const unique_fd opened(*path != '\0' ? ::openat(at, path, O_PATH | O_NOFOLLOW | O_CLOEXEC) : -1);
  const int fd = *path != '\0' ? opened.get() : at;
  auto state = fd >= 0 ? State::of_inode(fd) : fail_errno();
  if (!state) return fail(state.error());
  if (state->attr.nlink == 0) return Need{};  // it was new, and has been forgotten
  state->find_place(fd);
  if (auto kept = put(*found, found->paths.state(), state->encode()); !kept) return fail(kept.error());
  found->kind = Need::Kind::kButState, found->size = state->attr.size;
  return found;
}

Result<void> Keeper::keep_name(const Entry& entry) {
  const auto dir = keep_state(RecordKey::directory(entry.parent), entry.dir);
  if (!dir || !dir->is_old()) return dir.map([](const Need&) {});
  const std::string path = dir->paths.names() + '/' + entry.name;
  return exists_at(past_.dot, path.c_str()).and_then([&](bool is_kept) {
    return is_kept ? Result<void>() : put(*dir, path, encode_occupant(entry.occupant));
  });
}

// The index finds a directory. But xfs may change its mtime, and the state notes its name.
Result<void> Keeper::keep_track(const Entry& entry) {
  const auto found = entry.is_directory() ? keep_state(entry.key(), entry.dir, entry.name) : need(entry.key());
  if (!found || !found->is_old() || entry.is_directory()) return found.map([](const Need&) {});
  const std::string path = found->paths.handle();
  if (const auto is_kept = exists_at(past_.dot, path.c_str()); is_kept != false) return is_kept.map([](bool) {});
  return past_.handles.make_at(entry.dir, entry.name, entry.inode(), entry.occupant.type)
      .and_then([&](const wire::Handle& handle) { return put(*found, path, encode_handle(handle)); });
}

// Here and below, a marker that stays after a failure is still true.
void Keeper::forget_if_absent(const Entry& entry) {
  const auto dir = need(RecordKey::directory(entry.parent));
  if (!dir || !dir->is_old()) return;
  const std::string path = dir->paths.names() + '/' + entry.name;
  struct stat record {};
  if (::fstatat(past_.dot, path.c_str(), &record, AT_SYMLINK_NOFOLLOW) == 0 && record.st_size == 0 &&
      exists_at(entry.dir, entry.name) == false)
    disk().unlinkat(past_.dot, path.c_str(), 0);
}

// A deleted layer may still have the file's handle. The marker then stays, and tells the merge to drop that.
void Keeper::forget_if_new(const RecordKey& key) {
  const auto found = need(key);
  if (!found || found->kind != Need::Kind::kNew) return;
  for (const auto& later : set_->between(found->layer->number + 1))
    if (exists_at(past_.dot, RecordPaths(later->number, key).handle().c_str()) != false) return;
  disk().unlinkat(past_.dot, found->paths.state().c_str(), 0);
}

std::string Keeper::transit_path(const Id& id, bool is_moved) {
  return tmp_path(id.hex() + (is_moved ? ".moved" : ".removed"));
}

Result<void> Keeper::bury(const Id& id, bool is_moved) {
  const RootScope root;
  const std::string path = transit_path(id, is_moved);
  const auto found = need(RecordKey::file(id));
  if (!found) return fail(found.error());
  struct stat file {};
  if (::fstatat(past_.dot, path.c_str(), &file, AT_SYMLINK_NOFOLLOW) != 0) return fail_errno();
  // With a second link it still has its name: the rename that was to replace it has not happened.
  if (!found->is_old() || file.st_nlink > 1) return result_of(disk().unlinkat(past_.dot, path.c_str(), 0));
  if (auto marked = set_id_at(past_.dot, path.c_str(), is_moved ? kMovedId : kRemovedId); !marked) return marked;
  if (found->kind == Need::Kind::kButState) trim_removed_file(past_.dot, path, found->paths);
  if (::fstatat(past_.dot, path.c_str(), &file, AT_SYMLINK_NOFOLLOW) != 0) return fail_errno();
  return past_.records.rename(path, *found->layer, found->paths.gone()).map([&] {
    found->layer->add({file.st_blocks * S_BLKSIZE, 1});
    past_.records.note_record();
  });
}

}  // namespace voldfs::store::past
