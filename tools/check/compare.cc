#include "tools/check/compare.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <linux/fs.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <climits>
#include <cstring>
#include <map>
#include <optional>
#include <set>
#include <sstream>
#include <system_error>
#include <utility>
#include <vector>

#include "brick/base/disk/listing.h"
#include "brick/base/disk/sparse_file.h"
#include "brick/base/unique_fd.h"
#include "brick/store/disk/attributes/xattr.h"
#include "brick/store/disk/calls/inode_key.h"
#include "brick/store/past/records.h"

namespace voldfs::check {
namespace {

constexpr std::array kComparedFolders{"backup", "index", "mover", "open", "parked", "past", "tombs", "txn"};
constexpr int kComparedFlags = FS_IMMUTABLE_FL | FS_APPEND_FL | FS_NODUMP_FL | FS_NOATIME_FL | FS_SYNC_FL;
constexpr size_t kComparedBlock = size_t{1} << 20;
constexpr unsigned kComparedDepthMax = 4096;

// One side of a comparison.
struct ComparedInode {
  unique_fd fd;  // of a file or a directory
  mode_t type = 0;
  off_t size = 0;
  std::map<std::string, std::string> properties;  // by the name that a finding gives them
  std::vector<std::string> names;                 // of a directory
};

Result<void> read_compared_xattrs(int dir, const char* name, ComparedInode& inode) {
  const auto list = store::list_xattrs_at(dir, name);
  if (!list) return fail(list.error());
  std::istringstream attributes(*list);
  for (std::string attribute; std::getline(attributes, attribute, '\0');) {
    if (store::is_host_xattr(attribute)) continue;
    if (attribute == store::past::kXattrUsage) continue;  // an estimate, which a primary saves while it stops
    const auto value = store::read_xattr_at(dir, name, attribute.c_str());
    if (!value) return fail(value.error());
    std::string text(reinterpret_cast<const char*>(value->data()), value->size());
    if (attribute == store::kXattrKey) text.resize(sizeof(store::InodeKey));  // the rest is local
    inode.properties[attribute] = std::move(text);
  }
  return {};
}

Result<ComparedInode> read_compared_inode(int dir, const char* name) {
  struct stat attr {};
  if (::fstatat(dir, name, &attr, AT_SYMLINK_NOFOLLOW) != 0) return fail_errno();
  ComparedInode inode;
  inode.type = attr.st_mode & S_IFMT;
  inode.size = attr.st_size;
  inode.properties = {{"mode", std::to_string(attr.st_mode)},
                      {"owner", fmt::format("{}:{}", attr.st_uid, attr.st_gid)},
                      {"mtime", fmt::format("{}.{}", attr.st_mtim.tv_sec, attr.st_mtim.tv_nsec)},
                      {"device number", std::to_string(attr.st_rdev)}};
  if (auto read = read_compared_xattrs(dir, name, inode); !read) return fail(read.error());
  if (inode.type != S_IFDIR) inode.properties["link count"] = std::to_string(attr.st_nlink);
  if (inode.type == S_IFREG) inode.properties["size"] = std::to_string(attr.st_size);
  if (inode.type == S_IFLNK) {
    std::string target(PATH_MAX, '\0');
    if (::readlinkat(dir, name, target.data(), target.size()) < 0) return fail_errno();
    inode.properties["target"] = std::move(target);
  }
  if (inode.type != S_IFREG && inode.type != S_IFDIR) return inode;
  inode.fd.reset(::openat(dir, name, O_RDONLY | O_NOFOLLOW | O_NOATIME | O_CLOEXEC));
  int flags = 0;
  if (!inode.fd || (::ioctl(inode.fd.get(), FS_IOC_GETFLAGS, &flags) != 0 && errno != ENOTTY)) return fail_errno();
  inode.properties["flags"] = std::to_string(flags & kComparedFlags);
  if (inode.type == S_IFREG) return inode;
  auto names = names_in(inode.fd.get());
  if (!names) return fail(names.error());
  inode.names = std::move(*names);
  return inode;
}

std::set<std::string> differing_properties(const ComparedInode& left, const ComparedInode& right) {
  std::vector<std::pair<std::string, std::string>> unmatched;
  std::ranges::set_symmetric_difference(left.properties, right.properties, std::back_inserter(unmatched));
  std::set<std::string> names;
  for (const auto& [name, value] : unmatched) names.insert(name);
  return names;
}

// The end of the hole at `offset`, or `offset` itself.
off_t skip_hole(const ComparedInode& file, off_t offset) {
  const uint64_t data = next_data(file.fd.get(), offset).value_or(offset);
  return data == UINT64_MAX ? file.size : static_cast<off_t>(data);
}

class TreeComparison {
 public:
  TreeComparison(const std::string& reference, const std::string& copy) : roots_{reference, copy} {}

  Findings run() {
    std::array<unique_fd, 2> roots;
    for (const size_t side : {kReference, kCopy}) {
      roots.at(side).reset(::open(roots_.at(side).c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
      if (!roots.at(side)) report_unreadable(side, "/", errno);
    }
    if (!findings_.empty()) return std::move(findings_);
    const Directories top{roots[kReference].get(), roots[kCopy].get()};
    compare_entry(top, ".", "/", 0);
    for (const char* folder : kComparedFolders)
      compare_entry(top, fmt::format(".voldfs/{}", folder), fmt::format("/.voldfs/{}", folder), 1);
    return std::move(findings_);
  }

 private:
  static constexpr size_t kReference = 0, kCopy = 1;
  using Directories = std::array<int, 2>;

  void compare_entry(const Directories& dirs, const std::string& name, const std::string& path, unsigned depth) {
    if (depth > kComparedDepthMax) return report_unreadable(kCopy, path, ELOOP);
    const auto wanted = read_compared_inode(dirs[kReference], name.c_str());
    const auto found = read_compared_inode(dirs[kCopy], name.c_str());
    if (!wanted && wanted.error().code != ENOENT) return report_unreadable(kReference, path, wanted.error().code);
    if (!found && found.error().code != ENOENT) return report_unreadable(kCopy, path, found.error().code);
    const auto is_shared = [&path](const Result<ComparedInode>& inode) {
      // lost+found is the file system's own until the set has met it.
      return inode && (path != "/lost+found" || inode->properties.contains(store::kXattrKey));
    };
    if (!is_shared(wanted) && !is_shared(found)) return;
    if (!wanted) return report(path, "is not on " + roots_[kReference]);
    if (!found) return report(path, "is missing, and is on " + roots_[kReference]);
    if (wanted->type != found->type) return report(path, "has another type than on " + roots_[kReference]);
    std::set<std::string> differing = differing_properties(*wanted, *found);
    if (const auto offset = found->type == S_IFREG ? first_difference(*wanted, *found, path) : std::nullopt)
      differing.insert(fmt::format("data at byte {}", *offset));
    if (!differing.empty())
      report(path, fmt::format("differs from {} in: {}", roots_[kReference], fmt::join(differing, ", ")));
    std::vector<std::string> names;
    std::ranges::set_union(wanted->names, found->names, std::back_inserter(names));
    for (const std::string& below : names)
      if (depth != 0 || below != ".voldfs")
        compare_entry({wanted->fd.get(), found->fd.get()}, below,
                      std::string(path).append(depth == 0 ? "" : "/").append(below), depth + 1);
  }

  std::optional<off_t> first_difference(const ComparedInode& wanted, const ComparedInode& found,
                                        const std::string& path) {
    const off_t end = std::min(wanted.size, found.size);
    for (off_t offset = 0;;) {
      offset = std::min(skip_hole(wanted, offset), skip_hole(found, offset));
      if (offset >= end) return std::nullopt;
      const size_t size = std::min(kComparedBlock, static_cast<size_t>(end - offset));
      for (const size_t side : {kReference, kCopy}) {
        const ssize_t got = ::pread((side == kCopy ? found : wanted).fd.get(), blocks_.at(side).data(), size, offset);
        if (got == static_cast<ssize_t>(size)) continue;
        report_unreadable(side, path, got < 0 ? errno : EIO);
        return std::nullopt;
      }
      if (std::memcmp(blocks_[kReference].data(), blocks_[kCopy].data(), size) != 0)
        return offset + (std::ranges::mismatch(blocks_[kReference], blocks_[kCopy]).in2 - blocks_[kCopy].begin());
      offset += static_cast<off_t>(size);
    }
  }

  void report(const std::string& path, const std::string& sentence) {
    findings_.push_back({Severity::kError, "differs", roots_[kCopy], path, sentence, false});
  }
  void report_unreadable(size_t side, const std::string& path, int error) {
    findings_.push_back({Severity::kError, "unreadable", roots_.at(side), path,
                         "cannot be compared: " + std::generic_category().message(error), false});
  }

  const std::array<std::string, 2> roots_;
  std::array<std::string, 2> blocks_{std::string(kComparedBlock, '\0'), std::string(kComparedBlock, '\0')};
  Findings findings_;
};

}  // namespace

Findings compare_trees(const std::string& reference, const std::string& copy) {
  return TreeComparison(reference, copy).run();
}

}  // namespace voldfs::check
