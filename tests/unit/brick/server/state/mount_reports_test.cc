#include "brick/server/state/mount_reports.h"

#include <gtest/gtest.h>

#include "brick/base/status/status.h"
#include "brick/wire/mount_report.h"

namespace voldfs::server {
namespace {

std::string report_of_client(size_t client, int failures = 1) {
  return R"({"client": ")" + std::to_string(client) + R"(", "failures": )" + std::to_string(failures) + "}";
}

TEST(MountReports, Report_Repeated_ReplacesTheEarlierOneAndExpiresLater) {
  MountReports reports;
  ASSERT_TRUE(reports.take(report_of_client(1), 0));
  ASSERT_TRUE(reports.take(report_of_client(2), 0));
  ASSERT_TRUE(reports.take(report_of_client(1, 7), 100));
  EXPECT_EQ(reports.current(100).size(), 2U);
  const auto left = reports.current(wire::kMountReportTermMs);
  ASSERT_EQ(left.size(), 1U);
  EXPECT_EQ(left[0].failures, 7U);
  EXPECT_TRUE(reports.current(wire::kMountReportTermMs + 100).empty());
}

TEST(MountReports, Report_Malformed_IsRefused) {
  MountReports reports;
  const std::string too_long = R"({"client": ")" + std::string(wire::kMountReportBytesMax, 'x') + R"("})";
  for (const std::string& text : std::vector<std::string>{"", "[]", "{", "{}", R"({"client": 1})", too_long})
    EXPECT_EQ(reports.take(text, 0), fail(EPROTO)) << text;
  EXPECT_TRUE(reports.current(0).empty());
}

TEST(MountReports, Report_WithUnknownFields_IsKeptWithoutThem) {
  MountReports reports;
  ASSERT_TRUE(reports.take(R"({"client": "a", "deep": [[[[[[[[[[[[[[1]]]]]]]]]]]]]]})", 0));
  EXPECT_FALSE(status::written(reports.current(0).at(0)).contains("deep"));
}

TEST(MountReports, Report_BeyondTheLimit_IsRefusedUntilOthersExpire) {
  MountReports reports;
  for (size_t i = 0; i < MountReports::kMountsMax; ++i) ASSERT_TRUE(reports.take(report_of_client(i), 0));
  EXPECT_EQ(reports.take(report_of_client(MountReports::kMountsMax), 1), fail(EUSERS));
  EXPECT_TRUE(reports.take(report_of_client(0), 1));
  EXPECT_TRUE(reports.take(report_of_client(MountReports::kMountsMax), wire::kMountReportTermMs));
  EXPECT_EQ(reports.current(wire::kMountReportTermMs).size(), 2U);
}

}  // namespace
}  // namespace voldfs::server
