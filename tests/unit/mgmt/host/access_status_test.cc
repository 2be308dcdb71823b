#include "mgmt/host/access_status.h"

#include "tests/unit/mgmt/state/cluster_state_fixture.h"

namespace voldfs::mgmt {
namespace {

class AccessStatusTest : public ClusterStateTest {
 protected:
  void SetUp() override {
    for (const Json& each : {init(), create("vol", 0, "/brick", 1), command("volume-start", {{"volume", "vol"}})})
      expect_ok(state_.apply(each));
  }
  static Json by_id(const Json& live) { return {{id_of(1000).uuid(), live}}; }
  static Json with_mount(bool knows_tls) {
    const Json client = {{"address", "192.0.2.7"}, {"transport", knows_tls ? "tls" : "tcp"}, {"knows_tls", knows_tls}};
    return by_id({{"online", true}, {"encryption", "on"}, {"clients", Json::array({client})}});
  }

  const Json older_ = by_id({{"online", true}, {"clients", Json::array()}}), down_ = by_id({{"online", false}});
};

TEST_F(AccessStatusTest, Required_IsAdvised_OnlyWhenNothingOlderCanBeThere) {
  EXPECT_EQ(examine_access(state_, with_mount(true)).advice.size(), 1U);
  for (const Json& bricks : {with_mount(false), older_, down_}) {
    const AccessReport report = examine_access(state_, bricks);
    EXPECT_TRUE(report.advice.empty() && report.findings.empty()) << bricks;
  }
  EXPECT_EQ(older_mounts(with_mount(false)), std::set<std::string>{"192.0.2.7"});
}

TEST_F(AccessStatusTest, Rule_ThatAnOlderBrickIgnores_IsAnError) {
  EXPECT_FALSE(check_no_older_brick(*state_.volume("vol"), older_, "ignores it"));
  EXPECT_TRUE(check_no_older_brick(*state_.volume("vol"), down_, "ignores it"));
  expect_ok(state_.apply(command("options-set", {{"volume", "vol"},
                                                 {"volume_id", id_of(1).uuid()},
                                                 {"voters", state_.voter_numbers()},
                                                 {"options", {{"auth.reject", "192.0.2.9"}}}})));
  const Json findings = examine_access(state_, older_).findings;
  ASSERT_EQ(findings.size(), 1U);
  EXPECT_EQ(findings[0].at("severity"), "error");
  EXPECT_NE(findings.dump().find("ignores auth.reject"), std::string::npos);
  EXPECT_TRUE(examine_access(state_, with_mount(true)).findings.empty());
}

}  // namespace
}  // namespace voldfs::mgmt
