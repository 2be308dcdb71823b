#include "brick/base/disk/write_protection.h"

#include <gmock/gmock.h>
#include <signal.h>
#include <sys/mount.h>

#include "tests/lib/managed_volume.h"

// While a brick runs, its directory is read-only for other programs (docs/damage.md).
namespace voldfs::test {
namespace {

using testing::HasSubstr;

struct Layout {
  const char* name;
  const char* brick;  // below the disk
  const char* mkfs = "mkfs.ext4";
  const char* propagation = "private";
};
std::ostream& operator<<(std::ostream& out, const Layout& layout) { return out << layout.name; }

class WriteProtectionFault : public ManagedVolume, public testing::WithParamInterface<Layout> {
 protected:
  void SetUp() override {
    ManagedVolume::SetUp();
    sh(std::string("truncate -s 300M img && ") + GetParam().mkfs + " -q img && mkdir disk && mount -o loop img disk");
    sh(std::string("rm -rf disk/lost+found && mount --make-") + GetParam().propagation + " disk");
    run(nodes_[0], {"volume", "create", "vol", name(), "force"});
    run(nodes_[0], {"volume", "start", "vol"});
    mnt_ = mount("vol");
    sh("mkdir " + mnt_.string() + "/dir && echo precious >" + mnt_.string() + "/dir/file");
  }
  ~WriteProtectionFault() override {
    while (::umount2(disk_.c_str(), MNT_DETACH) == 0) continue;
  }

  std::string name() const { return nodes_[0].address + ":" + brick_; }
  std::string sh(const std::string& command) const {
    const Output done = shell("cd " + top_ + " && " + command);
    EXPECT_EQ(done.code, 0) << command << ": " << done.err;
    return done.out;
  }
  std::string mounts_of_disk() const { return sh("grep -c ' " + disk_ + "' /proc/self/mountinfo"); }

  void expect_protected() const {
    for (const char* mistake : {"rm -rf dir", "chown -R 1 .", "cp -a dir copy", "echo >dir/file", "mv dir/file .."}) {
      const Output refused = shell("cd " + brick_ + " && " + mistake);
      EXPECT_THAT(refused.err, HasSubstr("Read-only file system")) << mistake;
    }
    EXPECT_EQ(sh("tar -C " + brick_ + " -c dir | tar -xO"), "precious\n");
    EXPECT_EQ(mounts_of_disk(), "2\n");
  }
  void expect_serving() const {
    EXPECT_EQ(create_error(mnt_ / "dir/new"), 0);
    EXPECT_EQ(read_text(mnt_ / "dir/file"), "precious\n");
  }
  void kill_brick() const {
    const pid_t server = brick_pid(brick_);
    ASSERT_NE(server, 0);
    ::kill(server, SIGKILL);
    ASSERT_TRUE(eventually([&] { return brick_pid(brick_) != server; }));
  }

  const std::string disk_ = top_ + "/disk", brick_ = disk_ + GetParam().brick;
};

TEST_P(WriteProtectionFault, NewVolume_IsProtected_UntilItIsStopped) {
  expect_protected();
  expect_serving();
  EXPECT_THAT(run(nodes_[1], {"status"}), HasSubstr("All is well."));
  EXPECT_THAT(run(nodes_[1], {"volume", "get", "vol", "brick.write-protect"}), HasSubstr(" on"));
  EXPECT_NE(::umount(disk_.c_str()), 0);

  run(nodes_[1], {"volume", "set", "vol", "brick.write-protect", "off"});
  EXPECT_EQ(mounts_of_disk(), "1\n");
  expect_serving();
  run(nodes_[1], {"volume", "reset", "vol", "brick.write-protect"});
  expect_protected();

  unmount(mnt_);
  run(nodes_[1], {"volume", "stop", "vol"});
  EXPECT_EQ(mounts_of_disk(), "1\n");
  EXPECT_TRUE(eventually([&] { return ::umount(disk_.c_str()) == 0; }));
}

TEST_P(WriteProtectionFault, KilledBrick_StaysProtected_AndStartsAgain) {
  kill_node(nodes_[0]);
  ASSERT_NO_FATAL_FAILURE(kill_brick());
  expect_protected();
  EXPECT_EQ(run_program({"voldcheck", brick_}).code, 0);
  expect_protected();
  start_node(nodes_[0]);
  expect_serving();
  expect_protected();
}

TEST_P(WriteProtectionFault, KilledBrick_LosesItsProtection_WhenItIsStopped) {
  unmount(mnt_);
  const std::vector<std::string> unprotect{"voldbrick", "--unprotect", "--path=" + brick_};
  EXPECT_EQ(run_program(unprotect).code, 0);
  expect_protected();  // because it runs
  ASSERT_NO_FATAL_FAILURE(kill_brick());
  run(nodes_[1], {"volume", "stop", "vol"});
  EXPECT_EQ(mounts_of_disk(), "1\n");

  run(nodes_[1], {"volume", "start", "vol"});
  kill_node(nodes_[0]);
  ASSERT_NO_FATAL_FAILURE(kill_brick());
  EXPECT_EQ(run_program(unprotect).code, 0);
  EXPECT_EQ(mounts_of_disk(), "1\n");
}

TEST_P(WriteProtectionFault, KilledBrick_LosesItsProtection_WhenItIsRemoved) {
  run(nodes_[0], {"volume", "add-brick", "vol", spec(nodes_[0], "added"), "force"});
  ASSERT_NO_FATAL_FAILURE(kill_brick());
  run(nodes_[0], {"volume", "remove-brick", "vol", name(), "force"});
  unmount(mnt_);
  EXPECT_TRUE(eventually([&] { return mounts_of_disk() == "1\n"; }));
}

// The brick finds the parent of such a directory by "..", which leads onto the protection.
TEST_P(WriteProtectionFault, DirectoriesAtTheTop_AreMovedAndRemoved) {
  run(nodes_[0], {"volume", "add-brick", "vol", spec(nodes_[1], "added"), "force"});
  sh("cd " + mnt_.string() + " && for i in $(seq 20); do mkdir -p a$i/b && touch a$i/f a$i/b/f && mv a$i/b b$i && " +
     "mv a$i b$i/a && rm -r b$i || exit; done");
  EXPECT_EQ(sh("ls " + mnt_.string()), "dir\n");
  unmount(mnt_);
  run(nodes_[0], {"volume", "stop", "vol"});
  EXPECT_EQ(run_program({"voldcheck", brick_, nodes_[1].brick("added")}).code, 0);
  take_brick_away(nodes_[1].brick("added"), top_ + "/checked");
}

TEST_P(WriteProtectionFault, UnmountedByHand_IsTold) {
  ASSERT_TRUE(lift_write_protection(brick_));
  EXPECT_THAT(ctl(nodes_[1], {"volume", "status", "vol"}).out, HasSubstr("read-only mount was unmounted"));
  expect_serving();
}

INSTANTIATE_TEST_SUITE_P(Disks, WriteProtectionFault,
                         testing::Values(Layout{"Ext4", "/brick"}, Layout{"RootOfDisk", ""},
                                         Layout{"SharedXfs", "/brick", "mkfs.xfs", "shared"}),
                         testing::PrintToStringParamName());

}  // namespace
}  // namespace voldfs::test
