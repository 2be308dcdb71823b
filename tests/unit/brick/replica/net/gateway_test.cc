#include <gmock/gmock.h>

#include "brick/replica/net/dialer.h"
#include "brick/store/store_init.h"
#include "brick/wire/proof.h"
#include "brick/wire/op_info.h"
#include "tests/lib/servers_key.h"
#include "tests/unit/brick/replica/net/gateway_fixture.h"
#include "tests/unit/brick/server/raw_frames.h"
#include "tests/unit/brick/server/relay.h"
#include "tests/unit/brick/server/server_requests.h"

namespace voldfs::replica {
namespace {

class GatewayTest : public GatewayFixture {
 protected:
  // From the first replica. A busy machine may exceed the dialer's time.
  Result<std::unique_ptr<Link>> dial(const Id& replica, LinkKind kind = LinkKind::kHeal) {
    if (!first_.directory) open_replica(first_);
    const Dialer dialer = make_dialer(*first_.directory, *first_.access, "");
    Result<std::unique_ptr<Link>> link;
    test::eventually([&] { return error_of(link = dialer(replica, kind)) != ETIMEDOUT; });
    return link;
  }
  static bool is_cut(Link& link) {
    return test::eventually([&] { return error_of(link.receive(0)) == ECONNRESET; });
  }
  void give_keyring(const Member& member, const Keyring& keyring) const {
    write_private(keyring_path(member.options.store.map_file, volume_), keyring.text());
  }
  static wire::Reply exchange_raw(const unique_fd& socket, const wire::Request& request) {
    server::send_bytes(socket.get(), server::bytes_of(server::whole(request)));
    wire::Reply reply;
    EXPECT_EQ(ssize_t{sizeof reply.header}, ::recv(socket.get(), &reply.header, sizeof reply.header, MSG_WAITALL));
    EXPECT_EQ(reply.header.body_size, ::recv(socket.get(), reply.body_buffer(), reply.header.body_size, MSG_WAITALL));
    return reply;
  }
  // The last reply of a handshake in the clear.
  wire::Reply greet(uint64_t features, const Secret& secret) const {
    const unique_fd socket = server::connect_to_loopback(first_.options.port);
    const wire::HelloBody hello{volume_, Id::random(), {}, features, 0, 1, 1, Kind::kControl, {}};
    wire::Reply reply = exchange_raw(socket, {wire::Op::kHello, hello});
    const auto challenge = reply.body<wire::ChallengeBody>();
    if (!challenge) return reply;
    const wire::ProofParts parts{{}, std::to_array(challenge->nonce), volume_, hello.client, brick_};
    return exchange_raw(socket, {wire::Op::kAuth, wire::make_proof(secret, wire::Side::kClient, parts)});
  }
  static std::string refusal_of(const auto& result) { return result ? "" : result.error(); }
};

TEST_F(GatewayTest, Link_WithAndWithoutTls_KnowsBothEnds_AndEndsWithItsTerms) {
  start_gateway(second_);
  const auto data = server::pattern(kMessageMax);
  for (const char* next : {"off", "required"}) {
    const auto link = dial(second_.id).value();
    EXPECT_EQ(second_.directory->identity().replica, link->peer());
    const Message greeting = link->receive(kPatienceMs).value();
    EXPECT_EQ(static_cast<uint16_t>(LinkKind::kHeal), greeting.type);
    EXPECT_EQ(first_.directory->identity().replica, Id::from_bytes(greeting.payload.data()));
    ASSERT_TRUE(link->send(5, {data}));
    EXPECT_TRUE(std::ranges::equal(data, link->receive(kPatienceMs).value().payload));
    map_["options"]["transport.encryption"] = next;
    ASSERT_TRUE(ask(second_, wire::Op::kMapPut, next_map()));
    EXPECT_TRUE(is_cut(*link));
  }
  const auto link = dial(second_.id).value();
  second_.gateway->stop();
  EXPECT_TRUE(is_cut(*link));
}

TEST_F(GatewayTest, Link_BetweenOthersThanTheMapsSay_IsRefused) {
  start_gateway(second_);
  EXPECT_EQ(ENOENT, error_of(dial(Id::random())));
  EXPECT_EQ(EPROTONOSUPPORT, error_of(dial(second_.id, LinkKind{99})));
  nlohmann::json& replicas = map_["bricks"][0]["replicas"];
  replicas.erase(0);
  ASSERT_TRUE(second_.directory->put_map(next_map()));
  EXPECT_EQ(EPERM, error_of(dial(second_.id)));
  const Id other = Id::random();
  replicas[0]["id"] = other.uuid();
  ASSERT_TRUE(first_.directory->put_map(next_map()));
  EXPECT_EQ(EXDEV, error_of(dial(other)));
}

TEST_F(GatewayTest, Link_DuringARotation_WorksUntilTheSecretEnds) {
  const Keyring rotated{Secret(32, 0xbb), Secret(32, 0xaa), ::time(nullptr) + 3600};
  give_keyring(first_, rotated);
  start_gateway(second_);
  const auto with_previous = dial(second_.id).value();
  give_keyring(second_, {rotated.current});
  EXPECT_TRUE(is_cut(*with_previous));
  const auto with_current = dial(second_.id).value();
  give_keyring(second_, {Secret(32, 0xcc)});
  EXPECT_TRUE(is_cut(*with_current));
  EXPECT_EQ(EACCES, error_of(dial(second_.id)));
}

TEST_F(GatewayTest, Link_ToAReplicaWithSnapshots_NeedsTheServersKey) {
  test::write_servers_key(second_.options.store.map_file, volume_);
  start_gateway(second_);
  const auto with_secret = dial(second_.id).value();
  map_["options"]["features.snapshots"] = "on";
  ASSERT_TRUE(ask(second_, wire::Op::kMapPut, next_map()));
  EXPECT_EQ(EACCES, error_of(dial(second_.id)));
  EXPECT_TRUE(is_cut(*with_secret));
  test::write_servers_key(first_.options.store.map_file, volume_);
  ASSERT_TRUE(first_.directory->put_map(map_.dump()));
  first_.access->refresh_options();
  EXPECT_TRUE(dial(second_.id));
}

TEST_F(GatewayTest, Link_FromAReplicaWithSnapshots_TrustsNoPeerWithTheSecretAlone) {
  start_gateway(second_);
  map_["options"]["features.snapshots"] = "on";
  test::write_servers_key(first_.options.store.map_file, volume_);
  give_keyring(first_, {Secret(32, 0xbb), Secret(32, 0xaa), ::time(nullptr) + 3600});
  EXPECT_EQ(EACCES, error_of(dial(second_.id)));
}

TEST_F(GatewayTest, SnapshotsKey_FindsThePrimary_AndNothingElse) {
  const NamedKey key{1, "backup", Id::random(), KeyRight::kSnapshots};
  test::write_servers_key(first_.options.store.map_file, volume_);
  start_gateway(first_);
  map_["keys"] = KeyList{2, {key}}.to_json();
  ASSERT_TRUE(ask(first_, wire::Op::kMapPut, next_map()));
  client::ClientOptions options;
  options.volume = volume_;
  options.client = second_.id;
  options.secret = key.secret(test::servers_key());
  for (const wire::OpInfo& info : wire::all_op_infos()) {
    const bool is_allowed = info.op == wire::Op::kMapGet || info.op == wire::Op::kViewGet || info.op == wire::Op::kEcho;
    EXPECT_EQ(is_allowed ? 0 : EPERM, error_of(client::ask(address_of(first_), options, info.op))) << info.name;
  }
  EXPECT_EQ(EACCES, error_of(client::Connection::open(address_of(first_), options, wire::ConnectionKind::kPeer, 0)));
}

TEST_F(GatewayTest, HostsOfAllReplicas_AreServers) {
  map_["bricks"][0]["replicas"][1]["host"] = "192.0.2.2";
  map_["options"]["auth.reject"] = "192.0.2.0/24";
  open_replica(first_);
  server::ConnectionInfo peer{server::ConnectionInfo::Role::kInternal, "192.0.2.2", false, Secret(32, 0xaa)};
  EXPECT_TRUE(first_.access->policy()->admit(peer));
  peer.address = "192.0.2.3";
  EXPECT_FALSE(first_.access->policy()->admit(peer));
}

TEST_F(GatewayTest, Queries_AreAnsweredWithoutAServer) {
  const test::Loopback map_port = test::bind_loopback();
  first_.options.map_port = map_port.port;
  start_gateway(first_);
  EXPECT_EQ(map_.dump(), ask(first_, wire::Op::kMapGet).value());
  EXPECT_EQ(nlohmann::json::parse(ask(first_, wire::Op::kStatus).value())["brick"], brick_.uuid());
  EXPECT_EQ("did it", ask(first_, wire::Op::kReplicaCommand, "it").value());
  EXPECT_EQ(EINVAL, error_of(ask(first_, wire::Op::kMapPut, "{")));
  EXPECT_EQ(EPROTO, error_of(ask(first_, wire::Op::kStatus, "more")));
  EXPECT_EQ(EPERM, error_of(ask(first_, wire::Op::kStatfs)));
  EXPECT_TRUE(client::ask(address_of(first_, true), {}, wire::Op::kStatus));

  const client::BrickAddress shared{{}, 0, "127.0.0.1", map_port.port, {}};
  const auto connection = client::Connection::open(shared, new_client(), Kind::kAsk, 0).value();
  EXPECT_EQ(EPERM, error_of(connection->ask_within(wire::Request(wire::Op::kReplicaCommand), kPatienceMs)));
  const wire::Reply view = connection->ask_within(wire::Request(wire::Op::kViewGet), kPatienceMs).value();
  EXPECT_EQ(7U, view.body<wire::ViewBody>().value().term);
  EXPECT_EQ(2U, view.header.map_version);
  EXPECT_EQ(EPERM, error_of(client::Connection::open(shared, new_client(), Kind::kPeer, 0)));
}

TEST_F(GatewayTest, NewMap_ReachesAReplicaThatWasAway) {
  start_gateway(first_);
  open_replica(second_);
  ASSERT_TRUE(ask(first_, wire::Op::kMapPut, next_map()));
  EXPECT_EQ(1, first_.maps_heard);
  start_gateway(second_);
  ASSERT_TRUE(test::eventually([&] { return second_.maps_heard == 1; }));
  EXPECT_EQ(map_.dump(), second_.directory->map());
}

TEST_F(GatewayTest, Client_HearsOfTheView_OnlyWithTheSecretAndTheFeature) {
  constexpr uint64_t kFeatures = wire::kFeatureNameRecall | wire::kFeatureReplicas;
  const Secret secret(32, 0xaa);
  start_gateway(first_);
  EXPECT_EQ(uint32_t{EPROTONOSUPPORT}, greet(wire::kFeatureNameRecall, secret).header.status);
  EXPECT_EQ(uint32_t{EACCES}, greet(kFeatures, Secret(32, 0xbb)).header.status);
  const wire::Reply refusal = greet(kFeatures, secret);
  EXPECT_EQ(uint32_t{wire::kNotPrimary}, refusal.header.status);
  EXPECT_EQ(first_.id, refusal.body<wire::ViewBody>().value().primary);
  EXPECT_EQ(0, refusal.body<wire::ViewBody>().value().serves);
  start_server();
  EXPECT_EQ(0U, greet(kFeatures, secret).header.status);
  set_.serves = false;
  EXPECT_EQ(wire::kNotPrimary, error_of(client::Connection::open(address_of(first_), new_client(), Kind::kControl, 0)));
}

TEST_F(GatewayTest, SilentStrangers_KeepNobodyOut) {
  start_gateway(first_);
  std::vector<unique_fd> strangers(server::kUnauthenticatedMax + 8);
  for (unique_fd& each : strangers) each = server::connect_to_loopback(first_.options.port);
  EXPECT_TRUE(ask(first_, wire::Op::kMapGet));
  EXPECT_TRUE(server::is_hung_up(strangers.front().get(), 1'000));
}

TEST_F(GatewayTest, PlainServer_RefusesWhatIsOrIsToBeReplicated) {
  write_private(first_.options.store.map_file, plain_map_.dump());
  first_.options.store.init = true;
  server_ = server::BrickServer::start(first_.options).value();
  EXPECT_EQ(EOPNOTSUPP, error_of(ask(first_, wire::Op::kMapPut, map_.dump())));
  EXPECT_EQ(ENOSYS, error_of(ask(first_, wire::Op::kViewGet)));
  EXPECT_EQ(EPROTO, error_of(client::Connection::open(address_of(first_), new_client(), Kind::kPeer, 0)));
  server_.reset();
  write_private(first_.options.store.map_file, map_.dump());
  EXPECT_THAT(refusal_of(server::BrickServer::start(first_.options)), testing::HasSubstr("--first_replica"));

  open_replica(first_);
  EXPECT_EQ(2, nlohmann::json::parse(std::ifstream(first_.options.store.path + "/.voldfs/brick.json"))["incompat"]);
  map_["bricks"][0].erase("replicas");
  EXPECT_TRUE(first_.directory->put_map(next_map()));
  first_.access.reset(), first_.directory.reset();
  EXPECT_THAT(refusal_of(server::BrickServer::start(first_.options)), testing::HasSubstr("is a replica"));
}

TEST_F(GatewayTest, ReplicasWithOnePath_AreToldApartByIdOrIdentity) {
  store::StoreOptions& options = second_.options.store;
  map_["bricks"][0]["replicas"][0]["path"] = options.path;
  const auto map = store::MapDocument::parse(map_.dump()).value();
  EXPECT_THAT(refusal_of(store::find_in_map(map, options)), testing::HasSubstr("--replica=ID"));
  options.replica = Id::random();
  EXPECT_THAT(refusal_of(store::find_in_map(map, options)), testing::HasSubstr("has no replica"));
  options.replica = second_.id;
  open_replica(second_);
  options.replica = {};
  EXPECT_EQ(second_.id, store::find_in_map(map, options).value().replica->id);
}

TEST_F(GatewayTest, CopyOfAReplica_IsRefused_AlsoAfterInit) {
  open_replica(first_);
  store::Identity identity = first_.directory->identity();
  identity.file_system = "uuid:" + Id::random().hex();
  ASSERT_TRUE(first_.directory->set_identity(identity));
  first_.access.reset(), first_.directory.reset();
  EXPECT_TRUE(store::Store::init(first_.options.store));
  EXPECT_THAT(refusal_of(store::BrickDirectory::open(first_.options.store)), testing::HasSubstr("is a copy"));
}

}  // namespace
}  // namespace voldfs::replica
