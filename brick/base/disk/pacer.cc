#include "brick/base/disk/pacer.h"

#include <algorithm>
#include <chrono>
#include <cmath>
#include <thread>
#include <utility>

#include "brick/base/clock.h"

namespace voldfs {
namespace {

constexpr int64_t kClientsLingerUs = 200'000;  // after their last request, clients still count as working
constexpr int64_t kRestLookUs = 20'000;
constexpr int64_t kRestMaxUs = 10'000'000;  // for one step, which may have waited for something else than the disk
constexpr int64_t kDebtUs = 500'000;        // of rests that may be owed, so that a short job never rests
constexpr int64_t kEstimateAfterUs = 2'000'000;

int64_t rest_factor_of(JobKind kind) {
  if (kind == JobKind::kHeal) return 1;
  return kind < JobKind::kSweep ? 5 : 11;
}

}  // namespace

Pacer::Pacer()
    : Pacer({monotonic_us,
             [](int64_t microseconds) { std::this_thread::sleep_for(std::chrono::microseconds(microseconds)); }}) {}

Pacer::Job::Job(Pacer& pacer, JobKind kind)
    : pacer_(pacer),
      kind_(kind),
      began_us_(pacer.clock_.now_us()),
      rest_factor_(rest_factor_of(kind)),
      resumed_us_(began_us_) {
  const MutexLock lock(pacer_.mutex_);
  pacer_.jobs_.push_back(this);
}

Pacer::Job::~Job() {
  const MutexLock lock(pacer_.mutex_);
  std::erase(pacer_.jobs_, this);
}

bool Pacer::Job::pace(const std::function<bool()>& goes_on) {
  const Clock& clock = pacer_.clock_;
  int64_t now_us = clock.now_us();
  const int64_t worked_us = now_us - resumed_us_;
  MutexLock lock(pacer_.mutex_);
  bool is_going = true;
  if (rest_factor_ != 0 && pacer_.has_to_yield(kind_, now_us)) {
    // A heal does not queue behind the others.
    int64_t& account_us = kind_ == JobKind::kHeal ? own_due_us_ : pacer_.shared_due_us_;
    // Other jobs have moved the account on during a long step, so the step itself is bounded too.
    account_us = std::max(account_us + std::min(worked_us, kRestMaxUs), now_us);
    account_us += std::min(worked_us * rest_factor_, kRestMaxUs);
    const int64_t until_us = account_us - kDebtUs;
    while (is_going && now_us < until_us && pacer_.has_to_yield(kind_, now_us)) {
      lock.unlock();
      is_going = !goes_on || goes_on();
      if (is_going) clock.sleep(std::min(until_us - now_us, kRestLookUs));
      now_us = clock.now_us();
      lock.lock();
    }
    if (now_us < until_us) account_us -= until_us - now_us;  // a rest that nobody needs is not owed
  }
  resumed_us_ = now_us;
  return is_going;
}

void Pacer::Job::resume() { resumed_us_ = pacer_.clock_.now_us(); }

void Pacer::Job::set_progress(double done) {
  const int64_t now_us = pacer_.clock_.now_us();
  const MutexLock lock(pacer_.mutex_);
  done_ = std::isnan(done) ? 0 : std::clamp(done, 0.0, 1.0);
  if (!first_done_ || done_ < *first_done_) first_done_ = done_, first_done_us_ = now_us;
}

bool Pacer::has_to_yield(JobKind kind, int64_t now_us) {
  const uint64_t ended = requests_ended_.load(std::memory_order_relaxed);
  if (std::exchange(requests_seen_, ended) != requests_begun_.load(std::memory_order_relaxed))
    clients_until_us_ = now_us + kClientsLingerUs;
  return now_us < clients_until_us_ || std::ranges::any_of(jobs_, [kind](const Job* job) { return job->kind_ < kind; });
}

std::vector<Pacer::Progress> Pacer::jobs() const {
  const int64_t now_us = clock_.now_us();
  std::vector<Progress> all;
  const MutexLock lock(mutex_);
  for (const Job* job : jobs_) {
    if (!job->first_done_) continue;
    Progress progress{job->kind_, job->done_, static_cast<uint64_t>(now_us - job->began_us_) / 1'000'000};
    const int64_t took_us = now_us - job->first_done_us_;
    if (const double gained = job->done_ - *job->first_done_; gained > 1e-9 && took_us >= kEstimateAfterUs)
      progress.seconds_left = static_cast<uint64_t>(static_cast<double>(took_us) / 1e6 * (1 - job->done_) / gained);
    all.push_back(progress);
  }
  std::ranges::stable_sort(all, {}, &Progress::kind);
  return all;
}

}  // namespace voldfs
