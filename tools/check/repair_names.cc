#include <dirent.h>
#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <cstdio>

#include "brick/store/disk/attributes/xattr.h"
#include "brick/store/disk/handles/handle.h"
#include "brick/store/disk/state/boot.h"
#include "brick/store/entry/names_entry.h"
#include "brick/store/tables/naming_txns.h"
#include "dht/names/name_mend.h"
#include "tools/check/directory_builder.h"

// Repairs of names: stubs and the objects that they lead to.
namespace voldfs::check {
namespace {

constexpr size_t kHandleKeySize = 16;

// Runs `change` with the descriptor of the directory that the entry lies in.
template <class Change>
Result<void> change_parent(const BrickScan& scan, const ScannedEntry& entry, const Change& change) {
  const auto dir = open_scanned(scan, *entry.dir);
  if (!dir) return fail(dir.error());
  return keeping_mtime(dir->get(), [&] { return change(dir->get()); });
}

// A stub has no data, but for one that somebody has written to.
Result<void> remove_stub(const BrickScan& scan, const ScannedEntry& stub) {
  return change_parent(scan, stub, [&](int dir) {
    if (stub.is_named_copy()) return store::remove_xattr_at(dir, stub.name.c_str(), store::kXattrName);
    return stub.size == 0 ? system_result(::unlinkat(dir, stub.name.c_str(), 0)) : fail(ENOTEMPTY);
  });
}

// A file that no name in the tree leads to, by its path from .voldfs. Empty: there is none.
std::string find_outside(const BrickScan& scan, const Id& id) {
  if (std::ranges::find(scan.open, id) != scan.open.end()) return "open/" + id.hex();
  const ScannedEntry* parked = scan.parked.entry_named(id.hex());
  return parked != nullptr && parked->id == id ? "parked/" + parked->name : std::string();
}

// Gives the file the stub's name on its brick: by a link that no name leads to, or else by a further one.
Result<void> link_under_name(const RepairPass& pass, DirectoryBuilder& builder, const BrickScan& scan,
                             const ScannedEntry& stub) {
  const auto to = builder.open_in_tree(scan, stub.dir->id, true);
  if (!to) return fail(to.error());
  const auto links = scan.links(stub.stub->object);
  const auto is_spare = [&pass](const ScannedEntry* link) {
    return link->dir->record && pass.brick(pass.hashed(*link->dir->record, link->name)) != nullptr &&
           pass.names().find(*link->dir, link->name) == nullptr;
  };
  const bool is_moved = links.size() == 1 && pass.stubs_of(stub.stub->object).size() == 1 && is_spare(links.front());
  return keeping_mtime(to->get(), [&] {
    const char* name = stub.name.c_str();
    if (links.empty()) {
      const std::string from = find_outside(scan, stub.stub->object);
      return system_result(::renameat2(scan.dot.get(), from.c_str(), to->get(), name, RENAME_NOREPLACE));
    }
    return change_parent(scan, *links.front(), [&](int dir) {
      const char* from = links.front()->name.c_str();
      return system_result(is_moved ? ::renameat2(dir, from, to->get(), name, RENAME_NOREPLACE)
                                    : ::linkat(dir, from, to->get(), name, 0));
    });
  });
}

// Whether another name leads to the directory, and home lies under that one.
bool is_second_name(const RepairPass& pass, const ScannedEntry& stub, const ScannedDirectory& home) {
  const ScannedEntry* name = home.entry != nullptr ? pass.names().find(*home.entry->dir, home.entry->name) : nullptr;
  if (name == nullptr || name == &stub) return false;
  return name == home.entry ? !home.has_role(wire::kRoleOffHash) : name->stub && name->stub->object == home.id;
}

void repair_stub(RepairPass& pass, DirectoryBuilder& builder, const BrickScan& scan, const ScannedEntry& stub,
                 std::unordered_set<Id>& taken_from_outside) {
  const Id& object = stub.stub->object;
  const auto remove = [&] { pass.note(scan, stub.path(), remove_stub(scan, stub)); };
  const uint16_t authority = pass.hashed(*stub.dir->record, stub.name);
  if (authority != 0 && authority != scan.identity.ordinal && stub.dir->record->epoch != 0) return remove();
  const dht::BrickEntry* target = pass.map().brick(stub.stub->brick);
  if ((target == nullptr || target->state == dht::BrickState::kGone) && pass.has_all_bricks()) return remove();
  const BrickScan* there = pass.brick(stub.stub->brick);
  if (there == nullptr) return;
  if (stub.stub->type == wire::ObjectType::kDirectory) {
    const ScannedDirectory* home = there->directory(object);
    const bool could_be_made = builder.source_of(object) && !std::ranges::binary_search(there->tombs, object);
    if (home == nullptr ? !could_be_made && pass.has_all_bricks() : is_second_name(pass, stub, *home)) remove();
    return;
  }
  const bool is_outside = there->object(object) == nullptr;
  if (is_outside && find_outside(*there, object).empty()) return remove();
  const ScannedDirectory* dir = there->directory(stub.dir->id);
  // Something else that lies there is an orphan, and makes way as such.
  if (dir != nullptr && dir->entry_named(stub.name) != nullptr) return;
  if (is_outside && !taken_from_outside.insert(object).second) return;  // the next pass finds it in the tree
  pass.note(*there, stub.path(), link_under_name(pass, builder, *there, stub));
}

// What a stub has to say of the object. The transaction has to be the one that the brick remembers for the name, or an
// unlink would leave the file.
Result<wire::Link> link_to(const BrickScan& scan, const ScannedEntry& object) {
  wire::Link link{};
  link.brick = scan.identity.brick;
  link.object = *object.id;
  link.state = wire::LinkState::kCommitted;
  link.type = static_cast<wire::ObjectType>(IFTODT(object.mode));
  if (object.directory != nullptr) return link;
  const Id boot = scan.view ? scan.view->boot : store::boot_of(scan.root.get(), {});
  const auto named = store::NamingTxns::open(scan.dot.get(), boot);
  if (!named) return fail(named.error());
  link.txn = (*named)->find(object.dir->id, object.name, link.object);
  if (scan.is_replica() || scan.key.size() < kHandleKeySize) return link;  // it is found by its path
  const auto dir = open_scanned(scan, *object.dir);
  if (!dir) return fail(dir.error());
  const auto handle =
      store::Handles(scan.root.get(), scan.key).make_at(dir->get(), object.name.c_str(), link.object, link.type);
  if (!handle) return fail(handle.error());
  link.handle = *handle;
  return link;
}

Result<void> write_stub(const BrickScan& scan, int dir, const ScannedEntry& object, const wire::Link& link) {
  const char* name = object.name.c_str();
  if (const auto copy = store::get_id_at(dir, name)) {
    if (*copy == link.object) {
      const store::Leaving mark{object.dir->id, {}, link.brick, object.name};
      return store::set_xattr_at(dir, name, store::kXattrName, store::encode_leaving(mark));
    }
    // A copy of another directory, whose path is a convenience.
    const unique_fd parked(::openat(scan.dot.get(), "parked", O_RDONLY | O_DIRECTORY | O_CLOEXEC));
    if (auto away = parked ? store::park(parked.get(), dir, object.name, copy->hex()) : fail_errno(); !away)
      return away;
  }
  const std::string built = "tmp/" + Id::random().hex();
  const unique_fd stub(::openat(scan.dot.get(), built.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0));
  if (!stub || ::fchmod(stub.get(), store::kStubMode) != 0) return fail_errno();
  if (auto set = store::set_xattr(stub.get(), store::kXattrLink, store::encode_link(link)); !set) return set;
  return system_result(::renameat2(scan.dot.get(), built.c_str(), dir, name, RENAME_NOREPLACE));
}

// For a directory's home: whether its name is a stub on another brick.
Result<void> set_off_hash(const BrickScan& scan, const ScannedDirectory& home, bool is_off_hash) {
  const auto fd = open_scanned(scan, home);
  auto record = fd ? read_record(fd->get(), home.id) : fail(fd.error());
  if (!record) return fail(record.error());
  record->role = static_cast<uint8_t>((record->role & ~wire::kRoleOffHash) | (is_off_hash ? wire::kRoleOffHash : 0));
  return write_record(fd->get(), *record);
}

Result<void> name_again(DirectoryBuilder& builder, const BrickScan& scan, const ScannedEntry& object,
                        const BrickScan& authority) {
  const auto link = link_to(scan, object);
  if (!link) return fail(link.error());
  const auto dir = builder.open_in_tree(authority, object.dir->id, true);
  if (!dir) return fail(dir.error());
  if (object.directory != nullptr)
    if (auto set = set_off_hash(scan, *object.directory, true); !set) return set;
  return keeping_mtime(dir->get(), [&] { return write_stub(authority, dir->get(), object, *link); });
}

// The next pass leads to it there.
Result<void> move_beside(const BrickScan& scan, const ScannedEntry& object) {
  const std::string beside = dht::lost_name(object.name, *object.id);
  return change_parent(scan, object, [&](int dir) {
    return system_result(::renameat2(dir, object.name.c_str(), dir, beside.c_str(), RENAME_NOREPLACE));
  });
}

void repair_orphan(RepairPass& pass, DirectoryBuilder& builder, const BrickScan& scan, const ScannedEntry& object) {
  const ScannedDirectory* home = object.directory;
  if (home != nullptr && (!home->has_role(wire::kRoleHome) || home->has_role(wire::kRoleFound))) return;
  if (home != nullptr && !pass.stubs_of(home->id).empty()) return;
  const BrickScan* authority = pass.brick(pass.hashed(*object.dir->record, object.name));
  if (authority == nullptr) return;
  if (authority == &scan) {
    if (home != nullptr && home->has_role(wire::kRoleOffHash) && pass.has_all_bricks())
      pass.note(scan, object.path(), set_off_hash(scan, *home, false));
    return;
  }
  const bool is_adopted = object.id->is_adopted() && home == nullptr;
  if (is_adopted && object.dir->record->epoch == 0) return;  // it is searched for
  const ScannedEntry* claim = pass.names().find(*object.dir, object.name);
  if (claim != nullptr && claim->stub && claim->stub->object == *object.id) return;
  if (claim == nullptr || claim == &object)
    return pass.note(scan, object.path(), name_again(builder, scan, object, *authority));
  // disk-format.md, rule 4: the second file of one name stays where it is, unless the first belongs there.
  const bool is_in_the_way = claim->stub && claim->stub->brick == scan.identity.brick;
  if (!is_adopted || is_in_the_way || !pass.stubs_of(*object.id).empty())
    pass.note(scan, object.path(), move_beside(scan, object));
}

}  // namespace

// They may be in the way of other repairs, and the next flip makes those again that it needs. Only home confirms that
// the epoch is right. A stub with data in it is parked by a later step.
void repair_shadows(RepairPass& pass) {
  for (const auto& [ordinal, scan] : pass.bricks()) {
    for (const auto& directory : scan->directories) {
      if (!directory->record || pass.home_of(*directory->record) == nullptr) continue;
      for (const auto& entry : directory->entries)
        if (entry->size == 0 && pass.placement().is_shadow(*scan, *entry))
          pass.note(*scan, entry->path(), remove_stub(*scan, *entry));
    }
  }
}

void repair_stubs(RepairPass& pass) {
  DirectoryBuilder builder(pass);
  std::unordered_set<Id> taken_from_outside;
  for (const auto& [ordinal, scan] : pass.bricks())
    for (const auto& directory : scan->directories)
      for (const auto& entry : directory->entries)
        if (directory->record && entry->stub && !pass.is_in_flight(entry->stub->object) &&
            !pass.placement().is_shadow(*scan, *entry))
          repair_stub(pass, builder, *scan, *entry, taken_from_outside);
}

void repair_orphans(RepairPass& pass) {
  DirectoryBuilder builder(pass);
  for (const auto& [ordinal, scan] : pass.bricks())
    for (const auto& directory : scan->directories)
      for (const auto& entry : directory->entries)
        if (directory->record && entry->id && !entry->is_stub() && !pass.is_in_flight(*entry->id))
          repair_orphan(pass, builder, *scan, *entry);
}

}  // namespace voldfs::check
