#include <gmock/gmock.h>

#include <filesystem>
#include <fstream>
#include <string>

#include "tests/lib/failing_call.h"
#include "tests/lib/mount.h"
#include "tests/lib/programs.h"

// Real bricks, mounts and tools where the kernel refuses io_uring.
namespace voldfs::test {
namespace {

constexpr size_t kBricksWithoutRings = 2;

size_t count_fallback_lines(const MountedVolume& volume) {
  const std::string logs = volume.logs();
  size_t count = 0;
  for (size_t at = 0; (at = logs.find("io_uring_unavailable", at)) != std::string::npos; ++at) ++count;
  return count;
}

void expect_shared_files(const std::filesystem::path& writer, const std::filesystem::path& reader) {
  for (const size_t size : {size_t{1}, size_t{8} << 10, (size_t{3} << 20) + 1}) {
    std::string content(size, 0);
    for (size_t i = 0; i < size; ++i) content[i] = static_cast<char>((i + size) % 251);
    std::ofstream(writer / "file") << content;
    EXPECT_TRUE(read_text(reader / "file") == content) << size;
  }
}

struct NamedRefusal {
  const char* name;
  FailingCall refusal;
};

using NoIoUring = testing::TestWithParam<NamedRefusal>;
INSTANTIATE_TEST_SUITE_P(Refusals, NoIoUring,
                         testing::Values(NamedRefusal{"DockerOrSysctl", {SYS_io_uring_setup, EPERM}},
                                         NamedRefusal{"NotBuiltIn", {SYS_io_uring_setup, ENOSYS}},
                                         NamedRefusal{"OldKernel", {SYS_io_uring_setup, EINVAL}},
                                         NamedRefusal{"EnterAlone", {SYS_io_uring_enter, EPERM}}),
                         [](const auto& info) { return info.param.name; });

TEST_P(NoIoUring, BricksMountsAndTools_Work_AndEachBrickLogsItOnce) {
  with_failing_call(GetParam().refusal, [] {
    MountedVolume volume(kBricksWithoutRings);
    const auto local = volume.mount(), remote = volume.mount("transport=tcp");
    EXPECT_FALSE(volume.mount_status(0)["over_io_uring"].get<bool>());
    expect_shared_files(local, remote);
    for (size_t brick = 0; brick < kBricksWithoutRings; ++brick) volume.cut_connections(brick);
    expect_shared_files(remote, local);
    // This command asks the running bricks for the volume's root before it looks at the directory.
    const auto spare = volume.directory() / "spare";
    std::filesystem::create_directory(spare);
    const auto map = nlohmann::json::parse(read_text(volume.map_file()));
    const Output made = run_program({"voldctl", "brick", "init", "--json", "--path", spare, "--map", volume.map_file(),
                                     "--brick", map.at("bricks").at(1).at("id")});
    ASSERT_EQ(made.code, 0) << made;
    EXPECT_EQ(made.json().at("lost"), true) << made;
    volume.unmount(0);
    volume.unmount(1);
    EXPECT_EQ(count_fallback_lines(volume), kBricksWithoutRings) << volume.logs();
    EXPECT_EQ(volume.brick(0).terminate(20'000), 0);
    EXPECT_EQ(volume.check_bricks(), 0);
  });
}

TEST(WithIoUring, Bricks_LogNoFallback) {
  MountedVolume volume;
  expect_shared_files(volume.mount(), volume.mount("transport=tcp"));
  EXPECT_EQ(count_fallback_lines(volume), 0u) << volume.logs();
}

}  // namespace
}  // namespace voldfs::test
