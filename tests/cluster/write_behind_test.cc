#include <fcntl.h>
#include <gtest/gtest.h>

#include <atomic>
#include <cstring>
#include <fstream>
#include <future>
#include <map>
#include <memory>
#include <random>
#include <sstream>
#include <string>
#include <thread>
#include <utility>

#include "tests/cluster/moving_volume.h"
#include "tests/lib/eventually.h"
#include "tests/lib/seed.h"

// One mount gathers writes, and whatever comes next must find them, or the writer must hear of their loss.
namespace voldfs::test {
namespace {

// Sees a mount's batches, and can hold them back.
class WriteBackTap {
 public:
  explicit WriteBackTap(dht::Volume& volume) {
    volume.components().rpc.before_request = [state = state_](uint16_t, const wire::Request& request) -> Result<void> {
      const auto op = static_cast<wire::Op>(request.header().op);
      if (op == wire::Op::kWrite || op == wire::Op::kSetattr) ++state->through;
      if (op == wire::Op::kFsync) ++state->syncs;
      if (op != wire::Op::kWriteBack) return {};
      ++state->batches;
      state->is_held.wait(true);
      wire::WriteBackBody body{};
      std::memcpy(&body, request.body().data(), sizeof body);
      for (size_t extent = 0; extent < wire::kWriteBackExtentsMax; ++extent)
        if (body.offsets[extent] + body.sizes[extent] > state->full_from && body.offsets[extent] < state->full_to)
          return fail(EDQUOT);
      return {};
    };
  }
  ~WriteBackTap() { release(); }

  void hold() const { state_->is_held = true; }
  void release() const {
    state_->is_held = false;
    state_->is_held.notify_all();
  }
  // Batches that touch these bytes find no room.
  void refuse(uint64_t from, uint64_t to) const { state_->full_from = from, state_->full_to = to; }
  int batches() const { return state_->batches; }
  int through() const { return state_->through; }
  int syncs() const { return state_->syncs; }

 private:
  struct State {
    std::atomic<bool> is_held = false;
    std::atomic<int> batches = 0, through = 0, syncs = 0;
    std::atomic<uint64_t> full_from = 0, full_to = 0;
  };
  const std::shared_ptr<State> state_ = std::make_shared<State>();
};

int gather(dht::Volume& volume, const dht::OpenFilePtr& file, uint64_t offset, const std::string& data,
           uint32_t flags = 0) {
  return code(volume.write(file, offset, std::as_bytes(std::span(data)), wire::kIoGather | flags, kRoot));
}

dht::OpenFilePtr create_to_gather(dht::Volume& volume, const std::string& name) {
  return volume.create(volume.root(), name, 0600, O_RDWR | O_CREAT | wire::kOpenGather, kRoot).value().file;
}

std::string content_through(dht::Volume& volume, const dht::OpenFilePtr& file, size_t size_max = 4096) {
  std::string content(size_max, '\0');
  content.resize(volume.read(file, 0, std::as_writable_bytes(std::span(content)), kRoot).value());
  return content;
}

class WriteBehind : public testing::Test {
 protected:
  explicit WriteBehind(uint32_t lease_ms = 10'000) : cluster_({.bricks = 1, .grace_ms = 2'000, .lease_ms = lease_ms}) {}

  int write(uint64_t offset, const std::string& data, uint32_t flags = 0) {
    return gather(*writer_, file_, offset, data, flags);
  }
  // The grant of the create may have ended on a slow machine. Then a write goes through, and brings another.
  void hold_back(const std::string& data) {
    tap_.hold();
    ASSERT_TRUE(eventually([&] {
      const int before = tap_.through();
      return write(0, data.substr(0, 1)) == 0 && tap_.through() == before;
    }));
    ASSERT_EQ(write(0, data), 0);
    ASSERT_TRUE(eventually([&] { return tap_.batches() > 0; }));
  }
  // Of a new file whose fsync has travelled with its batch. On a slow machine a batch may leave before.
  std::pair<dht::OpenFilePtr, int> write_and_sync_at_once(bool data_only) {
    std::pair<dht::OpenFilePtr, int> synced;
    EXPECT_TRUE(eventually([&] {
      const auto file = create_to_gather(*writer_, Id::random().hex());
      file->node()->set_name_durable(0);
      const int before = tap_.syncs();
      EXPECT_EQ(gather(*writer_, file, 0, "data"), 0);
      synced = {file, code(writer_->fsync(file, data_only, kRoot))};
      return tap_.syncs() == before;
    }));
    return synced;
  }
  // Runs a request that has to wait for the batch.
  template <class Ask>
  auto behind_batch(const Ask& ask) {
    auto answer = std::async(std::launch::async, ask);
    EXPECT_EQ(answer.wait_for(std::chrono::milliseconds(150)), std::future_status::timeout);
    tap_.release();
    return answer.get();
  }
  std::string on_disk() const {
    std::ostringstream content;
    content << std::ifstream(cluster_.brick_path(1) / "file").rdbuf();
    return content.str();
  }
  static dht::Entry look_up(dht::Volume& volume) { return volume.lookup(volume.root(), "file", kRoot).value(); }
  // -1: the file is listed without attributes.
  static int64_t listed_size(dht::Volume& volume) {
    int64_t size = -2;
    const auto stream = volume.open_directory(volume.root(), kRoot).value();
    EXPECT_TRUE(volume.read_directory(*stream, 0, 4096, kRoot, [&](const dht::ListedEntry& listed) {
      if (listed.name == "file") size = listed.has_attr ? static_cast<int64_t>(listed.entry.attr.size) : -1;
      return true;
    }));
    return size;
  }
  void overwrite_by_other() {
    const auto theirs = other_->open(look_up(*other_).node, O_RDWR | O_TRUNC, kRoot).value();
    ASSERT_EQ(gather(*other_, theirs, 0, "theirs"), 0);
    ASSERT_EQ(code(other_->flush(theirs)), 0);
    other_->release(theirs, kRoot);
    other_->tell_releases();
  }
  void expect_lost() {
    tap_.release();
    EXPECT_EQ(code(writer_->flush(file_)), EIO);
    EXPECT_EQ(write(0, "later"), EIO);
    EXPECT_EQ(on_disk(), "theirs");
  }

  Cluster cluster_;
  const std::unique_ptr<dht::Volume> writer_ = cluster_.mount(), other_ = cluster_.mount();
  const dht::OpenFilePtr file_ = create_to_gather(*writer_, "file");
  const WriteBackTap tap_{*writer_};
};

TEST_F(WriteBehind, Appends_ShareRequests_AndLeaveByThemselves) {
  std::string all;
  for (int i = 0; i < 2'000; ++i) {
    all += std::to_string(i);
    ASSERT_EQ(write(0, std::to_string(i), wire::kIoAppend), 0);
  }
  EXPECT_TRUE(eventually([&] { return on_disk() == all; }));
  EXPECT_LT(tap_.batches() + tap_.through(), 200);
}

TEST_F(WriteBehind, AttributesOfANewFile_TravelWithItsData_UntilItIsClosed) {
  wire::Attr wanted{};
  wanted.mode = 0640, wanted.uid = 7, wanted.mtime = 1'000;
  ASSERT_EQ(write(0, "data"), 0);
  for (const uint32_t valid : {wire::kSetMtime, wire::kSetUid, wire::kSetMode})
    EXPECT_EQ(writer_->setattr(file_->node(), nullptr, wanted, valid, kRoot).value().attr.size, 4U);
  ASSERT_EQ(code(writer_->flush(file_)), 0);
  EXPECT_EQ(tap_.through(), 0);
  ASSERT_TRUE(writer_->setattr(file_->node(), nullptr, wanted, wire::kSetAtime, kRoot));
  EXPECT_EQ(tap_.through(), 1);
  const wire::Attr seen = look_up(*other_).attr;
  EXPECT_EQ(std::tuple(seen.mode, seen.uid, seen.gid, seen.mtime), std::tuple(S_IFREG | 0640U, 7U, 0U, 1'000));
}

TEST_F(WriteBehind, WriteAfterAGatheredTime_SetsTheTimeAgain) {
  ASSERT_TRUE(writer_->setattr(file_->node(), nullptr, {}, wire::kSetMtime, kRoot));
  ASSERT_EQ(write(0, "data"), 0);
  EXPECT_GT(look_up(*other_).attr.mtime, 0);
}

TEST_F(WriteBehind, SynchronousAndDirectWrites_GoThrough_AfterWhatIsGathered) {
  for (const uint32_t flag : {wire::kIoSync, wire::kIoDataSync, wire::kIoDirect}) {
    for (int i = 0; i < 2; ++i) ASSERT_EQ(write(0, "gathered"), 0);
    ASSERT_EQ(write(0, "G", flag), 0);
    EXPECT_EQ(on_disk(), "Gathered");
  }
}

TEST_F(WriteBehind, FsyncOfOneBatch_TravelsWithIt) {
  for (const bool data_only : {false, true}) {
    const auto [file, error] = write_and_sync_at_once(data_only);
    EXPECT_EQ(error, 0);
    EXPECT_TRUE(file->durability().is_clean());
    EXPECT_EQ(content_through(*writer_, file), "data");
  }
}

TEST_F(WriteBehind, FsyncThatFailsWithItsBatch_IsReported_AndTheOpenStaysFailed) {
  cluster_.fail_operation(1, wire::Op::kFsync, ENOSPC);
  const auto [file, error] = write_and_sync_at_once(false);
  EXPECT_EQ(error, ENOSPC);
  cluster_.fail_operation(1, wire::Op::kFsync, 0);
  EXPECT_EQ(code(writer_->fsync(file, false, kRoot)), EIO);
}

TEST_F(WriteBehind, FsyncThatIsPutOffWithItsBatch_IsSentAgain) {
  cluster_.fail_operation(1, wire::Op::kFsync, wire::kGrace);
  ASSERT_EQ(write(0, "data"), 0);
  auto synced = std::async(std::launch::async, [&] { return code(writer_->fsync(file_, false, kRoot)); });
  EXPECT_TRUE(eventually([&] { return tap_.syncs() > 0; }));
  EXPECT_FALSE(file_->durability().is_clean());
  cluster_.fail_operation(1, wire::Op::kFsync, 0);
  EXPECT_EQ(synced.get(), 0);
  EXPECT_TRUE(file_->durability().is_clean());
}

TEST_F(WriteBehind, FsyncOfEarlierWritesToo_HoldsUpNoReader) {
  ASSERT_EQ(write(0, "first"), 0);
  ASSERT_EQ(code(writer_->write_back(file_, kRoot)), 0);
  server::Faults& faults = cluster_.brick(1).faults();
  faults.dial(wire::Op::kFsync).hold_before = 1;
  ASSERT_EQ(write(0, "second"), 0);
  auto synced = std::async(std::launch::async, [&] { return code(writer_->fsync(file_, false, kRoot)); });
  EXPECT_TRUE(eventually([&] { return faults.held == 1; }));
  EXPECT_EQ(content_through(*writer_, file_), "second");
  faults.release = true;
  EXPECT_EQ(synced.get(), 0);
}

TEST_F(WriteBehind, OtherMountsLookup_WaitsForTheData) {
  hold_back("gathered");
  EXPECT_EQ(behind_batch([&] { return look_up(*other_).attr.size; }), 8U);
}

TEST_F(WriteBehind, OtherMountsListing_RecallsNothing_AndHasTheOtherFilesAttributes) {
  for (int i = 0; i < 8; ++i) ASSERT_TRUE(writer_->mknod(writer_->root(), std::to_string(i), S_IFREG | i, 0, kRoot));
  hold_back("gathered");
  std::map<std::string, uint32_t> modes, expected{{".", 0}, {"..", 0}, {"file", 0}};
  for (int i = 0; i < 8; ++i) expected[std::to_string(i)] = S_IFREG | i;
  const auto stream = other_->open_directory(other_->root(), kRoot).value();
  EXPECT_TRUE(other_->read_directory(*stream, 0, 4096, kRoot, [&](const dht::ListedEntry& listed) {
    return modes.emplace(listed.name, listed.has_attr ? listed.entry.attr.mode : 0).second;
  }));
  EXPECT_EQ(modes, expected);
  EXPECT_EQ(behind_batch([&] { return look_up(*other_).attr.size; }), 8U);
}

TEST_F(WriteBehind, OtherMountsOpenAhead_RecallsNothing) {
  std::vector<dht::Scans::File> files;
  for (uint64_t i = 0; i < dht::Scans::kInOrderMin; ++i) {
    files.push_back({std::to_string(i), i + 1});
    ASSERT_TRUE(other_->mknod(other_->root(), files.back().name, S_IFREG, 0, kRoot));
  }
  files.push_back({"file", files.size() + 1});
  hold_back("gathered");
  const auto was_asked = std::make_shared<std::atomic<bool>>(false);
  other_->components().rpc.before_request = [was_asked](uint16_t, const wire::Request& request) {
    if (request.name() == "file") *was_asked = true;
    return Result<void>();
  };
  dht::OpenAhead& ahead = other_->components().open_ahead;
  ahead.scans().listed(kRootId, true, files);
  for (size_t i = 0; i < dht::Scans::kInOrderMin; ++i)
    ahead.opened(*other_->lookup(other_->root(), files[i].name, kRoot).value().node, O_RDONLY, kRoot);
  EXPECT_TRUE(eventually([&] { return *was_asked && ahead.size() == 0; }));
  EXPECT_EQ(behind_batch([&] { return look_up(*other_).attr.size; }), 8U);
}

TEST_F(WriteBehind, MoversListing_WaitsForTheData) {
  const auto mover = cluster_.mount_for_mover();
  hold_back("gathered");
  EXPECT_EQ(behind_batch([&] { return listed_size(*mover); }), 8);
}

TEST_F(WriteBehind, OtherMountsTruncationByHandle_ComesAfterTheData) {
  const dht::NodePtr theirs = look_up(*other_).node;
  hold_back("gathered");
  wire::Attr shorter{};
  shorter.size = 3;
  EXPECT_EQ(behind_batch([&] { return code(other_->setattr(theirs, nullptr, shorter, wire::kSetSize, kRoot)); }), 0);
  ASSERT_EQ(write(0, "!", wire::kIoAppend), 0);
  ASSERT_EQ(code(writer_->flush(file_)), 0);
  EXPECT_EQ(on_disk(), "gat!");
}

TEST_F(WriteBehind, OwnListingAndLookup_NeverShowTheOldSize) {
  hold_back("gathered");
  EXPECT_EQ(listed_size(*writer_), -1);
  EXPECT_EQ(behind_batch([&] { return look_up(*writer_).attr.size; }), 8U);
}

TEST_F(WriteBehind, OwnRename_WaitsForTheData) {
  hold_back("gathered");
  const dht::NodePtr root = writer_->root();
  EXPECT_EQ(behind_batch([&] { return code(writer_->rename(root, "file", root, "new", 0, kRoot)); }), 0);
}

TEST_F(WriteBehind, OwnRename_FailsIfTheDataIsLost) {
  hold_back("gathered");
  cluster_.fail_operation(1, wire::Op::kWriteBack, EIO);
  const dht::NodePtr root = writer_->root();
  EXPECT_EQ(behind_batch([&] { return code(writer_->rename(root, "file", root, "new", 0, kRoot)); }), EIO);
  EXPECT_EQ(code(writer_->fallocate(file_, 0, 0, 1, kRoot)), EIO);
}

TEST_F(WriteBehind, FileThatIsOpenElsewhere_IsWrittenThrough) {
  const auto own = writer_->create(writer_->root(), "shared", 0600, O_RDWR | O_CREAT, kRoot).value().file;
  const auto theirs = other_->open(other_->lookup(other_->root(), "shared", kRoot).value().node, O_RDONLY, kRoot);
  for (int i = 0; i < 3; ++i) ASSERT_EQ(gather(*writer_, own, 0, "data"), 0);
  EXPECT_EQ(tap_.through(), 3);
}

TEST_F(WriteBehind, VolumeOptionOff_TakesEffectOnOpenFiles) {
  cluster_.change_map([](dht::VolumeMap& map) { map.options["performance.write-behind"] = "off"; });
  ASSERT_TRUE(eventually([&] { return writer_->map()->version == cluster_.map().version; }));
  for (int i = 0; i < 3; ++i) ASSERT_EQ(write(0, "data"), 0);
  EXPECT_EQ(tap_.through(), 3);
}

TEST_F(WriteBehind, LargeWrites_AreInFlightTogether_WithinTheMountsMemory) {
  const std::string block(wire::kDataMax, 'x');
  tap_.hold();
  for (uint64_t i = 0; i < 4; ++i) ASSERT_EQ(write(i * block.size(), block), 0);
  ASSERT_TRUE(eventually([&] { return tap_.batches() + tap_.through() == 4; }));
  std::vector<dht::OpenFilePtr> files;
  for (int i = 0; i < 64; ++i)
    ASSERT_EQ(gather(*writer_, files.emplace_back(create_to_gather(*writer_, std::to_string(i))), 0, block), 0);
  EXPECT_GE(tap_.through(), 4);
  tap_.release();
  for (const auto& file : files) EXPECT_EQ(code(writer_->flush(file)), 0);
}

TEST_F(WriteBehind, ReleaseWithoutAFlush_KeepsTheOpenUntilTheDataIsThere) {
  hold_back("gathered");
  writer_->release(file_, kRoot);
  writer_->tell_releases();
  EXPECT_FALSE(writer_->end_write_behind(0));
  tap_.release();
  EXPECT_TRUE(eventually([&] { return file_->is_closed(); }));
  EXPECT_EQ(on_disk(), "gathered");
}

TEST_F(WriteBehind, FailedBatch_IsReportedByEveryLaterCall_AndOnceByOtherOpens) {
  const auto second = writer_->open(file_->node(), O_RDWR, kRoot).value();
  hold_back("gathered");
  cluster_.fail_operation(1, wire::Op::kWriteBack, EIO);
  tap_.release();
  EXPECT_EQ(code(writer_->flush(file_)), EIO);
  EXPECT_EQ(code(writer_->fsync(file_, false, kRoot)), EIO);
  EXPECT_EQ(code(writer_->write_back(file_, kRoot)), EIO);
  EXPECT_EQ(write(0, "more"), EIO);
  EXPECT_EQ(code(writer_->fsync(second, false, kRoot)), EIO);
  EXPECT_EQ(code(writer_->fsync(second, false, kRoot)), 0);
}

// The file has one block, and there is no room for more.
class WriteBehindWithoutRoom : public WriteBehind {
 protected:
  static constexpr uint64_t kBlock = 4096;
  static constexpr uint32_t kWriter = 100, kChild = 101;

  void SetUp() override {
    ASSERT_EQ(write(0, std::string(kBlock, 'a')), 0);
    ASSERT_EQ(code(writer_->flush(file_)), 0);
    tap_.refuse(kBlock, UINT64_MAX);
    hold_back("a");
  }
  static dht::Caller thread(uint32_t id) {
    dht::Caller caller;
    caller.pid = id;
    return caller;
  }
  int write_as_writer(uint64_t offset, const std::string& data) {
    return code(writer_->write(file_, offset, std::as_bytes(std::span(data)), wire::kIoGather, thread(kWriter)));
  }
  // Lets the batches go, without a call that reports anything. Afterwards there is room.
  void send_batches() {
    tap_.release();
    ASSERT_EQ(code(writer_->getattr(file_->node(), nullptr, kRoot)), 0);
    tap_.refuse(0, 0);
  }

  const dht::OpenFilePtr second_ = writer_->open(file_->node(), O_RDWR, kRoot).value();
};

TEST_F(WriteBehindWithoutRoom, Overwrites_InTheSameBatchOrLater_Arrive) {
  ASSERT_EQ(write(10 * kBlock, "lost"), 0);
  ASSERT_EQ(write(0, "b"), 0);
  ASSERT_EQ(write(kBlock - 1, "c"), 0);
  ASSERT_EQ(write(kBlock, std::string(wire::kDataMax / 2, 'x')), 0);  // continues that extent
  ASSERT_EQ(write(kBlock, std::string(wire::kDataMax, 'x')), 0);      // a batch of its own
  ASSERT_EQ(write(1, "d"), 0);
  send_batches();
  EXPECT_EQ(write(2, "e"), 0);
  EXPECT_EQ(code(writer_->fsync(file_, false, kRoot)), EDQUOT);
  EXPECT_EQ(on_disk(), "bde" + std::string(kBlock - 4, 'a') + "c");
  EXPECT_EQ(write(kBlock, "more"), 0);
  EXPECT_EQ(code(writer_->fsync(file_, false, kRoot)), 0);
  EXPECT_EQ(code(writer_->flush(file_)), 0);
  EXPECT_EQ(on_disk().substr(kBlock), "more");
}

TEST_F(WriteBehindWithoutRoom, WriteThatIsRepeatedAfterTheError_Works_AndOtherCallsStillReportOnce) {
  ASSERT_EQ(write(kBlock, "lost"), 0);
  send_batches();
  EXPECT_EQ(write(2 * kBlock, "next"), EDQUOT);
  EXPECT_EQ(write(2 * kBlock, "next"), 0);
  for (const int expected : {EDQUOT, 0}) EXPECT_EQ(code(writer_->write_back(file_, kRoot)), expected);
  for (const int expected : {EDQUOT, 0}) EXPECT_EQ(code(writer_->flush(file_)), expected);
  for (const int expected : {EDQUOT, 0}) EXPECT_EQ(code(writer_->fsync(file_, false, kRoot)), expected);
  for (const int expected : {EDQUOT, 0}) EXPECT_EQ(code(writer_->fsync(second_, false, kRoot)), expected);
  EXPECT_EQ(on_disk().substr(2 * kBlock), "next");
}

TEST_F(WriteBehindWithoutRoom, CloseByAChild_HidesNothingFromTheWriter) {
  ASSERT_EQ(write_as_writer(kBlock, "lost"), 0);
  send_batches();
  for (const uint32_t id : {kChild, kChild, kWriter}) EXPECT_EQ(code(writer_->flush(file_, thread(id))), EDQUOT);
  for (const int expected : {EDQUOT, 0}) EXPECT_EQ(write_as_writer(kBlock, "next"), expected);
  EXPECT_EQ(code(writer_->flush(file_, thread(kWriter))), 0);
}

TEST_F(WriteBehindWithoutRoom, CloseByAChild_AfterAWriteHasFailed_HidesNothingEither) {
  ASSERT_EQ(write_as_writer(kBlock, "lost"), 0);
  send_batches();
  EXPECT_EQ(write_as_writer(2 * kBlock, "next"), EDQUOT);
  for (const uint32_t id : {kChild, kWriter}) EXPECT_EQ(code(writer_->flush(file_, thread(id))), EDQUOT);
}

TEST_F(WriteBehindWithoutRoom, AppendsBehindALostOne_LeaveNoHole) {
  tap_.refuse(kBlock, kBlock + 1);  // the second append would find room
  for (const char letter : {'x', 'y'}) ASSERT_EQ(write(0, std::string(wire::kDataMax, letter), wire::kIoAppend), 0);
  send_batches();
  EXPECT_EQ(write(0, "next", wire::kIoAppend), EDQUOT);
  EXPECT_EQ(write(0, "next", wire::kIoAppend), 0);
  EXPECT_EQ(code(writer_->flush(file_)), EDQUOT);
  EXPECT_EQ(on_disk(), std::string(kBlock, 'a') + "next");
}

TEST_F(WriteBehindWithoutRoom, Rename_FailsWhileNobodyHasHeard) {
  ASSERT_EQ(write(kBlock, "lost"), 0);
  const dht::NodePtr root = writer_->root();
  EXPECT_EQ(behind_batch([&] { return code(writer_->rename(root, "file", root, "new", 0, kRoot)); }), EDQUOT);
}

TEST_F(WriteBehind, TwoHoldersThatWantEachOthersFile_BothGetIt) {
  const auto theirs = create_to_gather(*other_, "theirs");
  ASSERT_EQ(gather(*other_, theirs, 0, "abc"), 0);
  hold_back("gathered");
  auto own = std::async(std::launch::async, [&] { return writer_->lookup(writer_->root(), "theirs", kRoot); });
  EXPECT_EQ(behind_batch([&] { return look_up(*other_).attr.size; }), 8U);
  EXPECT_EQ(own.get().value().attr.size, 3U);
}

using WriteBehindFault = WriteBehind;

TEST_F(WriteBehindFault, BrickIsKilled_GrantIsReclaimed_AndReadersWait) {
  hold_back("gathered");
  cluster_.kill(1);
  cluster_.restart(1);
  EXPECT_EQ(behind_batch([&] { return look_up(*other_).attr.size; }), 8U);
  EXPECT_EQ(code(writer_->fsync(file_, false, kRoot)), 0);
}

TEST_F(WriteBehindFault, HostIsRebootedInOrder_NothingIsLost) {
  hold_back("gathered");
  cluster_.stop(1);
  cluster_.reboot_host(1);
  EXPECT_EQ(behind_batch([&] { return look_up(*other_).attr.size; }), 8U);
  EXPECT_EQ(code(writer_->flush(file_)), 0);
}

TEST_F(WriteBehindFault, NewControlConnection_DoesNotAnswerARecall) {
  hold_back("gathered");
  auto size = std::async(std::launch::async, [&] { return look_up(*other_).attr.size; });
  ASSERT_EQ(size.wait_for(std::chrono::milliseconds(100)), std::future_status::timeout);
  cluster_.brick(1).cut_connections();
  EXPECT_EQ(behind_batch([&] { return size.get(); }), 8U);
  EXPECT_EQ(code(writer_->flush(file_)), 0);
}

TEST_F(WriteBehindFault, SessionIsLost_NothingIsWrittenLate) {
  hold_back("gathered");
  cluster_.brick(1).end_sessions(writer_->components().topology.client_options().client);
  overwrite_by_other();
  expect_lost();
}

// The brick hears no heartbeats, so the grants' term ends while the sessions live on.
class SilentWriterFault : public WriteBehind {
 protected:
  SilentWriterFault() : WriteBehind(60'000) {}
  void SetUp() override {
    hold_back("gathered");
    cluster_.fail_operation(1, wire::Op::kHeartbeat, EIO);
    overwrite_by_other();
  }
};

TEST_F(SilentWriterFault, RecallIsNotAnswered_NothingIsWrittenLate) { expect_lost(); }

TEST_F(SilentWriterFault, NorAfterARestart_AlthoughItHasAnotherGrant) {
  const auto another = create_to_gather(*writer_, "another");
  cluster_.kill(1);
  cluster_.restart(1);
  expect_lost();
}

TEST_F(WriteBehindFault, RandomChanges_WithKillsAndAReader_GiveWhatWasWritten) {
  std::mt19937_64 random(begin_with_seed());
  std::string model;
  for (int step = 0; step < 1'500; ++step) {
    const uint64_t kind = random() % 300, offset = random() % (2U << 20);
    const std::string data(1 + random() % (kind < 40 ? 600'000 : 300), static_cast<char>('a' + step % 26));
    if (kind < 200) {
      ASSERT_EQ(write(offset, data), 0);
      model.resize(std::max(model.size(), offset + data.size()));
      model.replace(offset, data.size(), data);
    } else if (kind < 285) {
      ASSERT_EQ(write(0, data, wire::kIoAppend), 0);
      model += data;
    } else if (kind < 292) {
      wire::Attr cut{};
      model.resize(cut.size = offset);
      ASSERT_TRUE(writer_->setattr(file_->node(), file_, cut, wire::kSetSize, kRoot));
    } else if (kind < 298) {
      ASSERT_TRUE(content_through(*writer_, file_, model.size() + 1) == model) << step;
    } else {
      cluster_.kill(1);
      cluster_.restart(1);
      ASSERT_TRUE(kind == 298 || look_up(*other_).attr.size == model.size()) << step;
    }
  }
  ASSERT_EQ(code(writer_->flush(file_)), 0);
  EXPECT_TRUE(on_disk() == model);
}

TEST(WriteBehindOnSmallDisk, NothingIsGathered) {
  const MovingVolume small(1, true);
  const auto file = create_to_gather(small.volume(), "file");
  const WriteBackTap tap(small.volume());
  for (int i = 0; i < 3; ++i) ASSERT_EQ(gather(small.volume(), file, 0, "data"), 0);
  EXPECT_EQ(tap.through(), 3);
}

TEST(WriteBehindDuringMoves, EachAppendIsThereOnce) {
  MovingVolume moving(2);
  const auto file = create_to_gather(moving.volume(), "file");
  std::string all;
  std::jthread appender([&](const std::stop_token& stop) {
    for (int i = 0; !stop.stop_requested(); ++i) {
      all += static_cast<char>('a' + i % 26);
      ASSERT_EQ(gather(moving.volume(), file, 0, all.substr(all.size() - 1), wire::kIoAppend), 0);
    }
  });
  for (int move = 0; move < 3; ++move) {
    const uint16_t source = moving.bricks_with("file").at(0);
    start_reshuffle(moving.cluster, {source == 1 ? 0U : 1U, source == 2 ? 0U : 1U});
    ASSERT_EQ(SteppedMovers(moving.cluster).finish(), "");
    ASSERT_NE(moving.bricks_with("file").at(0), source);
  }
  appender = {};
  EXPECT_EQ(code(moving.volume().fsync(file, false, kRoot)), 0);
  EXPECT_TRUE(content_through(moving.volume(), file, all.size() + 1) == all);
}

}  // namespace
}  // namespace voldfs::test
