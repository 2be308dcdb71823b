#include <fmt/format.h>
#include <gtest/gtest.h>
#include <sys/stat.h>

#include <chrono>

#include "tests/lib/eventually.h"
#include "tests/lib/files.h"
#include "tests/lib/mount.h"
#include "tests/lib/programs.h"
#include "tests/lib/replica_processes.h"
#include "tests/lib/seed.h"

namespace voldfs::test {
namespace {

// Prints the time and the memory of a sweep. VOLDFS_FILES is the size of the tree.
TEST(ReplicaSweepScaleSlow, ManyFiles_NeedNoMoreMemory) {
  constexpr uint64_t kFilesInDirectory = 1'000, kPeakKibMax = 48 << 10;
  constexpr std::chrono::minutes kPatience{20};
  const uint64_t files = environment("VOLDFS_FILES", 100'000);
  MountedVolume volume({.bricks = 1, .disk_mib = {32'768}, .replicas = Replicas::kTwo});
  ReplicaProcesses& set = volume.replicas(0);
  const auto is_swept = [&] {
    std::this_thread::sleep_for(std::chrono::milliseconds(50));  // a status costs the primary some work
    const nlohmann::json status = set.status(0);
    return status.value("settled", false) && status.value("swept", false);
  };
  const auto remount = [&](size_t replica, bool is_new) {
    ASSERT_EQ(shell("umount " + set.path(replica).string()).code, 0);
    volume.mount_disk(set.path(replica), is_new);
  };
  // A full heal gives the files their keys much faster than a mount would make them.
  volume.stop_brick(0);
  for (uint64_t i = 0; i < files; ++i) {
    const std::filesystem::path dir = set.path(0) / "tree" / std::to_string(i / kFilesInDirectory);
    if (i % kFilesInDirectory == 0) std::filesystem::create_directories(dir);
    ASSERT_EQ(fails(::mknod((dir / std::to_string(i)).c_str(), S_IFREG | 0644, 0)), 0);
  }
  remount(1, true);
  set.start_all();
  ASSERT_TRUE(eventually(is_swept, kPatience));
  volume.stop_brick(0);
  remount(0, false), remount(1, false);

  const auto began = std::chrono::steady_clock::now();
  set.start_all();
  ASSERT_TRUE(eventually(is_swept, kPatience));
  fmt::print("{} files swept in {} ms\n", files,
             (std::chrono::steady_clock::now() - began) / std::chrono::milliseconds(1));
  for (size_t i = 0; i < set.size(); ++i) {
    const std::string status = read_text(fmt::format("/proc/{}/status", set.process(i).pid()));
    const uint64_t peak_kib = std::stoull(status.substr(status.find("VmHWM:") + sizeof "VmHWM"));
    fmt::print("replica {} has needed {} KiB at most\n", i, peak_kib);
    EXPECT_LT(peak_kib, kPeakKibMax);
  }

  const std::filesystem::path mount = volume.mount();
  const auto count_creates = [&] {
    int count = 0;
    for (const auto end = std::chrono::steady_clock::now() + std::chrono::seconds(3);
         std::chrono::steady_clock::now() < end; ++count)
      EXPECT_TRUE(write_file(mount / "busy", 1) == 0 && std::filesystem::remove(mount / "busy"));
    return count;
  };
  const int alone = count_creates();
  set.stop(1);
  volume.start_brick(0);
  fmt::print("a client makes {} files in 3 s beside a sweep, and {} without\n", count_creates(), alone);
  // voldcheck would list each file, because none has an id.
  volume.stop_brick(0);
  for (size_t i = 0; i < set.size(); ++i)
    std::filesystem::rename(set.path(i) / "tree", set.path(i) / ".voldfs/replica/tree");
  std::filesystem::last_write_time(set.path(1), std::filesystem::last_write_time(set.path(0)));
}

}  // namespace

}  // namespace voldfs::test
