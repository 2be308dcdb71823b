#include <dirent.h>
#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cstdio>
#include <cstring>
#include <filesystem>
#include <string>
#include <vector>

#include "brick/base/unique_fd.h"
#include "tests/lib/endless_rebalance.h"
#include "tests/lib/files.h"
#include "tests/lib/mount.h"
#include "tests/mount/calls.h"

// File handles (name_to_handle_at(2)), by which knfsd and others keep hold of files without opening them.
namespace voldfs::test {
namespace {

constexpr int kDeadlineMs = 20'000, kFiles = 100;

struct Handle {
  struct file_handle head;
  unsigned char bytes[MAX_HANDLE_SZ];
};

class Handles : public testing::Test {
 protected:
  Handle handle_of(const std::string& path) {
    Handle out{};
    out.head.handle_bytes = MAX_HANDLE_SZ;
    int mount = 0;
    EXPECT_EQ(::name_to_handle_at(AT_FDCWD, path.c_str(), &out.head, &mount, 0), 0) << std::strerror(errno);
    return out;
  }

  // What is in the file that the handle leads to, or why it leads nowhere.
  std::string read(Handle& handle) {
    const int fd = ::open_by_handle_at(mount_fd_, &handle.head, O_RDONLY);
    if (fd < 0) return ::strerrorname_np(errno);
    std::string content(100, 0);
    const ssize_t size = ::read(fd, content.data(), content.size());
    ::close(fd);
    return size < 0 ? ::strerrorname_np(errno) : content.substr(0, static_cast<size_t>(size));
  }

  uint64_t forgotten() const { return volume_.requests(0, "forget") + volume_.requests(0, "batch_forget"); }

  // Has the kernel forget all that is not in use, and then so many others that the mount's nodes end too.
  void forget_all() {
    constexpr int kOthers = 1'000;
    const auto drop = [&] {
      ASSERT_EQ(fails(::mount(nullptr, a_.c_str(), nullptr, MS_REMOUNT, nullptr)), 0);
      ASSERT_TRUE(wait_until(kDeadlineMs, [&] { return volume_.mount_status(0)["nodes"] == 0; }));
    };
    drop();
    if (::mkdir((a_ + "/others").c_str(), 0755) == 0)
      for (int i = 0; i < kOthers; i++) make_file(a_ + "/others/" + std::to_string(i), "");
    for (int round = 0; round < 9; round++) {  // ForgottenNodes::kMax
      for (int i = 0; i < kOthers; i++) ASSERT_EQ(::access((a_ + "/others/" + std::to_string(i)).c_str(), F_OK), 0);
      drop();
    }
  }

  // The path of a directory, as the kernel puts it together from "..", or why there is none.
  std::string path_of(Handle& handle) {
    const unique_fd fd(::open_by_handle_at(mount_fd_, &handle.head, O_RDONLY | O_DIRECTORY));
    if (!fd) return ::strerrorname_np(errno);
    return std::filesystem::read_symlink("/proc/self/fd/" + std::to_string(fd.get())).string().substr(a_.size());
  }

  Handle handle_of_new(const std::string& path) {
    std::filesystem::create_directories(std::filesystem::path(a_ + path).parent_path());
    make_file(a_ + path, path);
    return handle_of(a_ + path);
  }

  static void move(const std::string& mount, const std::string& from, const std::string& to) {
    ASSERT_EQ(fails(::rename((mount + from).c_str(), (mount + to).c_str())), 0) << from;
  }

  MountedVolume volume_;
  const std::string a_ = volume_.mount(), b_ = volume_.mount();
  const int mount_fd_ = ::open(a_.c_str(), O_RDONLY | O_DIRECTORY);
};

TEST_F(Handles, OfARemovedFile_LeadsNowhere_AlsoWhenNewFilesHaveCome) {
  std::vector<Handle> handles;
  for (int i = 0; i < kFiles; i++) {
    const std::string path = a_ + "/old" + std::to_string(i);
    make_file(path, "old");
    handles.push_back(handle_of(path));
  }
  const uint64_t before = forgotten();
  for (int i = 0; i < kFiles; i++) ASSERT_EQ(::unlink((a_ + "/old" + std::to_string(i)).c_str()), 0);
  ASSERT_TRUE(wait_until(kDeadlineMs, [&] { return forgotten() > before; }));
  for (int i = 0; i < kFiles; i++) make_file(a_ + "/new" + std::to_string(i), "new");
  for (Handle& handle : handles) EXPECT_EQ(read(handle), "ESTALE") << volume_.logs();
}

// The kernel forgets a file when it finds out that another mount has taken its name away.
TEST_F(Handles, OfAFileThatTheKernelHasForgotten_LeadsToIt) {
  std::vector<Handle> handles;
  ASSERT_EQ(::mkdir((a_ + "/dir").c_str(), 0755), 0);
  Handle directory = handle_of(a_ + "/dir");
  for (int i = 0; i < kFiles; i++) {
    const std::string path = a_ + "/dir/old" + std::to_string(i);
    make_file(path, std::to_string(i));
    handles.push_back(handle_of(path));
  }
  const uint64_t before = forgotten();
  ASSERT_EQ(::rename((b_ + "/dir").c_str(), (b_ + "/moved").c_str()), 0);
  for (int i = 0; i < kFiles; i++)
    ASSERT_EQ(
        ::rename((b_ + "/moved/old" + std::to_string(i)).c_str(), (b_ + "/moved/new" + std::to_string(i)).c_str()), 0);
  EXPECT_EQ(::access((a_ + "/dir").c_str(), F_OK), -1);
  ASSERT_TRUE(wait_until(kDeadlineMs, [&] { return forgotten() > before; }));
  for (int i = 0; i < kFiles; i++)
    EXPECT_EQ(read(handles[static_cast<size_t>(i)]), std::to_string(i)) << volume_.logs();
  const int fd = ::open_by_handle_at(mount_fd_, &directory.head, O_RDONLY | O_DIRECTORY);
  ASSERT_GE(fd, 0) << std::strerror(errno) << volume_.logs();
  EXPECT_EQ(::faccessat(fd, "new5", F_OK, 0), 0);
  struct stat above {};
  struct stat root {};
  EXPECT_EQ(::fstatat(fd, "..", &above, 0), 0);
  EXPECT_EQ(::stat(a_.c_str(), &root), 0);
  EXPECT_EQ(above.st_ino, root.st_ino);
  ::close(fd);
}

TEST_F(Handles, WhoseNodesHaveEnded_FollowRenamesOfBothMounts_AndAreStaleAfterRemovals) {
  const std::vector<std::string> kept{"/p/q/r/same", "/p/q/own", "/p/q/theirs", "/emptied/file"};
  std::vector<Handle> files;
  for (const std::string& path : kept) files.push_back(handle_of_new(path));
  Handle own = handle_of_new("/p/removed"), theirs = handle_of_new("/p/replaced");
  Handle deep = handle_of(a_ + "/p/q/r"), emptied = handle_of(a_ + "/emptied");
  move(a_, "/p/q/own", "/p/renamed");
  ASSERT_EQ(::unlink((a_ + "/p/removed").c_str()), 0);
  forget_all();
  EXPECT_GE(volume_.mount_status(0)["handles"], kept.size());

  move(b_, "/p/q/theirs", "/p/replaced");
  move(b_, "/emptied/file", "/file");
  ASSERT_EQ(::rmdir((b_ + "/emptied").c_str()), 0);
  ASSERT_EQ(::mkdir((b_ + "/new").c_str(), 0755), 0);
  move(b_, "/p/q", "/new/q2");
  for (size_t i = 0; i < kept.size(); i++) EXPECT_EQ(read(files[i]), kept[i]) << volume_.logs();
  EXPECT_EQ(path_of(deep), "/new/q2/r");
  EXPECT_EQ(read(own), "ESTALE");
  EXPECT_EQ(read(theirs), "ESTALE");
  EXPECT_EQ(path_of(emptied), "ESTALE");
  // NFS-Ganesha compares handles.
  const Handle again = handle_of(a_ + "/new/q2/r/same");
  EXPECT_EQ(std::memcmp(&again, &files[0], sizeof again), 0);
}

TEST_F(Handles, OfADirectoryThatAnotherMountHasMoved_LeadsToItsNewPlace) {
  handle_of_new("/from/dir/file");
  Handle dir = handle_of(a_ + "/from/dir");
  ASSERT_EQ(::mkdir((b_ + "/to").c_str(), 0755), 0);
  ASSERT_EQ(fails(::mount(nullptr, a_.c_str(), nullptr, MS_REMOUNT, nullptr)), 0);
  move(b_, "/from/dir", "/to/moved");
  EXPECT_EQ(path_of(dir), "/to/moved") << volume_.logs();
}

using HandlesFaultSlow = Handles;

TEST_F(HandlesFaultSlow, WhoseNodesHaveEnded_OutlastMovesAndARestart) {
  const auto name = [](int i) { return "/p/q/" + std::to_string(i); };
  std::vector<Handle> files;
  for (int i = 0; i < kFiles; i++) files.push_back(handle_of_new(name(i)));
  forget_all();
  std::filesystem::remove_all(b_ + "/others");
  for (int i = 0; i < kFiles; i += 2) move(b_, name(i), name(i) + "renamed");
  move(b_, "/p", "/p2");
  // A mover waits for a directory that is open and not read to its end.
  for (std::vector<char> page(4096); ::getdents64(mount_fd_, page.data(), page.size()) > 0;) continue;
  volume_.start_rebalance();
  ASSERT_TRUE(wait_until(6 * kDeadlineMs, [&] { return volume_.rebalance().moves() >= kFiles; }));
  volume_.stop_rebalance();
  volume_.kill_brick(0);
  volume_.start_brick(0);
  for (int i = 0; i < kFiles; i++) EXPECT_EQ(read(files[static_cast<size_t>(i)]), name(i));
}

}  // namespace
}  // namespace voldfs::test
