#include "brick/store/past/revival.h"

#include <fcntl.h>

#include "brick/base/disk/exists_at.h"
#include "brick/store/disk/attributes/attr.h"
#include "brick/store/disk/calls/credentials.h"
#include "brick/store/disk/attributes/kept_id.h"
#include "brick/store/disk/attributes/xattr.h"
#include "brick/store/entry/object.h"
#include "brick/store/past/keeper.h"
#include "brick/store/tables/counted_inode.h"
#include "brick/store/tables/linked_labels.h"
#include "brick/store/tables/name_lock.h"
#include "brick/store/tables/open_files.h"

namespace voldfs::store::past {
namespace {

struct Grave {
  std::shared_ptr<Layer> layer;
  unique_fd file;
  struct stat status {};
};

// The id's last record must be the file itself, as a user has removed it. Then no brick has the id live.
Result<Grave> find_grave(const Past& past, uint32_t snapshot, const Id& id) {
  const auto set = past.layers.now();
  if (set->open().empty() || set->list.is_broken(snapshot)) return fail(ENOENT);
  const LayerSpan layers = set->between(snapshot);
  for (size_t at = layers.size(); at-- > 0;) {
    const RecordPaths paths(layers[at]->number, RecordKey::file(id));
    Grave grave{layers[at], {}};
    if (::fstatat(past.dot, paths.gone().c_str(), &grave.status, AT_SYMLINK_NOFOLLOW) == 0) {
      if (!S_ISREG(grave.status.st_mode) || find_id(past.dot, paths.gone().c_str()) != kRemovedId) break;
      grave.file.reset(::openat(past.dot, paths.gone().c_str(), O_RDWR | O_NOFOLLOW | O_CLOEXEC));
      if (!grave.file) return fail_errno();
      return grave;
    }
    if (errno != ENOENT) return fail_errno();
    if (exists_at(past.dot, paths.state().c_str()) != false) break;
  }
  return fail(ENOENT);
}

// Takes the file to its transit path, and gives it its id. After a crash a start buries it again.
Result<void> exhume(Past& past, uint32_t snapshot, const Id& id) {
  const DiskScope below(&past.disk);
  Keeper keeper(past, {id});
  const auto grave = find_grave(past, snapshot, id);  // a merge may have moved it
  const auto handle = grave ? past.handles.make(grave->file.get(), id, wire::ObjectType::kFile) : fail(grave.error());
  if (!handle) return fail(handle.error());
  const RecordPaths paths(grave->layer->number, RecordKey::file(id));
  if (auto noted = past.records.replace(paths.handle(), encode_handle(*handle)); !noted) return noted;
  if (disk().renameat(past.dot, paths.gone().c_str(), past.dot, Keeper::transit_path(id, false).c_str()) != 0)
    return fail_errno();
  grave->layer->add({-grave->status.st_blocks * S_BLKSIZE, 0});
  const auto identified = set_id(grave->file.get(), id);
  return identified ? identified : keeper.bury(id, false).and_then([&] { return identified; });
}

Result<wire::RemovedFile> describe_grave(const Past& past, uint32_t snapshot, const Id& id) {
  const auto grave = find_grave(past, snapshot, id);
  if (!grave) return grave.error().code == ENOENT ? Result<wire::RemovedFile>() : fail(grave.error());
  wire::RemovedFile file{static_cast<uint64_t>(grave->status.st_size), static_cast<uint64_t>(grave->status.st_blocks),
                         grave->layer->number};
  const auto set = past.layers.now();
  for (const auto& layer : set->between(snapshot, file.layer + 1)) {
    const RecordPaths paths(layer->number, RecordKey::file(id));
    const auto has_state = exists_at(past.dot, paths.state().c_str());
    const auto has_handle = has_state ? exists_at(past.dot, paths.handle().c_str()) : has_state;
    if (!has_handle) return fail(has_handle.error());
    file.has_state = *has_state ? 1 : 0, file.has_handle = *has_handle ? 1 : 0;
    file.is_changed |= file.has_state, file.is_renamed |= file.has_handle;
  }
  return file;
}

}  // namespace

Result<wire::RemovedFile> find_removed(Past& past, Store& store, uint32_t snapshot, const Id& file) {
  const RootScope root;
  if (store.directory().is_leaving()) return wire::RemovedFile{};
  const auto lock = store.name_locks().object(file);
  const auto fd = store.open_files().open_nameless(file, O_RDONLY);
  if (!fd && fd.error().is_errno()) return fail(fd.error());
  if (!fd) return past.ids.read(file, [&] { return describe_grave(past, snapshot, file); });
  return get_attr(fd->get()).map([](const wire::Attr& attr) {
    return wire::RemovedFile{attr.size, attr.blocks, UINT32_MAX, /*is_changed=*/1, /*is_renamed=*/1};
  });
}

Result<wire::EntryBody> revive(Past& past, Store& store, uint64_t session, uint32_t snapshot, const Id& file) {
  const RootScope root;
  // Its mover may have finished, and then the file would leave with the brick. On ENOENT every restore copies it.
  if (store.directory().is_leaving()) return fail(ENOENT);
  OpenFiles& opens = store.open_files();
  if (auto room = opens.check_room(session).and_then([] { return KeepingScope::check_room(); }); !room)
    return fail(room.error());
  const auto lock = store.name_locks().object(file);
  const bool is_nameless = opens.is_nameless(file);  // somebody still has it open, or the request is repeated
  auto fd = is_nameless ? opens.open_nameless(file, O_RDWR) : past.ids.read(file, [&] {
    return find_grave(past, snapshot, file).map([](Grave grave) { return std::move(grave.file); });
  });
  const auto open = fd ? opens.insert(session, file, std::move(*fd), O_RDWR) : fail(fd.error());
  if (!open) return fail(open.error());
  Result<void> done;
  if (!is_nameless) {
    const CountedInode counted(&store.quotas(), (*open)->fd.get());
    done = exhume(past, snapshot, file);
  }
  if (!is_nameless && done) {
    const std::string transit = Keeper::transit_path(file, false);
    done = opens.keep(past.dot, transit.c_str(), file);
    if (!done) unlink_counted(&store.quotas(), past.dot, transit.c_str());  // or else the next start keeps it
  }
  auto entry = done.and_then([&] { return entry_of(store, Object({file, {}}, *open)); });
  if (!entry) return opens.close(session, (*open)->number).and_then([&](const auto&) { return entry; });
  entry->open = (*open)->number;
  return entry;
}

}  // namespace voldfs::store::past
