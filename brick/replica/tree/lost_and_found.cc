#include "brick/replica/tree/lost_and_found.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/stat.h>

#include <string>
#include <utility>

namespace voldfs::replica {
namespace {

// e2fsck names an inode "#NUMBER", and xfs_repair "NUMBER".
Result<bool> is_gathered_below(int root, const std::string& dir, const struct stat& inode) {
  for (const char* const prefix : {"#", ""}) {
    struct stat found {};
    const std::string path = fmt::format("{}/lost+found/{}{}", dir, prefix, inode.st_ino);
    if (::fstatat(root, path.c_str(), &found, AT_SYMLINK_NOFOLLOW) != 0 && errno != ENOENT && errno != ENOTDIR)
      return fail_errno();
    if (found.st_dev == inode.st_dev && found.st_ino == inode.st_ino) return true;
  }
  return false;
}

}  // namespace

Result<bool> is_in_lost_and_found(const Tree& tree, const InodeKey& key) {
  const auto fd = tree.open_inode(key, O_PATH);
  if (!fd && fd.error().code == ESTALE) return false;
  if (!fd) return fail(fd.error());
  struct stat inode {};
  if (::fstat(fd->get(), &inode) != 0) return fail_errno();
  ino_t below = 0;
  for (std::string dir = ".";; dir += "/..") {
    struct stat status {};
    if (::fstatat(tree.root(), dir.c_str(), &status, 0) != 0) return fail_errno();
    if (status.st_dev != inode.st_dev || std::exchange(below, status.st_ino) == status.st_ino) return false;
    if (auto is_there = is_gathered_below(tree.root(), dir, inode); !is_there || *is_there) return is_there;
  }
}

}  // namespace voldfs::replica
