#include "brick/server/ops/directory_status.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace voldfs::server {
namespace {

TEST(JobMetrics, JobsOfOneKind_ShareTheSeriesOfTheSlowest) {
  Exposition text("", "");
  expose_jobs(text, {{JobKind::kHeal, 0.5, 1, 70},
                     {JobKind::kHeal, 0.25, 1, 30},
                     {JobKind::kScrub, 0.5, 1, 9},
                     {JobKind::kScrub, 0.75, 1},
                     {JobKind::kQuotaCount, 0, 1}});
  const std::string shown = text.take();
  EXPECT_THAT(shown, testing::HasSubstr("gauge\njob_done_ratio{job_kind=\"heal\"} 0.250000\n"
                                        "job_done_ratio{job_kind=\"scrub\"} 0.500000\n"
                                        "job_done_ratio{job_kind=\"quota-count\"} 0.000000\n# HELP"));
  EXPECT_THAT(shown, testing::EndsWith("gauge\njob_seconds_left{job_kind=\"heal\"} 70\n"));
}

}  // namespace
}  // namespace voldfs::server
