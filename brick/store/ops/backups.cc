#include "brick/store/ops/backups.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>
#include <xxhash.h>

#include "brick/store/disk/calls/credentials.h"
#include "brick/store/disk/calls/disk.h"
#include "brick/store/ops/directory_make.h"
#include "brick/store/ops/directory_move.h"
#include "brick/store/tables/name_lock.h"
#include "brick/store/tables/store.h"
#include "brick/store/disk/attributes/xattr.h"
#include "brick/wire/message.h"
#include "brick/wire/status.h"

namespace voldfs::store {
namespace {

constexpr int kTries = 10;  // others that come to the same name, or a bucket that is not there yet

// XX/KEY, below .voldfs/backup.
std::string path_of(const Id& parent, const std::string& name) {
  std::string text(reinterpret_cast<const char*>(parent.bytes.data()), parent.bytes.size());
  text += name;
  XXH128_canonical_t key;
  XXH128_canonicalFromHash(&key, XXH3_128bits(text.data(), text.size()));
  const std::string hex = Id::from_bytes(key.digest).hex();
  return hex.substr(0, 2) + '/' + hex;
}

Result<void> make_bucket(int backups, const std::string& path) {
  if (disk().mkdirat(backups, path.substr(0, 2).c_str(), 0700) == 0 || errno == EEXIST) return {};
  return fail_errno();
}

// With Store::outside() held.
Result<void> place(Store& store, int from, const std::string& entry, const Id& parent, const std::string& name) {
  RootScope scope;
  const std::string path = path_of(parent, name);
  for (int tries = 0; tries < kTries; ++tries) {
    if (disk().renameat2(from, entry.c_str(), store.backups(), path.c_str(), RENAME_NOREPLACE) == 0) return {};
    if (errno == ENOENT) {
      if (auto made = make_bucket(store.backups(), path); !made) return made;
      continue;
    }
    if (errno != EEXIST) return fail_errno();
    auto other = get_id_at(store.backups(), path.c_str());
    if (!other && other.error().code == ENOENT) continue;
    if (!other) return fail(other.error());
    if (auto parked = park(store, store.backups(), path, other->hex()); !parked && parked.error().code != ENOENT)
      return parked;
  }
  return fail(EBUSY);
}

}  // namespace

bool is_mere_backup(const wire::DirRecord& record) { return record.role == wire::kRoleBackup; }

Result<void> place_backup(Store& store, int from, const std::string& entry, const Id& parent, const std::string& name) {
  std::lock_guard outside(store.outside());
  return place(store, from, entry, parent, name);
}

Result<bool> rename_backup(Store& store, const Directory& dir, const Id& parent, const std::string& name) {
  if (auto named = wire::check_name(name); !named) return fail(named.error());
  std::lock_guard outside(store.outside());
  auto at = find_place(store, dir);
  if (!at) return fail(at.error());
  const auto in_tree = is_in_tree(*at);
  if (!in_tree) return fail(in_tree.error());
  if (*in_tree) return false;
  if (auto there = get_id_at(store.backups(), path_of(parent, name).c_str()); there && *there == dir.id()) return true;
  return place(store, at->parent.get(), at->name, parent, name).map([] { return true; });
}

Result<void> join_tree(Store& store, const DirectoryPtr& dir, const Id& parent, const std::string& name) {
  if (auto above = store.directories().find_in_tree(parent); !above) return fail(above.error());
  if (!name.empty()) {
    if (auto moved = move_directory(store, dir, parent, name, Id{}, nullptr); !moved) return fail(moved.error());
  }
  std::lock_guard outside(store.outside());
  auto at = find_place(store, *dir);
  if (!at) return fail(at.error());
  const auto in_tree = is_in_tree(*at);
  if (!in_tree) return fail(in_tree.error());
  if (*in_tree || is_parked(store, *at)) return {};
  RootScope scope;
  return park(store, at->parent.get(), at->name, dir->id().hex());
}

Result<wire::EntryBody> find_backup(Store& store, const Id& parent, const std::string& name) {
  if (auto named = wire::check_name(name); !named) return fail(named.error());
  auto id = get_id_at(store.backups(), path_of(parent, name).c_str());
  if (!id && id.error().code != ENOENT) return fail(id.error());
  if (id) {
    auto dir = store.directories().find(*id);
    return dir ? describe_directory(**dir) : fail(ENOENT);
  }
  // One that is more than a backup lies in the tree.
  auto above = store.directories().find(parent);
  if (!above) return fail(ENOENT);
  auto lock = store.name_locks().name(parent, name);
  auto entry = read_entry(store, **above, name);
  if (!entry) return entry;
  const bool is_backup = entry->type == wire::ObjectType::kDirectory && (entry->dir.role & wire::kRoleBackup);
  return is_backup ? entry : fail(ENOENT);
}

}  // namespace voldfs::store
