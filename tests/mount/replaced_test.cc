#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cstdio>
#include <cstring>
#include <memory>
#include <string>
#include <vector>

#include "tests/lib/mount.h"
#include "tests/mount/calls.h"
#include "tests/mount/shrunk.h"

// A name that leads to another file all the time can be used all the time, as on a local file system.
namespace voldfs::test {
namespace {

constexpr int kReplaceWaitMs = 170'000, kTimes = 2'000, kUsers = 3;

class Replaced : public testing::TestWithParam<const char*> {
 protected:
  // Runs all of them at once, each in a process of its own; they return 0 or the errno that should not have been.
  void run_all(const std::vector<std::function<int()>>& parts) {
    std::vector<std::unique_ptr<Child>> running;
    for (const auto& part : parts) running.push_back(std::make_unique<Child>(part));
    for (const auto& each : running) {
      const int error = each->wait(kReplaceWaitMs);
      EXPECT_EQ(error, 0) << std::strerror(error) << volume_.logs();
    }
  }

  MountedVolume volume_;
  const std::string mount_ = volume_.mount(GetParam()), name_ = mount_ + "/f";
};
INSTANTIATE_TEST_SUITE_P(All, Replaced, testing::Values("", "transport=tcp"),
                         [](const auto& info) { return std::string(*info.param ? "Tcp" : "Local"); });

TEST_P(Replaced, ByRename_OpensAndChanges_NeverFail) {
  make_file(name_);
  std::vector<std::function<int()>> parts{[this] {
    for (int i = 0; i < shrunk(kTimes); i++) {
      make_file(mount_ + "/new");
      if (::rename((mount_ + "/new").c_str(), name_.c_str()) != 0) return errno;
    }
    return 0;
  }};
  for (int user = 0; user < kUsers; user++)
    parts.push_back([this] {
      for (int i = 0; i < shrunk(kTimes); i++) {
        const int fd = ::open(name_.c_str(), i % 2 ? O_RDWR : O_RDONLY);
        if (fd < 0 || ::close(fd) != 0 || ::chmod(name_.c_str(), 0644) != 0 || ::truncate(name_.c_str(), 5) != 0)
          return errno;
      }
      return 0;
    });
  run_all(parts);
}

// As SQLite's processes do with the log beside a database.
TEST_P(Replaced, RemovedAndMadeAgain_OpensToCreate_NeverFail) {
  std::vector<std::function<int()>> parts;
  for (int user = 0; user < kUsers; user++)
    parts.push_back([this] {
      for (int i = 0; i < shrunk(kTimes); i++) {
        const int fd = ::open(name_.c_str(), O_RDWR | O_CREAT, 0644);
        if (fd < 0 || ::close(fd) != 0 || (::unlink(name_.c_str()) != 0 && errno != ENOENT)) return errno;
      }
      return 0;
    });
  run_all(parts);
}

}  // namespace
}  // namespace voldfs::test
