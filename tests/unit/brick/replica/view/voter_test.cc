#include "brick/replica/view/voter.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <sys/resource.h>

#include <array>
#include <chrono>
#include <csignal>
#include <thread>

#include "brick/base/config/replica_entry.h"
#include "brick/base/mutex.h"
#include "brick/replica/view/view_codec.h"
#include "tests/lib/private_directory.h"
#include "tests/unit/brick/replica/net/link_pair.h"

namespace voldfs::replica::views {
namespace {

// Three voters over socket pairs, of which 0 founds the set. Waits are woken only by `changed`.
class VoterTest : public testing::Test {
 protected:
  struct Member {
    test::PrivateDirectory folder;
    Id in_map = Id::random();
    Id id = make_voter_id(in_map);
    std::shared_ptr<Voter> voter;  // changed under mutex_
  };

  void SetUp() override {
    for (size_t i = 0; i < 3; ++i) ASSERT_TRUE(Voter::create(members_[i].folder.fd(), members_[i].id, i == 0));
  }
  void TearDown() override {
    announce([&]() REQUIRES(mutex_) { does_dial_hang_ = false; });
    for (size_t i = 0; i < 3; ++i) stop(i);
    servers_.clear();
  }

  VoterOptions options(size_t i) {
    return {.folder = members_[i].folder.fd(),
            .self = members_[i].id,
            .is_witness = i == 2,
            .election_timeout_ms = timeout_ms_,
            .dial = [this, i](const Id& to, LinkKind) { return dial(i, to); },
            .tree_state =
                [] {
                  return TreeState{Condition::kExact, {}};
                },
            .changed = [this] { announce([] {}); }};
  }
  void start(size_t i) {
    std::shared_ptr<Voter> started = Voter::start(options(i)).value();
    announce([&] { members_[i].voter = started; });
    started->set_replicas({members_[0].in_map, members_[1].in_map, members_[2].in_map});
  }
  void stop(size_t i) {
    std::shared_ptr<Voter> stopped;
    announce([&] { stopped.swap(members_[i].voter); });
    if (stopped) stopped->stop();
  }
  Voter& voter(size_t i) { return *members_[i].voter; }

  Result<std::unique_ptr<Link>> dial(size_t from, const Id& to) {
    MutexLock lock(mutex_);
    const Member& target = *std::ranges::find(members_, to, &Member::in_map);
    changed_.wait(lock, [&]() REQUIRES(mutex_) { return target.voter || !does_dial_hang_; });
    if (!target.voter) return fail(ECONNREFUSED);
    LinkPair pair = make_link_pair(members_[from].id, target.id).value();
    servers_.emplace_back([voter = target.voter, link = std::move(pair.second)] { voter->serve(*link); });
    return std::move(pair.first);
  }

  void announce(const std::function<void()>& change) {
    const MutexLock lock(mutex_);
    change();
    changed_.notify_all();
  }
  bool await(const std::function<bool()>& is_done) {
    MutexLock lock(mutex_);
    const auto deadline = std::chrono::steady_clock::now() + std::chrono::seconds(30);
    while (!is_done()) {
      if (changed_.wait_until(lock, deadline) == std::cv_status::timeout) return false;
    }
    return true;
  }
  bool await_lead(size_t i) {
    return await([&] {
      const VoterState state = voter(i).state();
      return state.led && !state.is_proposing && voter(i).has_lease(state.led->term);
    });
  }
  void form_set() {
    for (size_t i = 0; i < 3; ++i) start(i);
    ASSERT_TRUE(await_lead(0));
    ASSERT_TRUE(await([&] { return voter(0).state().reachable.size() == 2; }));
    View next = voter(0).state().led.value();
    next.in_sync = {members_[0].id, members_[1].id};
    next.voters = {members_[0].id, members_[1].id, members_[2].id};
    ASSERT_TRUE(voter(0).propose(next));
    ASSERT_TRUE(await_lead(0));
    ASSERT_TRUE(await([&] { return voter(1).state().view == voter(0).state().led; }));
  }

  // So long that a test fails if anything waits for a timeout, or for a periodic heartbeat.
  uint32_t timeout_ms_ = 1'000'000;
  Mutex<LockLevel::kUnordered> mutex_;  // await() takes the locks of the voters under it.
  ConditionVariable changed_;
  bool does_dial_hang_ GUARDED_BY(mutex_) = false;  // to a member that is down
  std::array<Member, 3> members_;
  std::vector<std::jthread> servers_;
};

TEST_F(VoterTest, HandoversAndARestartOfAll_WaitForNoTimeout) {
  ASSERT_NO_FATAL_FAILURE(form_set());
  for (size_t round = 0; round < 6; ++round) {
    const size_t from = round % 2, to = 1 - from;
    const uint64_t term = voter(from).promised();
    voter(from).resign(members_[to].id);
    EXPECT_FALSE(voter(from).has_lease(term));
    ASSERT_TRUE(await_lead(to));
    EXPECT_FALSE(voter(to).has_lease(term));
    EXPECT_EQ(Voter::read_view(members_[to].folder.fd()).value(), voter(to).state().led);
  }
  for (size_t i = 0; i < 3; ++i) stop(2 - i);
  for (size_t i = 0; i < 3; ++i) start(i);
  EXPECT_TRUE(await_lead(0));
}

TEST_F(VoterTest, PrimaryFallsSilent_TheOthersElectWhileTheirDialsHang) {
  ASSERT_NO_FATAL_FAILURE(form_set());
  for (size_t i = 0; i < 3; ++i) stop(2 - i);
  timeout_ms_ = 500;
  announce([&]() REQUIRES(mutex_) { does_dial_hang_ = true; });
  start(1);
  start(2);
  ASSERT_TRUE(await_lead(1));

  announce([&]() REQUIRES(mutex_) { does_dial_hang_ = false; });
  stop(2);
  EXPECT_TRUE(await([&] { return !voter(1).has_lease(voter(1).promised()) && voter(1).state().reachable.empty(); }));
  start(2);
  EXPECT_TRUE(await_lead(1));
}

TEST_F(VoterTest, ForcedPromotion_IsStoredOnReturn_AndSupersedesTheOthers) {
  ASSERT_NO_FATAL_FAILURE(form_set());
  stop(0);
  EXPECT_FALSE(voter(2).force_promote());
  ASSERT_TRUE(voter(1).force_promote());
  EXPECT_EQ(Voter::read_view(members_[1].folder.fd()).value().value().generation(), 1U);
  EXPECT_TRUE(await_lead(1));
  EXPECT_TRUE(await([&] { return voter(2).state().is_superseded; }));
}

TEST_F(VoterTest, ViewFileCannotBeWritten_TheProposalWaitsUntilItCan) {
  timeout_ms_ = 2500;
  start(0);
  ASSERT_TRUE(await_lead(0));
  View next = voter(0).state().led.value();
  next.owes_scrub = true;

  rlimit usual{};
  ASSERT_EQ(::getrlimit(RLIMIT_FSIZE, &usual), 0);
  const rlimit nothing{0, usual.rlim_max};
  const auto handler = std::signal(SIGXFSZ, SIG_IGN);
  ASSERT_EQ(::setrlimit(RLIMIT_FSIZE, &nothing), 0);
  EXPECT_TRUE(voter(0).propose(next));
  EXPECT_TRUE(await([&] { return !voter(0).state().can_store; }));
  EXPECT_TRUE(voter(0).state().is_proposing);
  ASSERT_EQ(::setrlimit(RLIMIT_FSIZE, &usual), 0);

  ASSERT_TRUE(await_lead(0));
  std::signal(SIGXFSZ, handler);
  EXPECT_TRUE(voter(0).state().led.value().owes_scrub);
}

TEST_F(VoterTest, MalformedAndUnknownMessages_AreSkipped) {
  start(1);
  const std::unique_ptr<Link> link = dial(0, members_[1].in_map).value();
  Heartbeat request;
  request.asked_ms = 42;
  const std::vector<std::byte> bytes = encode_heartbeat(request);
  ASSERT_TRUE(link->send(kRequestType, {std::span(bytes).first(10)}));
  ASSERT_TRUE(link->send(99, {}));
  ASSERT_TRUE(link->send(kRequestType, {bytes}));
  EXPECT_EQ(decode_heartbeat(link->receive(30000).value().payload).value().asked_ms, 42);
}

TEST_F(VoterTest, SetIsFoundedAgain_UsesNewTermsThatFitADouble) {
  const int folder = members_[0].folder.fd();
  const View first = Voter::read_view(folder).value().value();
  ASSERT_TRUE(Voter::create(folder, members_[0].id, true));
  const View second = Voter::read_view(folder).value().value();
  EXPECT_NE(second.lineage, first.lineage);
  EXPECT_GT(second.term, first.term);
  EXPECT_EQ(second.generation(), 0U);
}

TEST_F(VoterTest, ViewFileIsMissingOrAnothers_StartSaysSo) {
  VoterOptions wrong = options(0);
  wrong.self = members_[1].id;
  const auto refusal = [&] {
    const auto started = Voter::start(wrong);
    return started ? "" : started.error();
  };
  EXPECT_THAT(refusal(), testing::HasSubstr("belongs to another replica"));
  ASSERT_EQ(::unlinkat(wrong.folder, "view", 0), 0);
  EXPECT_THAT(refusal(), testing::HasSubstr("missing or damaged"));
}

}  // namespace
}  // namespace voldfs::replica::views
