#include "mgmt/host/brick_path.h"

#include <gmock/gmock.h>
#include <linux/capability.h>
#include <sched.h>
#include <sys/mount.h>

#include "dht/map/volume_map.h"
#include "tests/lib/failing_call.h"
#include "tests/lib/loopback.h"
#include "tests/lib/mgmt_nodes.h"

// Which directories may become bricks, and on which ports they are served.

namespace voldfs {
namespace {

using namespace test;
using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;

class BrickPathTest : public MgmtNodes {
 protected:
  ~BrickPathTest() override {
    for (const std::string& disk : disks_) ::umount2(disk.c_str(), MNT_DETACH);
  }

  std::string disk(const std::string& name, const std::string& options = "size=4m") {
    disks_.push_back(top_ + "/" + name);
    fs::create_directories(disks_.back());
    EXPECT_EQ(::mount("tmpfs", disks_.back().c_str(), "tmpfs", 0, options.c_str()), 0);
    return disks_.back();
  }

 private:
  std::vector<std::string> disks_;
};

std::vector<std::string> refusals(const std::vector<std::string>& paths, bool force = false) {
  return mgmt::check_brick_paths(paths, force);
}

TEST_F(BrickPathTest, Refused_EachWithItsReason) {
  const std::string data = disk("data");
  EXPECT_THAT(refusals({data + "/new"}), IsEmpty());
  fs::create_directories(data + "/empty");
  EXPECT_THAT(refusals({data + "/empty"}), IsEmpty());
  EXPECT_FALSE(fs::exists(data + "/new")) << "it only looks";

  // What `force` does not allow either.
  std::ofstream(data + "/file") << "";
  fs::create_directories(data + "/brick/.voldfs");
  fs::create_directories(data + "/brick/below");
  fs::create_directories(data + "/gluster/.glusterfs");
  const std::string read_only = disk("read-only"), full = disk("full");
  ASSERT_EQ(::mount(nullptr, read_only.c_str(), nullptr, MS_REMOUNT | MS_RDONLY, nullptr), 0);
  {
    std::ofstream file(full + "/file");
    while (file << std::string(65536, 'x') << std::flush) {
    }
  }
  const std::pair<std::string, std::string> never[] = {
      {data + "/missing/brick", "its parent directory, " + data + "/missing, does not exist. Create it, or mount"},
      {data + "/file/brick", data + "/file is not a directory."},
      {data + "/file", "it is not a directory."},
      {data + "/brick",
       "it is already part of a volume (it contains .voldfs). To recover a deleted volume with its "
       "files, run voldctl backup FILE --from-bricks " +
           data + "/brick, and then voldctl restore FILE."},
      {data + "/gluster",
       "it is a GlusterFS brick. After you have permanently stopped its GlusterFS volume, run: voldctl brick clean-gl"},
      {data + "/brick/below", "it is located inside the brick " + data + "/brick."},
      {data + "/brick/new", "it is located inside the brick " + data + "/brick."},
      {read_only + "/brick", "its file system is read-only."},
      {full + "/brick", "its file system is full."},
      {"/proc/brick", "its file system reports a size of zero, and cannot store files."}};
  for (const auto& [path, why] : never) {
    for (const bool force : {false, true})
      EXPECT_THAT(refusals({path}, force), ElementsAre(HasSubstr("Brick " + path + ": " + why)));
  }

  // What it does.
  const std::pair<std::vector<std::string>, std::string> unless_forced[] = {
      {{"/voldfs-brick"},
       "Brick /voldfs-brick: it is on the root file system, which the volume's files could fill. Mount a disk"},
      {{data}, "Brick " + data + ": it is a mount point, so"},
      {{data + "/a", disk("other") + "/b", data + "/empty"},
       "Brick " + data + "/empty: it is on the same file system as " + data + "/a"}};
  for (const auto& [paths, why] : unless_forced) {
    EXPECT_THAT(refusals(paths), ElementsAre(HasSubstr(why)));
    EXPECT_THAT(refusals(paths, true), IsEmpty()) << why;
  }
}

TEST_F(BrickPathTest, SymbolicLinksAndLongNames_AreRefusedByWhatTheyLeadTo) {
  const std::string data = disk("data");
  for (const char* made : {"/brick/.voldfs", "/brick/below", "/real"}) fs::create_directories(data + made);
  fs::create_directory_symlink("brick/below", data + "/inside");
  fs::create_directory_symlink("real", data + "/alias");
  fs::create_directory_symlink("nothing", data + "/dangling");
  const std::pair<std::vector<std::string>, std::string> never[] = {
      {{data + "/inside/new"}, "it is located inside the brick"},
      {{data + "/dangling"}, "dangling symbolic link"},
      {{data + "/" + std::string(300, 'n')}, "File name too long"},
      {{data + "/real/a", data + "/alias/a"}, "the same directory as " + data + "/real/a"},
      {{data + "/real", data + "/alias/a"}, "one is located inside the other"},
      {{data + "/alias/a", data + "/real"}, "one is located inside the other"}};
  for (const auto& [paths, why] : never) EXPECT_THAT(refusals(paths, true), ElementsAre(HasSubstr(why)));
  EXPECT_THAT(refusals({data + "/real/a", data + "/alias/ab"}, true), IsEmpty());
}

TEST_F(BrickPathTest, FileSystemThatTheBrickWouldRefuse_IsRefusedAtOnce_NothingIsLeft) {
  const std::string data = disk("data"), old = data + "/old";
  fs::create_directories(old);
  const auto long_ago = fs::last_write_time(old) - std::chrono::hours(1);
  fs::last_write_time(old, long_ago);
  const std::pair<FailingCall, const char*> lacks[] = {
      {{SYS_renameat2, EINVAL}, "RENAME_NOREPLACE"},
      {{SYS_fsetxattr, EOPNOTSUPP}, "not support trusted.* extended attributes"},
      {{SYS_name_to_handle_at, EOPNOTSUPP}, "not support file handles"}};
  for (const std::string& path : {old, data + "/new"}) {
    for (const auto& lack : lacks)
      with_failing_call(lack.first, [&] { EXPECT_THAT(refusals({path}, true), ElementsAre(HasSubstr(lack.second))); });
    // The daemon may lack a capability that the brick has.
    with_failing_call({SYS_fsetxattr, EPERM}, [&] { EXPECT_THAT(refusals({path}), IsEmpty()); });
  }
  EXPECT_TRUE(fs::is_empty(old));
  EXPECT_TRUE(fs::last_write_time(old) == long_ago);
  EXPECT_EQ(std::distance(fs::directory_iterator(data), {}), 1);

  const std::string crowded = disk("crowded", "size=4m,nr_inodes=8");
  for (int i = 0; i < 8; ++i) std::ofstream(crowded + "/" + std::to_string(i)) << "";
  EXPECT_THAT(refusals({crowded + "/brick"}), ElementsAre(HasSubstr("its file system is full.")));
}

TEST_F(BrickPathTest, OpenByHandleIsFiltered_IsRefusedAtOnce_AndTheFileSystemIsNotBlamed) {
  const std::string path = disk("data") + "/brick";
  with_failing_call({SYS_open_by_handle_at, EPERM}, [&] {
    EXPECT_THAT(refusals({path}, true),
                ElementsAre(HasSubstr("open_by_handle_at system call, which is not permitted")));
  });
}

// The daemon's unit leaves it neither the capability nor the system call.
TEST_F(BrickPathTest, DaemonCannotTryOpenByHandle_RefusesOnlyInLxc_AndNotWithForce) {
  const std::string path = disk("data") + "/brick";
  with_failing_call({SYS_open_by_handle_at, EPERM}, [&] {
    ASSERT_EQ(::unshare(CLONE_NEWNS), 0);
    ASSERT_EQ(::mount("none", "/", nullptr, MS_REC | MS_PRIVATE, nullptr), 0);
    ASSERT_EQ(::mount("tmpfs", "/run", "tmpfs", 0, nullptr), 0);
    fs::create_directory("/run/systemd");
    __user_cap_header_struct header{_LINUX_CAPABILITY_VERSION_3, 0};
    __user_cap_data_struct sets[_LINUX_CAPABILITY_U32S_3] = {};
    sets[0].effective = sets[0].permitted = CAP_TO_MASK(CAP_DAC_OVERRIDE) | CAP_TO_MASK(CAP_SYS_ADMIN);
    ASSERT_EQ(::syscall(SYS_capset, &header, sets), 0);
    EXPECT_THAT(refusals({path}), IsEmpty());
    std::ofstream("/run/systemd/container") << "lxc\n";
    EXPECT_THAT(refusals({path}), ElementsAre(HasSubstr("this server is an LXC container")));
    EXPECT_THAT(refusals({path}, true), IsEmpty());
  });
}

TEST_F(BrickPathTest, Create_NodesRefuse_NothingIsMadeAndEachReasonIsSaid) {
  ASSERT_NO_FATAL_FAILURE(add_nodes(2));
  join_all();
  const std::string data = disk("data");
  const auto brick = [&](size_t node, const std::string& name) {
    return nodes_[node].address + ":" + data + "/" + name;
  };
  const Output refused =
      ctl(nodes_[0], {"volume", "create", "vol", brick(0, "a"), brick(0, "b"), brick(1, "c"), brick(1, "none/d")});
  EXPECT_EQ(refused.code, 1);
  EXPECT_THAT(refused.err,
              HasSubstr("On " + nodes_[0].address + ": Brick " + data + "/b: it is on the same file system"));
  EXPECT_THAT(refused.err, HasSubstr("On " + nodes_[1].address + ": Brick " + data + "/none/d: its parent directory"));
  EXPECT_EQ(run(nodes_[0], {"volume", "list"}), "No volumes present in cluster\n");
  // Disks of two nodes are two, and another volume may share them.
  run(nodes_[0], {"volume", "create", "vol", brick(0, "a"), brick(1, "c")});
  run(nodes_[0], {"volume", "create", "other", brick(0, "b")});
}

TEST_F(BrickPathTest, Create_DisksOfTwoSizes_GetFilesInProportion) {
  ASSERT_NO_FATAL_FAILURE(add_nodes(2));
  join_all();
  const std::string small = disk("small", "size=2g"), large = disk("large", "size=6g");
  const auto weights = [&](const std::string& volume) {
    std::vector<uint32_t> found;
    const auto map = dht::VolumeMap::parse(run(nodes_[0], {"volume", "map", volume}));
    for (const dht::Target& target : map.value().newest_layout().targets()) found.push_back(target.weight);
    return found;
  };
  const std::string here = nodes_[0].address + ":", there = nodes_[1].address + ":";
  run(nodes_[0], {"volume", "create", "vol", here + small + "/a", there + large + "/b"});
  EXPECT_THAT(weights("vol"), ElementsAre(2, 6));
  run(nodes_[0], {"volume", "create", "more", here + small + "/c", here + large + "/d", here + large + "/e", "force"});
  EXPECT_THAT(weights("more"), ElementsAre(2, 3, 3));
}

TEST_F(BrickPathTest, Create_PortsThatOthersHave_ArePassedOver) {
  ASSERT_NO_FATAL_FAILURE(add_nodes(2));
  join_all();
  const auto ports = [&](const std::string& volume) {
    std::vector<int> found;
    const auto map = dht::VolumeMap::parse(run(nodes_[0], {"volume", "map", volume}));
    for (const dht::BrickEntry& each : map.value().bricks) found.push_back(each.port);
    return found;
  };
  // At one address, and at all of them. Another node's port is no concern of this one.
  const SilentPort theirs(nodes_[1].address.c_str(), 24200), everywhere("0.0.0.0", 24202);
  run(nodes_[0], {"volume", "create", "vol", spec(nodes_[0], "a"), spec(nodes_[0], "b"), spec(nodes_[0], "c"),
                  spec(nodes_[1], "d"), spec(nodes_[1], "e"), "force"});
  EXPECT_THAT(ports("vol"), ElementsAre(24200, 24201, 24203, 24201, 24203));
  run(nodes_[0], {"volume", "start", "vol"});
  run(nodes_[0], {"volume", "create", "more", spec(nodes_[0], "more"), "force"});
  EXPECT_THAT(ports("more"), ElementsAre(24204));
}

}  // namespace
}  // namespace voldfs
