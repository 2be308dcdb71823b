#include "tests/lib/servers_key.h"

#include <gmock/gmock.h>
#include <sys/xattr.h>

#include "brick/base/config/snapshot_list.h"
#include "brick/client/connection.h"
#include "brick/wire/snapshot.h"
#include "dht/map/brick_address.h"
#include "tests/lib/cluster.h"
#include "tests/lib/eventually.h"

// What the bricks of a volume with snapshots refuse to a client that has only the volume's secret.
namespace voldfs::test {
namespace {

class ServersKey : public testing::TestWithParam<Replicas> {
 protected:
  ServersKey() {
    cluster_.change_map([](dht::VolumeMap& map) { map.options[kSnapshotsOption] = "on"; });
  }
  Result<std::string> ask(uint16_t ordinal, const Secret& secret, wire::Op op, const std::string& text = "") const {
    client::ClientOptions options;
    options.volume = cluster_.map().volume;
    options.secret = secret;
    options.connect_timeout_ms = 30'000;
    return client::ask(dht::address_of(*cluster_.map().brick(ordinal)), options, op, std::as_bytes(std::span(text)))
        .map([](const auto& data) { return std::string(reinterpret_cast<const char*>(data.data()), data.size()); });
  }
  int put_as_client(const std::string& map) const { return code(ask(2, cluster_.secret(), wire::Op::kMapPut, map)); }
  dht::VolumeMap next_map() const {
    dht::VolumeMap map = cluster_.map();
    ++map.version;
    return map;
  }

  Cluster cluster_{{.replicas = GetParam()}};
};

TEST_P(ServersKey, Client_ControlsNothing) {
  const auto client = cluster_.mount(), server = cluster_.mount_for_mover();
  dht::Rpc& rpc = client->components().rpc;
  const wire::Request control(wire::Op::kSnapshotControl, wire::SnapshotControlBody{wire::SnapshotStep::kWriters});
  wire::Reply refusal;
  EXPECT_EQ(code(rpc.call(1, control, kRoot, &refusal)), EPERM);
  EXPECT_THAT(refusal.name2, testing::HasSubstr("Only a server"));
  EXPECT_EQ(code(server->components().rpc.call(1, control, kRoot)), 0);
  const std::string map = next_map().to_json();
  EXPECT_EQ(code(rpc.call(1, wire::Request(wire::Op::kMapPut, std::as_bytes(std::span(map))), kRoot)), EPERM);

  wire::NameBody root{};
  root.dir.id = kRootId;
  EXPECT_EQ(code(rpc.call(1, wire::Request(wire::Op::kBackupGet, root, ".voldfs"), kRoot)), ENOENT);
  EXPECT_EQ(::getxattr((cluster_.brick_path(1) / ".voldfs").c_str(), "trusted.voldfs.id", nullptr, 0), -1);

  if (!cluster_.is_replicated()) return;
  const std::string command = R"({"command": "heal"})";
  EXPECT_EQ(code(ask(1, cluster_.secret(), wire::Op::kReplicaCommand, command)), EPERM);
  EXPECT_EQ(ask(1, servers_key(), wire::Op::kReplicaCommand, command).value(), "{}");
}

TEST_P(ServersKey, Map_IsTakenFromAClient_OnlyAsABrickHasSignedIt) {
  const dht::VolumeMap next = next_map();
  ASSERT_TRUE(ask(1, servers_key(), wire::Op::kMapPut, next.to_json()));
  const std::string fetched = ask(1, cluster_.secret(), wire::Op::kMapGet).value();
  EXPECT_EQ(dht::VolumeMap::parse(fetched).value().to_json(), next.to_json());
  nlohmann::json edited = nlohmann::json::parse(fetched);
  edited["options"][kSnapshotKeepOption] = "1x1h";
  for (const std::string& text : {next.to_json(), edited.dump(), sign_map(fetched, cluster_.secret()), std::string("["),
                                  std::string(R"({"mac": 1})")})
    EXPECT_EQ(put_as_client(text), EPERM) << text;
  EXPECT_EQ(put_as_client(fetched), 0);
  EXPECT_TRUE(eventually([&] { return cluster_.brick(2).map_version() == next.version; }));
}

TEST_P(ServersKey, Protection_OutlastsItsFile_AndAMapWithoutSnapshots) {
  const std::filesystem::path directory = std::filesystem::path(cluster_.map().bricks[0].path).parent_path();
  ASSERT_TRUE(std::filesystem::remove(servers_key_path(directory / "map.json", cluster_.map().volume)));
  cluster_.stop(2);
  cluster_.restart(2);
  dht::VolumeMap next = next_map();
  EXPECT_EQ(put_as_client(next.to_json()), EPERM);
  next.options.erase(kSnapshotsOption);
  EXPECT_EQ(code(ask(2, servers_key(), wire::Op::kMapPut, next.to_json())), ESTALE);
}

INSTANTIATE_TEST_SUITE_P(Plain, ServersKey, testing::Values(Replicas::kNone));
INSTANTIATE_TEST_SUITE_P(Replicated, ServersKey, testing::Values(Replicas::kThree));

}  // namespace
}  // namespace voldfs::test
