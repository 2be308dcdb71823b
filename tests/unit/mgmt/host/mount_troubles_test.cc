#include "mgmt/host/mount_troubles.h"

#include "tests/unit/mgmt/state/cluster_state_fixture.h"

namespace voldfs::mgmt {
namespace {

class MountTroublesTest : public ClusterStateTest {
 protected:
  void SetUp() override {
    for (const Json& each : {init(), create("vol", 0, "/brick", 1), command("volume-start", {{"volume", "vol"}})})
      expect_ok(state_.apply(each));
  }
  Json findings_for(const std::vector<status::MountReport>& reports) const {
    status::Bricks bricks;
    bricks[id_of(1000).uuid()].troubled_mounts = reports;
    return examine_mount_reports(state_, bricks);
  }
};

TEST_F(MountTroublesTest, Report_IsAnErrorThatNamesHostAndSymptoms) {
  const Json findings = findings_for({{"a", "web\n1", "192.0.2.7", "/mnt", 12'500, 3, "write", "Input/output error"}});
  ASSERT_EQ(findings.size(), 1U);
  EXPECT_EQ(findings[0].at("severity"), "error");
  EXPECT_EQ(
      findings[0].at("what"),
      "The mount of volume vol at /mnt on web\\x0a1 (192.0.2.7) has a system call that has been hanging for 12 s, "
      "and has recently returned an error for 3 system calls (write: Input/output error).");
}

TEST_F(MountTroublesTest, Report_WithoutSymptomsOrRepeated_AddsNoFinding) {
  EXPECT_TRUE(findings_for({{.client = "a"}}).empty());
  EXPECT_EQ(findings_for({{.client = "a", .failures = 1}, {.client = "a", .failures = 2}}).size(), 1U);
}

TEST_F(MountTroublesTest, ManyMounts_AreSummarized) {
  std::vector<status::MountReport> reports(100, {.stuck_ms = 9'000});
  for (size_t i = 0; i < reports.size(); ++i) reports[i].client = std::to_string(i);
  const Json findings = findings_for(reports);
  ASSERT_EQ(findings.size(), 5U);
  EXPECT_EQ(findings.back().at("what"), "System calls hang or fail on 96 more mounts of volume vol.");
}

}  // namespace
}  // namespace voldfs::mgmt
