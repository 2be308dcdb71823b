#include <fcntl.h>
#include <gmock/gmock.h>
#include <signal.h>
#include <sys/mount.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <fstream>
#include <sstream>

#include "brick/base/unique_fd.h"
#include "tests/lib/managed_volume.h"

// Bricks' processes, as voldmgmt starts, finds, supervises and stops them.
namespace voldfs::test {
namespace {

namespace fs = std::filesystem;
using testing::AllOf;
using testing::HasSubstr;

using BrickLifeFault = ManagedVolume;

TEST_F(BrickLifeFault, Stop_EndsBricksAndMountsSayNotConnected_StartBringsAllBack) {
  make_volume("vol");
  // With passthrough, the kernel goes on with an open file of this host without asking anybody.
  const fs::path mnt = mount("vol", "passthrough=off");
  const int open_file = ::open((mnt / "open").c_str(), O_CREAT | O_RDWR, 0600);
  ASSERT_EQ(::write(open_file, "before", 6), 6);
  run(nodes_[0], {"volume", "stop", "vol"});
  EXPECT_TRUE(wait_until(kDeadlineMs, [&] { return pid(0) == 0 && pid(1) == 0; }));
  EXPECT_TRUE(wait_until(kDeadlineMs, [&] {
    return run(nodes_[1], {"volume", "info", "vol"}).find("Status: Stopped") != std::string::npos;
  }));
  // Nobody waits for a volume that is stopped.
  EXPECT_EQ(::open((mnt / "new").c_str(), O_CREAT | O_WRONLY, 0600), -1);
  EXPECT_EQ(errno, ENOTCONN);
  EXPECT_EQ(::pwrite(open_file, "x", 1, 0), -1);
  EXPECT_EQ(errno, ENOTCONN);
  const fs::path other = top_ + "/other";
  fs::create_directories(other);
  const Output refused = try_mount("127.0.0.2:/vol", other, access("vol", "cache"));
  EXPECT_NE(refused.code, 0);
  EXPECT_THAT(refused.err, HasSubstr("is stopped")) << refused;

  run(nodes_[1], {"volume", "start", "vol"});
  ASSERT_TRUE(both_up());  // it waits for them
  EXPECT_TRUE(wait_until(kDeadlineMs, [&] { return ::pwrite(open_file, "after", 5, 6) == 5; }));
  EXPECT_EQ(::close(open_file), 0);
  EXPECT_EQ(read_text(mnt / "open"), "beforeafter");
  unmount(mnt);

  run(nodes_[0], {"volume", "stop", "vol"});
  run(nodes_[0], {"volume", "delete", "vol"});
  EXPECT_TRUE(wait_until(kDeadlineMs, [&] {
    return run(nodes_[1], {"volume", "list"}) == "No volumes present in cluster\n";
  }));
  EXPECT_TRUE(wait_until(kDeadlineMs, [&] {
    return fs::is_empty(nodes_[0].conf() + "/bricks") && fs::is_empty(nodes_[1].conf() + "/bricks");
  }));
  // The files stay, and their directory is not taken for a new brick unasked.
  EXPECT_EQ(fs::exists(brick(0, "vol") / "open") + fs::exists(brick(1, "vol") / "open"), 1);
  const Output again = ctl(nodes_[0], {"volume", "create", "vol", spec(nodes_[0], "vol-brick"), "force"});
  EXPECT_THAT(again.err, HasSubstr("already part of a volume")) << again;

  // It comes back as that says, beside others.
  run(nodes_[0], {"volume", "create", "other", spec(nodes_[0], "other"), "force"});
  run(nodes_[0], {"backup", top_ + "/vol", "--from-bricks", brick(0, "vol")});
  EXPECT_EQ(run(nodes_[0], {"restore", top_ + "/vol"}), "restore: success\n");
  EXPECT_EQ(run(nodes_[0], {"volume", "list"}), "other\nvol\n");
  run(nodes_[0], {"volume", "start", "vol"});
  ASSERT_TRUE(both_up());
  EXPECT_EQ(read_text(mount("vol") / "open"), "beforeafter");
}

TEST_F(BrickLifeFault, StatusClients_TellsWhoHasWrittenHowMuch) {
  constexpr size_t kSize = 1 << 20;
  make_volume("vol");
  std::ofstream(mount("vol", "passthrough=off") / "file") << std::string(kSize, 'x');
  const auto most_written = [&] {
    std::istringstream rows(run(nodes_[1], {"volume", "status", "vol", "clients"}));
    size_t most = 0;
    for (std::string row; std::getline(rows, row);) {
      std::istringstream columns(row);
      std::string host;
      size_t read = 0, written = 0;
      if (columns >> host >> read >> written) most = std::max(most, written);
    }
    return most;
  };
  EXPECT_TRUE(wait_until(kDeadlineMs, [&] { return most_written() >= kSize; }));
}

TEST_F(BrickLifeFault, KilledBrick_ComesBackAlone_MountWaits) {
  make_volume("vol");
  const fs::path mnt = mount("vol");
  const pid_t first = pid(0), other = pid(1);
  ::kill(first, SIGKILL);
  for (int i = 0; i < 20; ++i) std::ofstream(mnt / ("f" + std::to_string(i))) << "x";  // waits for it
  EXPECT_NE(pid(0), first);
  EXPECT_NE(pid(0), 0);
  EXPECT_EQ(pid(1), other);
  EXPECT_EQ(shell("ls " + mnt.string() + " | wc -l").out, "20\n");
}

TEST_F(BrickLifeFault, DaemonRestarted_AdoptsAndStartsNothingTwice) {
  make_volume("vol");
  const pid_t before[] = {pid(0), pid(1)};
  for (int round = 0; round < 3; ++round) {
    kill_node(nodes_[0]);
    start_node(nodes_[0]);
    // A change has been brought to the brick: the new daemon has looked at it.
    run(nodes_[1], {"volume", "set", "vol", "user.round", std::to_string(round)});
    ASSERT_TRUE(wait_until(kDeadlineMs, [&] {
      return read_text(brick(0, "vol") / ".voldfs/map.json").find("\"user.round\": \"" + std::to_string(round)) !=
             std::string::npos;
    }));
  }
  EXPECT_EQ(pid(0), before[0]);
  EXPECT_EQ(pid(1), before[1]);
  EXPECT_EQ(shell("pgrep -cx voldbrick").out, "2\n");
  // An adopted brick that dies is started again.
  ::kill(before[0], SIGKILL);
  EXPECT_TRUE(wait_until(kDeadlineMs, [&] { return pid(0) != 0 && pid(0) != before[0]; }));
}

// It was killed before the last changes were in both copies of its state, and the newer one is lost. Until it has read
// the log, which takes a majority, its bricks know better.
TEST_F(BrickLifeFault, DaemonRestartedWithAnOlderState_EndsNoBrick) {
  const std::string copy = nodes_[0].conf() + "/state.json", map = nodes_[0].state() + "/maps/vol.json";
  ASSERT_TRUE(wait_until(kDeadlineMs, [&] { return read_text(copy).find("127.0.0.3") != std::string::npos; }));
  std::vector<std::string> older = {read_text(copy)};  // without the volume
  create_volume("vol");
  ASSERT_TRUE(wait_until(kDeadlineMs, [&] { return read_text(copy).find("vol-brick") != std::string::npos; }));
  older.push_back(read_text(copy));  // with the volume, which is not started
  run(nodes_[0], {"volume", "start", "vol"});
  ASSERT_TRUE(both_up());
  ASSERT_TRUE(
      wait_until(kDeadlineMs, [&] { return read_text(brick_conf(0, "vol")).find("--init") == std::string::npos; }));
  const pid_t before = pid(0);
  const std::string served = read_text(map);
  for (const std::string& known : older) {
    for (Node& node : nodes_) kill_node(node);
    fs::remove(nodes_[0].state() + "/state.json");
    std::ofstream(copy, std::ios::trunc) << known;
    ASSERT_NO_FATAL_FAILURE(start_node(nodes_[0]));
    // Longer than a brick is left to tell its clients that it ends.
    EXPECT_FALSE(wait_until(5'000, [&] { return pid(0) != before; }));
    EXPECT_EQ(read_text(map), served);
    ASSERT_NO_FATAL_FAILURE(start_node(nodes_[1]));
    EXPECT_TRUE(wait_until(kDeadlineMs, [&] {
      return ctl(nodes_[0], {"volume", "info", "vol"}).out.find("Status: Started") != std::string::npos;
    }));
    EXPECT_EQ(pid(0), before);
  }
}

TEST_F(BrickLifeFault, MissingDirectory_IsSaidAndNotMade) {
  make_volume("vol");
  ASSERT_TRUE(
      wait_until(kDeadlineMs, [&] { return read_text(brick_conf(0, "vol")).find("--init") == std::string::npos; }));
  const fs::path at = brick(0, "vol"), away = at.string() + ".away";
  ::kill(pid(0), SIGKILL);
  take_brick_away(at, away);
  EXPECT_TRUE(wait_until(kDeadlineMs, [&] {
    return ctl(nodes_[1], {"volume", "status", "vol"}).out.find("is missing. Is its disk mounted?") !=
           std::string::npos;
  })) << ctl(nodes_[1], {"volume", "status", "vol"});
  EXPECT_FALSE(fs::exists(at));
  // The mount point of a disk that is not mounted is there, and empty. (What is said of it depends on whether the
  // cluster knew already that the brick had been made.)
  fs::create_directory(at);
  EXPECT_TRUE(wait_until(kDeadlineMs, [&] {
    const std::string said = ctl(nodes_[1], {"volume", "status", "vol"}).out;
    return said.find("is missing") == std::string::npos && said.find("Is its disk mounted?") != std::string::npos;
  })) << ctl(nodes_[1], {"volume", "status", "vol"});
  EXPECT_TRUE(fs::is_empty(at));
  fs::remove(at);
  fs::rename(away, at);
  EXPECT_TRUE(wait_until(kDeadlineMs, [&] { return both_up(); }));
}

TEST_F(BrickLifeFault, DiskLost_EmptyBrickGetsBackWhatTheOtherKnows) {
  constexpr int kDirectories = 16;
  make_and_mount();
  ASSERT_EQ(::chmod(mnt_.c_str(), 01777), 0);
  std::vector<fs::path> kept;
  for (int i = 0; i < kDirectories; ++i) {
    const fs::path file = fs::path("dir" + std::to_string(i)) / "below" / "file";
    fs::create_directories((mnt_ / file).parent_path());
    std::ofstream(mnt_ / file) << i;
    if (fs::exists(brick(1, "vol") / file)) kept.push_back(file);
  }
  const std::string at = brick(0, "vol");
  const pid_t served = pid(0);
  take_brick_away(at, top_ + "/lost");  // where the fixture checks no bricks
  fs::create_directory(at);
  ::kill(served, SIGKILL);
  const std::string command = "voldctl brick init --path=" + at + " --map=" + nodes_[0].state() + "/maps/vol.json";
  const Output done = shell(command);
  EXPECT_EQ(done.code, 0) << done;
  EXPECT_THAT(done.out, HasSubstr("files that were on the old disk are lost"));
  ASSERT_TRUE(wait_until(kDeadlineMs, [&] { return both_up(); }));
  for (const fs::path& file : kept)
    EXPECT_TRUE(wait_until(kDeadlineMs, [&] { return fs::exists(mnt_ / file); })) << file;
  const std::string log = nodes_[0].dir + "/log/brick-" + brick_id(0, "vol") + ".log";
  EXPECT_TRUE(wait_until(kDeadlineMs, [&] { return read_text(log).find("scrubbed ") != std::string::npos; }));
  EXPECT_TRUE(wait_until(kDeadlineMs, [&] {
    const Output found = shell("cd " + mnt_.string() + " && find . -type f | wc -l");
    return found.code == 0 && found.out == std::to_string(kept.size()) + "\n";
  }));
  EXPECT_EQ(fs::status(mnt_).permissions(), fs::perms::all | fs::perms::sticky_bit);
}

// The first node's brick is on a disk of its own.
class BrickOnADiskFault : public ManagedVolume {
 protected:
  void SetUp() override {
    ASSERT_NO_FATAL_FAILURE(ManagedVolume::SetUp());
    for (const std::string& disk : {disk_, next_}) {
      fs::create_directory(disk);
      ASSERT_EQ(::mount("tmpfs", disk.c_str(), "tmpfs", 0, "size=1t"), 0);  // so that it gets files
    }
    run(nodes_[0], {"volume", "create", "vol", nodes_[0].address + ":" + at_, spec(nodes_[1], "vol-brick"), "force"});
    run(nodes_[0], {"volume", "start", "vol"});
    const std::string is_made = "! grep -q -e --init " + nodes_[0].conf() + "/bricks/*.conf";
    ASSERT_TRUE(wait_until(kDeadlineMs, [&] { return shell(is_made).code == 0; }));
    mnt_ = mount("vol");
  }
  ~BrickOnADiskFault() override {
    for (const std::string& disk : {disk_, next_}) ::umount2(disk.c_str(), MNT_DETACH);
  }

  const std::string disk_ = top_ + "/disk", next_ = top_ + "/next", at_ = disk_ + "/brick";
};

// As voldbrick(8) has it. The brick says itself what it waits for.
TEST_F(BrickOnADiskFault, MovesToAnother_MountsGoOn) {
  const std::string in_mount = "cd " + mnt_.string() + " && ";
  ASSERT_EQ(shell(in_mount + "mkdir dir && echo line | tee dir/{1..20} file{1..20}").code, 0);
  kill_node(nodes_[0]);
  ::kill(brick_pid(at_), SIGTERM);
  ASSERT_TRUE(wait_until(kDeadlineMs, [&] { return brick_pid(at_) == 0; }));
  ASSERT_EQ(shell("cp -a " + at_ + " " + next_).code, 0);
  ASSERT_TRUE(wait_until(kDeadlineMs, [&] { return ::umount2(disk_.c_str(), 0) == 0; }));
  ASSERT_EQ(::mount(next_.c_str(), disk_.c_str(), nullptr, MS_MOVE, nullptr), 0);
  ASSERT_NO_FATAL_FAILURE(start_node(nodes_[0]));
  const std::string command = "voldctl brick init --path=" + at_ + " --map=" + at_ + "/.voldfs/map.json";
  const std::string is_told = "grep -q '" + command + "' " + nodes_[0].dir + "/log/*.log";
  EXPECT_TRUE(wait_until(kDeadlineMs, [&] { return shell(is_told).code == 0; }));
  const Output done = shell(command);
  EXPECT_EQ(done.code, 0) << done;
  EXPECT_EQ(shell(in_mount + "cat dir/* file* | grep -c line").out, "40\n");
  EXPECT_EQ(shell(in_mount + "rm -r dir file*").code, 0);
}

// Each restore is a new incarnation of the maps, of which the brick has seen none.
TEST_F(BrickLifeFault, DiskAwayOverTwoRestores_BrickTakesTheMap) {
  make_volume("vol");
  ASSERT_TRUE(
      wait_until(kDeadlineMs, [&] { return read_text(brick_conf(0, "vol")).find("--init") == std::string::npos; }));
  const fs::path at = brick(0, "vol"), away = at.string() + ".away";
  ::kill(pid(0), SIGKILL);
  take_brick_away(at, away);
  run(nodes_[1], {"backup", top_ + "/backup"});
  for (int i = 0; i < 2; ++i) run(nodes_[1], {"restore", top_ + "/backup"});
  fs::rename(away, at);
  ASSERT_TRUE(wait_until(kDeadlineMs, [&] { return both_up(); }));
  const auto incarnation = [](const std::string& map) {
    return Json::parse(map, nullptr, false).value("incarnation", "");
  };
  const std::string newest = incarnation(run(nodes_[1], {"volume", "map", "vol"}));
  EXPECT_TRUE(wait_until(kDeadlineMs, [&] { return incarnation(read_text(at / ".voldfs/map.json")) == newest; }));
}

// As systemd starts it, without voldmgmt.
TEST_F(BrickLifeFault, UnderSystemd_DiskIsNotMounted_IsSaidOnceAndWaitedFor) {
  make_volume("vol");
  const fs::path conf = brick_conf(0, "vol"), at = brick(0, "vol"), away = at.string() + ".away";
  ASSERT_TRUE(wait_until(kDeadlineMs, [&] { return read_text(conf).find("--init") == std::string::npos; }));
  kill_node(nodes_[0]);
  ::kill(pid(0), SIGKILL);
  ASSERT_TRUE(wait_until(kDeadlineMs, [&] { return pid(0) == 0; }));
  take_brick_away(at, away);

  const std::string socket = top_ + "/notify", log = nodes_[0].dir + "/log/brick-" + brick_id(0, "vol") + ".log";
  const unique_fd notified(::socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0));
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  socket.copy(address.sun_path, sizeof address.sun_path - 1);
  ASSERT_EQ(::bind(notified.get(), reinterpret_cast<sockaddr*>(&address), sizeof address), 0);
  const auto start = [&] {
    return spawn(
        {"/usr/bin/env", "NOTIFY_SOCKET=" + socket, (programs() / "voldbrick").string(), "--flagfile=" + conf.string()},
        "/dev/null", "/dev/null");
  };
  const auto next_word = [&] {
    char text[512] = {};
    return ::recv(notified.get(), text, sizeof text - 1, 0) > 0 ? std::string(text) : std::string();
  };
  const pid_t first = start();
  // Whoever starts after it does not wait with it.
  EXPECT_THAT(next_word(), AllOf(HasSubstr("READY=1"), HasSubstr("Is its disk mounted?")));
  ::kill(first, SIGTERM);
  int status = -1;
  EXPECT_EQ(::waitpid(first, &status, 0), first);
  EXPECT_EQ(status, 0);

  const pid_t second = start();
  EXPECT_THAT(next_word(), HasSubstr("Is its disk mounted?"));
  fs::rename(away, at);
  EXPECT_THAT(next_word(), HasSubstr("the disk was found"));
  EXPECT_THAT(next_word(), HasSubstr("Serving the brick"));
  EXPECT_EQ(pid(0), second);
  const std::string said = read_text(log);
  EXPECT_EQ(said.find("brick_waits", said.find("brick_waits", said.find("brick_waits") + 1) + 1), std::string::npos)
      << said;
  EXPECT_THAT(said, HasSubstr("brick_found"));
}

// The address is changed in the cluster first, then the node moves there. Its brick follows it; nobody else's work
// ends.
TEST_F(BrickLifeFault, NodeMoves_BrickFollowsAndMountsGoOn) {
  make_volume("vol");
  const fs::path tcp = mount("vol", "transport=tcp"), local = mount("vol");
  const int open_file = ::open((tcp / "open").c_str(), O_CREAT | O_RDWR, 0600);
  ASSERT_EQ(::write(open_file, "before", 6), 6);
  const pid_t before[] = {pid(0), pid(1)};
  run(nodes_[1], {"peer", "set-address", nodes_[1].address, "127.0.1.3"});
  kill_node(nodes_[1]);
  nodes_[1].address = "127.0.1.3";
  ASSERT_NO_FATAL_FAILURE(start_node(nodes_[1]));
  EXPECT_TRUE(wait_until(
      kDeadlineMs, [&] { return shell("ss -ltnH src 127.0.1.3:24200").out.find("LISTEN") != std::string::npos; }));
  EXPECT_EQ(shell("ss -ltnH src 127.0.0.3:24200").out, "");
  EXPECT_EQ(pid(0), before[0]);
  EXPECT_NE(pid(1), before[1]);
  for (const fs::path& mnt : {tcp, local}) {
    EXPECT_EQ(shell("touch " + (mnt / mnt.filename()).string() + "{1..40}").code, 0);
    EXPECT_EQ(
        shell("cat " + mnt.string() + "/mnt* && ls " + mnt.string() + " | grep -c " + mnt.filename().string()).out,
        "40\n");
  }
  EXPECT_EQ(::pwrite(open_file, "after", 5, 6), 5);
  EXPECT_EQ(::close(open_file), 0);
  EXPECT_EQ(read_text(local / "open"), "beforeafter");
  // It stays where it is.
  const pid_t now = pid(1);
  run(nodes_[0], {"volume", "set", "vol", "user.moved", "yes"});
  EXPECT_TRUE(wait_until(kDeadlineMs, [&] {
    return read_text(brick(1, "vol") / ".voldfs/map.json").find("user.moved") != std::string::npos;
  }));
  EXPECT_EQ(pid(1), now);
}

TEST_F(BrickLifeFault, PortIsTaken_IsSaidAndTriedAgain) {
  run(nodes_[0], {"volume", "create", "vol", spec(nodes_[0], "vol-brick"), spec(nodes_[1], "vol-brick"), "force"});
  const Output taken = shell(
      "python3 -c 'import socket,os,sys,time\ns=socket.socket(); s.setsockopt(1,2,1); s.bind((\"127.0.0.2\",24200)); s.listen()\nif os.fork(): os._exit(0)\nos.setsid(); [os.close(i) for i in range(3)]; time.sleep(600)'; pgrep -f 24200");
  const pid_t holder = std::stoi(taken.out);
  const Output started = ctl(nodes_[1], {"--json", "volume", "start", "vol"});
  EXPECT_EQ(started.code, 3) << started;
  EXPECT_THAT(started.err, HasSubstr("not online yet")) << started;
  EXPECT_THAT(started.err, HasSubstr(brick(0, "vol").string()));
  ASSERT_EQ(started.json().at("pending").size(), 1u) << started;
  EXPECT_EQ(started.json().at("pending")[0].at("brick"), spec(nodes_[0], "vol-brick"));
  ::kill(holder, SIGKILL);
  EXPECT_TRUE(wait_until(kDeadlineMs, [&] {
    const Output status = ctl(nodes_[0], {"volume", "status", "vol"});  // 3 while one has not answered yet
    return both_up() && status.code == 0 && status.out.find(" N ") == std::string::npos;
  }));
}

TEST_F(BrickLifeFault, SeveralVolumes_EachIsFoundAtTheMapPort) {
  for (const char* name : {"one", "two", "three"}) make_volume(name);
  for (const char* name : {"three", "one", "two"}) {
    const fs::path mnt = mount(name, "", std::string("cache-") + name);
    std::ofstream(mnt / "name") << name;
    EXPECT_EQ(fs::exists(brick(0, name) / "name") + fs::exists(brick(1, name) / "name"), 1);
  }
}

// A name leads to the volume that has it, whatever clients remember and whichever secret they were left with.
TEST_F(BrickLifeFault, RenamedVolume_AnotherGetsItsName_MountsAreNotMixedUp) {
  make_and_mount();
  std::ofstream(mnt_ / "former") << "x";
  unmount(mount("vol", "", "away"));  // a client that does not hear of the rename
  const std::string secret = top_ + "/secret", where = top_ + "/where";
  fs::copy_file(nodes_[0].state() + "/maps/vol.json.secret", secret);
  fs::create_directories(where);
  const auto mount_former = [&] {
    return try_mount("127.0.0.2:/vol", where, "secret=" + secret + ",map-cache=" + top_ + "/away");
  };
  run(nodes_[0], {"volume", "rename", "vol", "old"});
  for (size_t node = 0; node < 2; ++node)
    ASSERT_TRUE(wait_until(kDeadlineMs, [&] {
      return read_text(brick(node, "vol") / ".voldfs/map.json").find("\"old\"") != std::string::npos;
    }));
  EXPECT_THAT(mount_former().err,
              HasSubstr("Volume vol has been renamed to old. Fetching the current volume configuration also failed: "
                        "cannot get the configuration of volume vol from any server"));

  run(nodes_[0], {"volume", "create", "vol", spec(nodes_[0], "new"), spec(nodes_[1], "new"), "force"});
  run(nodes_[0], {"volume", "start", "vol"});
  EXPECT_NE(mount_former().code, 0);
  for (const char* cache : {"away", "cache"}) {
    const fs::path mnt = mount("vol", "", cache);
    EXPECT_FALSE(fs::exists(mnt / "former"));
    std::ofstream(mnt / "latter") << "x";
    EXPECT_FALSE(fs::exists(mnt_ / "latter"));
  }
  // What the former's mount hears of its volume is not kept as the other's.
  run(nodes_[0], {"volume", "set", "old", "client.log-level", "debug"});
  EXPECT_TRUE(wait_until(kDeadlineMs,
                         [&] { return read_text(mnt_.string() + ".log").find("level=debug") != std::string::npos; }));
  EXPECT_EQ(read_text(top_ + "/cache/vol.json").find("\"old\""), std::string::npos);
}

}  // namespace
}  // namespace voldfs::test
