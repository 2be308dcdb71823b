#include <fcntl.h>
#include <gmock/gmock.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstdio>
#include <future>
#include <string>
#include <utility>
#include <vector>

#include "brick/base/mutex.h"
#include "tests/lib/eventually.h"
#include "tests/lib/steps.h"

// Which names bricks recall from a mount, and until when they wait for it.
namespace voldfs::test {
namespace {

using testing::ElementsAre;
using testing::IsEmpty;
using testing::UnorderedElementsAre;

// Stands for the kernel. Records each recalled name, and "owner" for each change of owner.
class RecordingKernel final : public dht::CacheListener {
 public:
  Result<void> changed(const dht::Change& change) override {
    if (change.origin != dht::Change::Origin::kRecall) return {};
    if (!change.node) {
      ++drops_of_all;
      return {};
    }
    if (has_names && change.node->is_directory() && (change.what & dht::Change::kRights)) change.reply->keep_names();
    if (refuses) return fail(EIO);
    if (change.what & dht::Change::kOwner) record("owner", change.reply->defer());
    else if (change.what & dht::Change::kName) record(change.name, change.reply->defer());
    return {};
  }

  std::vector<std::string> take() {
    const MutexLock lock(mutex_);
    return std::exchange(recalled_, {});
  }

  std::atomic<bool> has_names = true, refuses = false, completes = true;
  std::atomic<int> drops_of_all = 0, unanswered = 0;

 private:
  void record(std::string_view what, const std::function<void()>& done) {
    {
      const MutexLock lock(mutex_);
      recalled_.emplace_back(what);
    }
    if (completes) done();
    else ++unanswered;
  }

  // No other lock is taken while it is held.
  Mutex<LockLevel::kUnordered> mutex_;
  std::vector<std::string> recalled_ GUARDED_BY(mutex_);
};

class RecalledNames : public testing::Test {
 protected:
  RecalledNames() {
    mount_.volume->listen(kernel_);
    mount_.volume->connect_eagerly();
  }

  std::string name_at(uint16_t brick, const std::string& prefix) {
    return cluster_.name_at(brick, other_.root, prefix);
  }
  dht::NodePtr look(const std::string& name) {
    const auto found = mount_.volume->lookup(mount_.root, name, kRoot);
    return found ? found->node : nullptr;
  }
  // Makes the names, and has the mount look at them.
  void prepare(const std::vector<std::string>& names) {
    for (const std::string& name : names) other_.file(other_.root, name);
    for (const std::string& name : names) nodes_.push_back(look(name));
    kernel_.take();
  }
  int unlink(const std::string& name) { return code(other_.volume->unlink(other_.root, name, kRoot)); }
  int setattr(const std::string& name, uint32_t valid) {
    wire::Attr attr{};
    attr.uid = 1000, attr.mode = 0700;
    const dht::NodePtr node = other_.volume->lookup(other_.root, name, kRoot).value().node;
    return code(other_.volume->setattr(node, nullptr, attr, valid, kRoot));
  }

  RecordingKernel kernel_;
  Cluster cluster_{Cluster::Options{.bricks = 2, .grace_ms = 10'000, .lease_ms = 60'000}};
  TreeMount mount_{cluster_}, other_{cluster_};
  const std::string a_ = name_at(1, "a"), b_ = name_at(1, "b"), far_ = name_at(2, "far");
  std::vector<dht::NodePtr> nodes_;
};
using RecalledNamesFault = RecalledNames;

TEST_F(RecalledNames, ChangesInOneDirectory_AreEachRecalled_WhileTheKernelHasNames) {
  const std::string last = name_at(1, "last");
  prepare({a_, b_, last});
  ASSERT_EQ(unlink(a_), 0);
  kernel_.has_names = false;
  ASSERT_EQ(unlink(b_), 0);
  ASSERT_EQ(unlink(last), 0);
  EXPECT_THAT(kernel_.take(), ElementsAre(a_, b_));
}

TEST_F(RecalledNames, EveryWayToMakeAName_RecallsIt) {
  prepare({a_, far_});
  const dht::NodePtr file = other_.volume->lookup(other_.root, a_, kRoot).value().node;
  std::vector<std::string> made;
  for (const uint16_t brick : {uint16_t{1}, uint16_t{2}}) {
    const auto next = [&](const char* prefix) { return made.emplace_back(name_at(brick, prefix)); };
    other_.file(other_.root, next("file"));
    other_.directory(other_.root, next("dir"));
    ASSERT_EQ(code(other_.volume->symlink(other_.root, next("symlink"), "target", kRoot)), 0);
    ASSERT_EQ(code(other_.volume->mknod(other_.root, next("fifo"), S_IFIFO | 0600, 0, kRoot)), 0);
    ASSERT_EQ(code(other_.volume->link(file, other_.root, next("link"), kRoot)), 0);
  }
  EXPECT_EQ(kernel_.take(), made);
}

TEST_F(RecalledNames, Rename_WithinAndAcrossBricks_RecallsBothNames) {
  prepare({a_, far_});
  ASSERT_EQ(other_.rename(a_, b_), 0);
  EXPECT_THAT(kernel_.take(), ElementsAre(b_, a_));
  ASSERT_EQ(other_.rename(b_, far_), 0);
  EXPECT_THAT(kernel_.take(), UnorderedElementsAre(b_, far_));
  ASSERT_EQ(unlink(far_), 0);
  EXPECT_THAT(kernel_.take(), ElementsAre(far_));
}

// Every client that cleans up after an exchange commits its second half once more.
TEST_F(RecalledNames, CommitThatIsRepeated_RecallsNoName) {
  prepare({a_, far_});
  std::vector<std::pair<uint16_t, wire::Request>> sent;
  const auto note_commits = [&sent](uint16_t brick, const wire::Request& request) -> Result<void> {
    if (request.header().op == static_cast<uint16_t>(wire::Op::kTxnCommit)) sent.emplace_back(brick, request);
    if (request.header().op == static_cast<uint16_t>(wire::Op::kTxnFinish)) return fail(EIO);  // the records stay
    return {};
  };
  other_.volume->components().rpc.before_request = note_commits;
  ASSERT_EQ(other_.rename(a_, far_, RENAME_EXCHANGE), 0);
  const auto commits = sent;
  ASSERT_FALSE(commits.empty());
  kernel_.take();
  for (const auto& [brick, request] : commits)
    EXPECT_EQ(code(other_.volume->components().rpc.call(brick, request, kRoot)), 0);
  other_.volume->components().rpc.before_request = nullptr;
  EXPECT_THAT(kernel_.take(), IsEmpty());
}

TEST_F(RecalledNames, Rmdir_RecallsTheNameOnlyIfItGoes) {
  const dht::NodePtr dir = other_.directory(other_.root, a_);
  const std::string inside = cluster_.name_at(2, dir);
  other_.file(dir, inside);
  other_.directory(other_.root, b_);
  ASSERT_TRUE(look(a_) && look(b_));
  kernel_.take();
  EXPECT_EQ(code(other_.volume->rmdir(other_.root, a_, kRoot)), ENOTEMPTY);
  EXPECT_EQ(other_.rename(b_, a_), ENOTEMPTY);
  EXPECT_EQ(code(other_.volume->mkdir(other_.root, a_, 0700, kRoot)), EEXIST);
  EXPECT_THAT(kernel_.take(), IsEmpty());
  ASSERT_EQ(code(other_.volume->unlink(dir, inside, kRoot)), 0);
  ASSERT_EQ(code(other_.volume->rmdir(other_.root, a_, kRoot)), 0);
  ASSERT_EQ(code(other_.volume->rmdir(other_.root, b_, kRoot)), 0);
  EXPECT_THAT(kernel_.take(), ElementsAre(a_, b_));
}

TEST_F(RecalledNames, NewOwner_IsReportedAfterOtherRecalls_AndANewModeIsNot) {
  other_.directory(other_.root, b_);
  prepare({a_});
  const dht::NodePtr dir = look(b_);
  for (const std::string& name : {a_, b_}) {
    ASSERT_EQ(setattr(name, wire::kSetMode), 0);
    ASSERT_EQ(setattr(name, wire::kSetMtimeNow), 0);
    EXPECT_THAT(kernel_.take(), IsEmpty());
    ASSERT_EQ(setattr(name, wire::kSetUid), 0);
    EXPECT_THAT(kernel_.take(), ElementsAre("owner"));
  }
}

// The kernel moves its dentry to the new name, whether or not the mount has a grant there.
TEST_F(RecalledNames, OwnRename_NewNameIsRecalledWithoutALookup) {
  const dht::NodePtr others = other_.directory(other_.root, "to");
  const dht::NodePtr to = look("to");
  prepare({a_, b_});
  const std::string near = cluster_.name_at(1, to), far = cluster_.name_at(2, to);
  ASSERT_EQ(code(mount_.volume->rename(mount_.root, a_, to, near, 0, kRoot)), 0);
  ASSERT_EQ(code(mount_.volume->rename(mount_.root, b_, to, far, 0, kRoot)), 0);
  for (const std::string& name : {near, far}) ASSERT_EQ(code(other_.volume->unlink(others, name, kRoot)), 0);
  EXPECT_THAT(kernel_.take(), ElementsAre(near, far));
}

TEST_F(RecalledNames, MissingName_IsGrantedByItsAuthorityAlone) {
  const dht::NodePtr dir = mount_.directory(mount_.root, a_);
  dht::Grant missing;
  EXPECT_EQ(code(mount_.volume->lookup(dir, cluster_.name_at(1, dir), kRoot, &missing)), ENOENT);
  EXPECT_TRUE(missing.may_be_kept);
  EXPECT_EQ(code(mount_.volume->lookup(dir, cluster_.name_at(2, dir), kRoot, &missing)), ENOENT);
  EXPECT_TRUE(!missing.may_be_kept || missing.brick == 2);
}

TEST_F(RecalledNames, NoAcknowledgement_ChangeWaitsForTheGrantsAndNotForTheSession) {
  prepare({a_});
  kernel_.completes = false;
  const int64_t until_ms = boottime_ms() + mount_.volume->recall_term_ms(mount_.root, a_);
  EXPECT_LE(until_ms, boottime_ms() + wire::kGrantsMsMax);
  ASSERT_EQ(unlink(a_), 0);
  EXPECT_GE(boottime_ms(), until_ms);
  EXPECT_LT(boottime_ms(), until_ms + 30'000);  // half of the session's lease
}

TEST_F(RecalledNames, KernelRefusesAnInvalidation_ChangeWaitsForTheGrants) {
  prepare({a_});
  kernel_.refuses = true;
  const int64_t until_ms = boottime_ms() + mount_.volume->recall_term_ms(mount_.root, a_);
  ASSERT_EQ(setattr(a_, wire::kSetMtimeNow), 0);
  EXPECT_GE(boottime_ms(), until_ms - 1);
}

TEST_F(RecalledNames, FileRemovedByAnotherMount_SetattrIsStale) {
  prepare({a_});
  ASSERT_EQ(unlink(a_), 0);
  for (const uint32_t valid : {wire::kSetMode, wire::kSetSize, wire::kSetUid, wire::kSetMtimeNow})
    EXPECT_EQ(code(mount_.volume->setattr(nodes_.front(), nullptr, {}, valid, kRoot)), ESTALE);
}

TEST_F(RecalledNames, OpenThatNeedsAName_FileHasNone_IsStaleAndTruncatesNothing) {
  prepare({a_});
  const dht::OpenFilePtr held = mount_.volume->open(nodes_.front(), O_RDWR, kRoot).value();
  ASSERT_EQ(code(mount_.volume->write(held, 0, std::vector<std::byte>(4), 0, kRoot)), 0);
  dht::Caller by_name;
  by_name.needs_name = true;
  mount_.volume->release(mount_.volume->open(nodes_.front(), O_WRONLY, by_name).value(), kRoot);
  ASSERT_EQ(unlink(a_), 0);
  EXPECT_EQ(code(mount_.volume->open(nodes_.front(), O_WRONLY | O_TRUNC, by_name)), ESTALE);
  EXPECT_EQ(mount_.volume->getattr(nodes_.front(), held, kRoot).value().attr.size, 4U);
  mount_.volume->release(held, kRoot);
}

TEST_F(RecalledNamesFault, ConnectionLostOrBrickRestarted_DropsNoName_AndGoesOnRecalling) {
  prepare({a_, b_});
  cluster_.brick(1).cut_connections();
  ASSERT_TRUE(eventually([this] { return kernel_.drops_of_all > 0 && mount_.volume->components().topology.is_up(1); }));
  ASSERT_EQ(unlink(a_), 0);
  EXPECT_THAT(kernel_.take(), ElementsAre(a_));
  cluster_.kill(1);
  cluster_.restart(1);
  ASSERT_EQ(unlink(b_), 0);
  EXPECT_THAT(kernel_.take(), ElementsAre(b_));
}

TEST_F(RecalledNamesFault, ConnectionLostDuringARecall_ItIsSentAgain) {
  prepare({a_});
  kernel_.completes = false;
  auto unlinked = std::async(std::launch::async, [this] { return unlink(a_); });
  ASSERT_TRUE(eventually([this] { return kernel_.unanswered == 1; }));
  kernel_.take();
  kernel_.completes = true;
  cluster_.brick(1).cut_connections();
  EXPECT_EQ(unlinked.get(), 0);
  EXPECT_THAT(kernel_.take(), testing::Contains(a_));
}

TEST_F(RecalledNamesFault, BrickKilledDuringARecall_TheRepeatedRequestRecallsAgain) {
  prepare({a_});
  kernel_.completes = false;
  auto unlinked = std::async(std::launch::async, [this] { return unlink(a_); });
  ASSERT_TRUE(eventually([this] { return kernel_.unanswered == 1; }));
  cluster_.kill(1);
  kernel_.take();
  kernel_.completes = true;
  cluster_.restart(1);
  EXPECT_EQ(unlinked.get(), 0);
  EXPECT_THAT(kernel_.take(), ElementsAre(a_));
}

}  // namespace
}  // namespace voldfs::test
