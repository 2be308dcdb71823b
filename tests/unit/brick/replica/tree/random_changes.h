#pragma once

#include <fcntl.h>
#include <linux/capability.h>
#include <linux/fs.h>
#include <linux/posix_acl.h>
#include <linux/posix_acl_xattr.h>
#include <sys/ioctl.h>
#include <sys/uio.h>

#include <array>
#include <random>
#include <string>
#include <vector>

#include "brick/replica/tree/inode_state.h"
#include "brick/store/disk/calls/credentials.h"
#include "brick/store/disk/calls/disk.h"

namespace voldfs::replica {

inline constexpr std::array<uint32_t, 5> kTestCapability{VFS_CAP_REVISION_2, 1U << CAP_NET_RAW};

// Makes random calls of every kind as random users. There are few names, so many calls collide or fail.
class RandomChanges {
 public:
  RandomChanges(store::Disk& disk, int root, uint64_t seed) : disk_(disk), root_(root), random_(seed) {}

  void run(int calls) {
    const store::RootScope root;
    for (int i = 0; i < calls; ++i) {
      const store::CallerScope caller(store::Credentials{owner(), owner(), one_of({0U, 022U, 077U})});
      switch (below(5)) {
        case 0: create(); break;
        case 1: change_name(); break;
        case 2: change_attributes(open_entry(root_, path().c_str()).value_or(unique_fd()).get()); break;
        case 3: change_attributes(file().get()); break;
        default: change_data(file().get());
      }
    }
  }

 private:
  uint32_t below(size_t limit) { return static_cast<uint32_t>(random_() % limit); }
  template <class T>
  T one_of(std::initializer_list<T> choices) {
    return choices.begin()[below(choices.size())];
  }
  uint32_t owner() { return one_of({0U, 1001U, 1002U}); }
  mode_t mode() { return below(010000); }
  uint32_t size() { return below(below(12) == 0 ? 700'000 : 9'000); }
  unique_fd& file() { return files_[below(files_.size())]; }

  std::vector<std::byte> bytes(size_t size) {
    std::vector<std::byte> data(size, static_cast<std::byte>(random_()));
    for (size_t at = 0; at < size; at += 509) data[at] = static_cast<std::byte>(random_());
    return data;
  }

  std::string path() {
    std::string text;
    for (int depth = one_of({0, 0, 1, 1, 2}); depth > 0; --depth) text += one_of({"a/", "b/"});
    return text + one_of({"a", "b", "c", "d", "e"});
  }

  // Files stay open, so some are changed after they have lost their names.
  void create() {
    const std::string name = path();
    const int flags = O_RDWR | O_CREAT | O_CLOEXEC | one_of({0, O_EXCL, O_TRUNC, O_APPEND});
    unique_fd fd;
    switch (below(8)) {
      case 0: std::ignore = disk_.symlinkat("nowhere", root_, name.c_str()); break;
      case 1: std::ignore = disk_.mknodat(root_, name.c_str(), S_IFSOCK | mode(), 0); break;
      case 2:
      case 3: std::ignore = disk_.mkdirat(root_, name.c_str(), mode()); break;
      case 4:
        fd.reset(disk_.openat(root_, one_of({".", "a"}), O_TMPFILE | O_RDWR | O_CLOEXEC, mode()));
        change_attributes(fd.get());
        if (disk_.linkat(fd.get(), "", root_, name.c_str(), AT_EMPTY_PATH) != 0) return;
        break;
      default: fd.reset(disk_.openat(root_, name.c_str(), flags, mode()));
    }
    if (fd) file() = std::move(fd);
  }

  void change_name() {
    const std::string from = path(), to = path();
    switch (below(5)) {
      case 0: std::ignore = disk_.linkat(root_, from.c_str(), root_, to.c_str(), 0); break;
      case 1:
      case 2: std::ignore = disk_.unlinkat(root_, from.c_str(), one_of({0, 0, AT_REMOVEDIR})); break;
      default:
        std::ignore =
            disk_.renameat2(root_, from.c_str(), root_, to.c_str(), one_of({0, RENAME_NOREPLACE, RENAME_EXCHANGE}));
    }
  }

  void set_acl(int fd, const char* name) {
    const auto entry = [&](uint16_t tag) { return posix_acl_xattr_entry{tag, static_cast<uint16_t>(below(8)), 1003}; };
    const struct {
      uint32_t version;
      std::array<posix_acl_xattr_entry, 5> entries;
    } acl{POSIX_ACL_XATTR_VERSION,
          {entry(ACL_USER_OBJ), entry(ACL_USER), entry(ACL_GROUP_OBJ), entry(ACL_MASK), entry(ACL_OTHER)}};
    std::ignore = disk_.setxattrat(fd, "", name, std::as_bytes(std::span(&acl, 1)), 0);
  }

  void change_attributes(int fd) {
    const char* const acl = one_of({"system.posix_acl_access", "system.posix_acl_default"});
    const char* const name = one_of({"user.a", "trusted.b"});
    const std::array<timespec, 2> times{
        {{below(1000), one_of({UTIME_OMIT, 7L})}, {below(1000), one_of({UTIME_NOW, 9L})}}};
    switch (below(10)) {
      case 0: std::ignore = disk_.fchown(fd, one_of({owner(), UINT32_MAX}), one_of({owner(), UINT32_MAX})); break;
      case 1: std::ignore = disk_.fchmod(fd, mode()); break;
      case 2: std::ignore = disk_.futimens(fd, below(3) == 0 ? nullptr : times.data()); break;
      case 3: std::ignore = disk_.setxattrat(fd, "", name, bytes(below(200)), static_cast<int>(below(3))); break;
      case 4:
        std::ignore = disk_.setxattrat(fd, "", "security.capability", std::as_bytes(std::span(kTestCapability)), 0);
        break;
      case 5: std::ignore = disk_.removexattrat(fd, "", one_of({name, acl})); break;
      case 6: set_acl(fd, acl); break;
      case 7: set_flag(fd, one_of({FS_APPEND_FL, FS_IMMUTABLE_FL, FS_NODUMP_FL, FS_NOATIME_FL})); break;
      default: set_flag(fd, 0);
    }
  }

  void set_flag(int fd, int flag) {
    int flags = 0;
    if (::ioctl(fd, FS_IOC_GETFLAGS, &flags) == 0) std::ignore = disk_.set_flags(fd, (flags & FS_EXTENT_FL) | flag);
  }

  void change_data(int fd) {
    constexpr int kPunch = FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE;
    off_t offset = size(), source_offset = size();
    switch (below(8)) {
      case 0: std::ignore = disk_.ftruncate(fd, offset); break;
      case 1: std::ignore = disk_.truncate(fd, offset); break;
      case 2:
        std::ignore =
            disk_.fallocate(fd, one_of({0, FALLOC_FL_KEEP_SIZE, FALLOC_FL_ZERO_RANGE, kPunch}), offset, size());
        break;
      case 3: std::ignore = disk_.copy_file_range(file().get(), &source_offset, fd, &offset, size()); break;
      default: std::ignore = disk_.pwrite(fd, bytes(size()), offset, one_of({0, 0, static_cast<int>(RWF_APPEND)}));
    }
  }

  store::Disk& disk_;
  const int root_;
  std::mt19937_64 random_;
  std::array<unique_fd, 3> files_;
};

}  // namespace voldfs::replica
