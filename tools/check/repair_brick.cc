#include <fcntl.h>
#include <unistd.h>

#include <algorithm>

#include "brick/store/disk/attributes/xattr.h"
#include "brick/store/disk/calls/small_file.h"
#include "brick/store/disk/handles/handle_key.h"
#include "brick/store/entry/names_entry.h"
#include "brick/store/store_init.h"
#include "tools/check/repair_pass.h"
#include "tools/check/snapshots.h"

// Repairs that concern one brick alone: the files of `.voldfs`, ids, and the form of stubs.
namespace voldfs::check {
namespace {

constexpr mode_t kRootAlone = S_IRUSR | S_IWUSR;

unique_fd open_folder(const BrickScan& scan, const char* name) {
  return unique_fd(::openat(scan.dot.get(), name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC));
}

Result<std::string> find_secret(const RepairPass& pass) {
  for (const auto& [ordinal, scan] : pass.bricks())
    if (auto secret = store::read_small_file(scan->dot.get(), "secret")) return secret;
  return fail(ENOKEY);
}

void repair_secret(RepairPass& pass, const BrickScan& scan, const std::string& name) {
  const int dot = scan.dot.get();
  struct stat attr {};
  if (::fstatat(dot, name.c_str(), &attr, AT_SYMLINK_NOFOLLOW) != 0) {
    if (errno != ENOENT) return;
    const auto write = [&](const std::string& text) {
      return store::write_small_file(dot, "secret", text, kRootAlone);
    };
    // Handles in stubs no longer fit a new key, and those files are found by their paths.
    pass.note(scan, "/.voldfs/" + name,
              name == "key" ? store::renew_handle_key(dot) : find_secret(pass).and_then(write));
  } else if (S_ISREG(attr.st_mode) && ((attr.st_mode & ALLPERMS) != kRootAlone || attr.st_uid != 0)) {
    const bool is_set =
        ::fchownat(dot, name.c_str(), 0, 0, 0) == 0 && ::fchmodat(dot, name.c_str(), kRootAlone, 0) == 0;
    pass.note(scan, "/.voldfs/" + name, is_set ? Result<void>() : fail_errno());
  }
}

// What lies in .voldfs/open under another file's id is parked.
void repair_open(RepairPass& pass, const BrickScan& scan) {
  for (const Id& id : scan.open) {
    const std::string path = "open/" + id.hex();
    const auto found = store::get_id_at(scan.dot.get(), path.c_str());
    if (found ? *found == id : found.error().code != ENODATA && found.error().code != EUCLEAN) continue;
    pass.note(scan, "/.voldfs/" + path, store::park(open_folder(scan, "parked").get(), scan.dot.get(), path, id.hex()));
  }
}

void repair_dot(RepairPass& pass, const BrickScan& scan) {
  const int dot = scan.dot.get();
  struct stat attr {};
  if (::fstat(dot, &attr) == 0 && (attr.st_mode & (S_IRWXG | S_IRWXO)) != 0)
    pass.note(scan, "/.voldfs", system_result(::fchmod(dot, S_IRWXU)));
  for (const char* folder : {"tmp", "parked", "backup"})
    if (::mkdirat(dot, folder, S_IRWXU) != 0 && errno != EEXIST) pass.note(scan, "/.voldfs", fail_errno());
  // A snapshot may need a file there. The brick keeps it when it starts.
  if (const unique_fd tmp = open_folder(scan, "tmp");
      store::has_files(tmp.get()) && !has_sound_snapshots(pass.bricks()))
    pass.note(scan, "/.voldfs/tmp", store::empty_folder(tmp.get(), open_folder(scan, "parked").get()));
  repair_open(pass, scan);
  repair_secret(pass, scan, "key");
  repair_secret(pass, scan, "secret");
  if (!scan.map)
    pass.note(scan, "/.voldfs/map.json", store::write_small_file(dot, "map.json", pass.map().to_json(), kRootAlone));
}

// What has the look or the attribute of a stub and is none is parked. The object then is an orphan, and gets a new one.
Result<void> repair_entry(const BrickScan& scan, const ScannedEntry& entry, bool is_broken_stub) {
  const auto dir = open_scanned(scan, *entry.dir);
  if (!dir) return fail(dir.error());
  if (!is_broken_stub) {
    // Another link of the file may have got one.
    const auto id = store::get_id_at(dir->get(), entry.name.c_str());
    return id ? Result<void>() : store::set_id_at(dir->get(), entry.name.c_str(), Id::random_adopted());
  }
  const std::string parked = store::parked_name({}, entry.dir->id, entry.name);
  return keeping_mtime(dir->get(),
                       [&] { return store::park(open_folder(scan, "parked").get(), dir->get(), entry.name, parked); });
}

Result<void> remove_attribute(const BrickScan& scan, const ScannedEntry& entry, const char* attribute) {
  const auto dir = open_scanned(scan, *entry.dir);
  if (!dir) return fail(dir.error());
  const auto removed = store::remove_xattr_at(dir->get(), entry.name.c_str(), attribute);
  return removed || removed.error().code == ENODATA ? Result<void>() : removed;  // by another link of the file
}

bool is_broken_stub(const ScannedEntry& entry) {
  const bool has_the_look = S_ISREG(entry.mode) && (entry.mode & ALLPERMS) == store::kStubMode && entry.size == 0;
  return entry.is_stub() ? entry.bad_stub || !has_the_look || entry.id : has_the_look && !entry.id;
}

// `needs_id`: otherwise a file gets its id when a mount meets it. `is_mark_void`: an unreadable one says nothing.
void repair_attributes(RepairPass& pass, const BrickScan& scan, const ScannedEntry& entry, bool needs_id,
                       bool is_mark_void) {
  const auto remove = [&](const char* name) { pass.note(scan, entry.path(), remove_attribute(scan, entry, name)); };
  if (entry.bad_leaving && is_mark_void) remove(store::kXattrLeaving);
  if (S_ISDIR(entry.mode)) {
    if (entry.bad_stub) remove(store::kXattrName);  // the directory's home then is an orphan, and is named again
    return;
  }
  if (entry.is_stub() && entry.id && entry.size != 0) return remove(store::kXattrLink);  // it is a file
  const bool is_broken = is_broken_stub(entry);
  if (is_broken || entry.bad_id || (needs_id && !entry.id && !entry.is_stub()))
    pass.note(scan, entry.path(), repair_entry(scan, entry, is_broken));
}

}  // namespace

void repair_dot_files(RepairPass& pass) {
  for (const auto& [ordinal, scan] : pass.bricks()) repair_dot(pass, *scan);
}

void repair_own_files(RepairPass& pass) {
  // Without a transaction on any brick, a mark that cannot be read belongs to none.
  const auto has_none = [](const auto& brick) { return brick.second->transactions.empty(); };
  const bool are_marks_void = pass.has_all_bricks() && std::ranges::all_of(pass.bricks(), has_none);
  repair_dot_files(pass);
  for (const auto& [ordinal, scan] : pass.bricks()) {
    for (const auto& directory : scan->directories) {
      const bool needs_ids = directory->record && directory->record->epoch != 0;
      for (const auto& entry : directory->entries) repair_attributes(pass, *scan, *entry, needs_ids, are_marks_void);
    }
  }
}

}  // namespace voldfs::check
