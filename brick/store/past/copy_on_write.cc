#include "brick/store/past/copy_on_write.h"

#include <fcntl.h>

#include "brick/base/disk/exists_at.h"
#include "brick/store/disk/attributes/kept_id.h"
#include "brick/store/disk/attributes/xattr.h"
#include "brick/store/disk/calls/credentials.h"
#include "brick/store/past/inode_trim.h"
#include "brick/store/past/merge.h"
#include "brick/store/past/quota_limits.h"
#include "brick/wire/status.h"

namespace voldfs::store::past {

// A path with a slash always leads to one of the brick's internal files, so its parent has no id.
Result<DirEntry> DirEntry::at(int dir, const char* path) {
  const auto parent = std::strchr(path, '/') == nullptr ? find_id(dir) : Id{};
  const auto occupant = parent ? read_occupant(dir, path) : fail(parent.error());
  if (!occupant) return fail(occupant.error());
  return DirEntry{dir, path, *parent, *occupant};
}

bool DirEntry::is_nameless(int dot) const {
  const auto is_same = [&](const char* own, const char* folder) {
    struct stat one {};
    struct stat other {};
    return ::fstatat(dir, own, &one, 0) == 0 && ::fstatat(dot, folder, &other, 0) == 0 && one.st_ino == other.st_ino;
  };
  return parent.is_none() && !is_directory() && (is_same(".", "open") || is_same("..", "mover"));
}

// As long as a deleted layer has records of an inode, it also receives the inode's new records. That way no change has
// to wait for the merge.
Result<SaveStatus> CopyOnWrite::save_status(const RecordKey& key) const {
  using enum SaveStatus::Kind;
  const LayerSpan active = key.id.is_none() ? LayerSpan() : set_->active();
  for (size_t at = active.size(); at-- > 0;) {
    Layer* const layer = active[at].get();
    const RecordPaths paths(layer->number, key);
    const auto value = read_value(past_.dot, paths.state());
    if (!value) return fail(value.error());
    if (*value && (*value)->empty()) return SaveStatus{kCreatedLater, layer, paths};
    const auto is_retained = exists_at(past_.dot, paths.retained_inode().c_str());
    if (!is_retained) return fail(is_retained.error());
    if (*is_retained) break;
    if (*value)
      return InodeState::decode(**value).map([&](const InodeState& saved) {
        return SaveStatus{kStateSaved, layer, paths, saved.attr.size};
      });
    if (at == 0) return SaveStatus{kUnsaved, layer, paths};
  }
  return SaveStatus{};
}

// The file's handle was saved when it lost its name, so the newest layer with a handle belongs to the last snapshot
// that shows the file. Only a merge may remove that record while the file has no name.
Result<SaveStatus> CopyOnWrite::save_status_of_nameless(const Id& id) {
  const RecordKey key = RecordKey::file(id);
  SaveStatus found;
  std::vector<Layer*> later;  // The later layers that have records of the file, the oldest first.
  for (size_t at = set_->all.size(); at-- > 0 && found.layer == nullptr;) {
    Layer* const layer = set_->all[at].get();
    if (set_->list.is_broken(layer->number)) break;
    const RecordPaths paths(layer->number, key);
    const auto value = disk().vouch(past_.dot, bucket_path(layer->number, id.bytes[0]).c_str(), nullptr).and_then([&] {
      return read_value(past_.dot, paths.state());
    });
    const auto is_retained = value ? exists_at(past_.dot, paths.retained_inode().c_str()) : fail(value.error());
    const auto had_name = is_retained ? exists_at(past_.dot, paths.handle().c_str()) : is_retained;
    if (!had_name) return fail(had_name.error());
    if (*is_retained || (*value && (*value)->empty())) break;
    if (*had_name)
      found = {*value || !later.empty() ? SaveStatus::Kind::kStateSaved : SaveStatus::Kind::kUnsaved, layer, paths};
    else if (*value) later.insert(later.begin(), layer);
  }
  for (Layer* const layer : later)
    if (auto merged = merge_records(past_, key, *layer, found.layer); !merged) return fail(merged.error());
  return found;
}

Result<void> CopyOnWrite::put(const SaveStatus& status, const std::string& path, std::span<const std::byte> value) {
  return KeepingScope::check_space().and_then([&] { return past_.records.put(*status.layer, path, value); });
}

Result<void> CopyOnWrite::mark_created(const RecordKey& key) {
  // A rebalance may bring back a file whose earlier inode is still waiting at the staging path.
  const auto is_staged = KeepingScope::is_move() ? exists_at(past_.dot, staging_path(key.id, true).c_str()) : false;
  if (!is_staged) return fail(is_staged.error());
  if (auto retained = *is_staged ? retain_inode(key.id, true) : Result<void>(); !retained) return retained;
  return save_status(key).and_then([this](const SaveStatus& found) {
    return found.kind == SaveStatus::Kind::kUnsaved ? put(found, found.paths.state(), {}) : Result<void>();
  });
}

Result<SaveStatus> CopyOnWrite::save_state(const RecordKey& key, int at, const char* path) {
  auto found = save_status(key);
  if (!found || key.id.is_none()) return found;
  if (found->kind == SaveStatus::Kind::kNotInSnapshot && find_id(at, path).map(is_kept_id) == true)
    return fail(wire::kStaleHandle);
  if (found->kind != SaveStatus::Kind::kUnsaved) return found;
  const unique_fd opened(*path != '\0' ? ::openat(at, path, O_PATH | O_NOFOLLOW | O_CLOEXEC) : -1);
  const int fd = *path != '\0' ? opened.get() : at;
  auto state = fd >= 0 ? InodeState::of_inode(fd) : fail_errno();
  if (!state) return fail(state.error());
  // The inode was newer than the snapshot, and has been deleted together with its marker.
  if (state->attr.nlink == 0) return SaveStatus{};
  state->find_location(fd);
  if (key.is_directory) append_quota_limits(state->xattrs, *past_.directory->map_document().quotas, key.id);
  past_.name_hints.fill_in(key.id, *state);
  if (auto saved = put(*found, found->paths.state(), state->encode()); !saved) return fail(saved.error());
  found->kind = SaveStatus::Kind::kStateSaved, found->size = state->attr.size;
  return found;
}

Result<void> CopyOnWrite::save_entry(const DirEntry& entry) {
  const auto dir = save_state(RecordKey::directory(entry.parent), entry.dir);
  if (!dir || !dir->is_in_snapshot()) return dir.map([](const SaveStatus&) {});
  const std::string path = dir->paths.names() + '/' + entry.name;
  return exists_at(past_.dot, path.c_str()).and_then([&](bool is_saved) {
    return is_saved ? Result<void>() : put(*dir, path, encode_occupant(entry.occupant));
  });
}

// A directory needs no handle, because the directory index finds it. Its state is saved because the state includes its
// name, and because xfs may change its mtime in a rename.
Result<void> CopyOnWrite::save_location(const DirEntry& entry) {
  const auto found = entry.is_directory() ? save_state(entry.key(), entry.dir, entry.name) : save_status(entry.key());
  if (!found || !found->is_in_snapshot() || entry.is_directory()) return found.map([](const SaveStatus&) {});
  const std::string path = found->paths.handle();
  if (const auto is_saved = exists_at(past_.dot, path.c_str()); is_saved != false) return is_saved.map([](bool) {});
  return past_.handles.make_at(entry.dir, entry.name, entry.inode(), entry.occupant.type)
      .and_then([&](const wire::Handle& handle) { return put(*found, path, encode_handle(handle)); });
}

void CopyOnWrite::drop_absent_marker(const DirEntry& entry) {
  const auto dir = save_status(RecordKey::directory(entry.parent));
  if (!dir || !dir->is_in_snapshot()) return;
  const std::string path = dir->paths.names() + '/' + entry.name;
  struct stat record {};
  if (::fstatat(past_.dot, path.c_str(), &record, AT_SYMLINK_NOFOLLOW) == 0 && record.st_size == 0 &&
      exists_at(entry.dir, entry.name) == false)
    remove_leftover(past_.dot, path.c_str());
}

// If a deleted layer still has the file's handle, the marker must stay. It tells the merge to drop that handle.
void CopyOnWrite::drop_created_marker(const RecordKey& key) {
  const auto found = save_status(key);
  if (!found || found->kind != SaveStatus::Kind::kCreatedLater) return;
  for (const auto& later : set_->between(found->layer->number + 1))
    if (exists_at(past_.dot, RecordPaths(later->number, key).handle().c_str()) != false) return;
  remove_leftover(past_.dot, found->paths.state().c_str());
}

std::string CopyOnWrite::staging_path(const Id& id, bool is_moved) {
  return tmp_path(id.hex() + (is_moved ? ".moved" : ".removed"));
}

Result<void> CopyOnWrite::retain_inode(const Id& id, bool is_moved) {
  return save_status(RecordKey::file(id)).and_then([&](const SaveStatus& found) {
    return retain_inode(id, is_moved, found);
  });
}

Result<void> CopyOnWrite::retain_inode(const Id& id, bool is_moved, const SaveStatus& status, bool is_closing) {
  const RootScope root;
  const std::string path = staging_path(id, is_moved);
  struct stat file {};
  if (::fstatat(past_.dot, path.c_str(), &file, AT_SYMLINK_NOFOLLOW) != 0) return fail_errno();
  // A second link means that the file still has its name, because the rename that was to replace it did not happen.
  if (!status.is_in_snapshot() || file.st_nlink > 1) return result_of(disk().unlinkat(past_.dot, path.c_str(), 0));
  if (auto marked = set_id_at(past_.dot, path.c_str(), is_moved ? kMovedId : kRemovedId); !marked) return marked;
  if (status.kind == SaveStatus::Kind::kStateSaved) trim_retained_inode(past_.dot, path, status.paths, is_closing);
  if (::fstatat(past_.dot, path.c_str(), &file, AT_SYMLINK_NOFOLLOW) != 0) return fail_errno();
  return past_.records.rename(path, *status.layer, status.paths.retained_inode()).map([&] {
    status.layer->add({file.st_blocks * S_BLKSIZE, 1});
    past_.records.note_record();
  });
}

}  // namespace voldfs::store::past
