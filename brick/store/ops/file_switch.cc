#include "brick/store/ops/file_switch.h"

#include <fcntl.h>
#include <linux/fs.h>
#include <unistd.h>

#include <cstdio>

#include "brick/base/disk/exists_at.h"
#include "brick/store/disk/attributes/attr.h"
#include "brick/store/disk/attributes/keep_times.h"
#include "brick/store/disk/attributes/record.h"
#include "brick/store/disk/attributes/xattr.h"
#include "brick/store/disk/calls/credentials.h"
#include "brick/store/disk/calls/disk.h"
#include "brick/store/entry/mover_files.h"
#include "brick/store/entry/names_entry.h"
#include "brick/store/entry/object.h"
#include "brick/store/entry/quota_labels.h"
#include "brick/store/entry/stub_file.h"
#include "brick/store/ops/names_create.h"
#include "brick/store/ops/names_remove.h"
#include "brick/store/ops/object_attr.h"
#include "brick/store/tables/directories.h"
#include "brick/store/tables/name_lock.h"
#include "brick/store/tables/naming_txns.h"

namespace voldfs::store {
namespace {

constexpr uint32_t kMovedFlags = FS_APPEND_FL | FS_IMMUTABLE_FL | FS_NOATIME_FL | FS_NODUMP_FL | FS_SYNC_FL;

// Calls `change` with the directory, under the locks that a hidden change of the name needs.
template <class Change>
Result<void> change_unseen(Store& store, const Id& id, const std::string& name, const Change& change) {
  const auto dir = store.directories().find_in_tree(id);
  if (!dir) return fail(dir.error());
  if (auto named = check_new_name(**dir, name); !named) return named;
  const EntriesGuard entries{{*dir, true}};
  const auto lock = store.name_locks().name(id, name);
  const RootScope scope;
  const KeepTimes times((*dir)->fd());
  return change(**dir);
}

// The name is held, so nothing else can have a claim to its path. The unlink of a former file finds it in parked/.
Result<void> clear_path(Store& store, const Directory& dir, const std::string& name) {
  wire::EntryBody met{};
  const auto free = vacate(store, dir, name, met);
  if (free || met.kind == wire::EntryKind{}) return free;
  if (!is_object(met) && !is_directory(met)) return {};
  if (!is_directory(met))
    if (auto set = set_xattr_at(dir.fd(), name.c_str(), kXattrName, encode_leaving({dir.id(), {}, {}, name})); !set)
      return set;
  if (!is_directory(met)) label_orphan(store, dir.fd(), name);
  return park(store, dir.fd(), name, parked_name(met, dir.id(), name));
}

}  // namespace

Result<void> install_copy(Store& store, const wire::MoverBody& mover, const wire::InstallStep& step,
                          const std::string& name) {
  const auto staging = open_staging(store, mover.coordinator);
  if (!staging) return fail(staging.error());
  const std::string staged = staged_name(step.file.id, step.link);
  const auto installed = change_unseen(store, step.dir, name, [&](const Directory& dir) -> Result<void> {
    if (const auto is_staged = exists_at(staging->get(), staged.c_str()); is_staged != true) {
      if (!is_staged) return fail(is_staged.error());
      // Installed before, unless the copy is lost. Then the original must stay.
      return get_id_at(dir.fd(), name.c_str()) == step.file.id ? Result<void>() : fail(EUCLEAN);
    }
    if (auto cleared = clear_path(store, dir, name); !cleared) return cleared;
    store.naming_txns().note(step.dir, name, step.file.id, mover.attempt);
    if (step.link == 0 && store.quotas().is_on() && !get_xattr_at(staging->get(), staged.c_str(), kXattrQuota, {}))
      store.quotas().request_recount();  // it was staged while quotas were off
    if (disk().renameat(staging->get(), staged.c_str(), dir.fd(), name.c_str()) != 0) return fail_errno();
    label_entry(store, dir, name);
    return {};
  });
  if (!installed || (step.flags & kMovedFlags) == 0) return installed;
  // Last, because an immutable or append-only file cannot be renamed.
  const auto file = find_object(store, 0, step.file, 0, O_RDONLY);
  if (!file) return fail(file.error());
  return set_flags(store, *file, step.flags & kMovedFlags, 0).map([](const Counted&) {});
}

Result<void> repoint_stub(Store& store, const wire::LinkStep& step, const std::string& name) {
  return change_unseen(store, step.dir, name, [&](const Directory& dir) -> Result<void> {
    const auto entry = read_name(store, dir, name);
    if (!entry && entry.error().code != ENOENT) return fail(entry.error());
    if (entry && is_object(*entry) && !is_directory(*entry)) return fail(EUCLEAN);
    if (entry && entry->link.txn == step.link.txn && entry->link.brick == step.link.brick) return {};
    return write_stub(store, dir, name, step.link);
  });
}

Result<unique_fd> drop_original(Store& store, const wire::LinkStep& step, const std::string& name) {
  unique_fd large;
  const auto dropped = change_unseen(store, step.dir, name, [&](const Directory& dir) -> Result<void> {
    const auto entry = read_name(store, dir, name);
    if (!entry) return entry.error().code == ENOENT ? Result<void>() : fail(entry.error());
    if (!is_object(*entry) || entry->object.id != step.link.object) return {};
    if (entry->attr.flags & wire::kAttrProtected) {
      const unique_fd fd(::openat(dir.fd(), name.c_str(), O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC));
      if (!fd) return fail_errno();
      if (auto flags = unprotect(fd.get()); !flags) return fail(flags.error());
    }
    const unique_fd inode(::openat(dir.fd(), name.c_str(), O_PATH | O_NOFOLLOW | O_CLOEXEC));
    if (!inode) return fail_errno();
    large = hold_large(dir.fd(), name, *entry);
    const CountedInode counted(&store.quotas(), inode.get());
    if (step.link.state == wire::LinkState::kPending) {
      if (auto replaced = write_stub(store, dir, name, step.link); !replaced) return replaced;
    } else if (disk().unlinkat(dir.fd(), name.c_str(), 0) != 0) {
      return fail_errno();
    }
    // Its handle would still open the inode for as long as any process on this host has a descriptor of it.
    return entry->attr.nlink == 1 ? remove_xattr(inode.get(), kXattrId) : Result<void>();
  });
  if (!dropped) return fail(dropped.error());
  return large;
}

}  // namespace voldfs::store
