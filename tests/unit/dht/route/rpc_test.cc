#include "dht/route/rpc.h"

#include <gtest/gtest.h>

#include <cstring>
#include <map>

// Rpc, Topology and Coherence together, over subvolumes that are no bricks.
namespace voldfs::dht {

namespace {

// Answers every request with success, or with kMapOld while it has the newer map.
class FakeSubvolume final : public Subvolume {
 public:
  explicit FakeSubvolume(client::Notifications notifications) : notify(std::move(notifications)) {}

  Result<wire::Reply> call(wire::Request request, const Caller& /*caller*/, wire::Reply* refusal,
                           std::span<std::byte> /*data_into*/) override {
    wire::Reply reply;
    reply.header.magic = wire::kReplyMagic;
    if (static_cast<wire::Op>(request.header().op) == wire::Op::kMapGet) {
      const std::string text = newer_map.to_json();
      reply.owned_data.resize(text.size());
      std::memcpy(reply.owned_data.data(), text.data(), text.size());
      reply.data = reply.owned_data;
    } else if (request.header().map_version < newer_map.version) {
      *refusal = std::move(reply);
      return fail(wire::kMapOld);
    }
    return reply;
  }
  std::unique_ptr<PendingRequest> start(wire::Request /*request*/, const Caller& /*caller*/) override {
    return nullptr;
  }
  Result<std::string> probe_map() override { return newer_map.to_json(); }
  Result<void> connect(uint32_t /*timeout_ms*/) override { return {}; }
  bool is_up() const override { return true; }
  int64_t down_for_ms() const override { return 0; }
  uint64_t round_trips() const override { return 0; }
  std::string endpoint() const override { return "fake"; }
  void reconfigure(const BrickEntry& /*entry*/) override {}
  void set_on_down(client::OnBrickDown how, uint32_t /*down_timeout_ms*/) override { on_down = how; }
  void leave_unfinished() override {}

  const client::Notifications notify;
  VolumeMap newer_map;
  client::OnBrickDown on_down{};
};

class ChangeLog final : public CacheListener {
 public:
  Result<void> changed(const Change& change) override {
    heard.emplace_back(change.origin, change.node->id());
    if (defers) deferred = change.reply->defer();
    return {};
  }
  std::vector<std::pair<Change::Origin, Id>> heard;
  bool defers = false;
  std::function<void()> deferred;
};

class RpcTest : public testing::Test {
 protected:
  RpcTest() {
    map.volume = Id::random(), map.incarnation = Id::random(), map.name = "vol", map.version = 1, map.root_home = 1;
    BrickEntry brick;
    brick.id = Id::random(), brick.ordinal = 1, brick.host = "127.0.0.1", brick.port = 1, brick.path = "/brick";
    map.bricks = {brick};
    map.layouts.emplace_back(1, HashRule::kXxh3Rendezvous1, std::vector<Target>{{1, brick.id, 100}});
    for (ChangeLog& cache : caches) coherence.listen(cache);
    topology.start(map, [this](SubvolumeId ordinal) {
      client::Notifications notifications;
      coherence.subscribe(ordinal, notifications);
      return notifications;
    });
    fake().newer_map = map;
  }

  static VolumeOptions options() {
    VolumeOptions made;
    made.make_subvolume = [](const BrickEntry&, const auto&, client::Notifications notifications) {
      return std::make_unique<FakeSubvolume>(std::move(notifications));
    };
    return made;
  }
  FakeSubvolume& fake() { return static_cast<FakeSubvolume&>(*topology.subvolume(1)); }
  Result<wire::Reply> write() {
    wire::IoBody body{};
    body.object.id = file->id();
    return rpc.call(1, wire::Request(wire::Op::kWrite, body), {});
  }
  void recall() {
    fake().notify.recall({file->id(), 1, wire::kRecallAttr, 0}, {}, [this](const Id&) { ++acknowledged; });
  }

  VolumeMap map;
  std::array<ChangeLog, 2> caches;
  Topology topology{options()};
  NodeTable nodes;
  Coherence coherence{topology, nodes};
  Rpc rpc{topology, coherence};
  const NodePtr file = nodes.get(Id::random(), wire::ObjectType::kFile);
  int acknowledged = 0;
};

TEST_F(RpcTest, SubvolumeHasANewerMap_ItIsTakenAndTheRequestRepeated) {
  fake().newer_map.version = 2;
  fake().newer_map.options["client.on-brick-down"] = "error";
  EXPECT_TRUE(write());
  EXPECT_EQ(topology.map()->version, 2u);
  EXPECT_EQ(fake().on_down, client::OnBrickDown::kError);
}

TEST_F(RpcTest, OwnChangeAndRecall_ReachEveryCache) {
  ASSERT_TRUE(write());
  recall();
  const decltype(ChangeLog::heard) expected{{Change::Origin::kOwn, file->id()}, {Change::Origin::kRecall, file->id()}};
  for (const ChangeLog& cache : caches) EXPECT_EQ(cache.heard, expected);
  EXPECT_EQ(acknowledged, 1);
}

TEST_F(RpcTest, Recall_IsAcknowledgedWhenTheLastCacheIsDone) {
  for (ChangeLog& cache : caches) cache.defers = true;
  recall();
  for (const ChangeLog& cache : caches) {
    EXPECT_EQ(acknowledged, 0);
    cache.deferred();
  }
  EXPECT_EQ(acknowledged, 1);
}

}  // namespace

}  // namespace voldfs::dht
