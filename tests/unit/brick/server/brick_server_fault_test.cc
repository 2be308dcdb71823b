#include "brick/server/brick_server.h"

#include <sys/socket.h>
#include <sys/xattr.h>

#include <atomic>
#include <future>
#include <memory>
#include <nlohmann/json.hpp>
#include <optional>
#include <thread>
#include <vector>

#include "brick/client/limits.h"
#include "brick/wire/op_info.h"
#include "brick/wire/ops.h"
#include "tests/lib/loopback.h"
#include "tests/lib/no_threads.h"
#include "tests/unit/brick/server/running_brick.h"
#include "tests/unit/brick/server/server_requests.h"

namespace voldfs::server {
namespace {

using client::Caller;
using wire::Op;

using ConnectionFault = testing::TestWithParam<Backend>;
INSTANTIATE_TEST_SUITE_P(Streams, ConnectionFault, both_backends(), testing::PrintToStringParamName());

TEST_P(ConnectionFault, Cut_AfterTheOperation_ReplaysItsAnswer) {
  RunningBrick brick(GetParam());
  auto client = brick.connect();
  const uint32_t open = must_create(*client, "file");
  const auto data = pattern(100);
  for (int i = 0; i < 5; ++i) {
    brick.server->faults().dial(Op::kWrite).cut_after = 1;
    const auto written = client->call(write_request(open, 0, data, 1), kRoot);  // appends: twice would show
    ASSERT_TRUE(written) << written.error().code;
    EXPECT_NE(0, written->header.flags & wire::kReplyFlagReplayed);
    EXPECT_EQ(100u * static_cast<unsigned>(i + 1), written->body<wire::WriteReply>()->attr.size);
  }
}

TEST_P(ConnectionFault, Cut_BeforeTheOperation_RunsItOnce) {
  RunningBrick brick(GetParam());
  auto client = brick.connect();
  const uint32_t open = must_create(*client, "file");
  brick.server->faults().dial(Op::kWrite).cut_before = 3;
  const auto written = client->call(write_request(open, 0, pattern(100), 1), kRoot);
  ASSERT_TRUE(written) << written.error().code;
  EXPECT_EQ(0, written->header.flags & wire::kReplyFlagReplayed);
  EXPECT_EQ(100u, written->body<wire::WriteReply>()->attr.size);
}

TEST_P(ConnectionFault, Resend_WhileTheFirstStillRuns_WaitsForItsAnswer) {
  RunningBrick brick(GetParam());
  auto client = brick.connect();
  const uint32_t open = must_create(*client, "file");
  brick.server->faults().dial(Op::kWrite).delay_ms = 1500;  // beyond kSlotWaitMs: kSlotBusy is met too
  const auto data = pattern(100);                           // sent from where it is
  client::PendingCall call(*client, write_request(open, 0, data, 1), kRoot);
  call.send();
  brick.server->cut_connections();
  const auto result = call.wait();
  ASSERT_TRUE(result) << result.error().code;
  EXPECT_EQ(100u, call.reply().body<wire::WriteReply>()->attr.size);
}

TEST(BrickServerFault, ClientIsMadeWhereNoThreadCanBe_IsServedOnceOneCan) {
  RunningBrick brick;
  std::unique_ptr<client::BrickClient> client;
  {
    const test::NoThreads none;
    client = brick.connect();
  }
  must_create(*client, "file");
}

// As many as a client has connections for, and more than there are payload buffers at first.
TEST(BrickServerFault, CallsThatHang_HoldUpNobodyElse) {
  constexpr uint32_t kHanging = 50;
  RunningBrick brick;
  const auto slow = brick.connect(), other = brick.connect();
  const uint32_t open = must_create(*slow, "slow");
  Faults& faults = brick.server->faults();
  faults.dial(Op::kRead).hold_before = kHanging;
  std::atomic<uint32_t> ended{0};
  std::vector<std::thread> readers;
  for (uint32_t i = 0; i < kHanging; ++i) {
    readers.emplace_back([&] {
      std::vector<std::byte> data(100);
      EXPECT_TRUE(slow->call(read_request(open, 0, 100), kRoot, data));
      ++ended;
    });
  }
  EXPECT_TRUE(eventually([&] { return faults.held == kHanging; }));
  for (client::BrickClient* client : {other.get(), slow.get()}) {
    const uint32_t file = must_create(*client, client == slow.get() ? "own" : "other");
    const auto data = pattern(wire::kDataMax);
    EXPECT_TRUE(client->call(write_request(file, 0, data), kRoot));
    std::vector<std::byte> back(data.size());
    EXPECT_TRUE(client->call(read_request(file, 0, wire::kDataMax), kRoot, back));
    EXPECT_EQ(data, back);
  }
  EXPECT_EQ(0u, ended);
  faults.release = true;
  for (std::thread& reader : readers) reader.join();
}

TEST_P(ConnectionFault, Restart_BringsTheSessionBack) {
  RunningBrick brick(GetParam());
  std::atomic<int> reclaims{0}, lost{0};
  client::Notifications notifications;
  notifications.reclaim = [&](uint16_t, bool session_lost) { return ++reclaims, lost += session_lost, true; };
  auto client = brick.connect(notifications);
  must_create(*client, "first");
  for (int i = 1; i <= 3; ++i) {
    brick.kill();
    brick.start();
    must_create(*client, "file" + std::to_string(i));
    EXPECT_EQ(i, reclaims);
  }
  EXPECT_EQ(0, lost);
  EXPECT_EQ(1u, brick.server->sessions());
}

// A client's removal of a file, which the brick has begun when the client loses it; then it makes the file anew.
class BrickServerZombieFault : public testing::Test {
 protected:
  void connect(client::OnBrickDown how) {
    client_ =
        brick_.connect({}, [&](client::ClientOptions& options) { options.on_brick_down = how, id_ = options.client; });
    must_create(*client_, "file");
    faults_ = &brick_.server->faults();
    faults_->dial(Op::kUnlink).hold_before = 1;
    wire::UnlinkBody body{};
    body.dir.id = kRootId, body.dir.epoch = 1;
    unlink_ = std::make_unique<client::PendingCall>(*client_, wire::Request(Op::kUnlink, body, "file"), kRoot);
    unlink_->send();
    ASSERT_TRUE(eventually([&] { return faults_->held == 1; }));
  }

  // It must not be made before the removal has come to its end.
  void make_anew() {
    std::atomic<bool> is_made = false;
    std::thread maker([&] {
      Result<wire::Reply> made;
      // kUnsettled: it was sent in the old session, over an idle connection that the client did not know to be cut.
      do made = client_->call(create_request("file"), kRoot);
      while (!made && (made.error().code == EIO || made.error().code == wire::kUnsettled));
      EXPECT_TRUE(made) << made.error().code;
      is_made = true;
    });
    EXPECT_FALSE(eventually([&] { return is_made.load(); }, std::chrono::milliseconds(300)));
    faults_->release = true;
    maker.join();
    wire::NameBody body{};
    body.dir.id = kRootId, body.dir.epoch = 1;
    EXPECT_TRUE(client_->call(wire::Request(Op::kLookup, body, "file"), kRoot));
  }

  RunningBrick brick_;
  std::unique_ptr<client::BrickClient> client_;
  std::unique_ptr<client::PendingCall> unlink_;
  Faults* faults_ = nullptr;
  Id id_;
};

TEST_F(BrickServerZombieFault, SessionEnds_NextOneComesBehindWhatRuns) {
  connect(client::OnBrickDown::kWait);
  brick_.server->end_sessions(id_);
  brick_.server->cut_connections();
  make_anew();
  const auto unlinked = unlink_->wait();
  ASSERT_FALSE(unlinked);
  EXPECT_EQ(wire::kUnsettled, unlinked.error().code);
}

TEST_F(BrickServerZombieFault, RequestIsGivenUp_NextOneComesBehindIt) {
  connect(client::OnBrickDown::kError);
  faults_->refuse_connections = true;
  brick_.server->cut_connections();
  const auto unlinked = unlink_->wait();
  ASSERT_FALSE(unlinked);
  EXPECT_EQ(EIO, unlinked.error().code);
  unlink_.reset();
  faults_->refuse_connections = false;
  make_anew();
}

// Nobody has heard the number of what it has opened.
TEST(BrickServerFault, CreateIsGivenUp_ItsOpenIsClosed) {
  RunningBrick brick;
  std::atomic<bool> interrupted{false};
  auto client = brick.connect();
  const uint32_t kept = must_create(*client, "other");
  Faults& faults = brick.server->faults();
  const auto status = [&] { return nlohmann::json::parse(brick.server->status()); };
  const auto open_files = [&] { return status()["open_files"].get<int>(); };
  const auto releases = [&] {
    return status()["operations"].value("release", nlohmann::json::object()).value("count", 0);
  };
  for (const bool is_done : {true, false}) {
    (is_done ? faults.dial(Op::kCreate).hold_after : faults.dial(Op::kCreate).hold_before) = 1;
    faults.held = 0, faults.release = false, faults.any = true;
    Caller caller;
    caller.interrupted = &interrupted;
    interrupted = false;
    client::PendingCall create(*client, create_request(is_done ? "done" : "begun"), caller);
    auto creation = std::async(std::launch::async, [&] { return create.wait(); });
    EXPECT_TRUE(eventually([&] { return faults.held == 1; }));
    faults.refuse_connections = true;
    brick.server->cut_connections();
    interrupted = true;
    const auto created = creation.get();
    ASSERT_FALSE(created);
    EXPECT_EQ(EINTR, created.error().code);
    const int before = releases();
    faults.refuse_connections = false;
    if (!is_done) {  // asked for while it is still at work
      EXPECT_TRUE(eventually([&] { return releases() > before + 1; }));
    }
    faults.release = true;
    EXPECT_TRUE(client->call(write_request(kept, 0, pattern(1)), kRoot));
    EXPECT_EQ(1, open_files()) << is_done;
  }
}

// A brick that has restarted holds back what it answers from memory until all have come back. Whose session ends
// meanwhile must not think that nothing has happened.
TEST(BrickServerSessionFault, EndsWhileAnAnswerIsHeldBack_IsNotCarriedOutAgain) {
  RunningBrick brick;
  Id id;
  auto client = brick.connect({}, [&](client::ClientOptions& options) { id = options.client; });
  client::Notifications silent;
  silent.reclaim = [](uint16_t, bool) { return false; };
  auto other = brick.connect(std::move(silent));
  ASSERT_TRUE(other->connect(10'000));
  must_create(*client, "file");
  const auto file = *client->call(create_request("file"), kRoot)->body<wire::EntryBody>();
  wire::XattrBody body{};
  body.object = file.object, body.flags = XATTR_CREATE;
  const auto value = pattern(10);
  brick.server->faults().dial(Op::kSetxattr).hold_after = 1;
  client::PendingCall set(*client, wire::Request(Op::kSetxattr, body, "user.note", {}, value), kRoot);
  set.send();
  ASSERT_TRUE(eventually([&] { return brick.server->faults().held == 1; }));
  brick.kill();
  brick.start();
  Result<void> result;
  std::thread waiter([&] { result = set.wait(); });
  EXPECT_TRUE(eventually([&] { return client->is_up(); }));
  brick.server->end_sessions(id);
  waiter.join();
  ASSERT_FALSE(result);
  EXPECT_EQ(wire::kUnsettled, result.error().code);
}

TEST_P(ConnectionFault, Kill_BetweenCreateAndReply_CreatesOnce) {
  RunningBrick brick(GetParam());
  auto client = brick.connect();
  ASSERT_TRUE(client->connect(10'000));
  brick.server->faults().dial(Op::kCreate).delay_ms = 200;
  client::PendingCall call(*client, create_request("file"), kRoot);
  call.send();
  brick.kill();  // the operation runs to its end; nothing of it is noted or answered
  brick.start();
  const auto result = call.wait();
  ASSERT_TRUE(result) << result.error().code;
}

// Its client cannot reclaim an open that it has not heard of.
TEST(BrickServerFault, Kill_BetweenOpenAndReply_FileOutlivesItsName) {
  for (const Op op : {Op::kCreate, Op::kTmpfile}) {
    RunningBrick brick;
    auto client = brick.connect();
    ASSERT_TRUE(client->connect(10'000));
    brick.server->faults().dial(op).hold_after = 1;
    const wire::CreateBody body{{kRootId, 0, 1, 0}, Id::random(), S_IFREG | 0600, O_RDWR};
    client::PendingCall call(*client, wire::Request(op, body, op == Op::kCreate ? "file" : ""), kRoot);
    call.send();
    ASSERT_TRUE(eventually([&] { return brick.server->faults().held == 1; }));
    brick.kill();
    brick.start();
    // Everything counts as reclaimed before the request comes again.
    EXPECT_TRUE(eventually([&] { return !nlohmann::json::parse(brick.server->status())["grace"].get<bool>(); }));
    ASSERT_TRUE(call.wait());
    if (op == Op::kCreate) {
      const wire::UnlinkBody unlink{{kRootId, 0, 1, 0}, {}, 0, 0, {}};
      EXPECT_TRUE(client->call(wire::Request(Op::kUnlink, unlink, "file"), kRoot));
    }
    const uint32_t open = call.reply().body<wire::EntryBody>()->open;
    const auto written = client->call(write_request(open, 0, pattern(100)), kRoot);
    EXPECT_TRUE(written) << wire::op_name(op) << ' ' << written.error().code;
  }
}

// An append of 100 bytes to `file`, which is done, and waits until another client has dropped what it knows of it. That
// one does not answer.
class UnheardAppend {
 public:
  explicit UnheardAppend(RunningBrick& brick, uint32_t flags = wire::kIoAppend) {
    client::Notifications notifications;
    notifications.recall = [this](const wire::RecallBody&, std::string_view, const auto& acknowledge) {
      told_ = true;
      acknowledge({});
    };
    client_ = brick.connect(), reader_ = brick.connect(notifications);
    must_create(*client_, "file");
    const auto seen = reader_->call(create_request("file"), kRoot);
    EXPECT_TRUE(seen && seen->header.grant_ms > 0);
    if (!seen) return;
    brick.server->faults().dial(Op::kAck).error = EIO;
    wire::IoBody body{};
    body.object = seen->body<wire::EntryBody>()->object, body.size = 100, body.flags = flags;
    call_.emplace(*client_, wire::Request(Op::kWrite, body, {}, {}, data_), kRoot);
    call_->send();
    EXPECT_TRUE(eventually([this] { return told_.load(); }));
  }
  // As the brick's next life tells it.
  uint64_t size_after() {
    const auto result = call_ ? call_->wait() : fail(EIO);
    EXPECT_TRUE(result) << result.error().code;
    return result ? call_->reply().body<wire::WriteReply>()->attr.size : 0;
  }

 private:
  std::atomic<bool> told_{false};
  std::unique_ptr<client::BrickClient> client_, reader_;
  std::vector<std::byte> data_ = pattern(100);
  std::optional<client::PendingCall> call_;
};

// It had happened before anybody else could see the file's new end.
TEST(BrickServerFault, Kill_WhileAnAppendIsTold_FileCutMeanwhile_AppendsOnce) {
  RunningBrick brick;
  UnheardAppend append(brick);
  const std::string file = brick.options.store.path + "/file";
  ASSERT_EQ(0, ::truncate(file.c_str(), 0));
  brick.kill();
  brick.start();
  append.size_after();
  struct stat stat {};
  ASSERT_EQ(0, ::stat(file.c_str(), &stat));
  EXPECT_EQ(0, stat.st_size);
}

TEST(BrickServerFault, Kill_WhileAPositionedWriteIsTold_FileCutMeanwhile_WritesOnce) {
  RunningBrick brick;
  UnheardAppend write(brick, 0);
  const std::string file = brick.options.store.path + "/file";
  ASSERT_EQ(0, ::truncate(file.c_str(), 0));
  brick.kill();
  brick.start();
  EXPECT_EQ(100u, write.size_after());
  struct stat stat {};
  ASSERT_EQ(0, ::stat(file.c_str(), &stat));
  EXPECT_EQ(0, stat.st_size);
}

TEST(BrickServerFault, Replay_OfASynchronousWrite_Syncs) {
  RunningBrick brick;
  auto client = brick.connect();
  const auto made = client->call(create_request("file"), kRoot);
  ASSERT_TRUE(made);
  const std::vector<std::byte> data = pattern(100);
  const auto replayed = [&](uint32_t flags) {
    wire::IoBody body{};
    body.object = made->body<wire::EntryBody>()->object, body.size = 100, body.flags = flags;
    brick.server->faults().dial(Op::kWrite).cut_after = 1;
    const auto reply = client->call(wire::Request(Op::kWrite, body, {}, {}, data), kRoot);
    return reply ? 0 : reply.error().code;
  };
  EXPECT_EQ(0, replayed(wire::kIoSync));
  brick.server->faults().dial(Op::kFsync).error = EDQUOT;
  EXPECT_EQ(0, replayed(0));
  EXPECT_EQ(EDQUOT, replayed(wire::kIoSync));
  EXPECT_EQ(EDQUOT, replayed(wire::kIoDataSync | wire::kIoAppend));
}

// Not even when a change waits for a client that does not answer: who made it hears of it from the next life.
TEST(BrickServerFault, Stop_WhileAChangeIsTold_WaitsForNoLease) {
  constexpr uint32_t kLeaseMs = 60'000;
  RunningBrick brick(kLeaseMs);
  UnheardAppend append(brick);
  const int64_t lease_end = boottime_ms() + kLeaseMs / 2;
  brick.server->stop();
  EXPECT_LT(boottime_ms(), lease_end);
  brick.server.reset();
  brick.start();
  EXPECT_EQ(100u, append.size_after());
}

TEST(BrickServerFault, Down_OnBrickDownError_IsEIOAtOnce) {
  RunningBrick brick;
  auto client =
      brick.connect({}, [](client::ClientOptions& options) { options.on_brick_down = client::OnBrickDown::kError; });
  must_create(*client, "file");
  brick.kill();
  const auto reply = client->call(wire::Request(Op::kStatus), kRoot);
  ASSERT_FALSE(reply);
  EXPECT_EQ(EIO, reply.error().code);
}

TEST(BrickServerFault, Down_OnBrickDownWait_EndsByInterruptOrTimeout) {
  RunningBrick brick;
  auto client = brick.connect({}, [](client::ClientOptions& options) { options.down_timeout_ms = 1'000; });
  must_create(*client, "file");
  brick.kill();
  EXPECT_TRUE(eventually([&] { return !client->is_up(); }));
  std::atomic<bool> interrupted{true};
  Caller caller;
  caller.interrupted = &interrupted;
  EXPECT_EQ(EINTR, client->call(wire::Request(Op::kStatus), caller).error().code);
  EXPECT_EQ(EIO, client->call(wire::Request(Op::kStatus), kRoot).error().code);
}

// Each that waits keeps a thread, of which requests for other bricks need some.
TEST(BrickServerFault, Down_MoreWaitThanMay_TheOthersAreEIO) {
  constexpr int kRefused = 5;
  RunningBrick brick;
  auto client = brick.connect();
  ASSERT_TRUE(client->connect(10'000));
  brick.kill();
  std::atomic<int> answered = 0, refused = 0;
  std::vector<std::thread> threads;
  for (unsigned i = 0; i < client::kDownWaitsMax + kRefused; ++i)
    threads.emplace_back([&] {
      const auto reply = client->call(wire::Request(Op::kStatus), kRoot);
      ++(reply ? answered : refused);
      EXPECT_TRUE(reply || reply.error().code == EIO);
    });
  EXPECT_TRUE(eventually([&] { return refused == kRefused; }));
  brick.start();
  for (std::thread& thread : threads) thread.join();
  EXPECT_EQ(kRefused, refused);
  EXPECT_EQ(static_cast<int>(client::kDownWaitsMax), answered);
}

// Each attempt to reach it would cost the mount all that its kernel has, also of other bricks.
TEST(BrickServerFault, Down_CachesAreDroppedOnce) {
  RunningBrick brick;
  std::atomic<int> drops{0};
  client::Notifications notifications;
  notifications.drop_cached = [&](uint16_t) { ++drops; };
  auto client = brick.connect(notifications);
  must_create(*client, "file");
  const test::Loopback nobody = test::bind_loopback();
  ASSERT_EQ(0, ::listen(nobody.socket.get(), 1));
  client::BrickAddress address = client->address();
  address.port = nobody.port;
  client->move_to(address);
  brick.kill();
  for (int attempts = 0; attempts < 4; ++attempts)
    unique_fd(::accept4(nobody.socket.get(), nullptr, nullptr, SOCK_CLOEXEC));
  EXPECT_EQ(1, drops);
}

// A client whose session is lost, at a brick that then does not answer to what it reclaims (here: kStatfs).
class BrickServerHangFault : public testing::Test {
 protected:
  void start(uint32_t lease_ms) {
    brick_ = std::make_unique<RunningBrick>(lease_ms);
    client::Notifications notifications;
    notifications.reclaim = [this](uint16_t, bool) { return ask(Op::kStatfs) != EHOSTDOWN; };
    client_ = brick_->connect(notifications, [&](client::ClientOptions& options) {
      options.client = id_;
      options.on_brick_down = client::OnBrickDown::kError;
    });
    ASSERT_TRUE(client_->connect(10'000));
  }
  void lose_session() {
    const uint32_t held = faults().held;
    faults().dial(Op::kStatfs).hold_before = UINT32_MAX;
    brick_->server->end_sessions(id_);
    ASSERT_TRUE(eventually([&] { return faults().held != held; }));
  }
  int ask(Op op) {
    const auto reply = client_->call(wire::Request(op), kRoot);
    return reply ? 0 : reply.error().code;
  }
  Faults& faults() { return brick_->server->faults(); }

  const Id id_ = Id::random();
  std::unique_ptr<RunningBrick> brick_;
  std::unique_ptr<client::BrickClient> client_;
};

TEST_F(BrickServerHangFault, Reclaim_IsNotAnswered_BrickIsDownUntilItIs) {
  ASSERT_NO_FATAL_FAILURE(start(1'000));
  faults().dial(Op::kMapGet).hold_before = 1;
  std::atomic<int> before{-1}, errors{0};
  std::thread asked([&] { before = ask(Op::kMapGet); });
  EXPECT_TRUE(eventually([&] { return faults().held == 1; }));
  lose_session();
  std::thread asks([&] {
    while (ask(Op::kMapGet) == EIO) ++errors;
  });
  EXPECT_TRUE(eventually([&] { return errors > 1000; }));  // at once, also while it is tried again
  EXPECT_TRUE(eventually([&] { return before == EIO; }));
  faults().release = true;
  asked.join();
  asks.join();
}

TEST_F(BrickServerHangFault, Reclaim_IsNotAnswered_ClientCanEnd) {
  ASSERT_NO_FATAL_FAILURE(start(600'000));
  lose_session();
  std::atomic<bool> ended{false};
  std::thread ends([&] { client_.reset(), ended = true; });
  EXPECT_TRUE(eventually([&] { return ended.load(); }));
  faults().release = true;
  ends.join();
}

}  // namespace
}  // namespace voldfs::server
