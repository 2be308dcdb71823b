#include "tests/mount/foreign_calls.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <gtest/gtest.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <fstream>
#include <sstream>

#include "brick/base/disk/listing.h"
#include "brick/store/disk/attributes/xattr.h"
#include "tests/lib/files.h"
#include "tests/lib/programs.h"

namespace voldfs::test {

// Those from kReplace on can be recursive.
enum class ForeignCalls::Call : uint8_t {
  kRemove,
  kRename,
  kMoveOut,
  kLink,
  kCreate,
  kReplace,
  kWrite,
  kTruncate,
  kChown,
  kChmod,
  kSetxattr,
  kUtimes
};

namespace {

constexpr std::array kForeignCallNames{"remove", "rename",   "move out", "link",  "create",   "replace",
                                       "write",  "truncate", "chown",    "chmod", "setxattr", "utimes"};
constexpr timespec kForeignTime{1'234'567, 89};

bool is_own_file(const std::filesystem::path& path) { return path.string().find("/.voldfs") != std::string::npos; }

struct stat lstat_of(const std::filesystem::path& path) {
  struct stat status {};
  ::lstat(path.c_str(), &status);
  return status;
}

void set_mtime_of(const std::filesystem::path& path, const timespec& mtime) {
  const std::array times{timespec{0, UTIME_OMIT}, mtime};
  ::utimensat(AT_FDCWD, path.c_str(), times.data(), AT_SYMLINK_NOFOLLOW);
}

std::map<std::string, std::string> all_xattrs_of(const std::filesystem::path& path) {
  std::array<char, 4096> buffer{};
  const auto text = [&](ssize_t size) { return std::string(buffer.data(), std::max<ssize_t>(size, 0)); };
  std::istringstream names(text(::llistxattr(path.c_str(), buffer.data(), buffer.size())));
  std::map<std::string, std::string> all;
  for (std::string name; std::getline(names, name, '\0');)
    all[name] = text(::lgetxattr(path.c_str(), name.c_str(), buffer.data(), buffer.size()));
  return all;
}

}  // namespace

std::vector<std::filesystem::path> paths_below(const std::filesystem::path& top) {
  std::vector<std::filesystem::path> paths{top};
  for (size_t next = 0; next < paths.size(); ++next) {
    if (!S_ISDIR(lstat_of(paths[next]).st_mode)) continue;
    for (const std::string& name : names_in(AT_FDCWD, paths[next].c_str()).value_or(std::vector<std::string>()))
      paths.push_back(paths[next] / name);
  }
  std::ranges::sort(paths);
  return paths;
}

TreeFacts facts_of(const std::filesystem::path& root) {
  TreeFacts facts;
  for (const std::filesystem::path& path : paths_below(root)) {
    const std::string name = path.string().substr(root.string().size());
    if (is_own_file(name) || name.find("/foreign") != std::string::npos) continue;
    const struct stat status = lstat_of(path);
    std::string& text = facts[name] = fmt::format("{:o} {}:{}", status.st_mode, status.st_uid, status.st_gid);
    if (status.st_mtim.tv_sec == kForeignTime.tv_sec) text += " with the foreign mtime";
    for (const auto& [attribute, value] : all_xattrs_of(path))
      if (!store::is_internal_xattr(attribute) && !store::is_host_xattr(attribute))
        text += fmt::format(" {}={}", attribute, value);
    if (S_ISLNK(status.st_mode)) text += " -> " + std::filesystem::read_symlink(path).string();
    if (S_ISREG(status.st_mode))
      text += fmt::format(" {}/{:x}", status.st_size, std::hash<std::string>()(read_text(path)));
  }
  return facts;
}

// Calls fail as they would for the administrator, such as a link to a directory.
void ForeignCalls::make() {
  constexpr std::array kUsual{Call::kRemove, Call::kRemove, Call::kReplace};
  const Call call = random_() % 3 == 0 ? kUsual.at(random_() % kUsual.size())
                                       : static_cast<Call>(random_() % kForeignCallNames.size());
  const uint64_t place = random_() % 12;
  const bool is_recursive = call >= Call::kReplace && random_() % 3 != 0, restores_mtime = random_() % 2 == 0;
  const std::filesystem::path top = place == 0   ? brick_
                                    : place == 1 ? pick(brick_ / ".voldfs", false)
                                                 : pick(brick_ / (place % 2 == 0 ? "busy" : "calm"), is_recursive);
  fmt::print("by hand: {}{} {}{}\n", kForeignCallNames.at(static_cast<size_t>(call)), is_recursive ? " -R" : "",
             top.string(), restores_mtime ? ", with its mtime restored" : "");
  has_hit_own_files_ |= place <= 1;
  for (const std::filesystem::path& path : is_recursive ? paths_below(top) : std::vector{top}) {
    const timespec own = lstat_of(path).st_mtim, of_parent = lstat_of(path.parent_path()).st_mtim;
    change(call, path);
    if (restores_mtime && call != Call::kUtimes) set_mtime_of(path, own);
    if (restores_mtime && call <= Call::kReplace && path != brick_) set_mtime_of(path.parent_path(), of_parent);
  }
}

void ForeignCalls::make_harmless() {
  const std::filesystem::path backup = brick_ / ".voldfs/foreign-backup";
  constexpr std::string_view kLabel = "system_u:object_r:default_t:s0";
  const bool labels = random_() % 2 == 0;
  fmt::print("by hand: {}\n", labels ? "labels" : "a backup of links");
  for (const std::filesystem::path& path : paths_below(brick_)) {
    if (labels) ::lsetxattr(path.c_str(), "security.selinux", kLabel.data(), kLabel.size(), 0);
    else if (::link(path.c_str(), backup.c_str()) == 0) ::unlink(backup.c_str());
  }
}

std::filesystem::path ForeignCalls::pick(const std::filesystem::path& top, bool is_directory) {
  std::vector<std::filesystem::path> paths = paths_below(top);
  std::erase_if(paths,
                [&](const auto& path) { return is_directory && path != top && !S_ISDIR(lstat_of(path).st_mode); });
  return paths[random_() % 5 == 0 ? 0 : random_() % paths.size()];
}

std::filesystem::path ForeignCalls::new_name(const std::filesystem::path& dir) {
  return dir / fmt::format("foreign{}", random_() % 1000);
}

// Writing into the replica's own files is ReplicaOwnFileHarmFaultSlow's concern. A running one has some of them mapped.
void ForeignCalls::change(Call call, const std::filesystem::path& path) {
  const struct stat status = lstat_of(path);
  const bool is_users_file = S_ISREG(status.st_mode) && !is_own_file(path);
  const auto elsewhere = [&] {
    return new_name(random_() % 2 == 0 ? path.parent_path() : pick(brick_ / "calm", true));
  };
  std::error_code refused;
  switch (call) {
    case Call::kRemove:
      for (const auto& below : paths_below(path))
        if (below != brick_) std::filesystem::remove_all(below, refused);
      break;
    case Call::kRename:
      if (path != brick_) std::filesystem::rename(path, elsewhere(), refused);
      break;
    case Call::kMoveOut: std::filesystem::rename(path, new_name(brick_ / ".voldfs"), refused); break;
    case Call::kLink: std::filesystem::create_hard_link(path, elsewhere(), refused); break;
    case Call::kCreate: std::ofstream(new_name(pick(brick_ / "calm", true))) << "new"; break;
    case Call::kReplace:
      if (S_ISREG(status.st_mode)) replace(path);
      break;
    case Call::kWrite:
      if (is_users_file) std::fstream(path, std::ios::in | std::ios::out) << "?";
      break;
    case Call::kTruncate:
      if (is_users_file) std::filesystem::resize_file(path, random_() % 2 * 100, refused);
      break;
    case Call::kChown: EXPECT_TRUE(::lchown(path.c_str(), 33, 33) == 0 || errno == ENOENT); break;
    case Call::kChmod:
      if (!S_ISLNK(status.st_mode)) ::chmod(path.c_str(), (status.st_mode ^ S_IRGRP) & ALLPERMS);
      break;
    case Call::kSetxattr: ::lsetxattr(path.c_str(), "trusted.x", "foreign", 7, 0); break;
    case Call::kUtimes: set_mtime_of(path, kForeignTime);
  }
}

// As rsync(1) restores an older version, with -X or without.
void ForeignCalls::replace(const std::filesystem::path& path) {
  const std::filesystem::path fresh = new_name(brick_ / ".voldfs");
  const struct stat status = lstat_of(path);
  if (std::filesystem::exists(std::filesystem::symlink_status(fresh))) return;
  std::ofstream(fresh) << (is_own_file(path) || status.st_size == 0 ? read_text(path) : "old");
  ::chmod(fresh.c_str(), status.st_mode & ALLPERMS);
  for (const auto& [name, value] : all_xattrs_of(random_() % 2 == 0 ? path : fresh))
    ::setxattr(fresh.c_str(), name.c_str(), value.data(), value.size(), 0);
  std::error_code refused;
  std::filesystem::rename(fresh, path, refused);
}

}  // namespace voldfs::test
