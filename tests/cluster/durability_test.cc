#include <fcntl.h>
#include <gtest/gtest.h>

#include <mutex>
#include <set>
#include <thread>

#include "dht/files/open_file.h"
#include "tests/lib/cluster.h"
#include "tests/lib/mount.h"

// What an fsync promises, over several bricks and the loss of a host's memory.
namespace voldfs::test {
namespace {

using Bricks = std::multiset<uint16_t>;

// What a mount sends kFsync for.
class Syncs {
 public:
  explicit Syncs(dht::Volume& volume) : volume_(volume), seen_(std::make_shared<Seen>()) {
    volume_.components().rpc.before_request = [seen = seen_](uint16_t ordinal,
                                                             const wire::Request& request) -> Result<void> {
      std::lock_guard lock(seen->mutex);
      if (request.header().op == static_cast<uint16_t>(wire::Op::kFsync))
        seen->objects.emplace_back(ordinal, Id::from_bytes(request.body().data()));
      return {};
    };
  }
  ~Syncs() { volume_.components().rpc.before_request = nullptr; }
  Bricks take() {
    Bricks bricks;
    for (const auto& [brick, id] : take_all()) bricks.insert(brick);
    return bricks;
  }
  std::set<Id> take_of(uint16_t ordinal) {
    std::set<Id> ids;
    for (const auto& [brick, id] : take_all())
      if (brick == ordinal) ids.insert(id);
    return ids;
  }

 private:
  using Objects = std::vector<std::pair<uint16_t, Id>>;
  struct Seen {
    std::mutex mutex;
    Objects objects;
  };
  Objects take_all() {
    std::lock_guard lock(seen_->mutex);
    return std::exchange(seen_->objects, {});
  }

  dht::Volume& volume_;
  std::shared_ptr<Seen> seen_;
};

class DurabilityFault : public testing::Test {
 protected:
  dht::OpenFilePtr make_file(const dht::NodePtr& dir, const std::string& name) {
    auto made = volume_->create(dir, name, 0644, O_RDWR | O_CREAT | O_EXCL, kRoot);
    EXPECT_EQ(code(made), 0) << name;
    return made ? made->file : nullptr;
  }
  int write(const dht::OpenFilePtr& file, const std::string& text) {
    return code(volume_->write(file, 0, std::as_bytes(std::span(text)), 0, kRoot));
  }

  Cluster cluster_{{.bricks = 3, .dir_copies = 1}};
  std::unique_ptr<dht::Volume> volume_ = cluster_.mount();
  dht::NodePtr root_ = volume_->root();
};

TEST_F(DurabilityFault, Fsync_OfANewFile_SyncsItsParentsHome_Once) {
  auto dir = volume_->mkdir(root_, cluster_.name_at(2, root_), 0755, kRoot);
  ASSERT_EQ(code(dir), 0);
  auto file = make_file(dir->node, cluster_.name_at(3, dir->node));
  ASSERT_EQ(write(file, "x"), 0);
  Syncs syncs(*volume_);
  EXPECT_EQ(code(volume_->fsync(file, false, kRoot)), 0);
  EXPECT_EQ(syncs.take(),
            (Bricks{1, 2, 2, 3}));  // the root's home, whose set may be new; the directory's, and its name; the file's
  EXPECT_EQ(code(volume_->fsync(file, false, kRoot)), 0);
  EXPECT_EQ(syncs.take(), Bricks{3});
  auto other = make_file(dir->node, cluster_.name_at(3, dir->node, "other"));
  EXPECT_EQ(code(volume_->fsync(other, true, kRoot)), 0);
  EXPECT_EQ(syncs.take(), Bricks{3});                               // nothing has changed above it
  auto on1 = make_file(dir->node, cluster_.name_at(1, dir->node));  // the set grows
  EXPECT_EQ(code(volume_->fsync(on1, true, kRoot)), 0);
  EXPECT_EQ(syncs.take(), (Bricks{1, 2}));
}

TEST_F(DurabilityFault, Fsync_OfARenamedFile_SyncsItsStub) {
  const std::string at1 = cluster_.name_at(1, root_), at2 = cluster_.name_at(2, root_);
  auto file = make_file(root_, at1);
  EXPECT_EQ(code(volume_->fsync(file, false, kRoot)), 0);
  ASSERT_EQ(code(volume_->rename(root_, at1, root_, at2, 0, kRoot)), 0);
  Syncs syncs(*volume_);
  EXPECT_EQ(code(volume_->fsync(file, false, kRoot)), 0);
  EXPECT_EQ(syncs.take(), (Bricks{1, 2}));
  EXPECT_EQ(code(volume_->fsync(file, false, kRoot)), 0);
  EXPECT_EQ(syncs.take(), Bricks{1});
}

TEST_F(DurabilityFault, Fsyncdir_OfANewDirectory_SyncsItsSetAndTheWayThere) {
  auto dir = volume_->mkdir(root_, cluster_.name_at(2, root_), 0755, kRoot);
  ASSERT_EQ(code(dir), 0);
  make_file(dir->node, cluster_.name_at(3, dir->node));
  Syncs syncs(*volume_);
  EXPECT_EQ(code(volume_->fsync_directory(dir->node, kRoot)), 0);
  EXPECT_EQ(syncs.take(), (Bricks{1, 2, 3}));
}

// One fsync a brick would do on ext4, and not on XFS.
TEST_F(DurabilityFault, Fsync_BelowARenamedDirectory_SyncsEachDirectoryAbove) {
  const auto above = volume_->mkdir(root_, cluster_.name_at(1, root_), 0755, kRoot);
  ASSERT_EQ(code(above), 0);
  const auto dir = volume_->mkdir(above->node, cluster_.name_at(1, above->node), 0755, kRoot);
  ASSERT_EQ(code(dir), 0);
  const auto file = make_file(dir->node, cluster_.name_at(2, dir->node));
  Syncs syncs(*volume_);
  EXPECT_EQ(code(volume_->fsync(file, false, kRoot)), 0);
  EXPECT_EQ(syncs.take_of(1), (std::set<Id>{kRootId, above->node->id(), dir->node->id()}));
  const std::string renamed = cluster_.name_at(1, root_, "renamed");
  ASSERT_EQ(code(volume_->rename(root_, above->node->name().name, root_, renamed, 0, kRoot)), 0);
  EXPECT_EQ(code(volume_->fsync(file, false, kRoot)), 0);
  EXPECT_EQ(syncs.take_of(1), (std::set<Id>{kRootId, above->node->id()}));
  EXPECT_EQ(code(volume_->fsync(file, false, kRoot)), 0);
  EXPECT_EQ(syncs.take_of(1), std::set<Id>{});
}

// Only what this mount has changed there since the last fsync could be lost without anybody's hearing of it.
TEST_F(DurabilityFault, Fsyncdir_BrickIsDown_MattersIfItHasNewNames) {
  volume_ = cluster_.mount(client::OnBrickDown::kError, 0);
  root_ = volume_->root();
  const auto dir = volume_->mkdir(root_, cluster_.name_at(1, root_), 0755, kRoot);
  ASSERT_EQ(code(dir), 0);
  const auto sync = [&] { return code(volume_->fsync_directory(dir->node, kRoot)); };
  const std::string on2 = cluster_.name_at(2, dir->node);
  make_file(dir->node, on2);
  make_file(dir->node, cluster_.name_at(1, dir->node));
  EXPECT_EQ(sync(), 0);
  cluster_.kill(2);
  make_file(dir->node, cluster_.name_at(1, dir->node, "more"));
  EXPECT_EQ(sync(), 0);
  cluster_.restart(2);
  EXPECT_TRUE(wait_until(20'000, [&] { return code(volume_->unlink(dir->node, on2, kRoot)) == 0; }));
  cluster_.kill(2);
  EXPECT_EQ(sync(), EIO);
  cluster_.restart(2);
  EXPECT_TRUE(wait_until(20'000, [&] { return sync() == 0; }));
}

// The connection was lost behind the change, and the brick has told of it from memory.
TEST_F(DurabilityFault, Fsyncdir_BrickIsDown_MattersIfItsAnswerWasRepeated) {
  volume_ = cluster_.mount(client::OnBrickDown::kError, 0);
  root_ = volume_->root();
  const auto dir = volume_->mkdir(root_, cluster_.name_at(1, root_), 0755, kRoot);
  ASSERT_EQ(code(dir), 0);
  const std::string on2 = cluster_.name_at(2, dir->node);
  make_file(dir->node, on2);
  EXPECT_EQ(code(volume_->fsync_directory(dir->node, kRoot)), 0);
  cluster_.brick(2).faults().dial(wire::Op::kUnlink).cut_after = 1;
  EXPECT_EQ(code(volume_->unlink(dir->node, on2, kRoot)), 0);
  cluster_.kill(2);
  EXPECT_EQ(code(volume_->fsync_directory(dir->node, kRoot)), EIO);
}

TEST_F(DurabilityFault, HostReboot_UnsyncedWrites_AreEIO_Once) {
  auto file = make_file(root_, cluster_.name_at(1, root_));
  ASSERT_EQ(write(file, "lost"), 0);
  cluster_.reboot_host(1);
  EXPECT_EQ(code(volume_->fsync(file, false, kRoot)), EIO);
  EXPECT_EQ(code(volume_->fsync(file, false, kRoot)), 0);  // each loss is told once
  ASSERT_EQ(write(file, "safe"), 0);
  EXPECT_EQ(code(volume_->fsync(file, false, kRoot)), 0);
}

TEST_F(DurabilityFault, HostReboot_Close_TellsOfTheLoss) {
  auto file = make_file(root_, cluster_.name_at(1, root_));
  ASSERT_EQ(write(file, "lost"), 0);
  cluster_.reboot_host(1);
  // The mount learns of it with the next answer.
  std::vector<std::byte> into(4);
  ASSERT_EQ(code(volume_->read(file, 0, into, kRoot)), 0);
  EXPECT_EQ(code(volume_->flush(file)), EIO);
  EXPECT_EQ(code(volume_->flush(file)), 0);
}

TEST_F(DurabilityFault, HostReboot_CloseOfWhoHasNotWrittenBefore_Succeeds_AndAnFsyncStillTells) {
  auto written = make_file(root_, cluster_.name_at(1, root_));
  const dht::NodePtr node = written->node();
  ASSERT_EQ(write(written, "data"), 0);
  ASSERT_EQ(code(volume_->flush(written)), 0);
  volume_->release(std::exchange(written, nullptr), kRoot);
  const auto open = [&](uint32_t flags) { return volume_->open(node, flags, kRoot).value(); };
  const auto early_reader = open(O_RDONLY);
  cluster_.reboot_host(1);
  std::vector<std::byte> into(4);
  for (const auto& reader : {early_reader, open(O_RDONLY), open(O_RDWR)}) {
    EXPECT_EQ(code(volume_->read(reader, 0, into, kRoot)), 0);
    EXPECT_EQ(code(volume_->flush(reader)), 0);
    volume_->release(reader, kRoot);
  }
  const auto late_writer = open(O_RDWR);
  EXPECT_EQ(write(late_writer, "more"), 0);
  EXPECT_EQ(code(volume_->flush(late_writer)), 0);
  EXPECT_EQ(code(volume_->fsync(open(O_RDONLY), false, kRoot)), EIO);
  EXPECT_EQ(code(volume_->fsync(open(O_RDONLY), false, kRoot)), 0);
}

TEST_F(DurabilityFault, HostReboot_SyncedWrites_AreNoLoss) {
  auto file = make_file(root_, cluster_.name_at(1, root_));
  ASSERT_EQ(write(file, "safe"), 0);
  EXPECT_EQ(code(volume_->fsync(file, false, kRoot)), 0);
  cluster_.reboot_host(1);
  EXPECT_EQ(code(volume_->fsync(file, false, kRoot)), 0);
  EXPECT_EQ(code(volume_->flush(file)), 0);
}

// As for a new kernel: the brick is stopped before.
TEST_F(DurabilityFault, HostReboot_InOrder_IsNoLoss) {
  auto file = make_file(root_, cluster_.name_at(1, root_));
  for (int round = 0; round < 2; ++round) {
    ASSERT_EQ(write(file, "kept"), 0);
    cluster_.stop(1);
    cluster_.reboot_host(1);
    EXPECT_EQ(code(volume_->fsync(file, false, kRoot)), 0);
    EXPECT_EQ(code(volume_->flush(file)), 0);
  }
  ASSERT_EQ(write(file, "kept"), 0);
  cluster_.kill(1);
  cluster_.restart(1);
  EXPECT_EQ(code(volume_->fsync(file, false, kRoot)), 0);
  ASSERT_EQ(write(file, "lost"), 0);
  cluster_.reboot_host(1);
  EXPECT_EQ(code(volume_->fsync(file, false, kRoot)), EIO);
}

TEST_F(DurabilityFault, Kill_WithoutAReboot_IsNoLoss) {
  auto file = make_file(root_, cluster_.name_at(1, root_));
  ASSERT_EQ(write(file, "kept"), 0);
  cluster_.kill(1);
  cluster_.restart(1);
  EXPECT_EQ(code(volume_->fsync(file, false, kRoot)), 0);
}

TEST_F(DurabilityFault, FailedFsync_EIOUntilOpenedAgain_OverARestartToo) {
  auto file = make_file(root_, cluster_.name_at(1, root_));
  ASSERT_EQ(write(file, "x"), 0);
  cluster_.fail_operation(1, wire::Op::kFsync, EIO);
  EXPECT_EQ(code(volume_->fsync(file, false, kRoot)), EIO);
  cluster_.fail_operation(1, wire::Op::kFsync, 0);
  EXPECT_EQ(code(volume_->fsync(file, false, kRoot)), EIO);
  EXPECT_EQ(write(file, "y"), EIO);
  cluster_.kill(1);
  cluster_.restart(1);
  EXPECT_EQ(code(volume_->fsync(file, false, kRoot)), EIO);
  auto again = volume_->open(file->node(), O_RDWR, kRoot);
  ASSERT_EQ(code(again), 0);
  EXPECT_EQ(write(*again, "y"), 0);
  EXPECT_EQ(code(volume_->fsync(*again, false, kRoot)), 0);
}

TEST_F(DurabilityFault, Fsync_BrickIsAway_EIOUntilItIsBack) {
  auto impatient = cluster_.mount(client::OnBrickDown::kError, 0);
  const std::string name = cluster_.name_at(1, impatient->root());
  auto made = impatient->create(impatient->root(), name, 0644, O_RDWR | O_CREAT, kRoot);
  ASSERT_EQ(code(made), 0);
  const auto write = [&] { return code(impatient->write(made->file, 0, std::as_bytes(std::span("x")), 0, kRoot)); };
  ASSERT_EQ(write(), 0);
  cluster_.kill(1);
  EXPECT_EQ(code(impatient->fsync(made->file, false, kRoot)), EIO);
  cluster_.restart(1);
  EXPECT_TRUE(wait_until(20'000, [&] { return write() == 0; }));
  EXPECT_EQ(code(impatient->fsync(made->file, false, kRoot)), 0);
}

// The grace period after a reboot lasts its time, though no session has outlived it: a lock that was held is reclaimed
// before anybody else gets it.
TEST_F(DurabilityFault, HostReboot_HeldLock_IsReclaimedBeforeOthersGetIt) {
  auto file = make_file(root_, cluster_.name_at(1, root_));
  auto other = cluster_.mount();
  auto found = other->lookup(other->root(), file->node()->name().name, kRoot);
  ASSERT_EQ(code(found), 0);
  auto theirs = other->open(found->node, O_RDWR, kRoot);
  ASSERT_EQ(code(theirs), 0);
  const dht::Volume::LockRequest lock{wire::LockKind::kPosix, wire::LockType::kWrite, 7, 0, 10, 1};
  std::atomic<int> mine = -1, yours = -1;
  volume_->lock(file, lock, false, kRoot, volume_->next_ticket(), [&](int error) { mine = error; });
  ASSERT_EQ(mine, 0);
  for (int round = 0; round < 3; ++round) {
    cluster_.reboot_host(1);
    yours = -1;
    other->lock(*theirs, lock, false, kRoot, other->next_ticket(), [&](int error) { yours = error; });
    EXPECT_EQ(yours, EAGAIN);
  }
}

// The client was away for too long. It has not heard of the write yet, so that it may come once more; an append may
// not.
TEST_F(DurabilityFault, SessionEnds_WriteUnderWay_IsRepeated) {
  auto file = make_file(root_, cluster_.name_at(1, root_));
  server::Faults& faults = cluster_.brick(1).faults();
  constexpr uint32_t kInPlace = 0;
  for (const uint32_t how : {kInPlace, wire::kIoAppend}) {
    faults.dial(wire::Op::kWrite).hold_after = 1;
    faults.held = 0, faults.release = false;
    std::thread writer([&] {
      const auto written = volume_->write(file, 0, std::as_bytes(std::span("text", 4)), how, kRoot);
      EXPECT_EQ(code(written), how == wire::kIoAppend ? EIO : 0);
    });
    EXPECT_TRUE(wait_until(20'000, [&] { return faults.held == 1; }));
    cluster_.brick(1).end_sessions(volume_->components().topology.client_options().client);
    faults.release = true;
    writer.join();
  }
  std::string found(9, ' ');
  const auto size = volume_->read(file, 0, std::as_writable_bytes(std::span(found)), kRoot);
  ASSERT_EQ(code(size), 0);
  EXPECT_EQ(found.substr(0, *size), "texttext");
}

}  // namespace
}  // namespace voldfs::test
