#include <fcntl.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <fstream>
#include <future>
#include <thread>
#include <nlohmann/json.hpp>

#include "brick/replica/verify/sweep_schedule.h"
#include "tests/lib/cluster.h"
#include "tests/lib/embedded_replicas.h"
#include "tests/lib/eventually.h"
#include "tests/lib/programs.h"

// How the replicas of one set join, leave and change their roles.
namespace voldfs::test {
namespace {

class ReplicaRolesFault : public testing::Test {
 protected:
  void found(Replicas replicas) {
    cluster_.emplace(Cluster::Options{.bricks = 1, .down_timeout_ms = 60'000, .replicas = replicas});
    volume_ = cluster_->mount();
    put("first");
  }
  void expect_equal_replicas() {
    volume_.reset();
    EXPECT_EQ(cluster_->check(), "");
  }

  EmbeddedReplicas& set() { return cluster_->replicas(1); }
  // A file that has its name as content.
  void put(const std::string& name) {
    const auto made = volume_->create(volume_->root(), name, 0644, O_RDWR | O_EXCL, kRoot);
    ASSERT_EQ(code(made), 0);
    EXPECT_EQ(code(volume_->write(made->file, 0, std::as_bytes(std::span(name)), 0, kRoot)), 0);
    EXPECT_EQ(code(volume_->fsync(made->file, false, kRoot)), 0);
    volume_->release(made->file, kRoot);
  }
  std::string on_disk(size_t replica, const std::string& name) {
    std::string content;
    std::ifstream(set().path(replica) / name) >> content;
    return content;
  }
  // Size and mtime stay. The ctime moves, so a sweep or a lookup would find it before a verification does.
  void corrupt(size_t replica) {
    ASSERT_TRUE(set().await_swept());
    set().expect_damage();
    const auto path = set().path(replica) / "first";
    const auto time = std::filesystem::last_write_time(path);
    std::fstream(path, std::ios::in | std::ios::out) << "worst";
    std::filesystem::last_write_time(path, time);
  }
  std::string refusal(size_t replica, const nlohmann::json& command) {
    return cluster_->command(1, replica, command).value("error", "");
  }
  nlohmann::json verify(const nlohmann::json& command = {{"command", "verify"}}) {
    const size_t primary = set().primary();
    EXPECT_EQ(refusal(primary, command), "");
    nlohmann::json result;
    EXPECT_TRUE(eventually([&] { return (result = set().status(primary)["verification"])["running"] == false; }));
    EXPECT_EQ(result["error"], "");
    return result["differences"];
  }
  std::string id(size_t replica) { return set().entries()[replica].id.uuid(); }
  void list_in_map(const std::vector<ReplicaEntry>& entries) {
    cluster_->change_map([&](dht::VolumeMap& map) { map.bricks.front().set_replicas(entries); });
  }
  // $d is the replica's directory.
  void run_at(size_t replica, const std::string& script) {
    const Output output = shell("set -e; d=" + set().path(replica).string() + "; " + script);
    ASSERT_EQ(output.code, 0) << output;
  }
  void expect_restore_refused(size_t replica, const std::string& restore) {
    SCOPED_TRACE(restore);
    set().stop(replica);
    run_at(replica, "rm -rf $d.backup; cp -a $d $d.backup");
    set().start(replica);
    put(Id::random().hex());
    set().stop(replica);
    run_at(replica, restore);
    replica::ReplicaOptions options;
    options.server.store.path = set().path(replica);
    for (int attempt = 0; attempt < 2; ++attempt) {
      const auto started = replica::Replica::start(options);
      ASSERT_FALSE(started);
      EXPECT_THAT(started.error(), testing::HasSubstr("was restored from a backup"));
    }
    set().wipe(replica);
    set().start(replica);
    ASSERT_TRUE(set().await_settled());
  }

  std::optional<Cluster> cluster_;
  std::unique_ptr<dht::Volume> volume_;
};

TEST_F(ReplicaRolesFault, AcknowledgedFile_IsOnEveryDataReplica_AndNotOnTheWitness) {
  found(Replicas::kArbiter);
  EXPECT_EQ(on_disk(0, "first"), "first");
  EXPECT_EQ(on_disk(1, "first"), "first");
  EXPECT_FALSE(std::filesystem::exists(set().path(2) / "first"));
  set().kill(set().primary());
  put("second");
  expect_equal_replicas();
}

TEST_F(ReplicaRolesFault, StoppedSecondary_ContinuesWithoutAHeal) {
  found(Replicas::kThree);
  const size_t away = set().secondary();
  const nlohmann::json heals = set().peer_status(away)["heals"];
  set().stop(away);
  put("second");
  EXPECT_GT(set().peer_status(away)["items_pending"], 0);
  set().start(away);
  ASSERT_TRUE(set().await_settled());
  EXPECT_EQ(set().peer_status(away)["heals"], heals);
  EXPECT_EQ(on_disk(away, "second"), "second");
}

TEST_F(ReplicaRolesFault, KilledSecondary_IsHealedFromTheLogs) {
  found(Replicas::kThree);
  const size_t away = set().secondary();
  set().kill(away);
  put("second");
  set().start(away);
  ASSERT_TRUE(set().await_settled());
  EXPECT_EQ(set().peer_status(away)["heal"]["full"], false);
  expect_equal_replicas();
}

TEST_F(ReplicaRolesFault, Handover_KeepsTheFormerPrimaryWithoutAHeal) {
  found(Replicas::kThree);
  ASSERT_EQ(refusal(0, {{"command", "hand-over"}, {"to", id(2)}}), "");
  ASSERT_TRUE(eventually([&] { return set().find_primary() == 2; }));
  put("second");
  ASSERT_TRUE(set().await_settled());
  EXPECT_EQ(set().peer_status(0)["heals"], 0);
  expect_equal_replicas();
}

TEST_F(ReplicaRolesFault, TwoReplicas_RestartInTurn) {
  found(Replicas::kTwo);
  for (const std::string name : {"second", "third"}) {
    const size_t primary = set().primary();
    set().stop(primary);
    put(name);
    set().start(primary);
    ASSERT_TRUE(set().await_settled());
  }
  expect_equal_replicas();
}

TEST_F(ReplicaRolesFault, AllHostsCrash_OneIsElectedAndHealsTheOthers) {
  found(Replicas::kThree);
  volume_.reset();
  for (size_t replica = 0; replica < 3; ++replica) set().crash_host(replica);
  set().start_all();
  ASSERT_TRUE(set().await_settled());
  EXPECT_EQ(on_disk(set().primary(), "first"), "first");
  EXPECT_EQ(set().peer_status(set().secondary())["heal"]["full"], false);
}

TEST_F(ReplicaRolesFault, WipedPrimary_ReturnsAsABlankReplica) {
  found(Replicas::kThree);
  set().wipe(0);
  set().start(0);
  put("second");
  ASSERT_TRUE(set().await_settled());
  EXPECT_EQ(set().peer_status(0)["heal"]["full"], true);
  EXPECT_EQ(on_disk(0, "first"), "first");
  expect_equal_replicas();
}

TEST_F(ReplicaRolesFault, LeavingPrimary_HandsOverWhenItsReplacementHasJoined) {
  found(Replicas::kThree);
  set().add();
  std::vector<ReplicaEntry> entries = set().entries();
  entries.front().is_leaving = true;
  std::swap(entries.front(), entries.back());
  list_in_map(entries);
  set().start(3);
  ASSERT_TRUE(eventually([&] { return set().status(3)["settled"] == true; })) << set().describe();
  EXPECT_THAT(set().status(3)["view"]["voters"].get<std::vector<std::string>>(),
              testing::UnorderedElementsAre(id(1), id(2), id(3)));
  put("second");
  EXPECT_EQ(on_disk(3, "first") + on_disk(3, "second"), "firstsecond");
  EXPECT_EQ(on_disk(0, "second"), "");
}

TEST_F(ReplicaRolesFault, BelowTheMinimum_NothingIsServedUntilItIsLowered) {
  found(Replicas::kThree);
  cluster_->change_map([](dht::VolumeMap& map) { map.options["cluster.min-in-sync"] = "3"; });
  ASSERT_TRUE(eventually([&] { return set().status(0)["view"]["min_in_sync"] == 3; }));
  set().stop(2);
  auto written = std::async(std::launch::async, [&] { put("second"); });
  EXPECT_TRUE(eventually([&] { return !set().find_primary(); }));
  EXPECT_EQ(written.wait_for(std::chrono::milliseconds(300)), std::future_status::timeout);
  EXPECT_EQ(refusal(0, {{"command", "min-in-sync"}, {"value", 2}}), "");
  written.get();
  expect_equal_replicas();
}

TEST_F(ReplicaRolesFault, ForcedPromotion_ServesAlone_AndLeavesTheFilesOfTheOthers) {
  found(Replicas::kThree);
  EXPECT_THAT(refusal(2, {{"command", "promote"}}), testing::HasSubstr("has a primary"));
  set().stop(2);
  put("second");
  volume_.reset();
  set().kill_all();
  set().start(2);
  ASSERT_EQ(refusal(2, {{"command", "promote"}}), "");
  ASSERT_EQ(set().primary(), 2);
  set().start(0);
  EXPECT_TRUE(eventually([&] { return set().status(0)["superseded"] == true; }));
  volume_ = cluster_->mount();
  put("third");
  EXPECT_EQ(on_disk(0, "second") + on_disk(0, "third"), "second");
}

TEST_F(ReplicaRolesFault, Verification_RepairsTheOddCopy_AlsoThatOfThePrimary) {
  found(Replicas::kThree);
  EXPECT_TRUE(verify().empty());
  for (const size_t odd : {set().secondary(), set().primary()}) {
    corrupt(odd);
    const nlohmann::json differences = verify();
    ASSERT_EQ(differences.size(), 1);
    EXPECT_EQ(differences[0]["replica"], id(odd));
    ASSERT_TRUE(eventually([&] { return on_disk(odd, "first") == "first"; }));
    ASSERT_TRUE(set().await_settled());
  }
  expect_equal_replicas();
}

TEST_F(ReplicaRolesFault, Verification_RepairsThePrimary_TheFileGetsANewCtime) {
  found(Replicas::kThree);
  const auto ctime = [&] {
    const auto fresh = cluster_->mount();
    const wire::Attr attr = fresh->lookup(fresh->root(), "first", kRoot).value().attr;
    return std::pair(attr.ctime, attr.ctime_ns);
  };
  const size_t odd = set().primary();
  const auto before = ctime();
  corrupt(odd);
  ASSERT_EQ(verify().size(), 1);
  ASSERT_TRUE(eventually([&] { return on_disk(odd, "first") == "first"; }));
  EXPECT_GT(ctime(), before);
}

TEST_F(ReplicaRolesFault, Verification_AskedForWhileTheRoleEnds_IsShownAsEnded) {
  found(Replicas::kThree);
  for (int round = 0; round < 10; ++round) {
    ASSERT_TRUE(set().await_swept());
    const size_t old = set().primary(), next = set().secondary();
    verify();
    {
      const std::jthread asker([&](const std::stop_token& stop) {
        while (!stop.stop_requested()) refusal(old, {{"command", "verify"}});
      });
      ASSERT_EQ(refusal(old, {{"command", "hand-over"}, {"to", id(next)}}), "");
      ASSERT_TRUE(eventually([&] { return set().find_primary() == next; }));
    }
    ASSERT_TRUE(eventually([&] { return set().status(old)["verification"]["running"] == false; }));
  }
}

TEST_F(ReplicaRolesFault, Verification_ThroughAHandoverAndARestart_GoesOnInsideALargeFile) {
  found(Replicas::kThree);
  constexpr uint64_t kMib = 1 << 20, kSize = 384 * kMib;
  const auto file = volume_->create(volume_->root(), "large", 0644, O_RDWR, kRoot).value().file;
  const std::vector data(kMib, std::byte{1});
  for (uint64_t at = 0; at < kSize; at += kMib) ASSERT_EQ(code(volume_->write(file, at, data, 0, kRoot)), 0);
  ASSERT_EQ(code(volume_->fsync(file, false, kRoot)), 0);
  volume_->release(file, kRoot);
  ASSERT_TRUE(set().await_swept());
  const auto stored = [&](size_t replica) {
    const unique_fd folder(::open((set().path(replica) / ".voldfs/replica").c_str(), O_RDONLY | O_CLOEXEC));
    return replica::SweepSchedule(folder.get()).passes().verification;
  };
  const size_t old = set().primary(), next = set().secondary();
  uint64_t reached = 0;
  {
    // It rests while a client works.
    const std::jthread client([&](const std::stop_token& stop) {
      while (!stop.stop_requested()) EXPECT_EQ(code(volume_->statfs(kRoot)), 0);
    });
    ASSERT_EQ(refusal(old, {{"command", "verify"}}), "");
    ASSERT_TRUE(eventually([&] { return (reached = stored(next).bytes) != 0; }));
    set().stop(old);
  }
  ASSERT_LT(reached, kSize);
  set().start(old);
  const size_t primary = set().primary();
  nlohmann::json shown;
  ASSERT_TRUE(eventually([&] {
    shown = set().status(primary)["verification"];
    EXPECT_GE(shown["bytes"], reached);
    return shown["running"] == false;
  }));
  EXPECT_EQ(shown["error"], "");
  EXPECT_NEAR(shown["bytes"].get<double>(), kSize, 16 * kMib);
  for (size_t i = 0; i < set().size(); ++i) EXPECT_EQ(set().status(i)["verified_at"], stored(primary).ended_at);
}

TEST_F(ReplicaRolesFault, Verification_OfTwoCopies_LeavesTheChoiceToTheAdministrator) {
  found(Replicas::kTwo);
  corrupt(0);
  const std::filesystem::path intact = set().path(1) / "first";
  last_write_time(intact, last_write_time(intact));  // as with rot, the ctimes do not tell which is sound
  EXPECT_EQ(verify().at(0)["repaired"], false);
  EXPECT_EQ(verify({{"command", "verify"}, {"source", id(1)}}).at(0)["repaired"], true);
  EXPECT_TRUE(eventually([&] { return on_disk(0, "first") == "first"; }));
  expect_equal_replicas();
}

TEST_F(ReplicaRolesFault, BackupCopiedOverAReplica_IsRefused) {
  found(Replicas::kTwo);
  expect_restore_refused(1, "cp -a $d.backup/. $d");
}

using ReplicaRolesFaultSlow = ReplicaRolesFault;

TEST_F(ReplicaRolesFaultSlow, ReplicaOrWitnessRestoredInAnyWay_IsRefused) {
  found(Replicas::kArbiter);
  for (const size_t replica : {1U, 2U}) {
    for (const char* restore : {"rm -r $d; cp -a $d.backup $d", "rsync -aHX --delete $d.backup/ $d",
                                "rsync -aHX --inplace $d.backup/ $d", "rm $d/.voldfs/replica/marker/*"})
      ASSERT_NO_FATAL_FAILURE(expect_restore_refused(replica, restore));
  }
  expect_equal_replicas();
}

TEST_F(ReplicaRolesFault, MissingRestoreMarker_IsMadeAndFollowsTheChanges) {
  found(Replicas::kTwo);
  set().stop(1);
  run_at(1, "mv $d/.voldfs/replica/marker $d/.voldfs/replica/marker.new");
  set().start(1);
  const auto marker = std::filesystem::directory_iterator(set().path(1) / ".voldfs/replica/marker")->path();
  put("second");
  EXPECT_TRUE(eventually([&] { return !std::filesystem::exists(marker); }));
}

TEST_F(ReplicaRolesFault, BadCommand_GetsASentence) {
  found(Replicas::kArbiter);
  using testing::HasSubstr;
  EXPECT_THAT(refusal(0, nlohmann::json::array()), HasSubstr("\"command\""));
  EXPECT_THAT(refusal(0, {{"command", "melt"}}), HasSubstr("does not know"));
  EXPECT_THAT(refusal(0, {{"command", "min-in-sync"}, {"value", 0}}), HasSubstr("1 or more"));
  EXPECT_THAT(refusal(0, {{"command", "hand-over"}, {"to", id(2)}}), HasSubstr("not in sync"));
  EXPECT_THAT(refusal(1, {{"command", "heal"}}), HasSubstr("not the primary"));
  EXPECT_THAT(refusal(2, {{"command", "promote"}}), HasSubstr("no files"));
}

TEST_F(ReplicaRolesFault, FurtherReplica_InADirectoryWithFiles_IsRefused) {
  found(Replicas::kTwo);
  const ReplicaEntry entry = set().add();
  list_in_map(set().entries());
  std::ofstream(set().path(2) / "precious") << "precious";
  replica::ReplicaOptions options;
  options.server.store.path = entry.path;
  options.server.store.init = true;
  options.server.store.map_file = set().path(0) / ".voldfs/map.json";
  const auto started = replica::Replica::start(options);
  ASSERT_FALSE(started);
  EXPECT_THAT(started.error(), testing::HasSubstr("contains files"));
  EXPECT_FALSE(std::filesystem::exists(set().path(2) / ".voldfs"));
}

}  // namespace
}  // namespace voldfs::test
