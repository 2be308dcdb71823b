#include <gmock/gmock.h>

#include <algorithm>
#include <cerrno>
#include <utility>

#include "brick/client/connection.h"
#include "dht/map/brick_address.h"
#include "dht/map/map_file.h"
#include "mgmt/host/left_files.h"
#include "mgmt/net/http.h"
#include "tests/lib/managed_volume.h"

// Snapshots and their servers' key, through the changes that an administrator makes to a cluster.
namespace voldfs::test {
namespace {

using testing::HasSubstr;
using testing::Not;

constexpr int kSpreadFiles = 60;

class SnapshotManagementFault : public ManagedVolume {
 protected:
  using Words = std::vector<std::string>;

  std::string volume(const std::string& verb, Words words = {}) {
    words.insert(words.begin(), {"volume", verb, "vol"});
    return run(nodes_[0], words);
  }
  std::string refusal(const Words& words) {
    const Output output = ctl(nodes_[0], words);
    EXPECT_EQ(output.code, 1) << output;
    return output.err;
  }
  void take(const std::string& name) { run(nodes_[0], {"snapshot", "create", name, "vol", "no-timestamp"}); }
  std::string snapshots() { return run(nodes_[0], {"snapshot", "list", "vol"}); }
  void empty_brick(const std::string& brick) {
    volume("remove-brick", {brick, "start"});
    volume("remove-brick", {brick, "status", "--watch"});
  }
  // Makes a directory with so many files that every brick gets some.
  static void fill(const fs::path& directory) {
    fs::create_directory(directory);
    for (int i = 0; i < kSpreadFiles; ++i) std::ofstream(directory / std::to_string(i)) << i;
  }
  static void expect_filled(const fs::path& directory) {
    EXPECT_EQ(std::distance(fs::directory_iterator(directory), {}), kSpreadFiles);
    for (int i = 0; i < kSpreadFiles; ++i) EXPECT_EQ(read_text(directory / std::to_string(i)), std::to_string(i));
  }
  std::string key() const { return read_text(brick(0, "vol") / ".voldfs/servers-key").substr(0, 64); }

  // Offers the first brick its own map without a MAC, as a mount on another machine may.
  bool is_protected() const {
    const dht::VolumeMap map = dht::read_map_file(brick(0, "vol") / ".voldfs/map.json").value();
    client::ClientOptions options;
    options.secret = dht::read_secret(brick(0, "vol") / ".voldfs/secret").value();
    options.use_unix_sockets = false;
    const std::string text = map.to_json();
    const auto put =
        client::ask(dht::address_of(map.bricks[0]), options, wire::Op::kMapPut, std::as_bytes(std::span(text)));
    return !put && put.error().code == EPERM;
  }
};
using SnapshotManagementFaultSlow = SnapshotManagementFault;

TEST_F(SnapshotManagementFault, FirstSnapshot_TurnsThemOnForGood) {
  create_volume("vol");
  EXPECT_THAT(refusal({"snapshot", "create", "first", "vol"}), HasSubstr("not started"));
  volume("start");
  EXPECT_THAT(refusal({"volume", "set", "vol", "features.snapshots", "on"}), HasSubstr("snapshot create"));
  EXPECT_THAT(refusal({"volume", "set", "vol", "snapshot.keep", "3x1d"}), HasSubstr("snapshot config"));
  EXPECT_FALSE(is_protected());
  take("first");
  EXPECT_THAT(refusal({"volume", "set", "vol", "features.snapshots", "off"}), HasSubstr("cannot be disabled"));
  EXPECT_THAT(refusal({"volume", "reset", "vol", "features.snapshots"}), HasSubstr("cannot be disabled"));
  EXPECT_THAT(refusal({"volume", "set", "vol", "snapshot.keep", "often"}), HasSubstr("often"));
  volume("reset", {"all"});
  EXPECT_THAT(volume("info"), HasSubstr("features.snapshots: on"));
  volume("rotate-secret", {"--period=0"});
  EXPECT_TRUE(is_protected());
  EXPECT_THAT(run(nodes_[0], {"get-state"}), Not(HasSubstr(key())));
  for (Node& node : nodes_) kill_node(node);
  EXPECT_THAT(ctl(nodes_[0], {"get-state"}).out, Not(HasSubstr(key())));
  take("second");
  for (const std::string& directory : {nodes_[0].state(), nodes_[0].conf()}) fs::remove(directory + "/state.json");
  take("third");
}

TEST_F(SnapshotManagementFaultSlow, OlderBackup_KeepsKeyAndSchedule) {
  make_volume("vol");
  run(nodes_[0], {"backup", top_ + "/early"});
  take("first");
  volume("set", {"snapshot.keep", "3x1d"});
  const std::string first_key = key();
  const auto restore = [&](const Words& words) {
    run(nodes_[0], words);
    EXPECT_THAT(volume("info"), HasSubstr("features.snapshots: on"));
    EXPECT_THAT(volume("info"), HasSubstr("snapshot.keep: 3x1d"));
    run(nodes_[0], {"backup", top_ + "/now"});
    EXPECT_THAT(read_text(top_ + "/now"), HasSubstr(first_key));
    volume("start", {"force"});
    EXPECT_THAT(snapshots(), HasSubstr("first"));
    EXPECT_TRUE(is_protected());
  };
  restore({"restore", top_ + "/early"});
  run(nodes_[0], {"backup", top_ + "/of-bricks", "--from-bricks", brick(0, "vol")});
  for (const char* file : {"/of-bricks", "/early"}) {
    SCOPED_TRACE(file);
    volume("stop");
    volume("delete");
    restore({"restore", top_ + file});
  }
  for (Node& node : nodes_) kill_node(node);
  reinstall(nodes_[0]);
  restore({"restore", top_ + "/early", "--as=" + nodes_[0].address});
}

TEST_F(SnapshotManagementFaultSlow, OlderBackup_OnANodeWithoutBricks_LeadsToANewKey) {
  volume("create", {spec(nodes_[0], "vol-brick"), "force"});
  volume("start");
  run(nodes_[0], {"backup", top_ + "/early"});
  take("first");
  const std::string first_key = key();
  for (Node& node : nodes_) kill_node(node);
  reinstall(nodes_[1]);
  run(nodes_[1], {"restore", top_ + "/early", "--as=" + nodes_[1].address});
  reinstall(nodes_[0]);
  run(nodes_[1], {"peer", "probe", nodes_[0].address, "--replace=" + nodes_[0].address});
  EXPECT_TRUE(is_protected());
  run(nodes_[1], {"snapshot", "config", "vol", "keep", "3x1d"});
  EXPECT_NE(key(), first_key);
  EXPECT_THAT(snapshots(), HasSubstr("first"));
}

TEST_F(SnapshotManagementFaultSlow, RemovalOfABrick_DeletesOnlyByForce_AndOnlyWhatNeedsIt) {
  make_and_mount();
  std::ofstream(mnt_ / "file") << "old";
  take("early");
  const std::string added = spec(nodes_[1], "added");
  volume("add-brick", {added, "force"});
  take("unused");
  fill(mnt_ / "spread");
  take("later");
  std::ofstream(mnt_ / "file") << "new";
  empty_brick(added);
  take("emptied");
  EXPECT_THAT(refusal({"volume", "remove-brick", "vol", added, "commit"}), HasSubstr(added + ": later."));
  EXPECT_THAT(refusal({"volume", "remove-brick", "vol", spec(nodes_[1], "vol-brick"), "commit", "force"}),
              HasSubstr("Specify exactly the bricks"));
  EXPECT_THAT(snapshots(), HasSubstr("later"));
  const Output forced = ctl(nodes_[0], {"volume", "remove-brick", "vol", added, "commit", "force"});
  EXPECT_THAT(forced.out, HasSubstr("Deleted snapshots: later\n"));
  EXPECT_THAT(forced.out + forced.err, Not(HasSubstr("] [")));  // as in a line of a log
  EXPECT_EQ(read_text(mnt_ / ".snaps/early/file"), "old");
  EXPECT_EQ(read_text(mnt_ / ".snaps/unused/file"), "old");
  expect_filled(mnt_ / ".snaps/emptied/spread");
  EXPECT_THAT(run(nodes_[0], {"snapshot", "diff", "unused", "emptied"}), HasSubstr("+ /spread"));
  fs::remove_all(mnt_ / "spread");
  run(nodes_[0], {"snapshot", "restore", "emptied", "/spread"});
  expect_filled(mnt_ / "spread");
  run(nodes_[0], {"snapshot", "delete", "volume", "vol"});
  take("early");

  const std::string home = spec(nodes_[0], "vol-brick"), successor = spec(nodes_[0], "successor");
  volume("replace-brick", {home, successor, "commit", "force"});
  volume("replace-brick", {home, successor, "status", "--watch"});
  EXPECT_THAT(refusal({"volume", "replace-brick", "vol", home, successor, "commit", "force"}), HasSubstr(": early."));
  run(nodes_[0], {"snapshot", "delete", "early"});
  volume("remove-brick", {home, "commit"});
  take("last");
  EXPECT_EQ(read_text(mnt_ / ".snaps/last/file"), "new");
}

TEST_F(SnapshotManagementFaultSlow, RemovalOfABrick_FileAppearsAfterItsMoverHasEnded_IsCommittedWhenThatHasMoved) {
  make_and_mount();
  fill(mnt_ / "spread");
  take("old");
  const std::string leaving = spec(nodes_[1], "vol-brick");
  empty_brick(leaving);
  volume("set", {"brick.write-protect", "off"});
  std::ofstream(brick(1, "vol") / "stray") << "text";
  const Words commit = {"volume", "remove-brick", "vol", leaving, "commit", "force"};
  // The advice changes when the brick's scrub has made the file part of the volume.
  const std::string advice = "remove-brick vol " + leaving + " stop, and then";
  ASSERT_TRUE(eventually([&] { return refusal(commit).find(advice) != std::string::npos; }));
  EXPECT_THAT(snapshots(), HasSubstr("old"));

  mgmt::Volume served;
  served.map = dht::read_map_file(brick(1, "vol") / ".voldfs/map.json").value();
  served.servers_key = key();
  mgmt::LeftFileSearch search;
  auto searched = search.run(served, /*slice_ms=*/0);
  while (!searched && search.is_unfinished(served)) searched = search.run(served, 0);
  ASSERT_FALSE(searched);
  EXPECT_THAT(searched.error(), HasSubstr("still contains /stray,"));

  volume("remove-brick", {leaving, "stop"});
  empty_brick(leaving);
  served.map = dht::read_map_file(brick(1, "vol") / ".voldfs/map.json").value();
  int slices = 1;
  for (; !(searched = search.run(served, 0)); ++slices) ASSERT_TRUE(search.is_unfinished(served)) << searched.error();
  EXPECT_EQ(slices, 3);  // one for each directory, and one for the end
  EXPECT_THAT(run(nodes_[0], commit), HasSubstr("Deleted snapshots: old\n"));
  EXPECT_EQ(read_text(mnt_ / "stray"), "text");
  expect_filled(mnt_ / "spread");
}

TEST_F(SnapshotManagementFault, DeletionOfTheVolume_NamesItsSnapshots) {
  make_volume("vol");
  take("monday");
  take("tuesday");
  volume("stop");
  const Output deleted = ctl(nodes_[0], {"volume", "delete", "vol"});
  EXPECT_EQ(deleted.code, 0);
  EXPECT_THAT(deleted.err, HasSubstr("snapshots (monday, tuesday)"));
}

TEST_F(SnapshotManagementFaultSlow, ReplacementThatCommitsItself_WaitsForTheSnapshotsToGo) {
  make_volume("vol");
  take("first");
  const fs::path old = brick(1, "vol");
  const Json command = {{"op", "volume-replace-brick-start"},
                        {"id", Id::random().uuid()},
                        {"volume", "vol"},
                        {"bricks", {spec(nodes_[1], "vol-brick")}},
                        {"to", spec(nodes_[1], "new")},
                        {"force", true},
                        {"auto_commit", true}};
  const mgmt::HttpTarget daemon{nodes_[0].dir + "/run/voldmgmt.socket", "", 0, nullptr};
  ASSERT_THAT(mgmt::http_call(daemon, "POST", "/v1/commands", command.dump(), kDeadlineMs).value().body,
              HasSubstr(R"("ok":true)"));
  ASSERT_TRUE(eventually([&] { return logs().find("these snapshots need") != std::string::npos; }, 60s));
  EXPECT_NE(brick_pid(old), 0);
  run(nodes_[0], {"snapshot", "delete", "first"});
  EXPECT_TRUE(eventually([&] { return brick_pid(old) == 0; }, 60s));
}

TEST_F(SnapshotManagementFaultSlow, Replicas_ChangeToTheKeyUnderLoad_AndANewOneGetsIt) {
  const std::string third = spec(nodes_[1], "third");
  volume("create", {"replica", "3", spec(nodes_[0], "vol-brick"), spec(nodes_[1], "vol-brick"), third, "force"});
  volume("start");
  mnt_ = mount("vol", "transport=tcp");
  std::ofstream(mnt_ / "file") << "old";
  const auto is_healthy = [&] { return ctl(nodes_[0], {"volume", "ok-to-stop", nodes_[0].address}).code == 0; };
  ASSERT_TRUE(eventually(is_healthy, 60s));
  std::chrono::steady_clock::duration longest{};
  std::jthread first([&] { take("first"); });
  // Links with the volume's secret end after 10 s.
  for (auto now = std::chrono::steady_clock::now(), end = now + 20s; now < end;) {
    ASSERT_EQ(create_error(mnt_ / "probe"), 0);
    const auto before = std::exchange(now, std::chrono::steady_clock::now());
    longest = std::max(longest, now - before);
  }
  first.join();
  EXPECT_TRUE(in_time(longest, 2s * time_scale()));
  EXPECT_TRUE(is_protected());
  volume("heal");
  volume("replace-brick", {third, spec(nodes_[1], "fourth"), "commit", "force"});
  EXPECT_TRUE(eventually([&] { return brick_pid(nodes_[1].brick("third")) == 0 && is_healthy(); }, 90s));
  EXPECT_THAT(read_text(nodes_[1].brick("fourth") + "/.voldfs/servers-key"), HasSubstr(key()));
  EXPECT_EQ(read_text(mnt_ / ".snaps/first/file"), "old");
}

}  // namespace
}  // namespace voldfs::test
