#pragma once

#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <string>

#include "tests/lib/machine.h"
#include "tests/lib/mount.h"

namespace voldfs::test {

// A mount on the brick's host, whose kernel reads and writes files past the daemon and the brick, beside a mount that
// could be on another host.
class Passthrough : public testing::Test {
 protected:
  void SetUp() override {
    if (!kernel_has_passthrough()) GTEST_SKIP() << "no FUSE passthrough in this kernel";
    ASSERT_TRUE(volume_.mount_status(0)["passthrough"]["on"].get<bool>());
  }
  uint64_t data_requests(size_t mount = 0) const {
    return volume_.requests(mount, "read") + volume_.requests(mount, "write");
  }
  uint64_t descriptors(const char* what) const { return volume_.brick_status(0)["descriptors"][what].get<uint64_t>(); }
  uint64_t asked(const char* operation) const {  // of the brick
    const auto operations = volume_.brick_status(0)["operations"];
    return operations.contains(operation) ? operations[operation]["count"].get<uint64_t>() : 0;
  }
  bool nothing_is_pinned() const { return descriptors("pinned") == 0; }
  std::string a(const std::string& name) const { return a_ + "/" + name; }
  std::string b(const std::string& name) const { return b_ + "/" + name; }

  MountedVolume volume_{1};
  const std::string a_ = volume_.mount(), b_ = volume_.mount("transport=tcp");
};

inline off_t size_of(const std::string& path) {
  struct stat found {};
  return ::stat(path.c_str(), &found) == 0 ? found.st_size : -errno;
}

inline int make(const std::string& path, const std::string& text, int flags = O_RDWR) {
  const int fd = ::open(path.c_str(), flags | O_CREAT | O_CLOEXEC, 0666);  // or a brick that is started keeps it open
  if (fd >= 0 && !text.empty()) {
    EXPECT_EQ(::pwrite(fd, text.data(), text.size(), 0), static_cast<ssize_t>(text.size()));
  }
  return fd;
}

}  // namespace voldfs::test
