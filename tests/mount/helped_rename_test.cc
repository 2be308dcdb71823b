#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/stat.h>

#include <cstdio>
#include <fstream>
#include <iterator>
#include <string>
#include <utility>

#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/mount.h"

// A mount that meets another client's rename half done completes it. To the bricks that is the mount's own change,
// which they do not recall; to its kernel it is none.
namespace voldfs::test {
namespace {

// A client in the test's own process, which can be stopped between two requests.
std::unique_ptr<dht::Volume> connect_to(const MountedVolume& volume) {
  std::ifstream text(volume.map_file());
  const auto map = dht::VolumeMap::parse(std::string(std::istreambuf_iterator<char>(text), {}));
  const auto secret = dht::read_secret(volume.map_file().string() + ".secret");
  return dht::Volume::open(map.value(), secret.value(), {}, 20'000).value();
}

std::string name_at(dht::Volume& volume, uint16_t brick) {
  for (int i = 0;; ++i)
    if (std::string name = std::to_string(i); volume.components().topology.hashed(volume.root(), name) == brick)
      return name;
}

auto mtime_of(const std::string& path, int flags = 0) {
  struct statx is {};
  EXPECT_EQ(::statx(AT_FDCWD, path.c_str(), flags, STATX_BASIC_STATS, &is), 0);
  return std::pair(is.stx_mtime.tv_sec, is.stx_mtime.tv_nsec);
}

TEST(HelpedRename, InACallThatIsRefused_DirectoryShowsTheChange) {
  MountedVolume volume;
  const std::string root = volume.mount().string() + "/";
  const auto driver = connect_to(volume);
  const std::string one = name_at(*driver, 1), other = name_at(*driver, 2);
  for (const std::string& name : {one, other}) {
    ASSERT_EQ(::mkdir((root + name).c_str(), 0755), 0);
    ASSERT_EQ(write_file(root + name + "/file", 1), 0);
  }
  int commits = 0;  // one for each name
  driver->components().rpc.before_request = [&](uint16_t, wire::Request request) -> Result<void> {
    if (static_cast<wire::Op>(request.header().op) != wire::Op::kTxnCommit || ++commits != 2) return {};
    mtime_of(root);
    EXPECT_EQ(fails(::rename((root + one).c_str(), (root + other).c_str())), ENOTEMPTY);
    return {};
  };
  ASSERT_EQ(code(driver->rename(driver->root(), one, driver->root(), other, RENAME_EXCHANGE, kRoot)), 0);
  driver->components().rpc.before_request = nullptr;
  ASSERT_EQ(commits, 2);
  const auto kept = mtime_of(root);
  EXPECT_EQ(kept, mtime_of(root, AT_STATX_FORCE_SYNC));
}

}  // namespace
}  // namespace voldfs::test
