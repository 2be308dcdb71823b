#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>
#include <string>

#include "tests/lib/failing_call.h"
#include "tests/lib/mount.h"
#include "tests/lib/programs.h"

// Real bricks, mounts and tools under a seccomp filter that is older than the kernel.
namespace voldfs::test {
namespace {

constexpr uint32_t kLastFilteredCall = 470;

void with_calls_failing_from(FailingCall first, const std::function<void()>& body) {
  if (first.call > kLastFilteredCall) return body();
  with_failing_call(first, [&] { with_calls_failing_from({first.call + 1, first.error}, body); });
}

void use_filtered_volume() {
  MountedVolume volume(2);
  const std::filesystem::path writer = volume.mount(), reader = volume.mount("transport=tcp");
  std::filesystem::create_directory(writer / "dir");
  for (int i = 0; i < 8; ++i) {
    const std::string name = std::to_string(i);
    std::ofstream(writer / name) << name;
    std::filesystem::rename(writer / name, writer / "dir" / name);
    std::filesystem::create_symlink("dir/" + name, writer / name);
    EXPECT_EQ(read_text(reader / name), name);
  }
  volume.unmount(0);
  volume.unmount(1);
  EXPECT_EQ(volume.check_bricks(), 0);
}

// libc starts no thread if clone3 fails with EPERM.
TEST(OldSeccompFilter, EpermAfterClone3_TheVolumeWorks) {
  with_calls_failing_from({SYS_clone3 + 1, EPERM}, use_filtered_volume);
}

TEST(OldSeccompFilter, EnosysSinceLinux5_TheVolumeWorks) {
  with_calls_failing_from({SYS_pidfd_send_signal, ENOSYS}, use_filtered_volume);
}

}  // namespace
}  // namespace voldfs::test
