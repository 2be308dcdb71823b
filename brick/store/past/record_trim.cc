#include "brick/store/past/record_trim.h"

#include <fcntl.h>

#include <tuple>

#include "brick/base/disk/exists_at.h"
#include "brick/store/disk/calls/credentials.h"
#include "brick/store/past/copy_on_write.h"

namespace voldfs::store::past {
namespace {

Result<void> remove_record(Past& past, Layer& layer, const std::string& path) {
  struct stat record {};
  if (::fstatat(past.dot, path.c_str(), &record, AT_SYMLINK_NOFOLLOW) != 0) return unless_absent(fail_errno());
  return result_of(disk().unlinkat(past.dot, path.c_str(), 0)).map([&] { layer.add(-Usage::of(record)); });
}

// Returns whether the layer's records say nothing that the live inode does not. Snapshots do not preserve the atime or
// the ctime.
Result<bool> is_state_redundant(const Past& past, const RecordPaths& paths, const InodeState& live) {
  for (const std::string& path : {paths.chunk(0), paths.chunks(), paths.truncation()})
    if (const auto exists = exists_at(past.dot, path.c_str()); exists != false)
      return exists.map([](bool) { return false; });
  const auto value = read_value(past.dot, paths.state());
  const auto recorded = value ? InodeState::decode(value->value_or(Bytes())) : fail(value.error());
  if (!recorded) return fail(recorded.error());
  const auto shown = [](const wire::Attr& attr) {
    return std::tuple(attr.size, attr.mtime, attr.mtime_ns, attr.mode, attr.nlink, attr.uid, attr.gid);
  };
  return shown(recorded->attr) == shown(live.attr) && recorded->xattrs == live.xattrs;
}

// Returns whether an earlier layer has a record of the same name for this file. That layer's snapshot would stop at its
// own record, and so would not find a handle in the later one.
Result<bool> is_name_shadowed(const Past& past, const LayerSet& set, const UndeletedFile& file) {
  for (const auto& layer : set.between(0, file.removed_in)) {
    const auto value =
        read_value(past.dot, RecordPaths(layer->number, RecordKey::directory(file.dir)).names() + '/' + file.name);
    const auto occupant = value ? decode_occupant(value->value_or(Bytes())) : fail(value.error());
    if (!occupant || occupant->object == file.id) return occupant.map([](const auto&) { return true; });
  }
  return false;
}

// Replaces the record of the name by that of a stub which points to this brick and contains the handle. Every release
// can read a handle from there.
Result<void> move_handle_to_name(Past& past, Layer& layer, const UndeletedFile& file, const wire::Handle& handle) {
  const std::string path = RecordPaths(layer.number, RecordKey::directory(file.dir)).names() + '/' + file.name;
  const auto value = read_value(past.dot, path);
  auto occupant = value ? decode_occupant(value->value_or(Bytes())) : fail(value.error());
  if (!occupant) return fail(occupant.error());
  const Id& here = past.directory->identity().brick;
  if (occupant->object != file.id || (!occupant->brick.is_none() && occupant->brick != here)) return {};
  occupant->brick = here, occupant->state = wire::LinkState::kCommitted, occupant->handle = handle;
  return past.records.replace(path, encode_occupant(*occupant)).and_then([&] {
    return remove_record(past, layer, RecordPaths(layer.number, RecordKey::file(file.id)).handle());
  });
}

}  // namespace

Result<void> trim_records(Past& past, const UndeletedFile& file, const std::function<bool()>& has_other_users) {
  const DiskScope below(&past.disk);
  const RootScope root;
  const CopyOnWrite cow(past, {file.id, file.dir});
  if (has_other_users()) return {};
  const auto newest = cow.save_status(RecordKey::file(file.id));
  if (!newest) return fail(newest.error());
  const LayerSpan removal_layer = cow.set().between(file.removed_in, file.removed_in + 1);
  if (removal_layer.empty() || cow.set().list.is_deleted(file.removed_in) ||
      newest->kind != SaveStatus::Kind::kStateSaved || newest->layer->number > file.absent_at)
    return {};
  const auto value = read_value(past.dot, RecordPaths(file.removed_in, RecordKey::file(file.id)).handle());
  if (!value) return fail(value.error());
  const std::optional<Bytes>& encoded = *value;
  if (!encoded) return {};  // The request is a repetition.
  const auto handle = decode_handle(*encoded);
  const auto fd = handle ? past.handles.open({file.id, *handle}, O_RDONLY | O_NOATIME) : fail(handle.error());
  const auto live = fd ? InodeState::of_inode(fd->get()) : fail(fd.error());
  const auto is_redundant = live ? is_state_redundant(past, newest->paths, *live) : fail(live.error());
  if (!is_redundant) return fail(is_redundant.error());
  // Another client may have removed the file again. Its last close retains the file only if the handle's record exists.
  const auto is_removed = live->attr.nlink > 1 ? false : exists_at(past.dot, ("open/" + file.id.hex()).c_str());
  if (is_removed != false) return is_removed.map([](bool) {});

  auto done = *is_redundant ? remove_record(past, *newest->layer, newest->paths.state()) : Result<void>();
  if (done && newest->layer->number > file.removed_in)
    done = remove_record(past, *newest->layer, newest->paths.handle());
  if (!done || file.dir.is_none()) return done;
  return is_name_shadowed(past, cow.set(), file).and_then([&](bool is_shadowed) {
    return is_shadowed ? Result<void>() : move_handle_to_name(past, *removal_layer.front(), file, *handle);
  });
}

}  // namespace voldfs::store::past
