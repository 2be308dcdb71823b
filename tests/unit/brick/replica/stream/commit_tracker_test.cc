#include "brick/replica/stream/commit_tracker.h"

#include <gtest/gtest.h>

#include <atomic>
#include <future>

#include "brick/replica/stream/barrier.h"
#include "brick/replica/stream/limits.h"

namespace voldfs::replica {
namespace {

// A slow machine can make this true by mistake, but never false.
bool still_waits(const auto& future) {
  return future.wait_for(std::chrono::milliseconds(40)) == std::future_status::timeout;
}

class IdleLink final : public Link {
 public:
  const Id& peer() const override { return voter_; }
  uint64_t features() const override { return known; }
  Result<void> send(uint16_t, std::initializer_list<std::span<const std::byte>>) override { return {}; }
  Result<Message> receive(int64_t) override { return fail(EAGAIN); }
  void wake() override {}
  void shut_down() override {}

  uint64_t known = kLinkFeatures;

 private:
  const Id voter_ = Id::random();
};

class CommitTrackerTest : public testing::Test {
 protected:
  CommitTrackerTest() {
    store_view({first_.peer(), second_.peer()});
    EXPECT_TRUE(commits_.attach(first_, kLast) && commits_.attach(second_, kLast));
  }

  void store_view(std::vector<Id> secondaries, std::span<const Id> joining = {}) {
    View view;
    view.primary = kRootId;
    view.in_sync = std::move(secondaries);
    view.in_sync.push_back(view.primary);
    view.min_in_sync = 2;
    commits_.set_awaited(view, joining);
  }
  void report(const Link& link, uint64_t applied, std::vector<uint64_t> syncing = {}, uint64_t unwritten = 0) {
    Report report{{}, std::move(syncing)};
    report.applied = applied;
    report.unwritten_bytes = unwritten;
    commits_.take_report(link.peer(), report);
  }
  std::future<bool> commit(uint64_t index) {
    return std::async(std::launch::async, [this, index] { return commits_.await_commit(index); });
  }

  static constexpr Position kLast{1, 4};
  IdleLink first_, second_;
  std::atomic<bool> has_lease_{true};
  ResendBuffer buffer_{kLast};
  CommitTracker commits_{buffer_, [this] { return has_lease_.load(); }};
};

TEST_F(CommitTrackerTest, Reply_WaitsForEveryReplicaInSync) {
  auto reply = commit(5);
  report(first_, 5);
  report(second_, 4);
  EXPECT_TRUE(still_waits(reply));
  report(second_, 5);
  EXPECT_TRUE(reply.get());
}

TEST_F(CommitTrackerTest, Reply_WaitsForALostReplica_UntilAViewExcludesIt) {
  auto reply = commit(5);
  report(first_, 5);
  commits_.detach(second_.peer());
  EXPECT_TRUE(still_waits(reply));
  store_view({first_.peer()});
  EXPECT_TRUE(reply.get());
}

TEST_F(CommitTrackerTest, OlderRelease_IsNoTail_AndGetsNoCopy) {
  EXPECT_TRUE(commits_.do_all_take_copies());
  commits_.detach(second_.peer());
  EXPECT_FALSE(commits_.do_all_take_copies()) << "it may return with any release";
  second_.known = kLinkCtimes;
  ASSERT_TRUE(commits_.attach(second_, kLast));
  EXPECT_FALSE(commits_.do_all_take_copies());
  commits_.set_middle(second_.peer(), first_.peer());
  EXPECT_TRUE(commits_.middle_of(second_.peer()).is_none());
}

TEST_F(CommitTrackerTest, Chain_EndsWithTheTerm) {
  commits_.set_middle(second_.peer(), first_.peer());
  EXPECT_EQ(commits_.middle_of(second_.peer()), first_.peer());
  commits_.close();
  EXPECT_TRUE(commits_.middle_of(second_.peer()).is_none());
}

TEST_F(CommitTrackerTest, CopyInTheBuffer_ReachesNoOlderReleaseAndNoReplicaOutOfSync) {
  constexpr Position kCopy{1, 5};
  buffer_.append(kCopy, {struct_bytes(RecordHeader{kCopy, RecordKind::kUpdate, 0, 0, 0})}, {1});
  EXPECT_TRUE(commits_.attach(first_, kLast));
  first_.known = kLinkCtimes;
  EXPECT_FALSE(commits_.attach(first_, kLast));
  store_view({first_.peer()});
  EXPECT_FALSE(commits_.attach(second_, kLast));
  EXPECT_TRUE(commits_.attach(second_, kCopy));
  EXPECT_FALSE(commits_.do_all_take_copies());
}

TEST_F(CommitTrackerTest, Clones_NeedTheSameReflinksEverywhere_AndReachNoOlderRelease) {
  const auto report = [this](const auto& link, Reflinks reflinks) {
    Report sent;
    sent.applied = kLast.index, sent.reflinks = reflinks;
    commits_.take_report(link.peer(), sent);
  };
  report(first_, Reflinks::kXfs);
  for (const Reflinks second : {Reflinks::kNone, Reflinks::kBtrfs, Reflinks::kXfs}) {
    report(second_, second);
    EXPECT_EQ(commits_.do_all_take_copies(Reflinks::kXfs), second == Reflinks::kXfs);
  }
  constexpr Position kClone{1, 5};
  buffer_.append(kClone, {struct_bytes(RecordHeader{kClone, RecordKind::kUpdate, 0, 0, 0})}, {1, true});
  second_.known = kLinkFeatures & ~kLinkClones;
  EXPECT_FALSE(commits_.attach(second_, kLast));
  EXPECT_TRUE(commits_.attach(second_, kClone));
  EXPECT_FALSE(commits_.do_all_take_copies(Reflinks::kXfs));
}

TEST_F(CommitTrackerTest, ReplacedSecondary_LosesItsVote_NoLongerKeepsCopiesOutOfTheStream) {
  View view;
  view.primary = kRootId;
  view.in_sync = {view.primary, first_.peer()};
  view.voters = {view.primary, first_.peer(), second_.peer()};
  commits_.detach(second_.peer());
  commits_.set_awaited(view, {});
  EXPECT_FALSE(commits_.do_all_take_copies());
  view.voters.pop_back();
  commits_.set_awaited(view, {});
  EXPECT_TRUE(commits_.do_all_take_copies());
}

TEST_F(CommitTrackerTest, Digests_CountForTheirOwnRecord) {
  for (const uint64_t index : {5, 6, 7}) commits_.take_digest(first_.peer(), {index, 42});
  commits_.take_digest(second_.peer(), {5, 42});
  commits_.take_digest(second_.peer(), {6, 43});
  EXPECT_EQ(commits_.tally({5, 42}).same, 2U);
  EXPECT_EQ(commits_.tally({5, 43}).different, 2U);
  EXPECT_EQ(commits_.tally({6, 42}).different, 1U);
  EXPECT_EQ(commits_.tally({7, 42}).missing, 1U);
}

TEST_F(CommitTrackerTest, Reply_WaitsForTheLease) {
  has_lease_ = false;
  auto reply = commit(0);
  EXPECT_TRUE(still_waits(reply));
  EXPECT_FALSE(commits_.is_serving());
  has_lease_ = true;
  EXPECT_TRUE(reply.get());
}

TEST_F(CommitTrackerTest, Reply_BelowTheMinimum_NeverLeaves) {
  store_view({});
  auto reply = commit(0);
  EXPECT_TRUE(still_waits(reply));
  commits_.close();
  EXPECT_FALSE(reply.get());
}

TEST_F(CommitTrackerTest, Joiner_IsAwaitedBeforeAnyViewNamesIt_ButOnlyWhileItStreams) {
  store_view({first_.peer()});
  ASSERT_TRUE(commits_.begin_awaiting(second_.peer()));
  store_view({first_.peer()}, {&second_.peer(), 1});
  auto reply = commit(5);
  report(first_, 5);
  EXPECT_TRUE(still_waits(reply));
  commits_.detach(second_.peer());
  store_view({first_.peer()});
  EXPECT_TRUE(reply.get());
  EXPECT_FALSE(commits_.begin_awaiting(second_.peer()));
}

TEST_F(CommitTrackerTest, Sync_WaitsForItself_AndNotForAnEarlierOne) {
  auto synced = std::async(std::launch::async, [this] { return commits_.await_synced(6); });
  report(first_, 6);
  report(second_, 6, {5, 6});
  EXPECT_TRUE(still_waits(synced));
  EXPECT_TRUE(commit(6).get());
  report(second_, 6, {5});
  EXPECT_TRUE(synced.get());
}

TEST_F(CommitTrackerTest, Writer_WaitsWhileASecondaryHasTooMuchUnwritten) {
  report(first_, 4, {}, kUnwrittenBytesMax + 1);
  auto room = std::async(std::launch::async, [this] { commits_.reserve_backlog(1); });
  EXPECT_TRUE(still_waits(room));
  report(first_, 4);
  room.get();
}

TEST(StreamBarrier, Freeze_WaitsForWhatIsUnderWay_AndKeepsTheRestOut) {
  Barrier barrier;
  const uint64_t first = barrier.enter(), second = barrier.enter();
  auto frozen = std::async(std::launch::async, [&] { barrier.freeze(); });
  barrier.leave(second);
  EXPECT_TRUE(still_waits(frozen));
  barrier.leave(first);
  frozen.get();
  auto later = std::async(std::launch::async, [&] { return barrier.enter(); });
  EXPECT_TRUE(still_waits(later));
  barrier.thaw();
  EXPECT_GT(later.get(), second);
}

}  // namespace
}  // namespace voldfs::replica
