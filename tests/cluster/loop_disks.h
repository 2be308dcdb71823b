#pragma once

#include <fcntl.h>
#include <fmt/format.h>
#include <gtest/gtest.h>
#include <sched.h>
#include <sys/ioctl.h>
#include <sys/mount.h>
#include <unistd.h>

#include <cstdint>
#include <string>

#include "brick/base/unique_fd.h"
#include "tests/lib/cluster.h"
#include "tests/lib/programs.h"

namespace voldfs::test {

// Gives each brick a small ext4 file system of its own, and starts it. Failures are gtest's.
class LoopDisks {
 public:
  // REQUIRES: the cluster has Options::adopt, and outlives this.
  explicit LoopDisks(Cluster& cluster) : cluster_(cluster) {
    EXPECT_EQ(::unshare(CLONE_NEWNS), 0);  // so that a killed test leaves no mount
    EXPECT_EQ(::mount(nullptr, "/", nullptr, MS_REC | MS_PRIVATE, nullptr), 0);
    for (uint16_t brick = 1; brick <= cluster.count(); ++brick)
      run(brick,
          "truncate -s 64M $d.img; mkfs.ext4 -q -m 0 -b 4096 $d.img; mount -o loop $d.img $d; rmdir $d/lost+found");
    cluster.start_all();
  }
  ~LoopDisks() {
    for (uint16_t brick = 1; brick <= cluster_.count(); ++brick) {
      cluster_.stop(brick);
      EXPECT_EQ(::umount2(cluster_.brick_path(brick).c_str(), MNT_DETACH), 0);
    }
  }
  LoopDisks(const LoopDisks&) = delete;
  LoopDisks& operator=(const LoopDisks&) = delete;

  void sync(uint16_t brick) const { run(brick, "sync -f $d"); }
  // The disk loses what was not synced, and the brick starts again.
  void cut_power(uint16_t brick) const {
    constexpr unsigned long kShutdown = _IOR('X', 125, uint32_t);  // EXT4_IOC_SHUTDOWN
    uint32_t no_log_flush = 2;
    EXPECT_EQ(::ioctl(unique_fd(::open(cluster_.brick_path(brick).c_str(), O_RDONLY | O_CLOEXEC)).get(), kShutdown,
                      &no_log_flush),
              0);
    cluster_.kill(brick);
    run(brick, "umount $d; mount -o loop $d.img $d");
    cluster_.restart(brick);
  }
  // Takes every free block, as another program would.
  void fill(uint16_t brick) const {
    run(brick,
        "for size in 1M 4k; do dd if=/dev/zero of=$d/.voldfs/filler bs=$size oflag=append,direct conv=notrunc || true; done");
  }
  void unfill(uint16_t brick) const { run(brick, "rm $d/.voldfs/filler; sync -f $d"); }

 private:
  void run(uint16_t brick, const std::string& line) const {
    const Output output = shell(fmt::format("set -e; d={}; {}", cluster_.brick_path(brick).string(), line));
    EXPECT_EQ(output.code, 0) << line << "\n" << output;
  }

  Cluster& cluster_;
};

}  // namespace voldfs::test
