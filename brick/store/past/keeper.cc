#include "brick/store/past/keeper.h"

#include <fcntl.h>

#include "brick/base/disk/exists_at.h"
#include "brick/store/disk/calls/credentials.h"
#include "brick/store/disk/attributes/kept_id.h"
#include "brick/store/disk/attributes/xattr.h"
#include "brick/store/past/merge.h"
#include "brick/store/past/trim.h"
#include "brick/store/past/quota_limits.h"
#include "brick/wire/status.h"

namespace voldfs::store::past {

// Only the brick's own files are reached by paths of several parts.
Result<Entry> Entry::at(int dir, const char* path) {
  const auto parent = std::strchr(path, '/') == nullptr ? find_id(dir) : Id{};
  const auto occupant = parent ? read_occupant(dir, path) : fail(parent.error());
  if (!occupant) return fail(occupant.error());
  return Entry{dir, path, *parent, *occupant};
}

bool Entry::is_nameless(int dot) const {
  const auto is_same = [&](const char* own, const char* folder) {
    struct stat one {};
    struct stat other {};
    return ::fstatat(dir, own, &one, 0) == 0 && ::fstatat(dot, folder, &other, 0) == 0 && one.st_ino == other.st_ino;
  };
  return parent.is_none() && !is_directory() && (is_same(".", "open") || is_same("..", "mover"));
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

// The file's last handle was kept when it lost its name. Nothing but a merge may remove that while it has no name.
Result<Need> Keeper::need_of_nameless(const Id& id) {
  const RecordKey key = RecordKey::file(id);
  Need found;
  std::vector<Layer*> later;  // that have records of it, the oldest first
  for (size_t at = set_->all.size(); at-- > 0 && found.layer == nullptr;) {
    Layer* const layer = set_->all[at].get();
    if (set_->list.is_broken(layer->number)) break;
    const RecordPaths paths(layer->number, key);
    const auto value = disk().vouch(past_.dot, bucket_path(layer->number, id.bytes[0]).c_str(), nullptr).and_then([&] {
      return read_value(past_.dot, paths.state());
    });
    const auto is_gone = value ? exists_at(past_.dot, paths.gone().c_str()) : fail(value.error());
    const auto had_name = is_gone ? exists_at(past_.dot, paths.handle().c_str()) : is_gone;
    if (!had_name) return fail(had_name.error());
    if (*is_gone || (*value && (*value)->empty())) break;
    if (*had_name) found = {*value || !later.empty() ? Need::Kind::kButState : Need::Kind::kAll, layer, paths};
    else if (*value) later.insert(later.begin(), layer);
  }
  for (Layer* const layer : later)
    if (auto merged = merge_records(past_, key, *layer, found.layer); !merged) return fail(merged.error());
  return found;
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
  if (key.is_directory) append_quota_limits(state->xattrs, *past_.directory->map_document().quotas, key.id);
  past_.name_hints.complete(key.id, *state);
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
    remove_leftover(past_.dot, path.c_str());
}

// A deleted layer may still have the file's handle. The marker then stays, and tells the merge to drop that.
void Keeper::forget_if_new(const RecordKey& key) {
  const auto found = need(key);
  if (!found || found->kind != Need::Kind::kNew) return;
  for (const auto& later : set_->between(found->layer->number + 1))
    if (exists_at(past_.dot, RecordPaths(later->number, key).handle().c_str()) != false) return;
  remove_leftover(past_.dot, found->paths.state().c_str());
}

std::string Keeper::transit_path(const Id& id, bool is_moved) {
  return tmp_path(id.hex() + (is_moved ? ".moved" : ".removed"));
}

Result<void> Keeper::bury(const Id& id, bool is_moved) {
  return need(RecordKey::file(id)).and_then([&](const Need& found) { return bury(id, is_moved, found); });
}

Result<void> Keeper::bury(const Id& id, bool is_moved, const Need& need, bool is_closing) {
  const RootScope root;
  const std::string path = transit_path(id, is_moved);
  struct stat file {};
  if (::fstatat(past_.dot, path.c_str(), &file, AT_SYMLINK_NOFOLLOW) != 0) return fail_errno();
  // With a second link it still has its name: the rename that was to replace it has not happened.
  if (!need.is_old() || file.st_nlink > 1) return result_of(disk().unlinkat(past_.dot, path.c_str(), 0));
  if (auto marked = set_id_at(past_.dot, path.c_str(), is_moved ? kMovedId : kRemovedId); !marked) return marked;
  if (need.kind == Need::Kind::kButState) trim_removed_file(past_.dot, path, need.paths, is_closing);
  if (::fstatat(past_.dot, path.c_str(), &file, AT_SYMLINK_NOFOLLOW) != 0) return fail_errno();
  return past_.records.rename(path, *need.layer, need.paths.gone()).map([&] {
    need.layer->add({file.st_blocks * S_BLKSIZE, 1});
    past_.records.note_record();
  });
}

}  // namespace voldfs::store::past
