#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/mman.h>
#include <unistd.h>

#include <string>

#include "tests/lib/eventually.h"
#include "tests/lib/files.h"
#include "tests/lib/programs.h"
#include "tests/mount/snapshot_site.h"

// Snapshots as users see them: below `.snaps`, and mounted.
namespace voldfs::test {
namespace {

namespace fs = std::filesystem;

class SnapsDirectory : public testing::Test {
 protected:
  // Returns what the script prints. It must succeed.
  static std::string run_in(const fs::path& directory, const std::string& script) {
    const Output said = shell("set -e; export LC_ALL=C; umask 022; cd " + directory.string() + "\n" + script);
    EXPECT_EQ(said.code, 0) << script << "\n" << said;
    return said.out;
  }
  std::string run(const std::string& script) const { return run_in(top, script); }
  // The user is in group 50 too. Errors are part of the output.
  std::string run_as(int user, const std::string& command) const {
    return run("setpriv --reuid=" + std::to_string(user) + " --regid=100 --groups=50 " + command + " 2>&1 || true");
  }
  int open_error(const fs::path& path, int flags = O_RDONLY) const {
    const unique_fd file(::open((top / path).c_str(), flags, 0644));
    return file ? 0 : errno;
  }

  MountedVolume volume{3};
  SnapshotSite site{volume};
  const fs::path top = volume.mount();
};

TEST_F(SnapsDirectory, TreeThatWasRemoved_IsCopiedBack) {
  run("mkdir -p d/sub; cd d; seq 400000 >big; echo old >f; setfattr -n user.a -v b f sub; ln -s f link; mkfifo pipe\n"
      "for i in 1 2 3 4 5 6; do echo $i >a$i; mv a$i sub/b$i; ln f h$i; mkdir x$i; mv x$i sub/y$i; done");
  const Manifest before = manifest_of(top / "d");
  site.take("s");
  EXPECT_EQ(run("cd d; echo new >f; cp .snaps/s/f .; cat f; stat -c %h .snaps/s/sub"), "old\n8\n");
  EXPECT_EQ(run("rm -r d; ls -A"), "");
  EXPECT_EQ(mismatches(manifest_of(top / ".snaps/s/d"), before), "");
  run("cp -a .snaps/s/d .");
  EXPECT_EQ(mismatches(manifest_of(top / "d"), before), "");
}

TEST_F(SnapsDirectory, Listing_FollowsTheDirectoryOrElseItsPath) {
  site.take("empty");
  run("mkdir -p a remade/deep; echo 1 >a/f; echo 2 >remade/deep/f; touch file");
  EXPECT_EQ(open_error(".snaps/s"), ENOENT);
  site.take("s");
  run("mv a moved; rm -r remade file; mkdir -p remade/deep new file");
  EXPECT_EQ(run("echo .snaps/* */.snaps/*"), ".snaps/empty .snaps/s moved/.snaps/s remade/.snaps/s\n");
  EXPECT_EQ(run("cat moved/.snaps/s/f remade/deep/.snaps/s/f"), "1\n2\n");
  EXPECT_EQ(open_error("new/.snaps/s"), ENOENT);

  const unique_fd inside(::open((top / "moved/.snaps/s").c_str(), O_RDONLY));
  site.remove("s");
  EXPECT_EQ(open_error("moved/.snaps/s/f"), ENOENT);
  EXPECT_EQ(fails(::openat(inside.get(), "f", O_RDONLY)), ESTALE);
  run("echo 3 >moved/f");
  site.take("s");
  EXPECT_EQ(run("cat moved/.snaps/s/f"), "3\n");
}

TEST_F(SnapsDirectory, RealEntryOrOption_HidesIt) {
  site.take("s");
  EXPECT_EQ(run("mkdir x; touch x/real; mv -T x .snaps; ls .snaps; rm -r .snaps; ls .snaps"), "real\ns\n");
  site.change_map([](dht::VolumeMap& map) { map.options["features.uss"] = "off"; });
  EXPECT_TRUE(eventually([&] { return open_error(".snaps") == ENOENT; }));
  EXPECT_EQ(open_error(volume.mount("snapshot=s")), 0);
  run("mkdir .snaps");
}

TEST_F(SnapsDirectory, Changes_AreRefused) {
  run("echo text >f; mkdir d");
  site.take("s");
  for (const std::string change : {"touch f",
                                   "touch new",
                                   "truncate -s0 f",
                                   "chmod 0 f",
                                   "chown 1 d",
                                   "rm f",
                                   "rmdir d",
                                   "mkdir new",
                                   "mkfifo new",
                                   "ln -s f new",
                                   "ln f new",
                                   "mv f new",
                                   "mv ../../f new",
                                   "setfattr -n user.a f",
                                   "setfattr -x user.a f",
                                   "mkdir ../new",
                                   "rmdir ../s",
                                   "flock f true",
                                   "rmdir ../../.snaps",
                                   "mv ../../.snaps ../../new"})
    run_in(top / ".snaps/s", change + " 2>&1 | grep 'Read-only file system'");
  EXPECT_EQ(open_error(".snaps/s/f", O_RDONLY | O_TRUNC), EROFS);
  EXPECT_EQ(open_error(".snaps/s", O_RDWR | O_TMPFILE), EROFS);
  EXPECT_EQ(fails(::link((top / ".snaps/s/f").c_str(), (top / "new").c_str())), EXDEV);
  EXPECT_EQ(fails(::rename((top / ".snaps/s/f").c_str(), (top / "new").c_str())), EXDEV);
  EXPECT_EQ(run("cd .snaps/s; sync . f; df . >/dev/null; flock -s f cat f"), "text\n");
}

TEST_F(SnapsDirectory, Permissions_AreThoseOfItsTime) {
  run("chmod 755 .; for d in closed group acl denied masked; do mkdir -p $d/in; echo $d >$d/in/f; done\n"
      "chmod 700 closed acl; chgrp 50 group; chmod 710 group; setfacl -m u:1000:x acl; setfacl -m g:50:r denied\n"
      "setfacl -m u:1000:x,m:r masked; echo own >own; chmod 600 own; setfacl -m u:1000:r own");
  site.take("s");
  run("setfacl -b *; chmod 755 *; cat */in/.snaps/s/f");
  EXPECT_EQ(run_as(1000, "grep -sh . */in/.snaps/s/f .snaps/s/own"), "acl\ngroup\nown\n");
  EXPECT_EQ(run_as(1001, "grep -sh . */in/.snaps/s/f .snaps/s/own"), "group\nmasked\n");
  EXPECT_EQ(run_as(1000, "ls closed/in/.snaps"), "");
  run("rm -r closed; mkdir -p closed/in");
  EXPECT_EQ(run_as(1000, "cat closed/in/.snaps/s/f"), "cat: closed/in/.snaps/s/f: Permission denied\n");
}

TEST_F(SnapsDirectory, Privileges_ShowOnlyWhenMountedAndNeverWork) {
  run("chmod 755 .; cp /usr/bin/id .; chmod 6755 id; mknod null c 1 3\n"
      "setfattr -n security.capability -v 0x0000000201000000000000000000000000000000 id");
  site.take("s");
  const std::string show = "stat -c %a id; stat -c %t:%T null; getfattr -d -m capability id";
  EXPECT_EQ(run_in(top / ".snaps/s", show), "755\n0:0\n");
  EXPECT_EQ(run_as(1000, ".snaps/s/id -u"), "1000\n");
  EXPECT_NE(open_error(".snaps/s/null"), 0);
  const fs::path mounted = volume.mount("snapshot=s,rw,suid,dev");
  EXPECT_EQ(run_in(mounted, show), run(show));
  run_in(mounted, "findmnt -no VFS-OPTIONS -T . | grep ^ro,nosuid,nodev");
}

TEST_F(SnapsDirectory, SparseFile_IsMappedAndKeepsItsHoles) {
  constexpr off_t kMiddle = 64 << 20;
  run("echo start >f; truncate -s 64M f; echo middle >>f; truncate -s 128M f");
  site.take("s");
  run("echo other | dd of=f bs=1M seek=64 conv=notrunc");
  const unique_fd file(::open((top / ".snaps/s/f").c_str(), O_RDONLY));
  EXPECT_EQ(::lseek(file.get(), 0, SEEK_DATA), 0);
  EXPECT_EQ(::lseek(file.get(), kMiddle / 2, SEEK_DATA), kMiddle);
  EXPECT_EQ(::lseek(file.get(), kMiddle / 2, SEEK_HOLE), kMiddle / 2);
  EXPECT_EQ(fails(static_cast<int>(::lseek(file.get(), kMiddle / 2 * 3, SEEK_DATA))), ENXIO);
  void* const page = ::mmap(nullptr, 4096, PROT_READ, MAP_SHARED, file.get(), kMiddle);
  ASSERT_NE(page, MAP_FAILED);
  EXPECT_STREQ(static_cast<const char*>(page), "middle\n");
  ::munmap(page, 4096);
  EXPECT_LE(std::stoi(run("cp .snaps/s/f copy; du -m copy")), 2);
  EXPECT_EQ(run("dd if=copy bs=1 skip=64M count=7"), "middle\n");
}

TEST_F(SnapsDirectory, SubdirectoryMount_ShowsNothingFromOutside) {
  run("mkdir -p mine/d other/given; touch mine/d/f other/given/secret");
  site.take("s");
  run("rm other/given/secret; mv other/given mine");
  EXPECT_EQ(run("ls mine/given/.snaps/s"), "secret\n");
  EXPECT_EQ(run_in(volume.mount("subdir-mount=mine"), "echo .snaps/*/* */.snaps/*/*"), ".snaps/s/d d/.snaps/s/f\n");
  run("rm -r other; mkdir other");
  EXPECT_EQ(run_in(volume.mount("subdir-mount=other"), "ls .snaps"), "");
}

TEST_F(SnapsDirectory, MountedSnapshot_KeepsNumbersAndTimes) {
  const std::string show = "stat -c '%n %i %h %y %z %w' . d d/f";
  const std::string before = run("mkdir d; echo text >d/f; " + show);
  site.take("s");
  run("chmod 600 d/f; rm -r d");
  EXPECT_EQ(run_in(volume.mount("snapshot=s"), show), before);
  const std::string options = "server-port=" + std::to_string(site.map().bricks[0].port) +
                              ",secret=" + volume.map_file().string() +
                              ".secret,map-cache=" + (volume.directory() / "maps").string();
  const fs::path below = volume.mount(options, "127.0.0.1:/snaps/s/test/d");
  EXPECT_EQ(read_text(below / "f"), "text\n");

  const Output unknown =
      run_program({"voldfs", "--foreground", volume.map_file(), volume.native(), "-o", "snapshot=t"});
  EXPECT_EQ(unknown.code, 1);
  EXPECT_NE(unknown.err.find("volume test has no snapshot \"t\""), std::string::npos) << unknown;
  site.remove("s");
  EXPECT_TRUE(eventually([&] { return open_error(below / "f") == ESTALE; }));
  EXPECT_TRUE(eventually([&] { return fails(::access(below.c_str(), R_OK)) == ESTALE; }));
  run("umount " + below.string());
}

TEST_F(SnapsDirectory, BrickDown_FailsOnlyItsOwnNames) {
  run("seq 30 | xargs touch");
  site.take("s");
  const fs::path snapshot = volume.mount("snapshot=s,on-brick-down=error");
  const uint16_t down = site.map().root_home == 1 ? 2 : 1;
  volume.stop_brick(down - 1U);
  for (int i = 1; i <= 30; ++i) {
    const std::string name = std::to_string(i);
    EXPECT_EQ(open_error(snapshot / name), site.map().newest_layout().place(kRootId, name) == down ? EIO : 0) << name;
  }
  run_in(snapshot, "ls 2>&1 | grep 'Input/output error'");
  volume.start_brick(down - 1U);
  EXPECT_TRUE(eventually([&] { return run_in(snapshot, "ls | wc -l") == "30\n"; }));
}

using SnapsDirectorySlow = SnapsDirectory;

TEST_F(SnapsDirectorySlow, LargeDirectory_IsListedOnceAndForgotten) {
  const std::string names = run("mkdir d; cd d; seq -f %0240g 15000 | xargs touch; ls");
  site.take("s");
  run("cd d; seq -f %0240g 1 7 15000 | xargs rm; seq 500 | xargs touch");
  const fs::path fresh = volume.mount();
  EXPECT_TRUE(run_in(fresh, "cd .snaps/s/d; ls -l >/dev/null; ls") == names);
  EXPECT_GT(volume.mount_status(1)["nodes"], 15000);
  site.remove("s");
  EXPECT_EQ(open_error(fresh / ".snaps/s"), ENOENT);
  EXPECT_TRUE(eventually([&] { return volume.mount_status(1)["nodes"] < 5; }));
}

TEST(SnapsOfAdoptedBricksSlow, Names_AreFoundWhereverTheyLie) {
  const auto fill = [](size_t index, const fs::path& brick) {
    fs::create_directories(brick / "d");
    for (size_t i = 0; i < 20; ++i) EXPECT_EQ(write_file(brick / "d" / std::to_string(20 * index + i), i), 0);
  };
  MountedVolume volume({.bricks = 3, .fill = fill, .replicas = Replicas::kNone});
  const SnapshotSite site(volume);
  const fs::path top = volume.mount();
  ASSERT_TRUE(eventually([&] { return dht::take_snapshot(*site.connect(), {.name = "s", .has_timestamp = false}); }));
  const Manifest before = manifest_of(top / "d");
  EXPECT_EQ(fs::remove_all(top / "d"), 61U);
  EXPECT_EQ(mismatches(manifest_of(top / ".snaps/s/d"), before), "");
}

}  // namespace
}  // namespace voldfs::test
