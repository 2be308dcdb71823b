#include <gtest/gtest.h>
#include <sys/stat.h>

#include <filesystem>
#include <fstream>
#include <nlohmann/json.hpp>
#include <string>

#include "brick/base/id.h"
#include "brick/store/tables/store.h"
#include "tests/unit/brick/store/scratch_directory.h"

namespace voldfs::store {
namespace {

// One brick, made by the first version of its map.
class StoreOfGrownVolume : public testing::Test {
 protected:
  void SetUp() override {
    options_.path = scratch_ / "brick";
    options_.map_file = scratch_ / "map.json";
    options_.min_free_percent = 0;
    std::filesystem::create_directory(options_.path);
    map_ = {{"format", 1},
            {"volume", {{"id", Id::random().uuid()}, {"name", "test"}}},
            {"incarnation", Id::random().uuid()},
            {"parent_incarnation", Id{}.uuid()},
            {"version", 1},
            {"root_home", 1}};
    map_["bricks"].push_back({{"id", Id::random().uuid()}, {"ordinal", 1}, {"path", options_.path}});
    map_["layouts"].push_back({{"epoch", 1}});
    std::ofstream(options_.map_file) << map_;
    std::ofstream(options_.map_file + ".secret") << std::string(64, 'a') << '\n';
    ASSERT_EQ(0, ::chmod((options_.map_file + ".secret").c_str(), S_IRUSR | S_IWUSR));
    const auto made = Store::init(options_);
    ASSERT_TRUE(made) << made.error();
  }

  nlohmann::json& map() { return map_; }
  // Returns the refusal. Empty: there is none.
  std::string open_with_next_map() {
    map_["version"] = map_["version"].get<int>() + 1;
    std::ofstream(options_.map_file) << map_;
    const auto store = Store::open(options_);
    return store ? std::string() : std::string(store.error());
  }
  std::string identity_file() const { return options_.path + "/.voldfs/brick.json"; }
  nlohmann::json identity() const { return nlohmann::json::parse(std::ifstream(identity_file())); }
  int incompat() const { return identity().at("incompat").get<int>(); }

 private:
  ScratchDirectory scratch_;
  StoreOptions options_;
  nlohmann::json map_;
};

TEST_F(StoreOfGrownVolume, FirstTask_LocksOutOlderPrograms_AndKeepsTheDate) {
  nlohmann::json old = identity();
  old["created"] = 1234;
  std::ofstream(identity_file()) << old;
  EXPECT_EQ("", open_with_next_map());
  EXPECT_EQ(0, incompat());
  map()["format"] = 2;
  map()["requires"].push_back("moves");
  map()["task"]["running"] = true;
  EXPECT_EQ("", open_with_next_map());
  EXPECT_EQ(1, incompat());
  EXPECT_EQ(1234, identity().at("created"));
  EXPECT_EQ("", open_with_next_map());
}

TEST_F(StoreOfGrownVolume, OutdatedDisk_IsRefusedAlsoWithAMapThatForgetsIt) {
  map()["bricks"][0]["generation"] = 1;
  EXPECT_NE(std::string::npos, open_with_next_map().find("was removed or replaced"));
  map()["bricks"][0]["generation"] = 0;
  EXPECT_NE(std::string::npos, open_with_next_map().find("was removed or replaced"));
}

}  // namespace
}  // namespace voldfs::store
