#include <gtest/gtest.h>

#include <ctime>
#include <set>

#include "brick/base/config/named_keys.h"
#include "brick/base/config/snapshot_list.h"
#include "brick/base/descriptors.h"
#include "brick/base/encoding.h"
#include "brick/server/state/limits.h"
#include "brick/wire/echo.h"
#include "brick/wire/frame.h"
#include "brick/wire/mirror.h"
#include "brick/wire/op_info.h"
#include "brick/wire/snapshot.h"
#include "tests/lib/servers_key.h"
#include "tests/unit/brick/server/access_fixture.h"

namespace voldfs::server {
namespace {

class NamedKeys : public AccessFixture {
 protected:
  using Op = wire::Op;

  void SetUp() override {
    test::write_servers_key(brick_.options.store.map_file, brick_.volume);
    ASSERT_EQ(0, put_as_root(map_with(keys_)));
  }

  std::string map_with(const KeyList& keys) const {
    auto map = nlohmann::json::parse(brick_.server->map());
    map.erase("keys");
    if (keys.was_ever_used()) map["keys"] = keys.to_json();
    map["version"] = brick_.server->map_version() + 1;
    return map.dump();
  }
  int put_as_root(const std::string& map) const {
    return error_of(client::ask(brick_.address(true), {}, Op::kMapPut, std::as_bytes(std::span(map))));
  }
  int put(const client::ClientOptions& options, const std::string& map) const {
    return error_of(client::ask(brick_.address(), options, Op::kMapPut, std::as_bytes(std::span(map))));
  }
  client::ClientOptions with(const NamedKey& key) const {
    auto options = brick_.client_options();
    options.secret = key.secret(test::servers_key());
    return options;
  }
  auto open(const client::ClientOptions& options, Kind kind = Kind::kRequests, uint64_t session = 0) const {
    return client::Connection::open(brick_.address(), options, kind, session);
  }
  // Sends one request in a session of its own.
  Result<wire::Reply> send(const NamedKey& key, wire::Request request, bool unix_socket = false) const {
    return send(with(key), std::move(request), unix_socket);
  }
  Result<wire::Reply> send(const client::ClientOptions& options, wire::Request request, bool unix_socket) const {
    const size_t sessions_before = brick_.server->sessions();
    const auto control = client::Connection::open(brick_.address(unix_socket), options, Kind::kControl, 0).value();
    const uint64_t session = request.header().session = control->welcome().session;
    request.header().sequence = 1;
    auto reply = client::Connection::open(brick_.address(unix_socket), options, Kind::kRequests, session)
                     .value()
                     ->ask_within(request, kSoonMs);
    wire::Request bye(Op::kBye);
    bye.header().session = session;
    // A notification can arrive in place of the reply, so the test checks that the session ends.
    static_cast<void>(control->ask_within(bye, kSoonMs));
    EXPECT_TRUE(eventually([&] { return brick_.server->sessions() <= sessions_before; }));
    return reply;
  }

  const NamedKey full_{1, "web", Id::random(), KeyRight::kFull},
      reader_{2, "backup", Id::random(), KeyRight::kSnapshots};
  const KeyList keys_{3, {full_, reader_}};
};

// A request whose body is all zeros.
wire::Request blank_request(const wire::OpInfo& info) {
  wire::Request request(info.op, std::array<std::byte, wire::kBodyMax>{});
  request.header().body_size = info.body_size;
  return request;
}

TEST_F(NamedKeys, SnapshotsKey_EveryOperation_IsListedOrRefused) {
  const std::set<Op> listed{Op::kMapGet, Op::kViewGet, Op::kEcho, Op::kStatfs, Op::kSnapshotRead};
  for (const wire::OpInfo& info : wire::all_op_infos()) {
    SCOPED_TRACE(info.name);
    const wire::Request alone = blank_request(info);
    for (const bool unix_socket : {false, true}) {
      const int error = error_of(send(reader_, alone, unix_socket));
      EXPECT_EQ(!listed.contains(info.op), error == (info.op == Op::kMover ? ESTALE : EPERM)) << error;
    }
    std::vector<std::byte> batch;
    wire::append_request(batch, alone);
    EXPECT_EQ(EPERM, error_of(send(reader_, wire::Request(Op::kBatch, std::span<const std::byte>(batch)))));
    if (listed.contains(info.op) || info.op == Op::kMover) continue;
    EXPECT_EQ(EPERM, error_of(open(with(reader_), Kind::kAsk).value()->ask_within(alone, kSoonMs)));
  }
}

TEST_F(NamedKeys, FullKey_EveryOperation_IsRefusedOnlyWhereTheSecretIs) {
  const std::set<Op> for_servers{Op::kMapPut, Op::kMover, Op::kSnapshotControl};
  for (const wire::OpInfo& info : wire::all_op_infos()) {
    SCOPED_TRACE(info.name);
    const int error = error_of(send(full_, blank_request(info)));
    EXPECT_EQ(for_servers.contains(info.op), error == (info.op == Op::kMover ? ESTALE : EPERM)) << error;
  }
}

TEST_F(NamedKeys, SnapshotsKey_ListedOperations_OnlyInTheirHarmlessForms) {
  const wire::Request root(Op::kDirGet, wire::DirBody{{kRootId, 0, wire::kAnyEpoch, 0}});
  EXPECT_NE(0U, send(full_, root).value().header.grant_ms);
  EXPECT_EQ(0U, send(reader_, root).value().header.grant_ms);
  for (const uint16_t flag : {wire::kRequestFlagBringsDirectories, wire::kRequestFlagReclaim}) {
    wire::Request flagged = root;
    flagged.header().flags = flag;
    EXPECT_EQ(EPERM, error_of(send(reader_, flagged)));
  }
  const auto query = [](wire::SnapshotQuery which) {
    return wire::Request(Op::kSnapshotRead, wire::SnapshotReadBody{which});
  };
  EXPECT_TRUE(send(reader_, query(wire::SnapshotQuery::kList)));
  EXPECT_EQ(EPERM, error_of(send(reader_, query(wire::SnapshotQuery::kOpenNames))));
  constexpr uint32_t kBeyondAllSteps = 40;
  for (uint32_t number = 0; number < kBeyondAllSteps; ++number) {
    const auto step = static_cast<wire::SnapshotStep>(number);
    const wire::Request control(Op::kSnapshotControl, wire::SnapshotControlBody{step});
    EXPECT_EQ(step != wire::SnapshotStep::kFollow, error_of(send(reader_, control)) == EPERM) << number;
    EXPECT_EQ(EPERM, error_of(send(full_, control))) << number;
  }
}

TEST_F(NamedKeys, SnapshotsKey_ManyReports_AreStoredOnceASecond_AndOnlyByTheRootsHome) {
  set_option(kSnapshotsOption, "on");
  std::vector<std::byte> report;
  encoding::put(report, wire::FollowReport{});
  const wire::Request follow(Op::kSnapshotControl, wire::SnapshotControlBody{wire::SnapshotStep::kFollow}, {}, {},
                             report);
  const int64_t first_s = std::time(nullptr);
  int64_t stored = 0, refused = 0;
  ASSERT_TRUE(eventually([&] {
    const int error = error_of(send(reader_, follow));
    EXPECT_TRUE(error == 0 || error == EBUSY) << error;
    ++(error == 0 ? stored : refused);
    return stored >= 2 && refused >= 2;
  }));
  EXPECT_LE(stored, std::time(nullptr) - first_s + 1);

  auto map = nlohmann::json::parse(map_with(keys_));
  auto other = map["bricks"][0];
  other.update({{"id", Id::random().hex()}, {"ordinal", 2}});
  map["bricks"].push_back(other);
  map["root_home"] = 2;
  ASSERT_EQ(0, put_as_root(map.dump()));
  EXPECT_EQ(EAGAIN, error_of(send(reader_, follow)));
}

TEST_F(NamedKeys, SnapshotsKey_SnapshotThatTheBrickLacks_ShowsNothingOfTheLiveVolume) {
  set_option(kSnapshotsOption, "on");
  const std::string list = SnapshotList{.next = 2, .snapshots = {{1, Id::random(), "before-this-brick"}}}.to_json();
  const wire::SnapshotControlBody merge{wire::SnapshotStep::kMerge};
  const wire::Request request(Op::kSnapshotControl, merge, {}, {}, std::as_bytes(std::span(list)));
  ASSERT_EQ(0, error_of(send(brick_.client_options(), request, /*unix_socket=*/true)));
  const auto options = with(reader_);
  const auto control = open(options, Kind::kControl).value();
  const auto reader = open(options, Kind::kRequests, control->welcome().session).value();
  for (const auto& [snapshot, error] : {std::pair(1U, ENOENT), std::pair(99U, ESTALE)}) {
    const wire::SnapshotReadBody stat{
        .query = wire::SnapshotQuery::kStat, .snapshot = snapshot, .object = {kRootId, {}}};
    wire::Request read(Op::kSnapshotRead, stat);
    read.header().session = control->welcome().session, read.header().sequence = snapshot;
    wire::Reply reply;
    ASSERT_TRUE(reader->send(read) && reader->receive(reply, {}));
    EXPECT_EQ(error, static_cast<int>(reply.header.status));
    EXPECT_EQ(0U, reply.header.body_size + reply.header.data_size);
  }
}

TEST_F(NamedKeys, SnapshotsKey_ManyStalledRequests_DoNotStallMounts_AndEndWithTheKey) {
  ASSERT_TRUE(make_room_for_descriptors());
  const std::vector<std::byte> data(wire::kEchoBytes);
  const wire::Request echo(Op::kEcho, std::span(data));
  const auto waiting = open(with(reader_), Kind::kAsk).value();
  const auto connect = [&] { return client::Connection::open(brick_.address(true), with(reader_), Kind::kAsk, 0); };
  std::vector<std::unique_ptr<client::Connection>> stalled(kSnapshotReaderConnectionsMax - 1);
  for (auto& connection : stalled) connection = connect().value();
  EXPECT_EQ(EUSERS, error_of(connect()));
  const std::string header = bytes_of(whole(echo)).substr(0, sizeof(wire::RequestHeader));
  for (const auto& connection : stalled) send_bytes(connection->fd(), header);
  constexpr uint32_t kStalledMs = 3 * kPayloadWaitMs;
  ASSERT_TRUE(eventually([&] { return !waiting->ask_within(echo, kStalledMs); }));
  EXPECT_TRUE(send(full_, echo));

  ASSERT_EQ(0, put_as_root(map_with({3, {full_}})));
  for (const auto& connection : stalled) {
    wire::Reply reply;
    connection->set_timeouts(kSoonMs);
    ASSERT_EQ(ECONNRESET, error_of(connection->receive(reply, {})));
  }
}

TEST_F(NamedKeys, SnapshotsKey_ManySessions_BlockNeitherMountsNorARestart) {
  for (size_t i = 0; i < kSessionsOfSnapshotsKeyMax; ++i) ASSERT_EQ(0, try_open(with(reader_)));
  EXPECT_EQ(EUSERS, try_open(with(reader_)));
  EXPECT_TRUE(send(full_, create_request("file")));
  brick_.kill();
  brick_.start();
  EXPECT_EQ(0U, brick_.server->sessions());
}

TEST_F(NamedKeys, Session_AlsoAfterARestart_BelongsToItsKey) {
  const auto owner = with(full_);
  const uint64_t session = open(owner, Kind::kControl).value()->welcome().session;
  for (const bool restarts : {false, true}) {
    if (restarts) brick_.kill(), brick_.start();
    for (client::ClientOptions other : {with(reader_), brick_.client_options()}) {
      other.client = owner.client;
      EXPECT_EQ(wire::kSessionGone, error_of(open(other, Kind::kRequests, session)));
      EXPECT_NE(session, open(other, Kind::kControl, session).value()->welcome().session);
    }
    EXPECT_EQ(session, open(owner, Kind::kRequests, session).value()->welcome().session);
  }
}

TEST_F(NamedKeys, Session_OfTheSecret_PassesOnlyToAFullKey) {
  const auto owner = brick_.client_options();
  const uint64_t session = open(owner, Kind::kControl).value()->welcome().session;
  const auto join = [&](client::ClientOptions options) {
    options.client = owner.client;
    return error_of(open(options, Kind::kRequests, session));
  };
  EXPECT_EQ(wire::kSessionGone, join(with(reader_)));
  EXPECT_EQ(0, join(with(full_)));
  brick_.kill(), brick_.start();
  EXPECT_EQ(wire::kSessionGone, join(owner));
  EXPECT_EQ(0, join(with(full_)));
}

TEST_F(NamedKeys, Key_WhateverTheOption_NeedsTls) {
  set_option("transport.encryption", "off");
  const auto connection = open(with(full_)).value();
  EXPECT_TRUE(connection->is_encrypted() && !connection->has_previous_secret());
  auto clear = with(full_);
  clear.offers_tls = false;
  EXPECT_EQ(wire::kTlsRequired, try_open(clear));
}

TEST_F(NamedKeys, Key_WithAnInternalClientId_IsNotExempt) {
  auto options = with(full_);
  options.client = wire::client_without_cache();
  set_option("features.read-only", "on");
  EXPECT_EQ(EROFS, error_of(brick_.connect({}, [&](auto& own) { own = options; })->call(create_request("f"), kRoot)));
  set_option("auth.reject", "127.0.0.0/8");
  EXPECT_EQ(wire::kAddressRefused, try_open(options));
  EXPECT_EQ(wire::kAddressRefused, try_open(with(reader_)));
  EXPECT_TRUE(client::ask(brick_.address(), options, Op::kMapGet));
  EXPECT_EQ(EPERM, error_of(client::ask(brick_.address(), options, Op::kStatus)));
}

TEST_F(NamedKeys, Map_FromAClient_NeedsTheServersSignature) {
  const std::string own = map_with({3, {full_}}), signed_map = sign_map(own, test::servers_key());
  EXPECT_EQ(EPERM, put(brick_.client_options(), own));
  EXPECT_EQ(EPERM, put(with(full_), own));
  EXPECT_EQ(EPERM, put(with(reader_), signed_map));
  EXPECT_EQ(0, put(with(full_), signed_map));
  EXPECT_EQ(EACCES, try_open(with(reader_)));
}

TEST_F(NamedKeys, Revocation_EndsTheSession_AndNoMapTakesItBack) {
  const auto connection = open(with(full_)).value();
  ASSERT_EQ(0, put_as_root(map_with({3, {reader_}})));
  EXPECT_FALSE(connection->ask_within(wire::Request(Op::kMapGet), kSoonMs));
  EXPECT_TRUE(eventually([&] { return brick_.server->sessions() == 0; }));
  EXPECT_EQ(ESTALE, put_as_root(map_with(keys_)));
  EXPECT_EQ(ESTALE, put_as_root(map_with({})));
  brick_.kill();
  std::filesystem::remove(servers_key_path(brick_.options.store.map_file, brick_.volume));
  brick_.start();
  EXPECT_EQ(EACCES, try_open(with(full_)));
  EXPECT_EQ(0, try_open(with(reader_)));
}

TEST(MapDocument, SameVersion_WithTheKeysThatAnOlderMountHasDropped_IsNewer) {
  store::MapDocument stripped, whole;
  whole.keys.next = 2;
  EXPECT_EQ(MapOrder::kNewer, stripped.order_of(whole));
  EXPECT_EQ(MapOrder::kSame, whole.order_of(stripped));
}

}  // namespace
}  // namespace voldfs::server
