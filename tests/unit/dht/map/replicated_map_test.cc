#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <functional>
#include <nlohmann/json.hpp>

#include "brick/base/config/replica_json.h"
#include "dht/map/brick_address.h"

namespace voldfs::dht {
namespace {

class ReplicatedMap : public testing::Test {
 protected:
  ReplicatedMap() {
    BrickEntry brick;
    brick.id = Id::random();
    brick.ordinal = 1;
    brick.set_replicas({{brick.id, "a", "192.0.2.1", 24200, "/run/a", "/brick"},
                        {Id::random(), "b", "192.0.2.2", 24200, "", "/brick", false, true},
                        {Id::random(), "c", "2001:db8::3", 24201, "", "/brick", true}});
    brick.set_version = 2;
    map_.volume = map_.incarnation = Id::random();
    map_.name = "vol";
    map_.root_home = 1;
    map_.bricks = {brick};
    map_.layouts.emplace_back(1, HashRule::kXxh3Rendezvous1, std::vector<Target>{{1, brick.id, 100}});
  }

  nlohmann::json document() const { return nlohmann::json::parse(map_.to_json()); }
  void expect_refusal(const std::function<void(std::vector<ReplicaEntry>&)>& change, const char* words) const {
    VolumeMap map = map_;
    change(map.bricks[0].replicas);
    const auto read = VolumeMap::parse(map.to_json());
    EXPECT_THAT(read ? "accepted" : read.error(), testing::HasSubstr(words));
  }

  VolumeMap map_;
};

TEST_F(ReplicatedMap, WrittenAndRead_HasTheSameReplicas) {
  const auto read = VolumeMap::parse(map_.to_json());
  ASSERT_TRUE(read) << read.error();
  EXPECT_EQ(read->bricks[0].replicas, map_.bricks[0].replicas);
  EXPECT_FALSE(read->task);
  EXPECT_EQ(address_of(read->bricks[0]).of_replica(2).port, 24201);
}

TEST_F(ReplicatedMap, LocksOutOlderPrograms) {
  EXPECT_EQ(document().at("format"), 2);
  EXPECT_EQ(document().at("requires").dump(), R"(["replicas"])");
  map_.task = Task{.id = Id::random()};
  EXPECT_EQ(document().at("requires").dump(), R"(["moves","replicas"])");
  EXPECT_EQ(VolumeMap::parse(map_.to_json()).value().task, map_.task);
}

TEST_F(ReplicatedMap, BackToOneCopy_HasFormat1AndKeepsItsSetVersion) {
  map_.bricks[0].set_replicas({});
  EXPECT_EQ(document().at("format"), 1);
  EXPECT_FALSE(document().contains("requires"));
  EXPECT_EQ(VolumeMap::parse(map_.to_json()).value().bricks[0].set_version, 2U);
}

TEST_F(ReplicatedMap, BadSet_IsRefusedWithItsFlaw) {
  expect_refusal([](auto& set) { set[0].is_witness = true; }, "first replica is a witness");
  expect_refusal([](auto& set) { set[0].is_leaving = true; }, "is leaving");
  expect_refusal([](auto& set) { set[0].port = 1; }, "of its first replica");
  expect_refusal([](auto& set) { set[1].id = make_voter_id(set[0].id); }, "same first half");
  expect_refusal([](auto& set) { set[1].host = set[0].host; }, "port 24200 on 192.0.2.1");
  expect_refusal([](auto& set) { set[1].host = "b"; }, "brick 1 of the map: replica 2: \"host\"");
  expect_refusal([](auto& set) { set[2].path = "brick"; }, "replica 3: \"path\"");
  expect_refusal([](auto& set) { set[2].port = 0; }, "\"port\"");
  expect_refusal([](auto& set) { set.resize(kReplicasMax + 1); }, "1 to 6");
}

TEST_F(ReplicatedMap, FieldOfAnotherType_IsRefused) {
  const nlohmann::json good = replicas_to_json(map_.bricks[0].replicas);
  for (const auto& field : good[1].items()) {
    nlohmann::json list = good;
    list[1][field.key()] = -1;
    EXPECT_FALSE(parse_replicas(list)) << field.key();
  }
  for (const char* text : {"[]", "[7]", "[{}]", "null"}) EXPECT_FALSE(parse_replicas(nlohmann::json::parse(text)));
}

}  // namespace
}  // namespace voldfs::dht
