#include "tools/check/directory_builder.h"

#include <fcntl.h>
#include <unistd.h>
#include <xxhash.h>

#include <cstdio>

#include "brick/store/disk/attributes/xattr.h"
#include "brick/store/disk/handles/handle.h"
#include "brick/store/disk/handles/id_folder.h"
#include "brick/store/entry/names_entry.h"
#include "brick/wire/message.h"
#include "dht/names/name_mend.h"

namespace voldfs::check {
namespace {

constexpr int kBuiltFlags = O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC;
constexpr unsigned kBuiltDepthMax = 2048;  // PATH_MAX / 2: a longer chain of parents is a ring
constexpr std::array<uint8_t, 16> kIndexKey{};

std::string built_path(const Id& id) { return "tmp/" + id.hex(); }

Result<void> make_folder(const BrickScan& scan, const std::string& path) {
  return ::mkdirat(scan.dot.get(), path.c_str(), S_IRWXU) == 0 || errno == EEXIST ? Result<void>() : fail_errno();
}

Result<void> park_from(const BrickScan& scan, int dir, const std::string& name, const Id& id) {
  const unique_fd parked(::openat(scan.dot.get(), "parked", kBuiltFlags));
  return parked ? store::park(parked.get(), dir, name, id.hex()) : fail_errno();
}

Result<unique_fd> open_by_handle(const BrickScan& scan, const std::string& handle) {
  return store::Handles(scan.root.get(), kIndexKey).open_index_text(handle, kBuiltFlags);
}

// The directory at DOT/FROM takes the place of the stub that leads to it (disk-format.md, "Named copies").
Result<void> replace_stub(const BrickScan& scan, const std::string& from, int parent, const store::Leaving& name,
                          bool is_home) {
  const int dot = scan.dot.get();
  if (!is_home)
    if (auto set = store::set_xattr_at(dot, from.c_str(), store::kXattrName, store::encode_leaving(name)); !set)
      return set;
  if (::renameat2(dot, from.c_str(), parent, name.name.c_str(), RENAME_EXCHANGE) != 0) return fail_errno();
  return system_result(::unlinkat(dot, from.c_str(), 0));
}

}  // namespace

// disk-format.md, "Backups".
std::string backup_path_of(const Id& parent, const std::string& name) {
  const std::string text = std::string(parent.bytes.begin(), parent.bytes.end()) + name;
  XXH128_canonical_t key;
  XXH128_canonicalFromHash(&key, XXH3_128bits(text.data(), text.size()));
  return "backup/" + store::IdFolder::path(Id::from_bytes(key.digest));
}

Result<wire::DirRecord> read_record(int directory, const Id& id) {
  const auto value = store::read_xattr(directory, store::kXattrDir);
  return value ? store::decode_directory(*value, id) : fail(value.error());
}

Result<void> write_record(int directory, const wire::DirRecord& record) {
  return store::set_xattr(directory, store::kXattrDir, store::encode_directory(record));
}

std::optional<DirectoryBuilder::Source> DirectoryBuilder::source_of(const Id& id) const {
  const auto rank = [](const ScannedDirectory* copy) {
    return std::pair(copy->has_role(wire::kRoleHome) && !copy->has_role(wire::kRoleFound),
                     wire::age_of_record(*copy->record));
  };
  Source source;
  const ScannedDirectory* named = nullptr;
  std::vector<uint16_t> members;
  for (const auto& [ordinal, scan] : pass_.bricks()) {
    const ScannedDirectory* copy = scan->directory(id);
    if (copy == nullptr || !copy->record) continue;
    if (copy->has_role(wire::kRoleMember)) members.push_back(ordinal);
    if (copy->entry != nullptr && (named == nullptr || rank(named) < rank(copy))) named = copy;
    if (source.copy == nullptr || rank(source.copy) < rank(copy)) source = {scan, copy, *copy->record, {}};
  }
  if (source.copy == nullptr) return std::nullopt;
  source.record = pass_.placement().current(source.record);
  source.record.set.add(source.record.home);
  for (const uint16_t ordinal : members) source.record.set.add(ordinal);
  const auto& stubs = pass_.stubs_of(id);
  const ScannedEntry* name = named != nullptr ? named->entry : nullptr;
  if (!stubs.empty()) name = stubs.front();
  if (name != nullptr && !name->dir->id.is_none()) {
    source.name = name->name;
    source.record.parent = name->dir->id;
  }
  return source;
}

Result<void> DirectoryBuilder::refresh(int copy, const Source& source, uint8_t role) {
  const auto from = open_scanned(*source.scan, *source.copy);
  if (!from) return fail(from.error());
  struct stat attr {};
  if (::fstat(from->get(), &attr) != 0) return fail_errno();
  if (::fchown(copy, attr.st_uid, attr.st_gid) != 0 || ::fchmod(copy, attr.st_mode & ALLPERMS) != 0)
    return fail_errno();
  const auto exported = store::export_xattrs(from->get());
  const auto xattrs = exported ? wire::parse_xattrs(*exported) : fail(exported.error());
  if (!xattrs) return fail(xattrs.error());
  if (auto set = store::replace_xattrs(copy, *xattrs); !set) return set;
  const auto before = read_record(copy, source.record.id);
  // A member's times are its own, unless a user has set them since.
  const std::array<timespec, 2> times{attr.st_atim, attr.st_mtim};
  if ((!before || before->times_change < source.record.times_change) && ::futimens(copy, times.data()) != 0)
    return fail_errno();
  wire::DirRecord record = source.record;
  record.role = role;
  record.state = wire::DirState::kLive;
  record.txn = {};
  record.subdirectories = before ? before->subdirectories : 0;
  return write_record(copy, record);
}

std::optional<DirectoryBuilder::Location> DirectoryBuilder::locate(const BrickScan& scan, const Id& id) const {
  if (const auto placed = placed_.find({scan.identity.ordinal, id}); placed != placed_.end()) return placed->second;
  const ScannedDirectory* copy = scan.directory(id);
  if (copy == nullptr) return std::nullopt;
  return Location{copy->index_text, copy->path_in_dot.starts_with("backup/") ? copy->path_in_dot : std::string()};
}

Result<void> DirectoryBuilder::note_location(const BrickScan& scan, const Id& id, int copy, std::string backup_path) {
  auto handle = store::Handles(scan.root.get(), kIndexKey).index_text(copy);
  if (!handle) return fail(handle.error());
  placed_[{scan.identity.ordinal, id}] = {std::move(*handle), std::move(backup_path)};
  return {};
}

// Complete, in .voldfs/tmp.
Result<unique_fd> DirectoryBuilder::build(const BrickScan& scan, const Source& source, uint8_t role) {
  const std::string path = built_path(source.record.id);
  if (auto made = make_folder(scan, path); !made) return fail(made.error());
  unique_fd copy(::openat(scan.dot.get(), path.c_str(), kBuiltFlags));
  if (!copy) return fail_errno();
  if (auto done = refresh(copy.get(), source, role); !done) return fail(done.error());
  if (auto set = store::set_id(copy.get(), source.record.id); !set) return fail(set.error());
  return copy;
}

// From DOT/FROM to the path of its name. If that is taken, a copy is parked and a home gets a name beside it.
Result<void> DirectoryBuilder::place(const BrickScan& scan, const Source& source, const std::string& from) {
  const wire::DirRecord& record = source.record;
  const bool is_home = record.home == scan.identity.ordinal;
  const auto park = [&] { return park_from(scan, scan.dot.get(), from, record.id); };
  if (source.name.empty() && !is_home) return park();
  // Without any copy of its parent, a home goes to the root.
  const auto above = source_of(source_of(record.parent) ? record.parent : kRootId);
  if (!above) return fail(ENOENT);
  const bool has_place = !source.name.empty() && above->record.id == record.parent;
  for (const std::string& name : {has_place ? source.name : std::string(), dht::lost_name(source.name, record.id)}) {
    if (name.empty()) continue;
    const bool is_authority = pass_.hashed(above->record, name) == scan.identity.ordinal;
    const auto parent = open_in_tree(scan, above->record.id, is_home && is_authority);
    if (!parent) return fail(parent.error());
    if (is_home) {
      const unique_fd home(::openat(scan.dot.get(), from.c_str(), kBuiltFlags));
      auto own = home ? read_record(home.get(), record.id) : fail_errno();
      if (!own) return fail(own.error());
      own->parent = above->record.id;
      own->role = wire::kRoleHome | wire::kRoleMember | (is_authority ? 0 : wire::kRoleOffHash);
      if (auto written = write_record(home.get(), *own); !written) return written;
    }
    const int dir = parent->get();
    auto moved = keeping_mtime(dir, [&]() -> Result<void> {
      const auto stub = store::read_link_at(dir, name.c_str());
      if (stub && *stub && (*stub)->object == record.id)
        return replace_stub(scan, from, dir, {above->record.id, {}, (*stub)->brick, name}, is_home);
      // An empty directory that was made by hand in its place gives way.
      const auto there = store::get_id_at(dir, name.c_str());
      if (!there && there.error().code == ENODATA) ::unlinkat(dir, name.c_str(), AT_REMOVEDIR);
      return system_result(::renameat2(scan.dot.get(), from.c_str(), dir, name.c_str(), RENAME_NOREPLACE));
    });
    if (moved || moved.error().code != EEXIST) return moved;
    if (!is_home) return park();
  }
  return fail(EEXIST);
}

// Home first, as on a brick that serves. Copies need not hear of the growth.
Result<void> DirectoryBuilder::join_set(const BrickScan& scan, int copy, const Source& source) {
  const uint16_t ordinal = scan.identity.ordinal;
  const Id& id = source.record.id;
  auto own = read_record(copy, id);
  if (!own) return fail(own.error());
  if ((own->role & wire::kRoleMember) != 0) return {};
  const BrickScan* at_home = pass_.brick(source.record.home);
  if (at_home == nullptr && !source.record.set.has(ordinal)) return fail(EREMOTE);
  if (at_home != nullptr && at_home != &scan) {
    const auto home = open_in_tree(*at_home, id, false);
    auto record = home ? read_record(home->get(), id) : fail(home.error());
    if (!record) return fail(record.error());
    record->set.add(ordinal);
    if (auto written = write_record(home->get(), *record); !written) return written;
  }
  Source joined = source;
  joined.record.set.add(ordinal);
  return refresh(copy, joined, wire::role_of_copy(joined.record, ordinal, true));
}

Result<unique_fd> DirectoryBuilder::open_in_tree(const BrickScan& scan, const Id& id, bool for_names) {
  const auto source = source_of(id);
  if (!source) return fail(ENOENT);
  if (depth_ == kBuiltDepthMax) return fail(ELOOP);
  const uint16_t ordinal = scan.identity.ordinal;
  const uint8_t role = wire::role_of_copy(source->record, ordinal, true);
  const auto known = locate(scan, id);
  auto copy = known ? open_by_handle(scan, known->handle) : build(scan, *source, role);
  if (!copy) return copy;
  if (!known || !known->backup_path.empty()) {
    ++depth_;
    auto placed = place(scan, *source, known ? known->backup_path : built_path(id));
    --depth_;
    if (placed) placed = note_location(scan, id, copy->get(), {});
    if (placed && known) placed = refresh(copy->get(), *source, role);
    if (!placed) return fail(placed.error());
  }
  if (for_names)
    if (auto joined = join_set(scan, copy->get(), *source); !joined) return fail(joined.error());
  return copy;
}

// REQUIRES: the brick has no copy, or one in .voldfs/backup.
Result<void> DirectoryBuilder::make_backup(const BrickScan& scan, const Source& source) {
  const int dot = scan.dot.get();
  const Id& id = source.record.id;
  const std::string to = backup_path_of(source.record.parent, source.name);
  const auto known = locate(scan, id);
  const auto copy = known ? open_by_handle(scan, known->handle) : build(scan, source, wire::kRoleBackup);
  if (!copy) return fail(copy.error());
  if (auto done = refresh(copy->get(), source, wire::kRoleBackup); !done) return done;
  const std::string from = known ? known->backup_path : built_path(id);
  if (from == to) return {};
  if (auto made = make_folder(scan, to.substr(0, to.rfind('/'))); !made) return made;
  if (const auto other = store::get_id_at(dot, to.c_str())) {
    const unique_fd in_the_way(::openat(dot, to.c_str(), kBuiltFlags));
    if (auto parked = in_the_way ? park_from(scan, dot, to, *other) : fail_errno(); !parked) return parked;
    if (auto noted = note_location(scan, *other, in_the_way.get(), {}); !noted) return noted;
  }
  if (::renameat2(dot, from.c_str(), dot, to.c_str(), RENAME_NOREPLACE) != 0) return fail_errno();
  return note_location(scan, id, copy->get(), to);
}

Result<void> DirectoryBuilder::move(const BrickScan& scan, const ScannedDirectory& directory, const Source& source) {
  const auto parent = open_scanned(scan, *directory.entry->dir);
  if (!parent) return fail(parent.error());
  const int dot = scan.dot.get();
  const int dir = parent->get();
  const char* name = directory.entry->name.c_str();
  const std::string aside = built_path(directory.id);
  const auto take_out = [&] { return system_result(::renameat2(dir, name, dot, aside.c_str(), RENAME_NOREPLACE)); };
  const auto put_back = [&] { return system_result(::renameat2(dot, aside.c_str(), dir, name, RENAME_NOREPLACE)); };
  if (auto taken = keeping_mtime(dir, take_out); !taken) return taken;
  const auto placed = place(scan, source, aside);
  return placed ? placed : keeping_mtime(dir, put_back).and_then([&] { return placed; });
}

Result<void> DirectoryBuilder::update_copy(const BrickScan& scan, const Source& source) {
  const uint16_t ordinal = scan.identity.ordinal;
  const auto known = locate(scan, source.record.id);
  const bool is_outside = !known || !known->backup_path.empty();
  if (is_outside && !source.record.set.has(ordinal)) return make_backup(scan, source);
  const auto copy = open_in_tree(scan, source.record.id, false);
  return copy ? refresh(copy->get(), source, wire::role_of_copy(source.record, ordinal, true)) : fail(copy.error());
}

}  // namespace voldfs::check
