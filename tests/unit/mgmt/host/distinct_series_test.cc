#include "mgmt/host/distinct_series.h"

#include <gtest/gtest.h>

namespace voldfs::mgmt {
namespace {

TEST(DistinctSeriesTest, RepeatedSeries_GetALabel) {
  const std::string text = "# TYPE x counter\nx{d=\"/a} b\"} 1\ny 2\n", other = "x{d=\"/c\"} 1\n";
  const auto texts = with_distinct_series({text, other, text, text});
  EXPECT_EQ(texts.at(0), text);
  EXPECT_EQ(texts.at(1), other);
  EXPECT_EQ(texts.at(2), "# TYPE x counter\nx{d=\"/a} b\",duplicate=\"2\"} 1\ny{duplicate=\"2\"} 2\n");
  EXPECT_EQ(texts.at(3), "# TYPE x counter\nx{d=\"/a} b\",duplicate=\"3\"} 1\ny{duplicate=\"3\"} 2\n");
}

TEST(DistinctSeriesTest, Latin1OfAnEarlierRelease_IsEscaped) {
  EXPECT_EQ(with_distinct_series({"x{d=\"\xe9\"} 1\n"}).at(0), "x{d=\"\\\\xE9\"} 1\n");
}

}  // namespace
}  // namespace voldfs::mgmt
