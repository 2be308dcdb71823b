#include "mgmt/host/metrics.h"

#include <gtest/gtest.h>

namespace voldfs::mgmt {
namespace {

TEST(MergeExpositionsTest, RepeatedSeries_GetALabel) {
  const std::string head = "# TYPE x counter\n", text = head + "x{d=\"/a} b\"} 1\ny 2\n", other = "x{d=\"/c\"} 1\n";
  EXPECT_EQ(merge_expositions({text, head + other, text, text}),
            text + other +
                "x{d=\"/a} b\",duplicate=\"2\"} 1\ny{duplicate=\"2\"} 2\n"
                "x{d=\"/a} b\",duplicate=\"3\"} 1\ny{duplicate=\"3\"} 2\n");
}

TEST(MergeExpositionsTest, Latin1OfAnEarlierRelease_IsEscaped) {
  EXPECT_EQ(merge_expositions({"# TYPE x gauge\nx{d=\"\xe9\"} 1\n"}), "# TYPE x gauge\nx{d=\"\\\\xE9\"} 1\n");
}

TEST(MergeExpositionsTest, Families_AppearOnceWithAllSamples) {
  const std::string a = "# HELP x Help.\n# TYPE x counter\nx{b=\"1\"} 1\n# HELP y Help.\n# TYPE y histogram\ny_sum 2\n";
  const std::string b = "stray 5\n# HELP x Help.\n# TYPE x counter\nx{b=\"2\"} 3\n\n";
  EXPECT_EQ(
      merge_expositions({a, b}),
      "# HELP x Help.\n# TYPE x counter\nx{b=\"1\"} 1\nx{b=\"2\"} 3\n# HELP y Help.\n# TYPE y histogram\ny_sum 2\n");
  EXPECT_EQ(merge_expositions({}), "");
}

}  // namespace
}  // namespace voldfs::mgmt
