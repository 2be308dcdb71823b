#include "brick/store/ops/relayout.h"

#include <unistd.h>

#include "brick/store/disk/attributes/entry_marks.h"
#include "brick/store/disk/attributes/keep_times.h"
#include "brick/store/disk/attributes/kept_ctime.h"
#include "brick/store/disk/attributes/record.h"
#include "brick/store/disk/attributes/xattr.h"
#include "brick/store/disk/calls/credentials.h"
#include "brick/store/disk/calls/disk.h"
#include "brick/store/entry/names_entry.h"
#include "brick/store/entry/stub_file.h"
#include "brick/store/ops/backups.h"
#include "brick/store/ops/directory_move.h"
#include "brick/store/ops/names_create.h"
#include "brick/store/tables/directories.h"
#include "brick/store/tables/name_lock.h"
#include "brick/store/tables/volume_lock.h"

namespace voldfs::store {
namespace {

// The subdirectory's copy, if it lies under the name. Null: it does not.
Result<DirectoryPtr> copy_under_name(Store& store, const Directory& dir, const std::string& name, const Id& id) {
  const auto there = get_id_at(dir.fd(), name.c_str());
  if (!there && there.error().code != ENOENT && there.error().code != ENODATA) return fail(there.error());
  return there && *there == id ? store.directories().find_at(id, dir, name) : nullptr;
}

// Makes a copy that lies under the name what the name leads to, or ends that. Returns whether it was before.
Result<bool> set_is_name(const Directory& dir, const std::string& name, Directory& copy, const Id& home, bool is_name) {
  const auto marked = read_named_copy_at(dir.fd(), name.c_str(), dir.id());
  if (!marked) return fail(marked.error());
  const uint8_t role = copy.record().role;
  const bool is_home = role & wire::kRoleHome;
  const bool was_name = marked->has_value() || (is_home && !(role & wire::kRoleOffHash));
  if (auto noted = note_off_hash(copy, !is_name); !noted) return fail(noted.error());
  Result<void> done;
  if (is_name && !is_home) done = set_xattr(copy.fd(), kXattrName, encode_leaving({dir.id(), {}, home, name}));
  else if (marked->has_value()) done = remove_xattr(copy.fd(), kXattrName);
  return done ? Result<bool>(was_name) : fail(done.error());
}

// Returns whether the name has led to the subdirectory before.
Result<bool> lead_to_subdirectory(Store& store, const Directory& dir, const std::string& name,
                                  const wire::SubdirectoryStep& step) {
  const auto copy = copy_under_name(store, dir, name, step.subdirectory);
  if (!copy) return fail(copy.error());
  if (*copy) return set_is_name(dir, name, **copy, step.home, true);
  const KeepTimes times(dir.fd());
  wire::EntryBody met{};
  if (auto free = vacate(store, dir, name, met); !free && met.kind != wire::EntryKind::kStub) return fail(free.error());
  wire::Link link{};
  link.brick = step.home;
  link.object = step.subdirectory;
  link.type = wire::ObjectType::kDirectory;
  if (auto put = write_stub(store, dir, name, link); !put) return fail(put.error());
  return met.object.id == step.subdirectory;
}

Result<bool> unlead_from_subdirectory(Store& store, const Directory& dir, const std::string& name,
                                      const wire::SubdirectoryStep& step) {
  const auto copy = copy_under_name(store, dir, name, step.subdirectory);
  if (!copy) return fail(copy.error());
  if (*copy) return set_is_name(dir, name, **copy, step.home, false);
  const auto entry = read_name(store, dir, name);
  if (!entry && entry.error().code != ENOENT) return fail(entry.error());
  if (!entry || entry->kind != wire::EntryKind::kStub || entry->object.id != step.subdirectory) return false;
  const KeepTimes times(dir.fd());
  if (disk().unlinkat(dir.fd(), name.c_str(), 0) != 0) return fail_errno();
  return true;
}

Result<void> set_subdirectory(Store& store, const wire::SubdirectoryStep& step, const std::string& name, bool is_name) {
  const auto dir = store.directories().find_in_tree(step.dir);
  if (!dir) return fail(dir.error());
  if (auto named = check_new_name(**dir, name); !named) return named;
  const EntriesGuard entries{{*dir, true}};
  const auto lock = store.name_locks().name(step.dir, name);
  const RootScope scope;
  const auto was_name =
      is_name ? lead_to_subdirectory(store, **dir, name, step) : unlead_from_subdirectory(store, **dir, name, step);
  if (!was_name) return fail(was_name.error());
  return *was_name == is_name ? Result<void>() : (*dir)->count_subdirectory(is_name ? 1 : -1);
}

uint8_t role_after(const wire::DirRecord& record, uint16_t ordinal) {
  constexpr uint8_t kOfHome = wire::kRoleHome | wire::kRoleOffHash;
  uint8_t role = record.role & ~(kOfHome | wire::kRoleBackup);
  if (record.backup == ordinal || record.role == wire::kRoleBackup) role |= wire::kRoleBackup;
  if (record.home != ordinal) return role;
  if (record.role & wire::kRoleHome) return role | (record.role & kOfHome);
  return role | (record.id == kRootId ? wire::kRoleHome : kOfHome);  // until promote_subdirectory()
}

}  // namespace

Result<void> put_shadow(Store& store, const wire::LinkStep& step, const std::string& name) {
  const auto dir = store.directories().find({step.dir, 0, wire::kAnyEpoch, 0});
  if (!dir) return fail(dir.error());
  if (auto named = check_new_name(**dir, name); !named) return named;
  if (step.link.type == wire::ObjectType::kDirectory) return fail(EINVAL);
  const EntriesGuard entries{{*dir, true}};
  const auto lock = store.name_locks().name(step.dir, name);
  if (auto takes = check_takes_names(**dir); !takes) return takes;
  const RootScope scope;
  const KeepTimes times((*dir)->fd());
  const auto is_shadow = [](const wire::EntryBody& entry) { return !is_object(entry) && !is_directory(entry); };
  if (step.link.object.is_none()) {
    const auto entry = read_name(store, **dir, name);
    if (!entry) return entry.error().code == ENOENT ? Result<void>() : fail(entry.error());
    if (!is_shadow(*entry)) return fail(EEXIST);
    return disk().unlinkat((*dir)->fd(), name.c_str(), 0) == 0 ? Result<void>() : fail_errno();
  }
  wire::EntryBody met{};
  if (auto free = vacate(store, **dir, name, met); !free && (free.error().code != EEXIST || !is_shadow(met)))
    return free;
  return write_stub(store, **dir, name, step.link);
}

Result<void> promote_subdirectory(Store& store, const wire::SubdirectoryStep& step, const std::string& name) {
  if (auto led = set_subdirectory(store, step, name, true); !led) return led;
  // A copy that something has kept from its path takes the place of the stub.
  const auto copy = store.directories().find(step.subdirectory);
  if (!copy) return copy.error().is_errno() ? fail(copy.error()) : Result<void>();
  if (is_mere_backup((*copy)->record())) return {};
  return move_directory(store, *copy, step.dir, name, {}, nullptr).map([](bool) {});
}

Result<void> demote_subdirectory(Store& store, const wire::SubdirectoryStep& step, const std::string& name) {
  return set_subdirectory(store, step, name, false);
}

Result<void> set_record(Store& store, const wire::RecordStep& step) {
  if (step.home == 0 || step.home > wire::kOrdinalMax || step.backup > wire::kOrdinalMax) return fail(EINVAL);
  const auto dir = store.directories().find(step.dir);
  if (!dir) return fail(dir.error());
  const uint16_t own = store.identity().ordinal;
  if (step.dir == kRootId && step.home == own && (*dir)->record().home != own)
    store.volume_lock().keep_for_former_holder();
  const auto updated = (*dir)->update([&](wire::DirRecord& record) -> Result<void> {
    record.epoch = std::max(record.epoch, step.epoch);
    if (step.home_generation < record.home_generation) return {};
    record.home_generation = step.home_generation;
    record.home = step.home;
    record.backup = step.backup;
    record.role = role_after(record, own);
    return {};
  });
  return updated ? Result<void>() : fail(updated.error());
}

}  // namespace voldfs::store
