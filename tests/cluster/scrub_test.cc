#include <fcntl.h>
#include <gtest/gtest.h>
#include <spdlog/spdlog.h>

#include <map>
#include <nlohmann/json.hpp>

#include "tests/cluster/maintenance_fixture.h"
#include "tests/lib/embedded_replicas.h"

// One scrub for several bricks, as their maintenances run it.
namespace voldfs::test {
namespace {

class SharedScrubFault : public MaintenanceFault {
 protected:
  static constexpr int kScrubDeadlineMs = 60'000;
  static constexpr uint64_t kStubsPass = 2;

  explicit SharedScrubFault(const Cluster::Options& options = {.bricks = 2}) : MaintenanceFault(options) {}

  void make_directories(int count) {
    const auto volume = cluster_.mount();
    for (int i = 0; i < count; ++i) {
      const auto dir = volume->mkdir(volume->root(), "dir" + std::to_string(i), 0755, kRoot);
      ASSERT_EQ(code(dir), 0);
      for (const char* name : {"a", "b", "c"}) make_file(*volume, dir->node, name);
    }
  }
  void cut_power(uint16_t brick) {
    if (!cluster_.is_replicated()) return cluster_.reboot_host(brick);
    EmbeddedReplicas& set = cluster_.replicas(brick);
    for (size_t replica = 0; replica < set.size(); ++replica) set.crash_host(replica);
    cluster_.restart(brick);
  }
  void look_after(const dht::Maintenance::Brick& brick) {
    dht::Maintenance::Options options = quick_options();
    options.gather_ms = kScrubDeadlineMs;
    maintenances_.try_emplace(brick.ordinal, brick, options);
  }
  void look_after(uint16_t brick) { look_after(looked_after(cluster_, brick)); }
  bool is_clean(uint16_t brick) { return !cluster_.brick(brick).chores(0).unclean; }
  bool await_scrubs() {
    return wait_until(kScrubDeadlineMs, [this] {
      return std::ranges::all_of(maintenances_, [this](const auto& each) { return is_clean(each.first); });
    });
  }

  // Since the brick's start.
  uint64_t requests(uint16_t brick, const std::string& operation) {
    const auto all = nlohmann::json::parse(cluster_.brick(brick).status()).at("operations");
    return all.contains(operation) ? all.at(operation).at("count").get<uint64_t>() : 0;
  }
  uint64_t directory_copies(uint16_t brick) const {
    const fs::recursive_directory_iterator index(cluster_.brick_path(brick) / ".voldfs/index");
    return static_cast<uint64_t>(std::count_if(begin(index), end(index), [](auto& each) { return each.is_symlink(); }));
  }
  size_t kept_files(uint16_t brick) const {
    return static_cast<size_t>(std::distance(fs::directory_iterator(cluster_.brick_path(brick) / ".voldfs/open"), {}));
  }
  std::optional<wire::WalkCursor> cursor(uint16_t brick) {
    return cluster_.brick(brick).load_cursor(wire::StoredWalk::kScrub);
  }

  // Bricks 1 and 2 lose power. Their scrub sticks inside the pass of the stubs until `victim` restarts, whose
  // maintenance has ended.
  void interrupt_scrub(uint16_t victim) {
    make_directories(40);
    for (const uint16_t brick : {1, 2}) cut_power(brick);
    cluster_.delay_operation(victim, wire::Op::kReaddir, 20);
    const auto is_far = [](const std::optional<wire::WalkCursor>& at) {
      return at > wire::WalkCursor{kStubsPass, kRootId};
    };
    dht::Maintenance::Brick leader = looked_after(cluster_, 1);
    leader.save_cursor = [is_far, save = leader.save_cursor, &faults = cluster_.brick(victim).faults(),
                          is_stuck = false](wire::StoredWalk walk, const auto& at) mutable {
      if (is_far(at) && !std::exchange(is_stuck, true)) faults.dial(wire::Op::kDirList).error = EIO;
      save(walk, at);
    };
    dht::Maintenance::Brick member = looked_after(cluster_, 2);
    member.save_cursor = [this, save = member.save_cursor, pacer = member.pacer](auto walk, const auto& at) {
      for (const Pacer::Progress& job : pacer->jobs())
        if (job.kind == JobKind::kScrub && job.done > 0) shows_progress_ = true;
      save(walk, at);
    };
    dht::Maintenance::Brick& other = victim == 1 ? member : leader;
    other.chores = [this, chores = other.chores] {
      has_other_paused_ = is_other_to_pause_.load();
      return has_other_paused_ ? dht::Chores{} : chores();
    };
    look_after(leader);
    look_after(member);
    ASSERT_TRUE(wait_until(kScrubDeadlineMs, [&] { return is_far(cursor(1)) && is_far(cursor(2)); }));
    maintenances_.erase(victim);
  }
  // Until the victim asks for a scrub again. Otherwise the other brick may have one alone, and the victim the next:
  // both from the cursor, but the listings would be those of two scrubs.
  void pause_other_brick() {
    is_other_to_pause_ = true;
    ASSERT_TRUE(wait_until(kScrubDeadlineMs, [this] { return has_other_paused_.load(); }));
  }
  void expect_scrub_to_go_on(uint16_t restarted) {
    look_after(restarted);
    const auto has_asked = [&] { return cluster_.brick(restarted).scrub_mailbox().answer({}, {}, 0).ticket != 0; };
    ASSERT_TRUE(wait_until(kScrubDeadlineMs, [&] { return has_asked() || is_clean(restarted); }));
    is_other_to_pause_ = false;
    ASSERT_TRUE(await_scrubs());
    EXPECT_EQ(requests(restarted, "set_grow"), 0U);  // of the first pass
    EXPECT_LT(requests(restarted, "readdir"), 2 * directory_copies(restarted));
    EXPECT_FALSE(cursor(1) || cursor(2));
    maintenances_.clear();
    EXPECT_TRUE(shows_progress_);
    EXPECT_EQ(cluster_.check(), "");
  }

  std::atomic<bool> shows_progress_ = false;  // brick 2 has
  std::atomic<bool> is_other_to_pause_ = false, has_other_paused_ = false;
  std::map<uint16_t, dht::Maintenance> maintenances_;
};

// Bricks, and how many of them lose power.
class ScrubListingsFault : public SharedScrubFault, public testing::WithParamInterface<std::pair<size_t, uint16_t>> {
 protected:
  ScrubListingsFault() : SharedScrubFault({.bricks = GetParam().first}) {}
};
INSTANTIATE_TEST_SUITE_P(Each, ScrubListingsFault,
                         testing::Values(std::pair(1, 1), std::pair(2, 2), std::pair(8, 3), std::pair(8, 8)),
                         [](const auto& each) { return fmt::format("{}Of{}", each.param.second, each.param.first); });

TEST_P(ScrubListingsFault, AnyNumberOfBricks_EachDirectoryIsListedThreeTimesAtMost) {
  make_directories(20);
  for (uint16_t brick = 1; brick <= cluster_.count(); ++brick) cluster_.restart(brick);
  const auto first = static_cast<uint16_t>(cluster_.count() - GetParam().second + 1);
  for (uint16_t brick = first; brick <= cluster_.count(); ++brick) cut_power(brick);
  for (uint16_t brick = cluster_.count(); brick >= first; --brick) look_after(brick);
  ASSERT_TRUE(await_scrubs());
  for (uint16_t brick = 1; brick <= cluster_.count(); ++brick) {
    EXPECT_GE(requests(brick, "readdir"), directory_copies(brick));
    EXPECT_LE(requests(brick, "readdir"), 3 * directory_copies(brick));
  }
}

// The brick that is interrupted: 1 leads, and 2 is a member.
class InterruptedScrubFault : public SharedScrubFault, public testing::WithParamInterface<uint16_t> {
 protected:
  explicit InterruptedScrubFault(Replicas replicas = Replicas::kNone)
      : SharedScrubFault({.bricks = 2, .replicas = replicas}) {}
};
INSTANTIATE_TEST_SUITE_P(Each, InterruptedScrubFault, testing::Values(1, 2));

TEST_P(InterruptedScrubFault, Restart_GoesOnFromTheCursor) {
  ASSERT_NO_FATAL_FAILURE(interrupt_scrub(GetParam()));
  ASSERT_NO_FATAL_FAILURE(pause_other_brick());
  cluster_.kill(GetParam());
  cluster_.restart(GetParam());
  expect_scrub_to_go_on(GetParam());
}

TEST_P(InterruptedScrubFault, AnotherPowerCut_MendsWhatLiesBeforeTheCursor) {
  const std::string name = make_stubbed(*cluster_.mount());
  ASSERT_NO_FATAL_FAILURE(interrupt_scrub(GetParam()));
  fs::remove(cluster_.brick_path(2) / name);
  cut_power(GetParam());
  EXPECT_FALSE(cursor(GetParam()));
  look_after(GetParam());
  ASSERT_TRUE(await_scrubs());
  EXPECT_TRUE(is_stub(2, name));
}

class InterruptedScrubOfSetsFault : public InterruptedScrubFault {
 protected:
  InterruptedScrubOfSetsFault() : InterruptedScrubFault(Replicas::kThree) {}
};
INSTANTIATE_TEST_SUITE_P(Each, InterruptedScrubOfSetsFault, testing::Values(1, 2));

TEST_P(InterruptedScrubOfSetsFault, HandOver_GoesOnFromTheCursor) {
  ASSERT_NO_FATAL_FAILURE(interrupt_scrub(GetParam()));
  ASSERT_NO_FATAL_FAILURE(pause_other_brick());
  EmbeddedReplicas& set = cluster_.replicas(GetParam());
  const size_t next = set.secondary();
  const nlohmann::json command = {{"command", "hand-over"}, {"to", set.entries().at(next).id.uuid()}};
  ASSERT_EQ(cluster_.command(GetParam(), set.primary(), command).value("error", ""), "");
  ASSERT_TRUE(wait_until(kScrubDeadlineMs, [&] { return set.find_primary() == next; }));
  expect_scrub_to_go_on(GetParam());
}

TEST(ScrubMailbox, MemberAsksAnew_EndOfTheScrubBefore_DoesNotCount) {
  wire::ScrubMailbox mailbox;
  mailbox.open({});
  const uint64_t ticket = mailbox.answer({}, {}, 0).ticket;
  mailbox.open({});
  EXPECT_NE(mailbox.answer({ticket, {1, {}}, wire::kScrubCovered | wire::kScrubEnded}, {}, 0).ticket, 0U);
  EXPECT_EQ(mailbox.read().flags, 0U);
  EXPECT_EQ(mailbox.read().covered, wire::WalkCursor{});
}

TEST_F(SharedScrubFault, OtherBrickIsOfAnOlderRelease_IsNotWaitedFor) {
  for (const uint16_t brick : {1, 2}) cut_power(brick);
  cluster_.fail_operation(1, wire::Op::kScrub, ENOSYS);
  look_after(2);
  EXPECT_TRUE(wait_until(kScrubDeadlineMs / 2, [this] { return is_clean(2); }));
  EXPECT_FALSE(is_clean(1));
}

TEST_F(SharedScrubFault, RemovedMeanwhile_NewFileIsFreed_OldOneWaitsForTheEnd) {
  auto volume = cluster_.mount();
  const std::string old_file = cluster_.name_at(1, volume->root(), "old");
  const std::string new_file = cluster_.name_at(1, volume->root(), "new");
  make_file(*volume, volume->root(), old_file);
  volume.reset();
  cut_power(1);
  cluster_.fail_operation(1, wire::Op::kDirList, EIO);
  volume = cluster_.mount();
  make_file(*volume, volume->root(), new_file);
  for (const std::string& name : {old_file, new_file}) EXPECT_EQ(code(volume->unlink(volume->root(), name, kRoot)), 0);
  EXPECT_EQ(kept_files(1), 2U);  // no transaction has been looked at
  look_after(1);
  ASSERT_TRUE(wait_until(kScrubDeadlineMs, [this] { return kept_files(1) < 2 && requests(1, "dir_list") > 1; }));
  EXPECT_EQ(kept_files(1), 1U);
  EXPECT_FALSE(is_clean(1));
  cluster_.fail_operation(1, wire::Op::kDirList, 0);
  EXPECT_TRUE(wait_until(kScrubDeadlineMs, [this] { return kept_files(1) == 0; }));
}

TEST_F(SharedScrubFault, SearchForOrphans_BrickRestarts_IsStillOwed) {
  const std::string name = make_stubbed(*cluster_.mount());
  dying(4, [&](dht::Volume& volume) { EXPECT_NE(code(volume.unlink(volume.root(), name, kRoot)), 0); });
  const auto is_owed = [this] { return cluster_.brick(1).load_cursor(wire::StoredWalk::kOrphanSearch).has_value(); };
  const auto after_deaths = [this](uint64_t died) {
    dht::Maintenance::Brick brick = looked_after(cluster_, 1);
    brick.chores = [died] { return dht::Maintenance::Chores{.clients_died = died}; };
    return brick;
  };
  cluster_.fail_operation(1, wire::Op::kDirList, EIO);
  look_after(after_deaths(1));
  ASSERT_TRUE(wait_until(kScrubDeadlineMs, is_owed));
  maintenances_.clear();
  cluster_.restart(1);
  look_after(after_deaths(0));
  ASSERT_TRUE(wait_until(kScrubDeadlineMs, [&] { return !is_owed(); }));
  EXPECT_EQ(parked(1), 1U);
}

class ScrubOfOneFault : public SharedScrubFault {
 protected:
  ScrubOfOneFault() : SharedScrubFault({.bricks = 1}) {}
};

TEST_F(ScrubOfOneFault, RemovedMeanwhile_IsFreed) {
  auto volume = cluster_.mount();
  for (const char* name : {"first", "second"}) make_file(*volume, volume->root(), name);
  volume.reset();
  cut_power(1);
  cluster_.fail_operation(1, wire::Op::kDirList, EIO);
  volume = cluster_.mount();
  EXPECT_EQ(code(volume->unlink(volume->root(), "first", kRoot)), 0);
  look_after(1);
  ASSERT_TRUE(wait_until(kScrubDeadlineMs, [this] { return kept_files(1) == 0; }));
  EXPECT_EQ(code(volume->unlink(volume->root(), "second", kRoot)), 0);
  EXPECT_EQ(kept_files(1), 0U);
  EXPECT_FALSE(is_clean(1));
}

class ScrubOfThreeFault : public SharedScrubFault {
 protected:
  ScrubOfThreeFault() : SharedScrubFault({.bricks = 3}) {}
};

TEST_F(ScrubOfThreeFault, OneDiskIsReadOnly_BrickThatHasNoPartInTheName_BecomesClean) {
  const std::string name = make_stubbed(*cluster_.mount());
  fs::remove(cluster_.brick_path(2) / name);
  for (const uint16_t brick : {1, 2, 3}) cut_power(brick);
  cluster_.fail_operation(2, wire::Op::kStubMake, EROFS);
  for (const uint16_t brick : {1, 2, 3}) look_after(brick);
  ASSERT_TRUE(wait_until(kScrubDeadlineMs, [this] { return is_clean(3); }));
  EXPECT_FALSE(is_clean(1) || is_clean(2));
  cluster_.fail_operation(2, wire::Op::kStubMake, 0);
  ASSERT_TRUE(await_scrubs());
  EXPECT_TRUE(is_stub(2, name));
}

}  // namespace
}  // namespace voldfs::test
