#include "tests/lib/fuse_transport.h"

#include <gtest/gtest.h>
#include <sys/xattr.h>

#include <cerrno>
#include <cstdlib>
#include <fstream>
#include <nlohmann/json.hpp>
#include <system_error>

#include "tests/lib/machine.h"

namespace voldfs::test {
namespace {

std::string options_from_environment() {
  // NOLINTNEXTLINE(concurrency-mt-unsafe): no test changes the environment while another thread mounts.
  const char* const given = ::getenv("VOLDFS_TEST_MOUNT_OPTIONS");
  return given != nullptr ? given : "";
}

bool run_wants_io_uring() { return options_from_environment().find("io-uring=on") != std::string::npos; }

bool io_uring_is_switched_on() {
  std::string setting;
  std::ifstream("/sys/module/fuse/parameters/enable_uring") >> setting;
  return setting == "Y";
}

// GoogleTest does not run the body of a test that a listener has skipped.
class SkipWithoutIoUring final : public testing::EmptyTestEventListener {
  void OnTestStart(const testing::TestInfo& /*test*/) override {
    if (run_wants_io_uring() && !kernel_has_fuse_over_io_uring())
      GTEST_SKIP() << "the kernel lacks FUSE over io_uring, or it is switched off";
  }
};

[[maybe_unused]] const bool kSkipIsRegistered = [] {
  testing::UnitTest::GetInstance()->listeners().Append(new SkipWithoutIoUring);  // GoogleTest deletes it
  return true;
}();

}  // namespace

std::string common_mount_options() {
  std::string given = options_from_environment();
  // Where the kernel has its default, the mount keeps its default too. Another run may have turned the switch on.
  if (run_wants_io_uring() || !io_uring_is_switched_on()) return given;
  return given.empty() ? "io-uring=off" : given + ",io-uring=off";
}

bool must_use_io_uring(const std::string& own_options) {
  return run_wants_io_uring() && own_options.find("io-uring=off") == std::string::npos && thread_can_use_fuse_rings();
}

void expect_fuse_transport(const std::filesystem::path& mount, const std::string& own_options) {
  // The constructor of a fixture may mount even if its test is skipped.
  if (testing::Test::IsSkipped() || !must_use_io_uring(own_options)) return;
  constexpr size_t kStatusBytesMax = size_t{64} << 10U;
  std::string status(kStatusBytesMax, 0);
  const ssize_t size = ::getxattr(mount.c_str(), "trusted.voldfs.status", status.data(), status.size());
  ASSERT_GE(size, 0) << "no status of " << mount << ": " << std::generic_category().message(errno);
  status.resize(static_cast<size_t>(size));
  EXPECT_TRUE(nlohmann::json::parse(status).at("over_io_uring").get<bool>()) << mount << " uses /dev/fuse";
}

}  // namespace voldfs::test
