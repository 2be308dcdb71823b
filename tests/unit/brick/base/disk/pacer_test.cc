#include "brick/base/disk/pacer.h"

#include <gtest/gtest.h>

#include <cmath>
#include <optional>
#include <utility>
#include <vector>

namespace voldfs {
namespace {

class PacerTest : public testing::Test {
 protected:
  static constexpr int64_t kSecondUs = 1'000'000, kStepUs = 10'000, kRunUs = 600 * kSecondUs;

  // Returns the rest that follows the step.
  int64_t step(Pacer::Job& job, int64_t work_us = kStepUs) {
    job.resume();
    now_us_ += work_us;
    const int64_t ended_us = now_us_;
    EXPECT_TRUE(job.pace({}));
    return now_us_ - ended_us;
  }

  // The share of the time in which one of the jobs works, if they take turns.
  double share_of(const std::vector<Pacer::Job*>& jobs) {
    const int64_t began_us = now_us_;
    int64_t worked_us = 0;
    while (now_us_ < began_us + kRunUs) {
      for (Pacer::Job* job : jobs) step(*job), worked_us += kStepUs;
    }
    return static_cast<double>(worked_us) / static_cast<double>(now_us_ - began_us);
  }

  double share_of(JobKind kind) {
    Pacer::Job job(pacer_, kind);
    return share_of({&job});
  }

  int64_t now_us_ = kSecondUs;
  std::function<void()> while_asleep_ = [] {};
  Pacer pacer_{{[this] { return now_us_; },
                [this](int64_t microseconds) {
                  now_us_ += microseconds;
                  while_asleep_();
                }}};
  std::optional<Pacer::Request> client_{std::in_place, pacer_};
};

TEST_F(PacerTest, Job_WithoutClients_NeverRests) {
  Pacer idle({[this] { return now_us_; }, [](int64_t) { ADD_FAILURE() << "it rests"; }});
  Pacer::Job job(idle, JobKind::kVerification);
  EXPECT_EQ(share_of({&job}), 1);
}

TEST_F(PacerTest, Job_WithClients_GetsTheShareOfItsKind) {
  EXPECT_NEAR(share_of(JobKind::kHeal), 1.0 / 2, 0.002);
  EXPECT_NEAR(share_of(JobKind::kScrub), 1.0 / 6, 0.002);
  EXPECT_NEAR(share_of(JobKind::kQuotaCount), 1.0 / 6, 0.002);
  EXPECT_NEAR(share_of(JobKind::kSweep), 1.0 / 12, 0.002);
  EXPECT_NEAR(share_of(JobKind::kVerification), 1.0 / 12, 0.002);
}

TEST_F(PacerTest, ShortRequests_BetweenTwoLooks_CountAsClients) {
  client_.reset();
  while_asleep_ = [this] { const Pacer::Request request(pacer_); };
  EXPECT_NEAR(share_of(JobKind::kScrub), 1.0 / 6, 0.002);
}

TEST_F(PacerTest, ShortJob_WithClients_NeverRests) {
  Pacer::Job job(pacer_, JobKind::kScrub);
  for (int steps = 0; steps < 5; ++steps) EXPECT_EQ(step(job), 0);
}

TEST_F(PacerTest, RestFactor_SetsTheShare) {
  Pacer::Job job(pacer_, JobKind::kRebalance);
  for (const int factor : {9, 1, 0}) {
    job.set_rest_factor(factor);
    EXPECT_NEAR(share_of({&job}), 1.0 / (1 + factor), 0.002);
  }
}

TEST_F(PacerTest, SeveralJobs_KeepToOneBudget) {
  Pacer::Job scrub(pacer_, JobKind::kScrub), count(pacer_, JobKind::kQuotaCount), adoption(pacer_, JobKind::kAdoption);
  EXPECT_NEAR(share_of({&scrub, &count, &adoption}), 1.0 / 6, 0.002);
}

TEST_F(PacerTest, LessUrgentJob_YieldsToAHeal_UntilThatEnds) {
  client_.reset();
  now_us_ += kSecondUs;
  Pacer::Job sweep(pacer_, JobKind::kSweep);
  {
    Pacer::Job heal(pacer_, JobKind::kHeal);
    EXPECT_NEAR(share_of({&sweep}), 1.0 / 12, 0.002);
    EXPECT_EQ(share_of({&heal}), 1);
  }
  EXPECT_EQ(share_of({&sweep}), 1);
}

TEST_F(PacerTest, Heal_DoesNotQueueBehindAnotherJobsRest) {
  Pacer::Job sweep(pacer_, JobKind::kSweep), heal(pacer_, JobKind::kHeal);
  std::optional<int64_t> heal_rest_us;
  while_asleep_ = [&] {
    if (!std::exchange(heal_rest_us, heal_rest_us.value_or(0))) heal_rest_us = step(heal);
  };
  EXPECT_GT(step(sweep, kSecondUs), 9 * kSecondUs);
  EXPECT_EQ(heal_rest_us, 0);
}

TEST_F(PacerTest, Rest_WhenClientsGoQuiet_EndsAndIsNotOwed) {
  Pacer::Job job(pacer_, JobKind::kSweep);
  while_asleep_ = [this] { client_.reset(); };
  const int64_t rest_us = step(job, kSecondUs);
  EXPECT_GT(rest_us, 0);
  EXPECT_LT(rest_us, kSecondUs / 4);
  while_asleep_ = [] {};
  client_.emplace(pacer_);
  EXPECT_LT(step(job), 12 * kStepUs);
}

TEST_F(PacerTest, Rest_WhenTheJobIsToEnd_Ends) {
  Pacer::Job job(pacer_, JobKind::kSweep);
  now_us_ += kSecondUs;
  const int64_t ends_us = now_us_ + kSecondUs;
  EXPECT_FALSE(job.pace([&] { return now_us_ < ends_us; }));
  EXPECT_NEAR(now_us_, ends_us, 2 * kStepUs);
}

TEST_F(PacerTest, Rest_AfterAStepThatHasHung_IsBounded) {
  Pacer::Job hung(pacer_, JobKind::kQuotaCount), other(pacer_, JobKind::kScrub);
  share_of({&other});
  const int64_t ended_us = now_us_;
  EXPECT_TRUE(hung.pace({}));
  EXPECT_LE(now_us_ - ended_us, 21 * kSecondUs);
}

TEST_F(PacerTest, TimeLeft_CountsFromTheFirstProgress) {
  Pacer::Job job(pacer_, JobKind::kVerification);
  now_us_ += 100 * kSecondUs;
  EXPECT_TRUE(pacer_.jobs().empty());
  job.set_progress(0.5);  // from a cursor
  now_us_ += kSecondUs;
  job.set_progress(0.51);
  EXPECT_EQ(pacer_.jobs().at(0).seconds_left, std::nullopt);
  now_us_ += 9 * kSecondUs;
  job.set_progress(0.625);
  const Pacer::Progress shown = pacer_.jobs().at(0);
  EXPECT_EQ(shown.done, 0.625);
  EXPECT_EQ(shown.seconds, 110U);
  EXPECT_EQ(shown.seconds_left, 30U);
}

TEST_F(PacerTest, Jobs_AreListedByUrgency_WithAProgressFromZeroToOne) {
  Pacer::Job sweep(pacer_, JobKind::kSweep), heal(pacer_, JobKind::kHeal);
  sweep.set_progress(1.5);
  heal.set_progress(std::nan(""));  // no items of none
  now_us_ += 10 * kSecondUs;
  const std::vector<Pacer::Progress> jobs = pacer_.jobs();
  ASSERT_EQ(jobs.size(), 2U);
  EXPECT_EQ(jobs[0].kind, JobKind::kHeal);
  EXPECT_EQ(jobs[0].done, 0);
  EXPECT_EQ(jobs[0].seconds_left, std::nullopt);
  EXPECT_EQ(jobs[1].done, 1);
}

}  // namespace
}  // namespace voldfs
