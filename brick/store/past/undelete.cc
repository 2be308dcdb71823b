#include "brick/store/past/undelete.h"

#include <fcntl.h>

#include "brick/base/disk/exists_at.h"
#include "brick/store/disk/attributes/attr.h"
#include "brick/store/disk/attributes/kept_id.h"
#include "brick/store/disk/attributes/xattr.h"
#include "brick/store/disk/calls/credentials.h"
#include "brick/store/entry/object.h"
#include "brick/store/past/copy_on_write.h"
#include "brick/store/tables/counted_inode.h"
#include "brick/store/tables/linked_labels.h"
#include "brick/store/tables/name_lock.h"
#include "brick/store/tables/open_files.h"

namespace voldfs::store::past {
namespace {

struct RetainedInode {
  std::shared_ptr<Layer> layer;
  unique_fd file;
  struct stat status {};
};

// Finds and opens the retained inode of a file. The newest record of the id must be the inode itself, and a user must
// have removed it, not a rebalance. That guarantees that no brick has a live file with the id.
Result<RetainedInode> find_retained_inode(const Past& past, uint32_t snapshot, const Id& id) {
  const auto set = past.layers.current();
  if (set->active().empty() || set->list.is_broken(snapshot)) return fail(ENOENT);
  const LayerSpan layers = set->between(snapshot);
  for (size_t at = layers.size(); at-- > 0;) {
    const RecordPaths paths(layers[at]->number, RecordKey::file(id));
    RetainedInode retained{layers[at], {}};
    if (::fstatat(past.dot, paths.retained_inode().c_str(), &retained.status, AT_SYMLINK_NOFOLLOW) == 0) {
      if (!S_ISREG(retained.status.st_mode) || find_id(past.dot, paths.retained_inode().c_str()) != kRemovedId) break;
      retained.file.reset(::openat(past.dot, paths.retained_inode().c_str(), O_RDWR | O_NOFOLLOW | O_CLOEXEC));
      if (!retained.file) return fail_errno();
      return retained;
    }
    if (errno != ENOENT) return fail_errno();
    if (exists_at(past.dot, paths.state().c_str()) != false) break;
  }
  return fail(ENOENT);
}

// Moves the retained inode to its staging path, and gives it its id back. After a crash, recovery retains it again.
Result<void> move_out_of_layer(Past& past, uint32_t snapshot, const Id& id) {
  const DiskScope below(&past.disk);
  CopyOnWrite cow(past, {id});
  const auto retained = find_retained_inode(past, snapshot, id);  // A merge may have moved the inode.
  const auto handle =
      retained ? past.handles.make(retained->file.get(), id, wire::ObjectType::kFile) : fail(retained.error());
  if (!handle) return fail(handle.error());
  const RecordPaths paths(retained->layer->number, RecordKey::file(id));
  if (auto noted = past.records.replace(paths.handle(), encode_handle(*handle)); !noted) return noted;
  if (disk().renameat(past.dot, paths.retained_inode().c_str(), past.dot,
                      CopyOnWrite::staging_path(id, false).c_str()) != 0)
    return fail_errno();
  retained->layer->add({-retained->status.st_blocks * S_BLKSIZE, 0});
  const auto identified = set_id(retained->file.get(), id);
  return identified ? identified : cow.retain_inode(id, false).and_then([&] { return identified; });
}

Result<wire::RemovedFile> describe_retained_inode(const Past& past, uint32_t snapshot, const Id& id) {
  const auto retained = find_retained_inode(past, snapshot, id);
  if (!retained) return retained.error().code == ENOENT ? Result<wire::RemovedFile>() : fail(retained.error());
  wire::RemovedFile file{static_cast<uint64_t>(retained->status.st_size),
                         static_cast<uint64_t>(retained->status.st_blocks), retained->layer->number};
  const auto set = past.layers.current();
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
  if (!fd) return past.ids.read(file, [&] { return describe_retained_inode(past, snapshot, file); });
  return get_attr(fd->get()).map([](const wire::Attr& attr) {
    return wire::RemovedFile{attr.size, attr.blocks, UINT32_MAX, /*is_changed=*/1, /*is_renamed=*/1};
  });
}

Result<wire::EntryBody> undelete(Past& past, Store& store, uint64_t session, uint32_t snapshot, const Id& file) {
  const RootScope root;
  // The rebalance of a leaving brick may have finished, so the file would be lost with the brick. On ENOENT, every
  // restore copies the file instead.
  if (store.directory().is_leaving()) return fail(ENOENT);
  OpenFiles& opens = store.open_files();
  if (auto space = opens.check_room(session).and_then([] { return KeepingScope::check_space(); }); !space)
    return fail(space.error());
  const auto lock = store.name_locks().object(file);
  // The file already exists without a name if somebody still has it open, or if the request is repeated.
  const bool is_nameless = opens.is_nameless(file);
  auto fd = is_nameless ? opens.open_nameless(file, O_RDWR) : past.ids.read(file, [&] {
    return find_retained_inode(past, snapshot, file).map([](RetainedInode retained) {
      return std::move(retained.file);
    });
  });
  const auto open = fd ? opens.insert(session, file, std::move(*fd), O_RDWR) : fail(fd.error());
  if (!open) return fail(open.error());
  Result<void> done;
  if (!is_nameless) {
    const CountedInode counted(&store.quotas(), (*open)->fd.get());
    done = move_out_of_layer(past, snapshot, file);
  }
  if (!is_nameless && done) {
    const std::string staging = CopyOnWrite::staging_path(file, false);
    done = opens.keep(past.dot, staging.c_str(), file);
    // If the unlink fails, the next start retains the file again.
    if (!done) unlink_counted(&store.quotas(), past.dot, staging.c_str());
  }
  auto entry = done.and_then([&] { return entry_of(store, Object({file, {}}, *open)); });
  if (!entry) return opens.close(session, (*open)->number).and_then([&](const auto&) { return entry; });
  entry->open = (*open)->number;
  return entry;
}

}  // namespace voldfs::store::past
