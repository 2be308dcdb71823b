#include "mgmt/api/primary_order.h"

#include "tests/unit/mgmt/state/cluster_state_fixture.h"

namespace voldfs::mgmt {
namespace {

class PrimaryOrderTest : public ClusterStateTest {
 protected:
  PrimaryOrderTest() {
    expect_ok(state_.apply(init()));
    for (const unsigned node : {1, 2}) expect_ok(state_.apply(command("peer-add", {{"peer", peer(node)}})));
  }

  // Each set names the nodes 0, 1 and 2. Returns the numbers of the nodes with the preferred primaries.
  std::string create_volumes(int volumes, unsigned sets, const dht::ReplicaShape& shape) {
    std::string primaries;
    for (int number = 1; number <= volumes; ++number) {
      const std::string name = "v" + std::to_string(number);
      std::vector<NewBrick> places;
      for (unsigned i = 0; i < 3 * sets; ++i) {
        const Id id = id_of(10'000 + ++last_);
        places.push_back({id, id_of(1'000'000 + i % 3), "/" + id.uuid()});
      }
      order_by_primaries(state_, name, shape, places);
      Json planned = create(name, 0, "", number);
      planned.update({{"op", "volume-create-replicated"},
                      {"replica", 3},
                      {"arbiter", shape.witnesses},
                      {"voters", state_.voter_numbers()},
                      {"bricks", status::written(places)}});
      expect_ok(state_.apply(planned));
      const dht::VolumeMap& map = state_.volumes.at(name)->map;
      for (const dht::BrickEntry& brick : map.bricks) primaries += brick.node.back();
    }
    return primaries;
  }
};

TEST_F(PrimaryOrderTest, VolumesOfOneSet_TakeTurns) { EXPECT_EQ(create_volumes(6, 1, {3, 0}), "012012"); }
TEST_F(PrimaryOrderTest, VolumesOfTwoSets_TakeTurns) { EXPECT_EQ(create_volumes(3, 2, {3, 0}), "012012"); }
TEST_F(PrimaryOrderTest, Arbiter_StaysTheLastNamed) { EXPECT_EQ(create_volumes(4, 1, {2, 1}), "0101"); }

}  // namespace
}  // namespace voldfs::mgmt
