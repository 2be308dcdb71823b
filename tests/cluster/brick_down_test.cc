#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/stat.h>

#include <atomic>
#include <chrono>
#include <functional>
#include <future>
#include <set>

#include "dht/route/backup_copies.h"
#include "dht/files/open_file.h"
#include "dht/names/settle.h"
#include "tests/lib/mount.h"
#include "tests/lib/settle_all.h"
#include "tests/lib/steps.h"

// One brick is down: what has nothing to do with it goes on.
namespace voldfs::test {
namespace {

constexpr int kDownDeadlineMs = 20'000;

// Its requests to a brick that is down wait for longer than a test has time.
class FullBrickFault : public testing::TestWithParam<wire::Op> {
 protected:
  static constexpr uint32_t kForever_ms = 600'000;

  // Brick 1 is the name's authority, and has no room; brick 2 is the next one, and down.
  void begin(size_t bricks) {
    cluster_ = std::make_unique<Cluster>(Cluster::Options{.bricks = bricks, .down_timeout_ms = kForever_ms});
    mount_ = std::make_unique<TreeMount>(*cluster_);
    const dht::Layout& layout = *cluster_->map().layout(1);
    for (int i = 0; layout.rank(kRootId, name_, 2) != std::vector<uint16_t>{1, 2}; ++i) name_ = std::to_string(i);
    mount_->file(mount_->root, cluster_->name_at(2, mount_->root, "other"));
    cluster_->fail_operation(1, GetParam(), ENOSPC);
    cluster_->stop(2);
    ASSERT_TRUE(wait_until(kDownDeadlineMs, [this] { return !mount_->volume->components().topology.is_up(2); }));
  }
  std::future<int> make() {
    return std::async(std::launch::async, [this] {
      dht::Volume& volume = *mount_->volume;
      if (GetParam() == wire::Op::kMknod) return code(volume.mknod(mount_->root, name_, S_IFIFO | 0600, 0, kRoot));
      auto made = volume.create(mount_->root, name_, 0644, O_RDWR | O_CREAT | O_EXCL, kRoot);
      if (made) volume.release(made->file, kRoot);
      return code(made);
    });
  }
  void expect_there() {
    TreeMount other(*cluster_);
    EXPECT_EQ(code(other.volume->lookup(other.root, name_, kRoot)), 0);
    mount_.reset();
    EXPECT_EQ(cluster_->check(), "");
  }

  std::unique_ptr<Cluster> cluster_;
  std::unique_ptr<TreeMount> mount_;
  std::string name_ = "0";
};

TEST_P(FullBrickFault, NextOneDown_AnotherHasRoom_IsMadeThere) {
  begin(3);
  auto made = make();
  EXPECT_EQ(made.wait_for(std::chrono::milliseconds(kDownDeadlineMs)), std::future_status::ready);
  cluster_->restart(2);
  EXPECT_EQ(made.get(), 0);
  expect_there();
}

TEST_P(FullBrickFault, TheOnlyOtherOneDown_IsWaitedFor) {
  begin(2);
  std::atomic<bool> is_refused = false;
  mount_->volume->components().rpc.before_request = [&](uint16_t, const wire::Request& request) -> Result<void> {
    is_refused = is_refused || request.header().op != static_cast<uint16_t>(GetParam());  // and something else is tried
    return {};
  };
  auto made = make();
  EXPECT_TRUE(wait_until(kDownDeadlineMs, [&] { return is_refused.load(); }));
  cluster_->restart(2);
  EXPECT_EQ(made.get(), 0);
  mount_->volume->components().rpc.before_request = nullptr;
  expect_there();
}

INSTANTIATE_TEST_SUITE_P(Makes, FullBrickFault, testing::Values(wire::Op::kCreate, wire::Op::kMknod));

class NoAnswerFault : public testing::Test {
 protected:
  Cluster cluster_{Cluster::Options{.bricks = 2, .down_timeout_ms = 600'000}};
  TreeMount mount_{cluster_};
  dht::Volume& volume_ = *mount_.volume;
  const std::string name_ = cluster_.name_at(1, mount_.root);
};

// Its disk hangs in the middle of a change whose client's session has ended: he gets no new one before that is over.
TEST_F(NoAnswerFault, BrickCannotEndASession_CountsAsDown) {
  mount_.file(mount_.root, cluster_.name_at(1, mount_.root, "first"));
  server::Faults& faults = cluster_.brick(1).faults();
  faults.dial(wire::Op::kCreate).hold_before = 1;
  auto makes = std::async(std::launch::async, [this] {
    auto made = volume_.create(mount_.root, name_, 0644, O_RDWR | O_CREAT, kRoot);
    if (made) volume_.release(made->file, kRoot);
  });
  ASSERT_TRUE(wait_until(kDownDeadlineMs, [&] { return faults.held == 1; }));
  cluster_.brick(1).end_sessions(volume_.components().topology.client_options().client);
  auto asked = std::async(std::launch::async, [this] {
    dht::Caller quick;
    quick.only_if_up = true;
    return code(volume_.components().rpc.call(1, wire::Request(wire::Op::kStatfs), quick));
  });
  EXPECT_EQ(asked.wait_for(std::chrono::milliseconds(kDownDeadlineMs)), std::future_status::ready);
  faults.release = true;
  EXPECT_EQ(asked.get(), EHOSTDOWN);
  makes.wait();
}

// A read finds that the brick does not know the open any more, and the brick goes when it is to open the file again.
TEST_F(NoAnswerFault, BrickGoesWhenAFileIsOpenedAgain_WhoIsKilledDoesNotWait) {
  auto made = volume_.create(mount_.root, name_, 0644, O_RDWR | O_CREAT, kRoot);
  ASSERT_EQ(code(made), 0);
  ASSERT_EQ(code(volume_.components().rpc.call(1, {wire::Op::kRelease, wire::OpenRef{made->file->address().open, 0, 0}},
                                               kRoot)),
            0);
  std::atomic<bool> is_down = false;
  volume_.components().rpc.before_request = [&](uint16_t, const wire::Request& request) -> Result<void> {
    if (request.header().op == static_cast<uint16_t>(wire::Op::kOpen) && !is_down.exchange(true)) cluster_.kill(1);
    return {};
  };
  auto read = std::async(std::launch::async, [&] {
    const std::atomic<bool> is_interrupted = true;
    dht::Caller caller;
    caller.interrupted = &is_interrupted;
    std::byte data[1];
    return code(volume_.read(made->file, 0, data, caller));
  });
  EXPECT_EQ(read.wait_for(std::chrono::milliseconds(kDownDeadlineMs)), std::future_status::ready);
  EXPECT_TRUE(is_down);
  cluster_.restart(1);
  EXPECT_EQ(read.get(), EINTR);
  volume_.components().rpc.before_request = nullptr;
  volume_.release(made->file, kRoot);
}

// What is left to be cleaned up behind a committed rename waits for brick 3. The names do not.
class CommittedRenameFault : public testing::Test {
 protected:
  std::string at(uint16_t ordinal, const std::string& prefix) const {
    return cluster_.name_at(ordinal, mount_.root, prefix);
  }
  void rename_without_3(const std::string& from, const std::string& to) {
    mount_.volume->components().finished_txns.tell_all();
    mount_.volume->components().backups.tell_all();
    cluster_.kill(3);
    const auto volume = cluster_.mount(client::OnBrickDown::kError, 0);
    ASSERT_EQ(code(volume->rename(volume->root(), from, volume->root(), to, 0, kRoot)), 0);
    witness_ = cluster_.mount(client::OnBrickDown::kError, 0);
    witness_->components().settle_after_ms = 0;
  }
  Id look(const std::string& name, int expected = 0) {
    auto found = witness_->lookup(witness_->root(), name, kRoot);
    EXPECT_EQ(code(found), expected) << name;
    return found ? found->node->id() : Id{};
  }
  void expect_listed(const std::multiset<std::string>& expected) {
    std::multiset<std::string> names;
    auto stream = witness_->open_directory(witness_->root(), kRoot);
    const auto done = witness_->read_directory(**stream, 0, 0, kRoot, [&](const dht::ListedEntry& entry) {
      if (entry.name != "." && entry.name != "..") names.insert(entry.name);
      return true;
    });
    EXPECT_EQ(code(done), EIO);  // at last, for what brick 3 has
    EXPECT_EQ(names, expected);
  }
  void expect_in_the_end(const Tree& tree) {
    cluster_.restart(3);
    TreeMount other(cluster_);
    other.volume->components().settle_after_ms = 0;
    EXPECT_EQ(text(other.tree()), text(tree));
    witness_.reset();
    EXPECT_EQ(cluster_.check(), "");
  }

  Cluster cluster_{Cluster::Options{.bricks = 3}};
  TreeMount mount_{cluster_};
  const std::string made_ = at(3, "made"), old_name_ = at(1, "old"), name_ = at(2, "new");
  std::unique_ptr<dht::Volume> witness_;
};

TEST_F(CommittedRenameFault, ReplacedFilesBrickDown_BothNamesAreFree) {
  mount_.file(mount_.root, made_);
  ASSERT_EQ(mount_.rename(made_, name_), 0);
  const Id file = mount_.file(mount_.root, old_name_);
  rename_without_3(old_name_, name_);
  look(old_name_, ENOENT);
  EXPECT_EQ(look(name_), file);
  expect_listed({name_});
  auto again = witness_->create(witness_->root(), old_name_, 0644, O_RDWR | O_CREAT | O_EXCL, kRoot);
  ASSERT_EQ(code(again), 0);
  witness_->release(again->file, kRoot);
  expect_in_the_end({{old_name_, again->entry.node->id()}, {name_, file}});
}

// It comes back without the new name's directory, whose home it was. Who cleans up has met that before, or has not.
TEST_F(CommittedRenameFault, NewDirectorysHomeIsLost_OldNameStaysGone) {
  for (const bool is_known : {false, true}) {
    SCOPED_TRACE(is_known);
    const std::string old_name = at(1, is_known ? "b" : "a"), made = at(3, is_known ? "d" : "c");
    const dht::NodePtr dir = mount_.directory(mount_.root, made);
    mount_.file(dir, cluster_.name_at(2, dir));
    const Id file = mount_.file(mount_.root, old_name);
    const std::string name = cluster_.name_at(2, dir, "new");
    mount_.volume->components().backups.tell_all();
    cluster_.kill(3);
    auto volume = cluster_.mount(client::OnBrickDown::kError, 0);
    const auto to = volume->lookup(volume->root(), made, kRoot);
    ASSERT_EQ(code(to), 0);
    ASSERT_EQ(code(volume->rename(volume->root(), old_name, to->node, name, 0, kRoot)), 0);
    cluster_.lose_disk(3);
    if (!is_known) volume = cluster_.mount();
    volume->components().settle_after_ms = 0;
    EXPECT_TRUE(wait_until(kDownDeadlineMs, [&] {  // it may not have noticed yet that brick 3 is back
      const auto ended = dht::settle_all(volume->components().names, kRoot);
      return ended && *ended == 1;
    }));
    witness_ = cluster_.mount();
    look(old_name, ENOENT);
    const auto found = witness_->lookup(witness_->root(), made, kRoot);
    ASSERT_EQ(code(found), 0);
    const auto moved = witness_->lookup(found->node, name, kRoot);
    ASSERT_EQ(code(moved), 0);
    EXPECT_EQ(moved->node->id(), file);
  }
}

// It had the file, too, and the client has gone down with it: the name can be used again at once.
TEST_F(CommittedRenameFault, OldDirectorysHomeIsLost_NewNameCanBeRemoved) {
  const dht::NodePtr dir = mount_.directory(mount_.root, made_);
  const std::string old_name = cluster_.name_at(3, dir, "old");
  mount_.file(dir, old_name);
  mount_.volume->components().backups.tell_all();
  mount_.volume->components().rpc.before_request = [is_dead = std::make_shared<std::atomic<bool>>(false)](
                                                       uint16_t, const wire::Request& request) -> Result<void> {
    const auto op = static_cast<wire::Op>(request.header().op);
    if (is_dead->exchange(*is_dead || op == wire::Op::kTxnDecide || op == wire::Op::kTxnCommit)) return fail(EIO);
    return {};
  };
  (void)mount_.volume->rename(dir, old_name, mount_.root, name_, 0, kRoot);
  cluster_.lose_disk(3);
  witness_ = cluster_.mount();
  witness_->components().settle_after_ms = 0;
  EXPECT_EQ(code(witness_->unlink(witness_->root(), name_, kRoot)), 0);
  look(name_, ENOENT);
}

TEST_F(CommittedRenameFault, DirectorysHomeDown_BothNamesAreKnown) {
  const Id dir = mount_.directory(mount_.root, made_)->id();
  ASSERT_EQ(mount_.rename(made_, old_name_), 0);
  rename_without_3(old_name_, name_);
  look(old_name_, ENOENT);
  EXPECT_EQ(look(name_), dir);
  expect_listed({name_});
  expect_in_the_end({{name_, dir}});
}

}  // namespace
}  // namespace voldfs::test
