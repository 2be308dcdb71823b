#include <gmock/gmock.h>

#include <csignal>

#include "tests/lib/managed_volume.h"

namespace voldfs::test {
namespace {

class ProfileFault : public ManagedVolume {
 protected:
  void SetUp() override {
    ASSERT_NO_FATAL_FAILURE(ManagedVolume::SetUp());
    make_volume("vol");
    mnt_ = mount("vol", "passthrough=off");
    file_ = mnt_ / name_on(1);
  }
  void append(size_t bytes) { std::ofstream(file_, std::ios::app) << std::string(bytes, 'x'); }
  Json json_of(std::vector<std::string> words, int code = 0) {
    words.emplace_back("--json");
    const Output output = ctl(nodes_[0], words);
    EXPECT_EQ(output.code, code) << output;
    return Json::parse(output.out);
  }
  static Json written(const Json& profile, const char* part) {
    return profile.at("bricks").at(1).at(part).at("written_bytes");
  }

  fs::path file_;
};

TEST_F(ProfileFault, Counters_ShowWhatWasWritten_AlsoWithoutManagement) {
  append(5000);
  run(nodes_[0], {"volume", "profile", "vol", "start"});
  append(3000);
  EXPECT_EQ(written(json_of({"volume", "profile", "vol", "info", "peek"}), "interval"), 3000);
  const Json first = json_of({"volume", "profile", "vol", "info"});
  EXPECT_EQ(written(first, "interval"), 3000);
  EXPECT_GE(written(first, "cumulative"), 8000);
  EXPECT_THAT(run(nodes_[0], {"volume", "profile", "vol", "info", "cumulative"}), testing::HasSubstr("\nwrite "));
  EXPECT_THAT(run(nodes_[0], {"top", "vol", "-n1", "-d0.1"}), testing::HasSubstr(spec(nodes_[1], "vol-brick")));
  json_of({"volume", "profile", "vol", "begin"}, 2);
  json_of({"volume", "top", "vol", "read", "list-cnt", "-"}, 2);
  json_of({"top", "--interval=nan"}, 2);
  json_of({"top", "other"}, 1);

  for (Node& node : nodes_) kill_node(node);
  append(700);
  EXPECT_EQ(written(json_of({"volume", "profile", "vol", "info"}, 3), "interval"), 700);
  EXPECT_TRUE(json_of({"top", "-n1", "-d0.1"}, 3).at("bricks").at(1).contains("ops_per_s"));
  ::kill(pid(0), SIGKILL);
  ASSERT_TRUE(eventually([&] { return pid(0) == 0; }));
  const Json ranked = json_of({"volume", "top", "vol", "write"}, 3).at("bricks");
  EXPECT_EQ(ranked.at(0).at("brick"), spec(nodes_[1], "vol-brick"));
  EXPECT_GE(ranked.at(0).at("clients").at(0).at("written_bytes"), 8700);
  EXPECT_EQ(ranked.at(1).at("online"), false);
  json_of({"volume", "profile", "vol", "stop"}, 3);
  const Json last = json_of({"volume", "profile", "vol", "info"}, 3);
  EXPECT_EQ(written(last, "interval"), written(last, "cumulative"));
}

}  // namespace
}  // namespace voldfs::test
