#include "tools/check/export.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <climits>
#include <cstring>
#include <iterator>
#include <map>
#include <optional>
#include <set>
#include <string_view>
#include <unordered_map>

#include "brick/base/disk/exists_at.h"
#include "brick/base/disk/listing.h"
#include "brick/base/disk/sparse_file.h"
#include "brick/store/disk/attributes/xattr.h"
#include "brick/store/entry/named_copy.h"
#include "tools/check/attempts.h"
#include "tools/check/names.h"
#include "tools/check/roster.h"

namespace voldfs::check {

namespace {

constexpr size_t kExportDepthMax = 4096;            // of PATH_MAX: what is deeper is a loop
constexpr char kParked[] = "/voldfs-parked";  // in the copy: a tree of what lay in .voldfs/parked and has no name

// Owner, attributes, mode, times: in the order in which none undoes another.
Result<void> copy_attributes(int from, int to) {
  struct stat attr;
  if (::fstat(from, &attr) < 0) return fail_errno();
  if (::fchown(to, attr.st_uid, attr.st_gid) < 0) return fail_errno();
  auto list = store::export_xattrs(from, true);
  if (!list) return fail(list.error());
  auto parsed = wire::parse_xattrs(*list);
  if (!parsed) return fail(parsed.error());
  if (auto done = store::replace_xattrs(to, *parsed); !done) return done;
  if (::fchmod(to, attr.st_mode & 07777) < 0) return fail_errno();
  const timespec times[2] = {attr.st_atim, attr.st_mtim};
  if (::futimens(to, times) < 0) return fail_errno();
  return {};
}

// Data alone: a hole stays a hole.
Result<void> copy_data(int from, int to) {
  struct stat attr;
  if (::fstat(from, &attr) < 0) return fail_errno();
  if (::ftruncate(to, attr.st_size) < 0) return fail_errno();
  return copy_data_extents(from, to);
}

bool is_file(const ScannedEntry& entry) { return !entry.directory && !entry.is_stub(); }

// A directory is found by its id, wherever a brick has it: a path on a brick may be out of date, and a directory may be
// parked.
class Export {
 public:
  Export(const std::vector<std::unique_ptr<BrickScan>>& scans, const dht::VolumeMap& map, int target)
      : map_(map), shown_(scans, map), attempts_(bricks_in_service(scans, map)), root_(target) {
    // The files of a retired directory may have been changed or removed since, so they are not mixed with the volume's.
    const bool are_all_retired = bricks_in_service(scans, map).empty();
    if (!are_all_retired) found_ = report_retired(scans, map);
    for (const auto& scan : scans)
      if (are_all_retired || !is_retired(*scan, map)) scans_.push_back(scan.get());
    std::sort(scans_.begin(), scans_.end(),
              [](const auto* a, const auto* b) { return a->identity.ordinal < b->identity.ordinal; });
  }

  Findings run() {
    for (const BrickScan* scan : scans_) {
      const auto matters = [](const Finding& finding) { return finding.severity != Severity::kNote; };
      std::copy_if(scan->findings.begin(), scan->findings.end(), std::back_inserter(found_), matters);
      note_parked(*scan);
    }
    for (const bool leaving : {false, true})
      for (const BrickScan* scan : scans_)
        for (const auto& dir : scan->directories) note_names(*scan, *dir, leaving);
    for (const BrickScan* scan : scans_)
      for (const auto& dir : scan->directories) directory(*scan, *dir);
    // A directory of any brick has its path, then what its name leads to.
    for (const bool shown : {true, false})
      for (const Part& part : parts_) files(part, shown);
    for (const BrickScan* scan : scans_) parked_files(*scan);
    finish_directories();
    return std::move(found_);
  }

 private:
  struct Name {
    Id parent;
    std::string name;
  };
  struct ParkedName : Name {
    bool leads_there = false;  // a stub: the file waits there for its place
  };
  struct Source {
    const BrickScan* scan = nullptr;
    const ScannedDirectory* dir = nullptr;
  };
  struct Part {
    Source source;
    std::string path;  // in the copy
  };
  struct Target {
    int dir;
    const std::string& path;  // of the directory
    const std::string& name;
  };

  void complain(const BrickScan& scan, const std::string& path, Error error) {
    found_.push_back({Severity::kError, "export", scan.path, path,
                      std::string("could not be copied completely: ") + std::strerror(error.code), false});
  }

  // The names that the files there had, if that is known.
  void note_parked(const BrickScan& scan) {
    if (scan.parked.entries.empty()) return;
    auto parked = open_below(scan.root.get(), scan.parked.path(), false);
    if (!parked) return complain(scan, scan.parked.path(), parked.error());
    for (const auto& entry : scan.parked.entries) {
      auto had = store::read_name_mark_at(parked->get(), entry->name.c_str());
      if (!entry->id) continue;
      parked_names_[*entry->id] =
          had && *had ? ParkedName{{(*had)->parent, (*had)->name}} : ParkedName{{{}, entry->name}};
    }
  }

  // The names in it that lead to directories, and to files that are parked. What is about to lose its name counts where
  // nothing else has it.
  void note_names(const BrickScan& scan, const ScannedDirectory& dir, bool leaving) {
    for (const auto& entry : dir.entries) {
      if ((entry->leaving != nullptr) != leaving || shown_.placement().is_shadow(scan, *entry)) continue;
      const ScannedDirectory* const there = entry->directory;
      const auto parked = entry->stub ? parked_names_.find(entry->stub->object) : parked_names_.end();
      if (parked != parked_names_.end()) parked->second = {{dir.id, entry->name}, true};
      if (entry->stub && entry->stub->type == wire::ObjectType::kDirectory)
        directory_names_.try_emplace(entry->stub->object, Name{dir.id, entry->name});
      else if (there && there->has_role(wire::kRoleHome) && !there->has_role(wire::kRoleOffHash))
        directory_names_.try_emplace(there->id, Name{dir.id, entry->name});
    }
  }

  // The path in the volume; of what no name leads to (it was never adopted, or is the rest of one that was removed) the
  // brick's. None: it is a mere backup.
  std::optional<std::string> path_of(const ScannedDirectory& dir, size_t depth = 0) const {
    if (dir.id == kRootId || (!dir.entry && dir.path_in_dot.empty())) return std::string();
    const auto named = depth < kExportDepthMax ? directory_names_.find(dir.id) : directory_names_.end();
    const ScannedDirectory* parent = dir.entry ? dir.entry->dir : nullptr;
    if (named != directory_names_.end())
      for (const BrickScan* scan : scans_)
        if (const auto* const found = scan->directory(named->second.parent)) parent = found;
    if (!parent && dir.path_in_dot.starts_with("parked/")) return kParked + dir.path_in_dot.substr(6);
    if (!parent) return std::nullopt;
    const auto above = path_of(*parent, depth + 1);
    if (!above) return std::nullopt;
    return *above + "/" + (named != directory_names_.end() ? named->second.name : dir.entry->name);
  }

  // What is left of a directory that is no more, or the way to one that has gone elsewhere. Its home would know: where
  // that is not among the bricks, no copy counts as one.
  bool is_remnant(const ScannedDirectory& dir) const {
    const bool is_copy = dir.record && !dir.has_role(wire::kRoleHome) && dir.id != kRootId;
    if (!is_copy || !shown_.placement().is_known(dir.id)) return false;
    const uint16_t home = shown_.placement().current(*dir.record).home;
    const auto is_home = [home](const BrickScan* scan) { return scan->identity.ordinal == home; };
    return (is_gone_brick(map_, home) || std::ranges::any_of(scans_, is_home)) && !directory_names_.contains(dir.id) &&
           std::none_of(dir.entries.begin(), dir.entries.end(), [](const auto& entry) { return is_file(*entry); });
  }

  void directory(const BrickScan& scan, const ScannedDirectory& dir) {
    const auto path = path_of(dir);
    if (!path || is_remnant(dir)) return;
    auto source = open_below(scan.root.get(), dir.path(), false), target = open_below(root_, *path, true);
    if (!source || !target) return complain(scan, dir.path(), source ? target.error() : source.error());
    // Home has the attributes; any copy is better than none.
    if (!path->empty() && (dir.has_role(wire::kRoleHome) || !directories_.contains(*path)))
      directories_[*path] = {&scan, &dir};
    parts_.push_back({{&scan, &dir}, *path});
    if (!dir.id.is_none()) paths_.try_emplace(dir.id, *path);
    if (path->starts_with(kParked) && !dir.entry) tell_parked(scan, dir.path(), *path);
  }

  // Those that their names lead to, or the others.
  void files(const Part& part, bool shown) {
    const auto& [scan, dir] = part.source;
    auto source = open_below(scan->root.get(), dir->path(), false), target = open_below(root_, part.path, false);
    if (!source || !target) return complain(*scan, dir->path(), source ? target.error() : source.error());
    for (const auto& entry : dir->entries) {
      if (!is_file(*entry) || shown_.lead_to(*entry) != shown) continue;
      const Target to{target->get(), part.path, entry->name};
      const bool is_moving = entry->id && attempts_.holds(*entry->id);
      const auto done =
          is_moving ? moving_file(*scan, *entry, source->get(), to) : file(*scan, *entry, source->get(), to);
      if (!done) complain(*scan, entry->path(), done.error());
    }
  }

  // A file in a move may be on two bricks. Each of its names is exported once. After the commit, mounts write to the
  // copy, even before that has its paths.
  Result<void> moving_file(const BrickScan& scan, const ScannedEntry& entry, int from, const Target& to) {
    const Id& id = *entry.id;
    if (!moving_paths_.emplace(id, to.path + "/" + to.name).second) return {};
    const BrickScan* const target = attempts_.target_of(id);
    if (const ScannedEntry* const installed = target ? target->object(id) : nullptr) {
      const auto dir = open_below(target->root.get(), installed->dir->path(), false);
      return dir ? file(*target, *installed, dir->get(), to) : fail(dir.error());
    }
    if (!target || !attempts_.is_committed(id)) return file(scan, entry, from, to);
    ScannedDirectory staging;
    staging.path_in_dot = "mover/" + std::to_string(scan.identity.ordinal);
    ScannedEntry staged;
    staged.dir = &staging, staged.name = store::staged_name(id, 0);
    staged.mode = entry.mode, staged.nlink = entry.nlink;
    const auto dir = open_below(target->root.get(), staging.path(), false);
    struct stat attr;
    if (!dir || ::fstatat(dir->get(), staged.name.c_str(), &attr, AT_SYMLINK_NOFOLLOW) != 0) {
      complain(*target, staged.path(), dir ? Error(errno) : dir.error());
      return file(scan, entry, from, to);
    }
    staged.inode = attr.st_ino;
    return file(*target, staged, dir->get(), to);
  }

  void parked_files(const BrickScan& scan) {
    for (const auto& entry : scan.parked.entries) {
      if (entry->is_stub()) continue;
      const auto named = entry->id ? parked_names_.find(*entry->id) : parked_names_.end();
      const ParkedName name = named != parked_names_.end() ? named->second : ParkedName{{{}, entry->name}};
      const auto dir = paths_.find(name.parent);
      const std::string path = (name.leads_there ? "" : kParked) + (dir != paths_.end() ? dir->second : "");
      if (auto done = parked_file(scan, *entry, path, name.name); !done) complain(scan, entry->path(), done.error());
      else if (!name.leads_there) tell_parked(scan, entry->path(), path + "/" + name.name);
    }
  }

  Result<void> parked_file(const BrickScan& scan, const ScannedEntry& entry, const std::string& path,
                           const std::string& name) {
    auto source = open_below(scan.root.get(), scan.parked.path(), false);
    if (!source) return fail(source.error());
    auto target = open_below(root_, path, true);
    if (!target) return fail(target.error());
    return file(scan, entry, source->get(), {target->get(), path, name});
  }

  void tell_parked(const BrickScan& scan, const std::string& path, const std::string& copy) {
    found_.push_back({Severity::kNote, "export-parked", scan.path, path,
                      "has no name in the volume, and was copied as " + copy, false});
  }

  // Where another brick's has the name already: one like those of cp --backup=numbered.
  static std::string free_name(int dir, const std::string& wanted) {
    std::string name = wanted;
    for (int i = 1; exists_at(dir, name.c_str()) == true; ++i) {  // the exclusive create meets an error again
      const std::string suffix = ".~" + std::to_string(i) + "~";
      name = wanted.substr(0, NAME_MAX - suffix.size()) + suffix;
    }
    return name;
  }

  Result<void> file(const BrickScan& scan, const ScannedEntry& entry, int from, const Target& to) {
    const std::string free = free_name(to.dir, to.name);
    const char* const name = free.c_str();
    if (free != to.name)
      found_.push_back({Severity::kNote, "export-conflict", scan.path, entry.path(),
                        "also exists on another brick, and was copied as " + free, false});
    const auto key = std::pair(&scan, entry.inode);
    if (entry.nlink > 1) {
      if (auto known = links_.find(key); known != links_.end()) {
        if (::linkat(root_, known->second.c_str(), to.dir, name, 0) < 0) return fail_errno();
        return {};
      }
    }
    if (auto done = copy(entry, from, to.dir, name); !done) return done;
    if (entry.nlink > 1) links_[key] = "." + to.path + "/" + free;
    return {};
  }

  static Result<void> copy(const ScannedEntry& entry, int from, int to, const char* name) {
    if (!S_ISREG(entry.mode)) return copy_special(entry, from, to, name);
    unique_fd source(::openat(from, entry.name.c_str(), O_RDONLY | O_NOFOLLOW | O_CLOEXEC));
    if (!source) return fail_errno();
    unique_fd target(::openat(to, name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600));
    if (!target) return fail_errno();
    if (auto done = copy_data(source.get(), target.get()); !done) {
      ::unlinkat(to, name, 0);  // it has the right size, and would pass for a copy
      return done;
    }
    return copy_attributes(source.get(), target.get());
  }

  static Result<void> copy_special(const ScannedEntry& entry, int from, int to, const char* name) {
    struct stat attr;
    if (::fstatat(from, entry.name.c_str(), &attr, AT_SYMLINK_NOFOLLOW) < 0) return fail_errno();
    if (S_ISLNK(attr.st_mode)) {
      char target[PATH_MAX + 1];
      const ssize_t size = ::readlinkat(from, entry.name.c_str(), target, PATH_MAX);
      if (size < 0) return fail_errno();
      target[size] = '\0';
      if (::symlinkat(target, to, name) < 0) return fail_errno();
    } else {
      if (::mknodat(to, name, attr.st_mode, attr.st_rdev) < 0) return fail_errno();
    }
    if (::fchownat(to, name, attr.st_uid, attr.st_gid, AT_SYMLINK_NOFOLLOW) < 0) return fail_errno();
    if (!S_ISLNK(attr.st_mode) && ::fchmodat(to, name, attr.st_mode & 07777, 0) < 0) return fail_errno();
    const timespec times[2] = {attr.st_atim, attr.st_mtim};
    if (::utimensat(to, name, times, AT_SYMLINK_NOFOLLOW) < 0) return fail_errno();
    return {};
  }

  // Last, and the deepest first: what is put into a directory changes its times.
  void finish_directories() {
    for (auto at = directories_.rbegin(); at != directories_.rend(); ++at) {
      const auto& [scan, dir] = at->second;
      auto source = open_below(scan->root.get(), dir->path(), false), copy = open_below(root_, at->first, false);
      if (!source || !copy) {
        complain(*scan, at->first, source ? copy.error() : source.error());
      } else if (auto done = copy_attributes(source->get(), copy->get()); !done) {
        complain(*scan, at->first, done.error());
      }
    }
  }

  const dht::VolumeMap& map_;
  const Names shown_;
  const Attempts attempts_;
  const int root_;  // of the copy
  std::vector<const BrickScan*> scans_;
  std::unordered_map<Id, Name, IdHash> directory_names_;                // of directories
  std::unordered_map<Id, ParkedName, IdHash> parked_names_;             // of files
  std::unordered_map<Id, std::string, IdHash> paths_;                   // of directories, in the copy
  std::vector<Part> parts_;                                             // every brick's, of every directory
  std::map<std::string, Source> directories_;                           // by path, parents first
  std::map<std::pair<const BrickScan*, uint64_t>, std::string> links_;  // first copied path of an inode
  std::set<std::pair<Id, std::string>> moving_paths_;                   // of held files, in the copy
  Findings found_;
};

}  // namespace

Explained<Findings> export_files(const std::vector<std::unique_ptr<BrickScan>>& scans, const dht::VolumeMap& map,
                                 const std::string& target) {
  if (::mkdir(target.c_str(), 0755) < 0 && errno != EEXIST) {
    return explain(target + " cannot be created: " + std::strerror(errno) + ".");
  }
  unique_fd fd(::open(target.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (!fd) return explain(target + " cannot be opened: " + std::strerror(errno) + ".");
  auto names = names_in(fd.get(), ".");
  if (!names || !names->empty()) return explain(target + " is not empty. Specify a new directory.");
  return Export(scans, map, fd.get()).run();
}

}  // namespace voldfs::check
