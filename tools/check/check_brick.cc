#include "tools/check/check_brick.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <climits>
#include <iterator>
#include <map>

#include "brick/base/disk/listing.h"
#include "brick/store/disk/handles/handle.h"
#include "brick/store/disk/attributes/xattr.h"
#include "tools/check/snapshots.h"

namespace voldfs::check {

namespace {

constexpr uint8_t kRoles = wire::kRoleHome | wire::kRoleBackup | wire::kRoleMember | wire::kRoleSkeleton |
                           wire::kRoleOffHash | wire::kRoleFound;

class BrickCheck {
 public:
  explicit BrickCheck(const BrickScan& scan) : scan_(scan) {}

  Findings run() {
    found_ = scan_.findings;
    secrets();
    root();
    for (const auto& directory : scan_.directories) {
      record(*directory);
      for (const auto& entry : directory->entries) this->entry(*entry);
    }
    uniqueness();
    index();
    leftovers();
    std::ranges::move(check_snapshots(scan_), std::back_inserter(found_));
    return std::move(found_);
  }

 private:
  void find(Severity severity, const char* kind, const std::string& path, const std::string& sentence) {
    found_.push_back({severity, kind, scan_.path, path, sentence, false});
  }
  void error(const char* kind, const std::string& path, const std::string& sentence) {
    find(Severity::kError, kind, path, sentence);
  }

  void secrets() {
    for (const char* name : {"key", "secret"}) {
      struct stat attr;
      const std::string path = std::string("/.voldfs/") + name;
      if (::fstatat(scan_.dot.get(), name, &attr, AT_SYMLINK_NOFOLLOW) < 0) {
        error("secret", path, "is missing");
      } else if ((attr.st_mode & 07777) != 0600 || attr.st_uid != 0) {
        error("secret", path, "must be owned by root and have mode 0600");
      }
    }
    struct stat attr;
    if (::fstat(scan_.dot.get(), &attr) == 0 && (attr.st_mode & 077) != 0) {
      error("secret", "/.voldfs", "is accessible to users other than root");
    }
  }

  void root() {
    const ScannedDirectory& root = scan_.root_directory();
    if (root.id != kRootId) error("root-id", "/", "does not have the id of the root directory");
    if (root.record && root.record->parent != kRootId)
      error("record", "/", "has a directory record whose parent is not the root");
  }

  // A record says what this brick is for the directory.
  void record(const ScannedDirectory& directory) {
    const std::string path = directory.path();
    if (directory.bad_record) return error("record", path, "has a directory record that cannot be read");
    if (!directory.record) {
      if (!directory.id.is_none()) error("record", path, "has an id but no directory record");
      return;
    }
    const wire::DirRecord& record = *directory.record;
    const uint16_t own = scan_.identity.ordinal;
    const auto role = [&](uint8_t bit) { return (record.role & bit) != 0; };
    if (record.role == 0 || (record.role & ~kRoles) || (role(wire::kRoleOffHash) && !role(wire::kRoleHome)))
      error("record", path, "has a directory record with an invalid role");
    if (role(wire::kRoleSkeleton) && (record.role & ~(wire::kRoleSkeleton | wire::kRoleBackup))) {
      error("record", path, "is marked as a skeleton (a placeholder in a path), but also has another role");
    }
    if (role(wire::kRoleHome) != (record.home == own))
      error("record", path, "has a directory record whose home brick contradicts its role");
    if (!has_fitting_backup_role(scan_, directory)) {
      error("record", path, "has a directory record whose backup brick contradicts its role");
    }
    if (role(wire::kRoleHome) && role(wire::kRoleMember) != record.set.has(own)) {
      error("set", path, "has a directory record whose list of member bricks contradicts its role");
    }
    if (role(wire::kRoleHome) && directory.entry && record.parent != directory.entry->dir->id &&
        !is_held(directory.id)) {
      error("record", path, "is on its home brick, but not in the parent directory that its record specifies");
    }
    if (directory.path_in_dot.starts_with("backup/") && record.role != wire::kRoleBackup)
      error("backup", path, "is stored among the backup copies, but is not marked as only a backup");
    if (role(wire::kRoleFound)) {
      if (record.epoch != 0) error("record", path, "is marked as found in the brick, but its layout epoch is not 0");
      else
        find(Severity::kNote, "found", path,
             "was created directly in the brick, and has not been accessed through a mount yet");
    }
    if (record.state != wire::DirState::kLive) {
      find(Severity::kPending, "state", path, "is being removed or moved by transaction " + record.txn.hex());
    }
  }

  // A handover gives the new home its record before its path.
  bool is_held(const Id& dir) const {
    return std::ranges::any_of(scan_.holds, [&dir](const store::HoldRecord& record) {
      return std::ranges::find(record.keys, dir, &wire::HoldKey::id) != record.keys.end();
    });
  }

  void entry(const ScannedEntry& entry) {
    const std::string path = entry.path();
    if (entry.bad_id) error("id", path, "has an id that is not 16 bytes long");
    if (entry.bad_leaving) error("leaving", path, "has a `leaving` attribute that cannot be read");
    if (entry.leaving) {
      find(Severity::kPending, "leaving", path, "takes part in transaction " + entry.leaving->txn.hex());
    }
    if (entry.is_stub()) return stub(entry);
    if (S_ISREG(entry.mode) && (entry.mode & 07777) == store::kStubMode && entry.size == 0 && !entry.id) {
      return error("stub", path, "looks like a link stub, but has no target");
    }
    if (!entry.id && !entry.bad_id) without_id(entry, path);
    if (!entry.directory && entry.dir->record && !entry.dir->has_role(wire::kRoleMember)) {
      error("membership", path, "is in a directory whose entries do not belong on this brick");
    }
  }

  // disk-format.md, rule 3.
  void without_id(const ScannedEntry& entry, const std::string& path) {
    const bool adopted = !entry.dir->record || entry.dir->record->epoch == 0;
    find(adopted ? Severity::kNote : Severity::kPending, "no-id", path,
         adopted
             ? "was created directly in the brick, and gets an id when a mount accesses it"
             : "has no id. It was created directly in the brick, or its creation was interrupted by a power failure");
  }

  void stub(const ScannedEntry& entry) {
    const std::string path = entry.path();
    if (entry.bad_stub) return error("stub", path, "is a link stub that cannot be read");
    if (entry.is_named_copy()) return;
    if ((entry.mode & 07777) != store::kStubMode) error("stub", path, "is a link stub whose mode is not 01000");
    if (entry.size != 0) error("stub", path, "is a link stub with data in it");
    if (entry.id) error("stub", path, "is a link stub with an id of its own");
    if (entry.stub->state == wire::LinkState::kPending) {
      find(Severity::kPending, "stub-pending", path,
           "belongs to transaction " + entry.stub->txn.hex() + ", which has not been cleaned up");
    }
  }

  void uniqueness() {
    for (const auto& [id, directories] : scan_.directories_by_id) {
      for (size_t i = 1; i < directories.size(); ++i) {
        error("id-twice", directories[i]->path(), "has the same id as " + directories[0]->path());
      }
      if (const ScannedEntry* object = scan_.object(id))
        error("id-twice", object->path(), "has the same id as the directory " + directories[0]->path());
    }
    const ScannedEntry* first = nullptr;  // with an id
    for (const ScannedEntry* entry : scan_.objects) {
      if (!first || first->id != entry->id) first = entry;
      if (entry->inode != first->inode)
        error("id-twice", entry->path(), "has the same id as " + first->path() + ", but is a different file");
    }
  }

  void index() {
    if (awaits_index_rebuild(scan_))
      find(Severity::kNote, "index", "/.voldfs/index", "will be rebuilt by the next primary");
    for (const IndexEntry& entry : compare_index(scan_)) {
      const std::string path = "/.voldfs/index/" + entry.id.hex().substr(0, 2) + "/" + entry.id.hex();
      if (entry.expected.empty()) {
        find(Severity::kPending, "index", path, "points to a directory that no longer exists");
      } else if (entry.target.empty()) {
        error("index", scan_.directory(entry.id)->path(), "is missing from the directory index");
      } else if (entry.target != entry.expected) {
        error("index", path, "does not point to " + scan_.directory(entry.id)->path());
      }
    }
  }

  void leftovers() {
    if (auto names = names_in(scan_.dot.get(), "tmp"); names && !names->empty()) {
      find(Severity::kPending, "tmp", "/.voldfs/tmp", "contains temporary files of an interrupted operation");
    }
    for (const Id& id : scan_.transactions) {
      const std::string path = "txn/" + id.hex();
      const auto value = store::read_xattr_at(scan_.dot.get(), path.c_str(), store::kXattrTxn);
      if (value && store::decode_txn(*value))
        find(Severity::kPending, "transaction", "/.voldfs/" + path, "is an unfinished transaction");
      else error("transaction", "/.voldfs/" + path, "cannot be read, so the outcome of this transaction is unknown");
    }
    for (const Id& id : scan_.open) {
      const std::string path = "/.voldfs/open/" + id.hex();
      auto found = store::get_id_at(scan_.dot.get(), ("open/" + id.hex()).c_str());
      if (!found || *found != id) {
        error("open", path, "does not have the id that its name indicates");
      } else {
        find(Severity::kPending, "open", path, "was deleted but still open when the brick stopped");
      }
    }
    for (const Id& id : scan_.tombs) {
      if (const auto* directory = scan_.directory(id)) {
        error("tombstone", directory->path(), "exists, although its id is recorded as removed");
      }
    }
  }

  const BrickScan& scan_;
  Findings found_;
};

std::string read_target(int dot, const Id& id) {
  const std::string hex = id.hex(), path = "index/" + hex.substr(0, 2) + "/" + hex;
  char target[PATH_MAX];
  const ssize_t size = ::readlinkat(dot, path.c_str(), target, sizeof target);
  return size < 0 ? std::string() : std::string(target, static_cast<size_t>(size));
}

// Rule 6 of disk-format.md: the kernel says ESTALE of a directory that it could not read, too.
bool is_gone(const BrickScan& scan, const store::Handles& handles, const IndexEntry& entry) {
  if (scan.is_replica()) return scan.whole;
  auto fd = handles.open_index_text(entry.target, O_RDONLY | O_DIRECTORY);
  if (!fd) return scan.whole && (fd.error().code == ESTALE || fd.error().code == EINVAL);
  auto id = store::get_id(fd->get());
  return id ? *id != entry.id : id.error().code == ENODATA;
}

std::string expected_target(const BrickScan& scan, const ScannedDirectory& directory) {
  if (!scan.is_replica()) return directory.index_text;
  return "key:" + std::to_string(directory.key.term) + ':' + std::to_string(directory.key.serial);
}

}  // namespace

bool awaits_index_rebuild(const BrickScan& scan) {
  return scan.is_replica() && read_target(scan.dot.get(), kRootId).empty();
}

std::vector<IndexEntry> compare_index(const BrickScan& scan) {
  if (awaits_index_rebuild(scan)) return {};
  const std::array<uint8_t, 16> no_key{};  // the index has no MACs
  const store::Handles handles(scan.root.get(), no_key);
  std::map<Id, IndexEntry> entries;
  if (auto shards = names_in(scan.dot.get(), "index")) {
    for (const std::string& shard : *shards) {
      auto names = names_in(scan.dot.get(), ("index/" + shard).c_str());
      for (size_t i = 0; names && i < names->size(); ++i) {
        auto id = Id::parse((*names)[i]);
        if (id) entries[*id] = {*id, read_target(scan.dot.get(), *id), {}};
      }
    }
  }
  for (const auto& directory : scan.directories) {
    if (directory->id.is_none()) continue;
    // The root is found without; its entry tells that the file system is the one that the index was made on.
    if (directory->id == kRootId && !entries.contains(kRootId)) continue;
    auto& entry = entries[directory->id];
    entry.id = directory->id;
    // Of several with one id it is the one that the index knows.
    const std::string target = expected_target(scan, *directory);
    if (entry.expected.empty() || target == entry.target) entry.expected = target;
  }
  std::vector<IndexEntry> all;
  for (auto& [id, entry] : entries) {
    if (entry.target == entry.expected || (entry.expected.empty() && !is_gone(scan, handles, entry))) continue;
    // A replica unlinks the entry of a removed directory some time after the removal.
    if (entry.expected.empty() && scan.is_replica() && std::ranges::binary_search(scan.tombs, id)) continue;
    all.push_back(std::move(entry));
  }
  return all;
}

bool has_fitting_backup_role(const BrickScan& scan, const ScannedDirectory& directory) {
  const bool is_backup = directory.record->backup == scan.identity.ordinal;
  return directory.has_role(wire::kRoleBackup) ? is_backup || scan.identity.has_moves : !is_backup;
}

Findings check_brick(const BrickScan& scan) { return BrickCheck(scan).run(); }

}  // namespace voldfs::check
