#include <fcntl.h>
#include <fmt/format.h>
#include <gtest/gtest.h>
#include <sys/file.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <optional>
#include <random>
#include <string>
#include <tuple>

#include "brick/base/unique_fd.h"
#include "tests/lib/eventually.h"
#include "tests/lib/files.h"
#include "tests/lib/programs.h"
#include "tests/lib/seed.h"
#include "tests/lib/time_scale.h"
#include "tests/mount/bulk_writer.h"
#include "tests/mount/history_clients.h"
#include "tests/mount/replicated_site.h"

// One server of a replica set fails while clients work. They must see nothing but a pause.
namespace voldfs::test {
namespace {

struct NamedOutage {
  const char* name;
  Outage outage;
};
constexpr std::array<NamedOutage, 13> kOutages{{{"Stopped", Outage::kStop},
                                                {"Killed", Outage::kKill},
                                                {"Frozen", Outage::kFreeze},
                                                {"CutOff", Outage::kCutOff},
                                                {"CutFromReplicas", Outage::kCutFromReplicas},
                                                {"CutFromOne", Outage::kCutFromOne},
                                                {"Unheard", Outage::kUnheard},
                                                {"Deaf", Outage::kDeaf},
                                                {"CannotDial", Outage::kCannotDial},
                                                {"CannotBeDialed", Outage::kCannotBeDialed},
                                                {"PowerCut", Outage::kPowerCut},
                                                {"DiskError", Outage::kDiskError},
                                                {"DiskLost", Outage::kDiskLost}}};

class ReplicaOutageFault : public testing::Test {
 protected:
  static constexpr size_t kOutside = 0;  // the mount on a host without a replica
  static constexpr size_t kMounts = 3;
  static constexpr uint64_t kColdBytes = uint64_t{48} << 20;

  void start(Replicas replicas) {
    site_.emplace(replicas);
    outside_ = site_->volume().mount(HistoryClients::kMountOptions);
    if (is_measured()) write_cold_file();
    // A mount that is cut off together with the primary would show a split brain. It would lose gathered writes.
    const auto beside = [this](size_t host) {
      return site_->volume().mount_on(host, std::string("write-behind=off,") + HistoryClients::kMountOptions);
    };
    clients_.emplace(std::vector{outside_, beside(set().primary()), beside(set().secondary())});
    await_all_clients();
  }
  void TearDown() override {
    if (clients_) clients_->check();
  }

  // The clients must go on both during the outage and after it.
  void survive(Outage outage, size_t victim) {
    clients_->take_longest_pause(kOutside);
    site_->inflict(outage, victim);
    EXPECT_TRUE(clients_->await_progress(kOutside)) << set().describe();
    const int64_t pause_ms = clients_->take_longest_pause(kOutside).count();
    site_->restore();
    await_all_clients();
    const nlohmann::json heal = set().peer_status(victim).value("heal", nlohmann::json::object());
    const uint64_t bytes_read = heal.value("bytes_read", uint64_t{0});
    fmt::print("{} at replica {}: pause {} ms; its last heal read {} KiB\n",
               std::ranges::find(kOutages, outage, &NamedOutage::outage)->name, victim, pause_ms, bytes_read >> 10);
    if (!is_measured()) return;
    EXPECT_TRUE(in_time(pause_ms, (outage == Outage::kStop ? 1'000 : 8'000) * time_scale()));
    EXPECT_EQ(heal.value("full", false), outage == Outage::kDiskLost) << heal;
    EXPECT_LT(bytes_read, outage == Outage::kDiskLost ? 3 * kColdBytes : kColdBytes / 3) << heal;
  }

  // Whether the length of a pause and the cost of a heal count.
  virtual bool is_measured() const { return false; }
  ReplicaProcesses& set() { return site_->set(); }

  std::optional<ReplicatedSite> site_;
  std::filesystem::path outside_;
  std::optional<HistoryClients> clients_;

 private:
  void await_all_clients() {
    for (size_t mount = 0; mount < kMounts; ++mount) EXPECT_TRUE(clients_->await_progress(mount)) << "mount " << mount;
  }
  // No heal has a reason to read it. The restart saves the wait for two checkpoints.
  void write_cold_file() {
    EXPECT_EQ(write_file(outside_ / "cold", kColdBytes), 0);
    site_->volume().stop_brick(0);
    site_->restore();
  }
};

class ReplicaOutageFaultSlow : public ReplicaOutageFault {
 protected:
  bool is_measured() const override { return true; }
};

TEST_F(ReplicaOutageFault, Primary_CutOffWithAMount_HistoriesAreLinearizable) {
  start(Replicas::kThree);
  survive(Outage::kCutOff, set().primary());
}

TEST_F(ReplicaOutageFault, PrimaryBesideAnArbiter_LosesPower_NothingIsLost) {
  start(Replicas::kArbiter);
  survive(Outage::kPowerCut, set().primary());
}

// The stream falls silent, so the secondary lags without knowing it. The mount beside it still reaches the primary.
TEST_F(ReplicaOutageFault, Secondary_LagsBesideAMount_LocalReadsAreLinearizable) {
  start(Replicas::kThree);
  EXPECT_TRUE(clients_->await_calm_writes());
  site_->inflict(Outage::kCannotBeDialed, set().secondary());
  EXPECT_TRUE(clients_->await_calm_writes());
  site_->restore();
}

class EachOutageFaultSlow : public ReplicaOutageFaultSlow, public testing::WithParamInterface<NamedOutage> {};

TEST_P(EachOutageFaultSlow, PrimaryOfThree) {
  start(Replicas::kThree);
  survive(GetParam().outage, set().primary());
}

TEST_P(EachOutageFaultSlow, SecondaryOfThree) {
  start(Replicas::kThree);
  survive(GetParam().outage, set().secondary());
}

TEST_P(EachOutageFaultSlow, PrimaryBesideAnArbiter) {
  start(Replicas::kArbiter);
  survive(GetParam().outage, set().primary());
}

TEST_P(EachOutageFaultSlow, SecondaryOfTwo) {
  start(Replicas::kTwo);
  survive(GetParam().outage, set().secondary());
}

INSTANTIATE_TEST_SUITE_P(Replica, EachOutageFaultSlow, testing::ValuesIn(kOutages),
                         [](const auto& each) { return std::string(each.param.name); });

TEST_F(ReplicaOutageFaultSlow, Servers_RebootInTurn_EachPauseIsShort) {
  for (const Replicas replicas : {Replicas::kThree, Replicas::kArbiter, Replicas::kTwo}) {
    start(replicas);
    for (size_t victim = 0; victim < set().size(); ++victim) survive(Outage::kStop, victim);
    clients_->check();
    clients_.reset();
  }
}

TEST_F(ReplicaOutageFaultSlow, Primary_DiesWithAMountThatWritesAndLocks_PauseIsShort) {
  start(Replicas::kThree);
  const size_t victim = set().primary();
  const std::filesystem::path doomed = site_->volume().mount_on(victim);
  const unique_fd file(::open((doomed / "held").c_str(), O_CREAT | O_WRONLY | O_CLOEXEC, 0600));
  ASSERT_EQ(fails(::flock(file.get(), LOCK_EX)), 0);
  ASSERT_EQ(::write(file.get(), "x", 1), 1);
  site_->inflict(Outage::kFreeze, victim);
  site_->volume().client(kMounts).kill_hard();
  survive(Outage::kPowerCut, victim);
}

// A replica that fails again and again has to wait before it rejoins, so nothing is measured.
using ReplicaChaosFaultSlow = ReplicaOutageFault;

TEST_F(ReplicaChaosFaultSlow, Servers_FailAtRandom_HistoriesAreLinearizable) {
  std::mt19937_64 random(begin_with_seed());
  start(Replicas::kThree);
  // The wait doubles. After more failures under one primary it is longer than the tests wait for a set to settle.
  constexpr int kFailuresInARowMax = 4;
  int in_a_row = 0;
  for (uint64_t round = environment("VOLDFS_ROUNDS", 8); round > 0 && !HasFailure(); --round) {
    const Outage outage = kOutages.at(random() % kOutages.size()).outage;
    const size_t primary = set().primary();
    if (in_a_row == kFailuresInARowMax) survive(Outage::kStop, primary), in_a_row = 0;
    survive(outage, random() % 3 == 0 ? set().secondary() : set().primary());
    in_a_row = set().primary() == primary ? in_a_row + 1 : 0;
  }
}

TEST_F(ReplicaChaosFaultSlow, AllProcesses_KilledAtOnce_NothingIsLost) {
  start(Replicas::kThree);
  for (uint64_t round = environment("VOLDFS_ROUNDS", 4); round > 0 && !HasFailure(); --round) {
    set().kill_all();
    site_->restore();
    EXPECT_TRUE(clients_->await_progress(kOutside));
  }
}

TEST_F(ReplicaOutageFaultSlow, Link_Flaps_NoHealIsNeeded) {
  start(Replicas::kThree);
  const size_t victim = set().secondary();
  const nlohmann::json heals = set().peer_status(victim).at("heals");
  for (int flap = 0; flap < 5; ++flap) {
    site_->reset_connections(victim);
    EXPECT_TRUE(clients_->await_progress(kOutside));
  }
  EXPECT_TRUE(set().await_settled());
  EXPECT_EQ(set().peer_status(victim).at("heals"), heals);
}

// The same clients, beside a writer that fills the servers' ports.
class ReplicaChainFault : public ReplicaOutageFault {
 protected:
  static constexpr unsigned kPortMbit = 120;

  void SetUp() override {
    start(Replicas::kThree);
    for (size_t host = 0; host < set().size(); ++host) hosts().limit_sending(host, kPortMbit);
    writer_.emplace(outside_ / "bulk");
    ASSERT_TRUE(await_chain());
  }
  void TearDown() override {
    const std::string& content = writer_->stop();
    ReplicaOutageFault::TearDown();
    EXPECT_TRUE(set().await_settled());
    for (size_t i = 0; i < set().size(); ++i) EXPECT_TRUE(read_text(set().path(i) / "bulk") == content) << i;
  }

  // Until the middle's port has carried the stream for a while.
  bool await_chain() {
    primary_ = set().primary();
    const std::array before{hosts().sent_bytes(0), hosts().sent_bytes(1), hosts().sent_bytes(2)};
    const auto is_chained = [&] {
      tail_ = (primary_ + (is_relayed((primary_ + 1) % 3) ? 1 : 2)) % 3, middle_ = 3 - primary_ - tail_;
      return is_relayed(tail_) && hosts().sent_bytes(middle_) > before.at(middle_) + (4U << 20) && is_relayed(tail_);
    };
    return eventually(is_chained, std::chrono::seconds(90));
  }
  bool is_relayed(size_t replica) { return set().peer_status(replica).value("relayed", false); }
  nlohmann::json view() { return set().status(primary_)["view"]; }

  void expect_only_dropped(size_t victim, const char* cause) {
    const auto begun = std::chrono::steady_clock::now();
    EXPECT_TRUE(eventually([&] { return view()["in_sync"].size() == 2; }));
    const std::chrono::duration<double> took = std::chrono::steady_clock::now() - begun;
    fmt::print("dropped after {:.1f} s\n", took.count());
    EXPECT_TRUE(in_time(took.count(), 10.0 * time_scale()));
    EXPECT_EQ(set().peer_status(victim)["slow"], cause);
    EXPECT_TRUE(clients_->await_progress(kOutside));
    EXPECT_EQ(set().peer_status(3 - primary_ - victim)["state"], "in-sync");
    EXPECT_EQ(set().primary(), primary_);
  }
  void expect_direct_with_all(const nlohmann::json& view_before) {
    EXPECT_TRUE(eventually([&] { return !is_relayed(tail_); }, std::chrono::seconds(5)));
    EXPECT_TRUE(clients_->await_progress(kOutside));
    EXPECT_EQ(view(), view_before);
  }
  Hosts& hosts() { return site_->hosts(); }

  std::optional<BulkWriter> writer_;
  size_t primary_ = 0, middle_ = 0, tail_ = 0;
};

TEST_F(ReplicaChainFault, Middle_Killed_HistoriesAreLinearizable) { survive(Outage::kKill, middle_); }

TEST_F(ReplicaChainFault, Middle_CutOffFromTheTail_NobodyLeaves_AndTheChainReturns) {
  const nlohmann::json before = view();
  hosts().drop(middle_, tail_);
  hosts().drop(tail_, middle_);
  expect_direct_with_all(before);
  hosts().reconnect_all();
  EXPECT_TRUE(await_chain());
}

using ReplicaChainFaultSlow = ReplicaChainFault;

TEST_F(ReplicaChainFaultSlow, LinkToTheTail_SlowerThanDirectStreams_NobodyLeaves) {
  const nlohmann::json before = view();
  hosts().limit_sending(middle_, kPortMbit / 4);
  expect_direct_with_all(before);
}

class SlowInChainFaultSlow : public ReplicaChainFault, public testing::WithParamInterface<bool> {
 protected:
  size_t victim() const { return GetParam() ? middle_ : tail_; }
};

TEST_P(SlowInChainFaultSlow, Link_ThatReplicaIsDropped) {
  hosts().limit_receiving(victim(), 4);
  expect_only_dropped(victim(), "link");
  hosts().limit_receiving(victim(), kPortMbit);
}

TEST_P(SlowInChainFaultSlow, Disk_ThatReplicaIsDropped) {
  site_->freeze_disk(victim());
  expect_only_dropped(victim(), "disk");
  site_->thaw_disk(victim());
}

INSTANTIATE_TEST_SUITE_P(Replica, SlowInChainFaultSlow, testing::Bool(),
                         [](const auto& each) { return std::string(each.param ? "Middle" : "Tail"); });

class EachOutageInChainFaultSlow : public ReplicaChainFault, public testing::WithParamInterface<NamedOutage> {};

TEST_P(EachOutageInChainFaultSlow, Primary) { survive(GetParam().outage, primary_); }
TEST_P(EachOutageInChainFaultSlow, Middle) { survive(GetParam().outage, middle_); }
TEST_P(EachOutageInChainFaultSlow, Tail) { survive(GetParam().outage, tail_); }

INSTANTIATE_TEST_SUITE_P(Replica, EachOutageInChainFaultSlow, testing::ValuesIn(kOutages),
                         [](const auto& each) { return std::string(each.param.name); });

}  // namespace
}  // namespace voldfs::test
