#include <set>

#include "brick/store/disk/state/service_record.h"
#include "brick/store/tables/name_snapshots.h"
#include "tests/lib/machine.h"
#include "tests/unit/brick/replica/net/gateway_fixture.h"
#include "tests/unit/brick/replica/net/raw_session.h"
#include "tests/unit/brick/server/server_requests.h"

namespace voldfs::replica {
namespace {

class PrimaryServer : public GatewayFixture {
 protected:
  using Op = wire::Op;
  static constexpr int kBrieflyMs = 50;                         // in which something must not come
  static constexpr int kTicksMs = 3 * server::kHousekeepingMs;  // the same, if housekeeping would cause it
  static int64_t grants_are_over() { return boottime_ms() - wire::kGrantsMsMax; }
  static int64_t grants_never_end() { return boottime_ms() + 600'000; }

  RawSession connect(bool unix_socket = false) {
    if (!server_) start_server();
    return {address_of(first_, unix_socket), new_client()};
  }
  std::string path(const std::string& name) const { return first_.options.store.path + '/' + name; }
  bool is_withheld() const {
    return test::eventually([this] { return set_.waiting > 0; });
  }
  static wire::EntryBody create(RawSession& session, const std::string& name) {
    return session.call(server::create_request(name)).value().body<wire::EntryBody>().value();
  }
  static wire::Request lookup(const std::string& name) { return {Op::kLookup, wire::NameBody{kRootRef}, name}; }
  static wire::Request lock(const RawSession& session, const wire::EntryBody& file, uint32_t flags = 0,
                            wire::LockType type = wire::LockType::kWrite) {
    return {Op::kLock,
            wire::LockBody{file.object, {session.client(), 1}, 0, 9, 1, wire::LockKind::kPosix, type, 0, 0, flags}};
  }
  static Result<wire::Reply> reclaim(RawSession& session, const wire::EntryBody& file, uint32_t flags = 0) {
    return session.call({Op::kOpen, wire::OpenBody{file.object, O_RDWR | flags, file.open}}, wire::kRequestFlagReclaim);
  }
  static bool has_write_grant(const Result<wire::Reply>& reply) {
    return (reply.value().header.flags & wire::kReplyFlagWriteGrant) != 0;
  }
  bool gets_write_grant(RawSession& session, const wire::EntryBody& file) const {
    return has_write_grant(session.call(server::write_request(file.open, 0, block_, wire::kIoGather)));
  }
  int write_back(RawSession& session, const wire::EntryBody& file) const {
    const wire::WriteBackBody body{file.object, file.open, 0, {}, {0}, {static_cast<uint32_t>(block_.size())}};
    return error_of(session.call({Op::kWriteBack, body, {}, {}, block_}));
  }
  static wire::ReplyHeader any_header(RawSession& session) {
    return session.call(wire::Request(Op::kStatfs)).value().header;
  }

  // Appends the page behind the last of `names`.
  static wire::Reply list_on(RawSession& session, std::vector<std::string>& names) {
    const uint64_t position = names.empty() ? 0 : store::position_of_name(names.back());
    wire::Reply reply = session.call({Op::kReaddir, wire::ReaddirBody{kRootRef, position, 8192, 0}}).value();
    wire::DirentHeader header{};
    for (size_t at = 0; at < reply.data.size(); at += header.size) {
      std::memcpy(&header, &reply.data[at], sizeof header);
      names.emplace_back(reinterpret_cast<const char*>(&reply.data[at + sizeof header]), header.name_size);
      EXPECT_EQ(store::position_of_name(names.back()), header.position);
    }
    return reply;
  }

  static constexpr wire::DirRef kRootRef{kRootId, 0, 1, 0};
  const std::vector<std::byte> block_ = server::pattern(4096);
};

TEST_F(PrimaryServer, ChangesReadsAndErrors_WaitForTheCommit_ButNoHeartbeat) {
  RawSession session = connect();
  for (const wire::Request& request : {server::create_request("file"), lookup("file"), lookup("none")}) {
    set_.commits = false;
    session.send(request);
    ASSERT_TRUE(is_withheld());
    EXPECT_TRUE(session.heartbeat());
    EXPECT_EQ(ETIMEDOUT, error_of(session.receive(0)));
    set_.commits = true;
    EXPECT_EQ(request.name() == "none" ? ENOENT : 0, error_of(session.receive()));
  }
}

TEST_F(PrimaryServer, Deposed_WelcomesNobody) {
  start_server();
  set_.commits = false;
  const std::jthread deposer([this] { set_.is_deposed = is_withheld(); });
  EXPECT_EQ(ECONNRESET, error_of(client::Connection::open(address_of(first_), new_client(), Kind::kControl, 0)));
}

TEST_F(PrimaryServer, DeposedBeforeTheCommit_DoesNotAnswer_AndItsNextIncarnationReplays) {
  RawSession session = connect();
  const wire::Request append = server::write_request(create(session, "file").open, 0, block_, wire::kIoAppend);
  set_.commits = false;
  session.send(append);
  ASSERT_TRUE(is_withheld());
  start_server(grants_never_end());
  EXPECT_EQ(ECONNRESET, error_of(session.receive()));
  ASSERT_TRUE(session.connect() && session.heartbeat());
  EXPECT_NE(0, session.call(append, wire::kRequestFlagResend).value().header.flags & wire::kReplyFlagReplayed);
  EXPECT_EQ(block_.size(), std::filesystem::file_size(path("file")));
}

TEST_F(PrimaryServer, GrantedLock_IsToldAfterTheCommit_AndARecallBefore) {
  RawSession holder = connect(), waiter = connect();
  const wire::EntryBody file = create(holder, "file");
  ASSERT_TRUE(holder.call(lock(holder, file)));
  ASSERT_EQ(wire::kQueued, error_of(waiter.call(lock(waiter, file, wire::kLockWait))));
  set_.commits = false;
  holder.send(lock(holder, file, 0, wire::LockType::kUnlock));
  ASSERT_TRUE(test::eventually([this] { return set_.waiting == 2; }));
  ASSERT_TRUE(holder.heartbeat());
  waiter.send(server::create_request("other"));
  EXPECT_EQ(Op::kNotifyRecall, Op{holder.receive_control().value().header.op});
  EXPECT_EQ(ETIMEDOUT, error_of(waiter.receive_control(0)));
  set_.commits = true;
  EXPECT_EQ(Op::kNotifyLock, Op{waiter.receive_control().value().header.op});
}

TEST_F(PrimaryServer, NotServing_RenewsNoGrant_AndBeginsNoRequest) {
  RawSession session = connect();
  set_.serves = false;
  session.send(server::create_request("file"));
  ASSERT_TRUE(is_withheld());
  EXPECT_EQ(ETIMEDOUT, error_of(session.heartbeat(kBrieflyMs)));
  EXPECT_FALSE(std::filesystem::exists(path("file")));
  set_.serves = true;
  EXPECT_TRUE(session.receive() && session.heartbeat());
}

TEST_F(PrimaryServer, NotServing_EndsNeitherSessionsNorGrace) {
  const RawSession absent = connect();
  first_.options.lease_ms = 1'000, first_.options.store.grace_ms = 1;
  set_.serves = false;
  start_server(grants_are_over());
  const auto is_over = [this] { return nlohmann::json::parse(server_->status())["grace"] == false; };
  EXPECT_FALSE(
      test::eventually([&] { return is_over() || server_->sessions() == 0; }, std::chrono::milliseconds(1300)));
  set_.serves = true;
  EXPECT_TRUE(test::eventually([&] { return is_over() && server_->sessions() == 0; }));
}

TEST_F(PrimaryServer, ReclaimThatWaitsForASecondary_ProlongsTheGrace) {
  RawSession session = connect();
  const wire::EntryBody file = create(session, "file");
  first_.options.store.grace_ms = 2'000;
  start_server(grants_are_over());
  ASSERT_TRUE(session.connect());
  set_.commits = false;
  session.send({Op::kOpen, wire::OpenBody{file.object, O_RDWR, file.open}}, wire::kRequestFlagReclaim);
  EXPECT_EQ(ETIMEDOUT, error_of(session.receive(2'000 + kTicksMs)));
  EXPECT_EQ(true, nlohmann::json::parse(server_->status())["grace"]);
}

TEST_F(PrimaryServer, Changes_WaitForTheLastSession_AndLocksOnlyForHolders) {
  RawSession early = connect(), late = connect();
  const wire::EntryBody file = create(early, "file");
  start_server(grants_never_end());
  ASSERT_TRUE(early.connect() && early.heartbeat());
  EXPECT_TRUE(test::eventually([&] { return early.call(lock(early, file)).has_value(); }));
  early.send({Op::kOpen, wire::OpenBody{file.object, O_RDWR | O_TRUNC, 0}});
  EXPECT_EQ(ETIMEDOUT, error_of(early.receive(kTicksMs)));
  ASSERT_TRUE(late.connect() && late.heartbeat());
  EXPECT_TRUE(early.receive());
}

TEST_F(PrimaryServer, AbsentSession_KeepsItsLockAndUnlinkedFile_WhileChangesGoOn) {
  RawSession absent = connect();
  const wire::EntryBody file = create(absent, "file");
  ASSERT_TRUE(absent.call(server::write_request(file.open, 0, block_)) && absent.call(lock(absent, file)));
  start_server(grants_are_over());
  RawSession other = connect();
  ASSERT_TRUE(other.call({Op::kUnlink, wire::UnlinkBody{kRootRef, {}, 0, 0, {}}, "file"}));
  EXPECT_EQ(wire::kGrace, error_of(other.call(lock(other, file))));
  ASSERT_TRUE(absent.connect() && reclaim(absent, file));
  ASSERT_TRUE(absent.call(lock(absent, file), wire::kRequestFlagReclaim) && absent.heartbeat());
  EXPECT_TRUE(test::eventually([&] { return error_of(other.call(lock(other, file))) == EAGAIN; }));
  EXPECT_EQ(block_, absent.call(server::read_request(file.open, 0, 8192)).value().owned_data);
}

TEST_F(PrimaryServer, LateWriter_ReclaimsOnlyWhatNobodyHasUsed_AndNothingAfterAFurtherFailover) {
  if (!test::disk_has_room_for_write_grants(scratch_.path())) GTEST_SKIP() << "this disk has no room for write grants";
  RawSession late = connect();
  const wire::EntryBody written = create(late, "written"), seen = create(late, "seen"), idle = create(late, "idle");
  ASSERT_TRUE(gets_write_grant(late, written) && gets_write_grant(late, seen) && gets_write_grant(late, idle));
  start_server(grants_are_over());
  RawSession other = connect();
  ASSERT_TRUE(other.call({Op::kOpen, wire::OpenBody{written.object, O_RDWR | O_TRUNC, 0}}));
  ASSERT_TRUE(other.call(lookup("seen")));

  ASSERT_TRUE(late.connect());
  EXPECT_FALSE(has_write_grant(reclaim(late, written, wire::kOpenGather)));
  EXPECT_FALSE(has_write_grant(reclaim(late, seen, wire::kOpenGather)));
  EXPECT_TRUE(has_write_grant(reclaim(late, idle, wire::kOpenGather)));
  EXPECT_EQ(wire::kGrantLost, write_back(late, written));
  EXPECT_EQ(0, write_back(late, idle));

  start_server(grants_never_end());
  ASSERT_TRUE(late.connect());
  EXPECT_FALSE(has_write_grant(reclaim(late, written, wire::kOpenGather)));
  EXPECT_EQ(0U, std::filesystem::file_size(path("written")));
}

TEST_F(PrimaryServer, VolumeLock_StaysWithItsHolder_AndIsFreeAtOnceOtherwise) {
  RawSession session = connect();
  const Id one = Id::random(), other = Id::random();
  const auto after_failover = [&](uint32_t acquire, const Id& txn) {
    start_server();
    session.connect();
    return error_of(session.call({Op::kVolumeLock, wire::VolumeLockBody{acquire, 0, txn}}));
  };
  EXPECT_EQ(0, after_failover(1, one));
  EXPECT_EQ(EAGAIN, after_failover(1, other));
  EXPECT_EQ(0, after_failover(0, one));
  EXPECT_EQ(0, after_failover(1, other));
}

TEST_F(PrimaryServer, SessionsVerifierAndScrub_FollowTheView_NotTheHost) {
  RawSession session = connect();
  const uint64_t verifier = any_header(session).verifier;
  first_.options.store.boot = Id::random();
  start_server();
  EXPECT_TRUE(session.connect());
  EXPECT_EQ(verifier, any_header(session).verifier);
  EXPECT_FALSE(server_->chores(1000).unclean);

  boot_ = Id::random();
  start_server(boottime_ms(), true);
  EXPECT_FALSE(session.connect());
  const wire::ReplyHeader after_loss = any_header(session);
  EXPECT_NE(verifier, after_loss.verifier);
  EXPECT_NE(0, after_loss.flags & wire::kReplyFlagUnclean);
  server_->scrubbed(false);
  EXPECT_EQ(0, set_.scrubs);
  server_->scrubbed(true);
  EXPECT_EQ(1, set_.scrubs);
  start_server();
  EXPECT_TRUE(session.connect());
  EXPECT_EQ(after_loss.verifier, any_header(session).verifier);
}

TEST_F(PrimaryServer, Conversion_KeepsSessionsVerifierAndAnOwedScrub) {
  write_private(first_.options.store.map_file, plain_map_.dump());
  first_.options.store.init = first_.options.store.is_lost = true;
  server_ = server::BrickServer::start(first_.options).value();
  RawSession session = connect();
  const uint64_t verifier = any_header(session).verifier;
  for (int incarnation = 0; incarnation < 2; ++incarnation) {
    start_server();
    EXPECT_TRUE(session.connect());
    EXPECT_EQ(verifier, any_header(session).verifier);
    EXPECT_TRUE(server_->chores(1000).unclean);
    first_.options.store.boot = Id::random();
  }
  server_->scrubbed();
  stop_server();
  ASSERT_TRUE(store::ServiceRecord::return_to_plain(first_.directory->dot(), true));
  const auto plain = store::ServiceRecord::of_plain_brick(first_.directory->dot(), Id::random());
  EXPECT_FALSE(plain.was_unclean() || std::filesystem::exists(path(".voldfs/served")));
  EXPECT_EQ(verifier, plain.verifier());
}

TEST_F(PrimaryServer, HandsOutNoDescriptor) {
  RawSession local = connect(true);
  const auto reply = local.call(server::create_request("file"), wire::kRequestFlagTakesDescriptor);
  EXPECT_EQ(0, reply.value().header.flags & wire::kReplyFlagDescriptor);
}

TEST_F(PrimaryServer, FullSecondary_RefusesWhatNeedsNewBlocks) {
  RawSession session = connect();
  const wire::EntryBody file = create(session, "file");
  const auto write = [&](uint64_t offset, uint32_t flags = 0) {
    return error_of(session.call(server::write_request(file.open, offset, block_, flags)));
  };
  const auto allocate = [&](uint32_t mode, uint64_t offset) {
    return error_of(session.call({Op::kFallocate, wire::FallocateBody{file.object, file.open, mode, offset, 4096}}));
  };
  const auto copy_to = [&](uint64_t offset) {
    return error_of(session.call(
        {Op::kCopyRange, wire::CopyRangeBody{file.object, file.object, file.open, file.open, 0, offset, 4096, 0}}));
  };
  constexpr uint64_t kHole = 1U << 20U, kPreallocated = 2 * kHole;
  ASSERT_EQ(0, write(0) + allocate(0, kPreallocated));
  set_.is_full = true;
  EXPECT_EQ(ENOSPC, error_of(session.call(server::create_request("other"))));
  for (const int error :
       {write(kHole), write(kPreallocated - 1), write(0, wire::kIoAppend), allocate(0, kHole), copy_to(kHole)})
    EXPECT_EQ(ENOSPC, error);
  EXPECT_FALSE(gets_write_grant(session, file));
  EXPECT_EQ(0, write(kPreallocated));
  EXPECT_EQ(0, allocate(FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, kHole));
  const auto space = session.call(wire::Request(Op::kStatfs)).value().body<wire::StatfsReply>().value();
  EXPECT_EQ(4096U, space.blocks_available * space.block_size);
  EXPECT_EQ(1U << 30U, space.blocks * space.block_size);
  set_.is_full = false;
  EXPECT_EQ(0, write(kHole));
}

TEST_F(PrimaryServer, Listing_GoesOnAfterAFailover_AndAnOutdatedPageHasNoGrant) {
  RawSession session = connect();
  std::multiset<std::string> made{"0"};
  create(session, "0");
  while (made.size() < 3000)
    std::filesystem::create_hard_link(path("0"), path(*made.insert(std::to_string(made.size()))));
  std::vector<std::string> names;
  EXPECT_NE(0U, list_on(session, names).header.grant_ms);
  // A change in the clock's tick of the last one only makes the brick read the names again.
  EXPECT_TRUE(test::eventually([&] {
    std::filesystem::create_hard_link(path("0"), path("passing"));
    std::filesystem::remove(path("passing"));
    return list_on(session, names).header.grant_ms == 0;
  }));
  start_server();
  session.connect();
  while (list_on(session, names).body<wire::ReaddirReply>().value().end == 0) {
  }
  EXPECT_EQ(made, std::multiset(names.begin(), names.end()));
}

}  // namespace
}  // namespace voldfs::replica
