#include <fcntl.h>
#include <gmock/gmock.h>
#include <sys/ioctl.h>
#include <sys/mount.h>

#include <cstdint>
#include <string>

#include "brick/base/unique_fd.h"
#include "mgmt/net/http.h"
#include "tests/mount/managed/mgmt_words.h"

// A brick's disk that takes no more writes shows in status, doctor, events and metrics.
namespace voldfs::test {
namespace {

class DiskHealthFault : public MgmtWords {
 protected:
  ~DiskHealthFault() override { ::umount2(disk_.c_str(), MNT_DETACH); }

  static std::string sh(const std::string& command) {
    const Output done = shell(command);
    EXPECT_EQ(done.code, 0) << command << ": " << done.err;
    return done.out;
  }
  void serve_from(const std::string& mkfs) {
    ASSERT_NO_FATAL_FAILURE(add_nodes(1));
    sh("cd " + top_ + " && truncate -s 300M img && " + mkfs + " -q img && mkdir disk && mount -o loop img disk");
    run(nodes_[0], {"volume", "create", "vol", nodes_[0].address + ":" + brick_});
    run(nodes_[0], {"volume", "start", "vol"});
    ASSERT_THAT(status(), testing::HasSubstr(R"("disk":"ok")"));
    ASSERT_THAT(metrics(), testing::ContainsRegex("voldfs_brick_disk_failed[{][^}]*[}] 0"));
  }
  void shut_down() const {
    constexpr unsigned long kShutDown = _IOR('X', 125, uint32_t);  // of ext4 and XFS
    const unique_fd root(::open(disk_.c_str(), O_RDONLY | O_CLOEXEC));
    uint32_t flush_log = 1;
    ASSERT_EQ(::ioctl(root.get(), kShutDown, &flush_log), 0);
  }

  std::string status() const { return ctl(nodes_[0], {"volume", "status", "vol", "--json"}).json().dump(); }
  std::string metrics() const {
    const auto reply =
        mgmt::http_call({nodes_[0].dir + "/run/voldmgmt.socket", "", 0, nullptr}, "GET", "/metrics", "", 20'000);
    return reply ? reply->body : "";
  }
  bool has_event(const std::string& type) const {
    return eventually([&] { return has(run(nodes_[0], {"events"}), type); });
  }
  void expect_told(const std::string& state, const std::string& words, const std::string& gauge) {
    using testing::HasSubstr;
    EXPECT_THAT(status(), HasSubstr(R"("disk":")" + state + '"'));
    EXPECT_THAT(ctl(nodes_[0], {"volume", "status", "vol"}).out, HasSubstr(words));
    const Output doctor = ctl(nodes_[0], {"doctor", "--conf-dir=" + nodes_[0].conf()});
    EXPECT_NE(doctor.code, 0);
    EXPECT_THAT(doctor.out, HasSubstr(words));
    EXPECT_THAT(metrics(), testing::ContainsRegex(gauge + "[{][^}]*[}] 1"));
    EXPECT_TRUE(has_event("brick.disk-failed"));
  }

  const std::string disk_ = top_ + "/disk", brick_ = disk_ + "/brick";
};

TEST_F(DiskHealthFault, ReadOnlyAfterAnError_IsTold_AndItsRepair) {
  ASSERT_NO_FATAL_FAILURE(serve_from("mkfs.ext4 -e remount-ro"));
  const pid_t server = brick_pid(brick_);
  sh("echo test >/sys/fs/ext4/$(basename $(findmnt -no SOURCE " + disk_ + "))/trigger_fs_error");
  expect_told("read-only", "its file system is read-only", "voldfs_brick_disk_read_only");

  ::kill(server, SIGKILL);
  ASSERT_TRUE(eventually([&] { return brick_pid(brick_) == 0; }));
  EXPECT_TRUE(eventually([&] { return has(metrics(), "\nvoldfs_mgmt_bricks_disk_faulty 1"); }));
  ASSERT_TRUE(eventually([&] { return ::umount(disk_.c_str()) == 0; }));
  sh("cd " + top_ + " && { e2fsck -fy img; mount -o loop img disk; }");
  EXPECT_TRUE(has_event("brick.disk-ok"));
  EXPECT_TRUE(eventually([&] { return has(status(), R"("disk":"ok")"); }));
}

TEST_F(DiskHealthFault, Ext4IsShutDown_IsTold) {
  ASSERT_NO_FATAL_FAILURE(serve_from("mkfs.ext4"));
  shut_down();
  expect_told("failed", "its file system has shut down", "voldfs_brick_disk_failed");
}

TEST_F(DiskHealthFault, XfsIsShutDown_IsTold) {
  ASSERT_NO_FATAL_FAILURE(serve_from("mkfs.xfs"));
  shut_down();
  expect_told("failed", "its file system has shut down", "voldfs_brick_disk_failed");
}

}  // namespace
}  // namespace voldfs::test
