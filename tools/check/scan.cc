#include "tools/check/scan.h"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>

#include <algorithm>
#include <array>
#include <cstring>
#include <functional>

#include "brick/base/disk/brick_processes.h"
#include "brick/base/disk/listing.h"
#include "brick/base/disk/write_protection.h"
#include "brick/base/system_call.h"
#include "brick/replica/log/journal.h"
#include "brick/replica/view/voter.h"
#include "brick/store/disk/state/boot.h"
#include "brick/store/disk/handles/handle.h"
#include "brick/store/disk/calls/small_file.h"
#include "brick/store/disk/attributes/xattr.h"
#include "brick/store/entry/named_copy.h"
#include "brick/wire/message.h"
#include "tools/check/attempts.h"

namespace voldfs::check {

namespace {

constexpr int kOpenDirectory = O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC;
constexpr unsigned kDepthMax = 4096;  // of directories: PATH_MAX allows half of it

// An attribute of an entry, decoded. `bad`: it is there, and is not what disk-format.md says.
template <class Value, class Decode>
std::unique_ptr<Value> read_value(int dir, const char* name, const char* attribute, bool& bad, Decode decode) {
  auto raw = store::read_xattr_at(dir, name, attribute);
  if (!raw) {
    bad = raw.error().code != ENODATA;
    return nullptr;
  }
  Result<Value> value = decode(*raw);
  bad = !value;
  return value ? std::make_unique<Value>(std::move(*value)) : nullptr;
}

// In whatever order the disk tells them.
size_t hash_attributes(int fd, const struct stat& attr) {
  const std::hash<std::string> hash{};
  size_t sum =
      hash(std::to_string(attr.st_mode) + ' ' + std::to_string(attr.st_uid) + ' ' + std::to_string(attr.st_gid));
  const auto exported = store::export_xattrs(fd);
  const auto xattrs = exported ? wire::parse_xattrs(*exported) : fail(exported.error());
  if (!xattrs) return sum;
  for (const wire::XattrView& xattr : *xattrs) {
    const std::string_view value(reinterpret_cast<const char*>(xattr.value.data()), xattr.value.size());
    sum += hash(std::string(xattr.name).append(1, '\0').append(value));
  }
  return sum;
}

// Not through replica::Tree, which writes to the inode index when it reads a key.
store::InodeKey read_inode_key(int fd) {
  store::InodeKey key;
  const auto value = store::read_xattr(fd, store::kXattrKey);
  if (value && value->size() >= sizeof key) std::memcpy(&key, value->data(), sizeof key);
  return key;
}

// Walks the tree depth first with a descriptor for each directory on the way.
class Walk {
 public:
  explicit Walk(BrickScan& scan) : scan_(scan), handles_(scan.root.get(), std::array<uint8_t, 16>{}) {}

  void tree(int fd) {
    ScannedDirectory& root = add_directory(nullptr, fd);
    read_directory(root, fd, 0);
  }
  // What lies in .voldfs/parked: directories there are found by id, and so is what is in them.
  void parked() {
    unique_fd fd(::openat(scan_.dot.get(), "parked", kOpenDirectory));
    auto names = fd ? names_in(fd.get(), ".") : fail_errno();
    if (!names && names.error().code == ENOENT) return;  // the brick makes it when it starts
    if (!names) return scan_.find_unreadable("/.voldfs/parked", "cannot be listed");
    scan_.parked.path_in_dot = "parked";
    for (const std::string& name : *names) {
      scan_.find(Severity::kNote, "parked", "/.voldfs/parked/" + name,
                 "was moved here because it conflicted with another entry or had no name");
      auto entry = describe(scan_.parked, fd.get(), name);
      if (entry && S_ISDIR(entry->mode)) outside("parked/" + name);
      else if (entry) scan_.parked.entries.push_back(std::move(entry));
    }
  }
  // Directories that the brick is the backup of and nothing else.
  void backups() {
    const int dot = scan_.dot.get();
    auto buckets = names_in(dot, "backup");
    if (!buckets && buckets.error().code == ENOENT) return;  // it was never served
    if (!buckets) return scan_.find_unreadable("/.voldfs/backup", "cannot be listed");
    for (const std::string& bucket : *buckets) {
      const std::string path = "backup/" + bucket;
      auto names = names_in(dot, path.c_str());
      if (!names) scan_.find_unreadable("/.voldfs/" + path, "cannot be listed");
      else
        for (const std::string& name : *names) outside(path + "/" + name);
    }
  }

 private:
  // A directory in .voldfs, by its path from there.
  void outside(const std::string& path) {
    unique_fd fd(::openat(scan_.dot.get(), path.c_str(), kOpenDirectory));
    if (!fd) return scan_.find_unreadable("/.voldfs/" + path, std::string("cannot be opened: ") + std::strerror(errno));
    ScannedDirectory& directory = add_directory(nullptr, fd.get());
    directory.path_in_dot = path;
    read_directory(directory, fd.get(), 0);
  }

  ScannedDirectory& add_directory(const ScannedEntry* entry, int fd) {
    auto directory = std::make_unique<ScannedDirectory>();
    directory->entry = entry;
    struct stat attr;
    if (::fstat(fd, &attr) == 0) directory->inode = attr.st_ino, directory->attributes = hash_attributes(fd, attr);
    if (auto text = handles_.index_text(fd)) directory->index_text = *text;
    if (scan_.is_replica()) directory->key = read_inode_key(fd);
    if (auto id = store::get_id(fd)) directory->id = *id;
    if (auto raw = store::read_xattr(fd, store::kXattrDir)) {
      auto record = store::decode_directory(*raw, directory->id);
      directory->bad_record = !record;
      if (record) directory->record = *record;
    }
    if (!directory->id.is_none()) scan_.directories_by_id[directory->id].push_back(directory.get());
    scan_.directories.push_back(std::move(directory));
    return *scan_.directories.back();
  }

  // The repair replaces an id or a record that is missing, but not one that the disk fails to read.
  void note_unread_attributes(const ScannedDirectory& directory, int fd) {
    if (!directory.id.is_none() && directory.record) return;
    for (const char* attribute : {store::kXattrId, store::kXattrDir})
      if (const auto value = store::read_xattr(fd, attribute); !value && value.error().code != ENODATA)
        return scan_.find_unreadable(directory.path(),
                                     std::string("has an attribute ") + attribute + " that cannot be read");
  }

  void read_directory(ScannedDirectory& directory, int fd, unsigned depth) {
    note_unread_attributes(directory, fd);
    auto names = names_in(fd, ".");
    if (!names || depth > kDepthMax) {
      scan_.find_unreadable(directory.path(), "cannot be listed");
      return;
    }
    for (std::string& name : *names) {
      const bool is_root = &directory == scan_.directories.front().get();
      if (is_root && name == ".voldfs") continue;
      // The file system's own, until the brick has met it.
      if (is_root && name == "lost+found" && is_without_id(fd, name)) continue;
      read_entry(directory, fd, std::move(name), depth);
    }
  }

  static bool is_without_id(int dir, const std::string& name) {
    auto id = store::get_id_at(dir, name.c_str());
    return !id && id.error().code == ENODATA;
  }

  // What the entry itself says. Null: nothing, which is a finding.
  std::unique_ptr<ScannedEntry> describe(const ScannedDirectory& directory, int fd, std::string name) {
    auto entry = std::make_unique<ScannedEntry>();
    entry->dir = &directory, entry->name = std::move(name);
    struct stat attr;
    const char* const text = entry->name.c_str();
    if (::fstatat(fd, text, &attr, AT_SYMLINK_NOFOLLOW) < 0) {
      scan_.find_unreadable(entry->path(), std::string("cannot be read: ") + std::strerror(errno));
      return nullptr;
    }
    entry->mode = attr.st_mode, entry->nlink = static_cast<uint32_t>(attr.st_nlink), entry->inode = attr.st_ino;
    entry->size = static_cast<uint64_t>(attr.st_size);
    auto id = store::get_id_at(fd, text);
    if (id) entry->id = *id;
    entry->bad_id = !id && id.error().code != ENODATA;
    entry->leaving = read_value<store::Leaving>(fd, text, store::kXattrLeaving, entry->bad_leaving,
                                                [](const auto& raw) { return store::decode_leaving(raw); });
    if (S_ISREG(entry->mode)) {
      entry->stub = read_value<wire::Link>(fd, text, store::kXattrLink, entry->bad_stub,
                                           [](const auto& raw) { return store::decode_link(raw); });
    }
    return entry;
  }

  void read_entry(ScannedDirectory& directory, int fd, std::string name, unsigned depth) {
    auto entry = describe(directory, fd, std::move(name));
    if (!entry) return;
    if (S_ISDIR(entry->mode)) {
      enter(*entry, fd, depth);
      read_name(*entry, fd);
    } else if (entry->id) {
      scan_.objects.push_back(entry.get());
    }
    directory.entries.push_back(std::move(entry));
  }

  // A named copy is a stub too.
  void read_name(ScannedEntry& entry, int fd) {
    if (!entry.directory || entry.directory->has_role(wire::kRoleHome)) return;
    auto home = store::read_named_copy_at(fd, entry.name.c_str(), entry.dir->id);
    entry.bad_stub = !home;
    if (!home || !*home) return;
    entry.stub = std::make_unique<wire::Link>();
    entry.stub->state = wire::LinkState::kCommitted;
    entry.stub->type = wire::ObjectType::kDirectory;
    entry.stub->brick = **home;
    entry.stub->object = entry.directory->id;
  }

  void enter(ScannedEntry& entry, int fd, unsigned depth) {
    unique_fd below(::openat(fd, entry.name.c_str(), kOpenDirectory));
    if (!below) {
      scan_.find_unreadable(entry.path(), std::string("cannot be opened: ") + std::strerror(errno));
      return;
    }
    ScannedDirectory& directory = add_directory(&entry, below.get());
    entry.directory = &directory;
    read_directory(directory, below.get(), depth + 1);
  }

  BrickScan& scan_;
  const store::Handles handles_;  // for the index, which has no MACs
};

std::vector<Id> ids_of(const std::vector<std::string>& names) {
  std::vector<Id> ids;
  for (const std::string& name : names) {
    if (auto id = Id::parse(name)) ids.push_back(*id);
  }
  return ids;
}

// A folder of .voldfs that is missing is empty: the brick makes it when it starts.
std::vector<std::string> list_folder(BrickScan& scan, const std::string& folder) {
  auto names = names_in(scan.dot.get(), folder.c_str());
  if (names) return std::move(*names);
  if (names.error().code != ENOENT)
    scan.find_unreadable("/.voldfs/" + folder, std::string("cannot be listed: ") + std::strerror(names.error().code));
  return {};
}

void read_folders(BrickScan& scan) {
  scan.open = ids_of(list_folder(scan, "open"));
  scan.transactions = ids_of(list_folder(scan, "txn"));
  for (const std::string& shard : list_folder(scan, "tombs")) {
    const auto ids = ids_of(list_folder(scan, "tombs/" + shard));
    scan.tombs.insert(scan.tombs.end(), ids.begin(), ids.end());
  }
  std::ranges::sort(scan.tombs);
  for (const Id& id : scan.transactions) {
    const auto value = store::read_xattr_at(scan.dot.get(), ("txn/" + id.hex()).c_str(), store::kXattrTxn);
    const auto txn = value ? store::decode_txn(*value) : fail(value.error());
    if (!txn) continue;  // which check_brick() reports
    scan.in_transactions.push_back(txn->record.object.object);
    if (!txn->record.replaced.object.is_none()) scan.in_transactions.push_back(txn->record.replaced.object);
  }
}

// disk-format.md, `state`: another boot's.
bool owes_scrub(const BrickScan& scan) {
  constexpr std::string_view kUnclean = "unclean ";
  const auto state = store::read_small_file(scan.dot.get(), "state");
  const std::string boot = store::boot_of(scan.root.get(), {}).uuid();
  return state && state->starts_with(kUnclean) && state->compare(kUnclean.size(), boot.size(), boot) != 0;
}

void read_replica_folder(BrickScan& scan) {
  const auto damaged = [&scan](const std::string& why) {
    scan.find(Severity::kError, "replica", "/.voldfs/replica", why);
  };
  const unique_fd folder(::openat(scan.dot.get(), "replica", kOpenDirectory));
  const auto view = folder ? replica::Voter::read_view(folder.get()) : fail_errno();
  if (!view)
    return damaged(std::string("has no readable record of the replica set's state (view): ") +
                   std::strerror(view.error().code));
  scan.view = *view;
  if (scan.identity.is_witness) return;
  const auto state = replica::Journal::peek(folder.get(), store::boot_of(scan.root.get(), {}));
  if (!state) return damaged("has no readable logs: " + state.error());
  scan.tree_state = *state;
  scan.owes_scrub = (scan.view && scan.view->owes_scrub) || state->condition == replica::Condition::kLostCache;
}

Explained<void> take_lock(BrickScan& scan) {
  scan.lock.reset(::openat(scan.dot.get(), "lock", O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600));
  if (!scan.lock) scan.lock.reset(::openat(scan.dot.get(), "lock", O_RDONLY | O_CLOEXEC | O_NOFOLLOW));
  if (!scan.lock && errno != ENOENT)
    return explain("Cannot tell whether " + scan.path + " is in use: .voldfs/lock: " + std::strerror(errno) +
                   ".");
  // A shared lock excludes servers. It must not be exclusive even for a moment: voldmgmt takes the holder of an
  // exclusive one for the brick's server, and ends it if the volume is stopped. So checks exclude each other elsewhere.
  const auto refusal = [&](const char* if_held) {
    const int error = errno;
    if (error == EWOULDBLOCK) return explain(scan.path + if_held);
    return explain(scan.path + " cannot be locked: " + std::strerror(error) + ".");
  };
  if (scan.lock && ::flock(scan.lock.get(), LOCK_SH | LOCK_NB) != 0)
    return refusal(" is being served. Stop its voldbrick first, because voldcheck works only on stopped bricks.");
  if (::flock(scan.dot.get(), LOCK_EX | LOCK_NB) != 0)
    return refusal(
        " is already being checked. Specify each brick only once, and wait for any other voldcheck to finish.");
  return {};
}

Explained<void> read_dot(BrickScan& scan, bool is_locked) {
  auto identity = store::read_identity(scan.dot.get(), scan.path);
  if (!identity) return explain(identity.error());
  if (!*identity)
    return explain(
        scan.path +
        " is not a brick: it has no .voldfs/brick.json. If it used to be a brick, run `voldctl brick init`.");
  scan.identity = **identity;
  if (auto locked = is_locked ? Explained<void>() : take_lock(scan); !locked) return locked;
  if (scan.is_replica()) read_replica_folder(scan);
  else scan.owes_scrub = owes_scrub(scan);
  if (auto key = store::read_small_file(scan.dot.get(), "key")) scan.key.assign(key->begin(), key->end());
  if (auto text = store::read_small_file(scan.dot.get(), "map.json")) {
    auto map = dht::VolumeMap::parse(*text);
    if (map) scan.map = std::move(*map);
    if (!map) scan.find(Severity::kError, "map", "/.voldfs/map.json", map.error());
  } else if (text.error().code != ENOENT) {
    scan.find_unreadable("/.voldfs/map.json", std::string("cannot be read: ") + std::strerror(text.error().code));
  } else {
    scan.find(Severity::kError, "map", "/.voldfs/map.json", "is missing");
  }
  return {};
}

}  // namespace

std::string ScannedEntry::path() const {
  const std::string above = dir->path();
  return above == "/" ? above + name : above + "/" + name;
}

const ScannedEntry* ScannedDirectory::entry_named(const std::string& name) const {
  // They are in the order of their names (list_names).
  auto at = std::lower_bound(entries.begin(), entries.end(), name,
                             [](const auto& entry, const std::string& wanted) { return entry->name < wanted; });
  return at != entries.end() && (*at)->name == name ? at->get() : nullptr;
}

const ScannedDirectory* BrickScan::directory(const Id& id) const {
  auto at = directories_by_id.find(id);
  return at == directories_by_id.end() ? nullptr : at->second.front();
}

std::span<const ScannedEntry* const> BrickScan::links(const Id& id) const {
  const auto found = std::ranges::equal_range(objects, id, {}, [](const ScannedEntry* entry) { return *entry->id; });
  return {found.begin(), found.end()};
}

const ScannedEntry* BrickScan::object(const Id& id) const {
  const auto found = links(id);
  return found.empty() ? nullptr : found.front();
}

void BrickScan::find(Severity severity, const char* kind, const std::string& where, const std::string& sentence) {
  findings.push_back({severity, kind, path, where, sentence, false});
}

void BrickScan::find_unreadable(const std::string& where, const std::string& sentence) {
  whole = false;
  find(Severity::kError, "unreadable", where, sentence);
}

Result<unique_fd> open_below(int root, std::string_view path, bool make) {
  unique_fd at(::openat(root, ".", kOpenDirectory));
  while (at && path.size() > 1) {
    path.remove_prefix(1);  // the slash
    const std::string name(path.substr(0, path.find('/')));
    path.remove_prefix(name.size());
    if (make && ::mkdirat(at.get(), name.c_str(), 0700) < 0 && errno != EEXIST) return fail_errno();
    at.reset(::openat(at.get(), name.c_str(), kOpenDirectory));
  }
  if (!at) return fail_errno();
  return at;
}

namespace {

Explained<std::unique_ptr<BrickScan>> read_brick(const std::string& path, bool is_locked) {
  auto scan = std::make_unique<BrickScan>();
  scan->path = path;
  // A brick that has crashed is still protected. The protection of one that runs is left alone.
  auto root = !is_locked && process_of_brick(path) ? open_result(::open(path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC))
                                                   : open_underneath_protection(path);
  if (!root) return explain(path + " cannot be opened: " + std::strerror(root.error().code) + ".");
  scan->root = std::move(*root);
  scan->dot.reset(::openat(scan->root.get(), ".voldfs", kOpenDirectory));
  if (!scan->dot) return explain(path + " is not a brick: it has no .voldfs.");
  if (auto done = read_dot(*scan, is_locked); !done) return explain(done.error());
  Walk walk(*scan);
  walk.tree(scan->root.get());
  walk.parked();
  walk.backups();
  std::stable_sort(scan->objects.begin(), scan->objects.end(),
                   [](const auto* a, const auto* b) { return *a->id < *b->id; });
  read_folders(*scan);
  scan_attempts(*scan);
  return scan;
}

}  // namespace

Explained<std::unique_ptr<BrickScan>> scan_brick(const std::string& path) { return read_brick(path, false); }

Explained<std::unique_ptr<BrickScan>> rescan_brick(const BrickScan& scan) { return read_brick(scan.path, true); }

}  // namespace voldfs::check
