#include "tools/ctl/cluster/status/volume_text.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <sstream>

namespace voldfs::ctl {
namespace {

using testing::HasSubstr;

Json volume_with(const std::vector<std::string>& paths) {
  Json bricks = Json::array();
  for (const std::string& path : paths)
    bricks.push_back({{"id", path}, {"node", "server"}, {"path", path}, {"port", 24200}});
  return {{"started", true}, {"map", {{"bricks", bricks}}}};
}

TEST(VolumeTextTest, Status_LongNames_AreWholeAndColumnsLineUp) {
  // "Brick server:" has 13 characters.
  const std::vector<std::string> paths = {"/" + std::string(29, 'a'), "/" + std::string(30, 'b'),
                                          "/" + std::string(31, 'c'), "/" + std::string(200, 'd')};
  std::istringstream text(volume_status_text("vol", volume_with(paths), Json::object(), false));
  size_t found = 0;
  for (std::string line; std::getline(text, line);) {
    if (line.find("24200") == std::string::npos) {
      EXPECT_TRUE(line.size() <= 78 || line.find("TCP Port") == 215) << line;
      continue;
    }
    EXPECT_EQ(line.find("24200     ?"), 215u) << line;
    EXPECT_THAT(line, HasSubstr(paths.at(found++) + " "));
  }
  EXPECT_EQ(found, paths.size());
}

TEST(VolumeTextTest, Status_Online_SaysWhatIsKnown) {
  const Json bricks = {{"/up", {{"online", true}, {"pid", 7}}},
                       {"/down", {{"online", false}}},
                       {"/hangs", {{"online", false}, {"unsure", true}, {"pid", 8}}},
                       {"/unreachable", {{"online", false}, {"unsure", true}}}};
  const Json volume = volume_with({"/up", "/down", "/hangs", "/unreachable", "/untold"});
  const std::string text = volume_status_text("vol", volume, bricks, false);
  const std::pair<std::string, std::string> rows[] = {{"/up", "Y       7\n"},
                                                      {"/down", "N       N/A\n"},
                                                      {"/hangs", "?       8\n"},
                                                      {"/unreachable", "?       N/A\n"},
                                                      {"/untold", "?       N/A\n"}};
  for (const auto& [path, online] : rows)
    EXPECT_THAT(text, HasSubstr(path + std::string(32 - path.size(), ' ') + "24200     " + online));
  Reading reading;
  reading.quorum = true;
  reading.state = {{"volumes", {{"vol", volume}}}};
  reading.status = {{bricks.get<status::Bricks>()}};
  EXPECT_FALSE(reading.complete());
  EXPECT_EQ(reading.note(),
            "The state of these bricks is unknown, because they are unreachable: server:/hangs, server:/unreachable, server:/untold.");
  reading.state["volumes"]["vol"]["started"] = false;
  EXPECT_TRUE(reading.complete());
}

TEST(VolumeTextTest, Status_NameInUtf8_CountsByCharacters) {
  std::string path = "/";
  for (int i = 0; i < 40; ++i) path += "ü";
  const std::string text = volume_status_text("vol", volume_with({path}), Json::object(), false);
  EXPECT_THAT(text, HasSubstr("Voldfs process" + std::string(41, ' ') + "TCP Port"));
  EXPECT_THAT(text, HasSubstr("Brick server:" + path + " 24200"));
}

TEST(VolumeTextTest, Detail_NameOfAnyLength_IsWhole) {
  const std::string path = "/" + std::string(1000, 'a');
  EXPECT_THAT(volume_status_text("vol", volume_with({path}), Json::object(), true),
              HasSubstr("Brick                : Brick server:" + path + "\n"));
}

}  // namespace
}  // namespace voldfs::ctl
