#include "brick/replica/role/verifier_state.h"

#include <algorithm>
#include <ctime>
#include <utility>

#include "brick/replica/verify/limits.h"

namespace voldfs::replica {

status::Difference finding_of(const RankedDifference& ranked, const std::vector<Id>& voters) {
  status::Difference finding{ranked.difference.path(), ranked.difference.what(), {}};
  const auto [intact, worst] = std::ranges::minmax_element(ranked.marks);
  if (*intact != Mark::kNone) return finding;
  finding.replica = voters[worst - ranked.marks.begin()];
  finding.repaired = ranked.repairs(intact - ranked.marks.begin(), worst - ranked.marks.begin());
  return finding;
}

VerificationStatus VerifierState::status() const {
  const MutexLock lock(mutex_);
  return status_;
}

void VerifierState::suspect(const InodeKey& key) {
  const MutexLock lock(mutex_);
  if (suspects_.size() < kListedInodesMax) suspects_.insert(key);
  needs_comparison_ = true;
  wake_();
}

bool VerifierState::is_suspected(const InodeKey& key) const {
  const MutexLock lock(mutex_);
  return suspects_.contains(key);
}

void VerifierState::request_sweep() {
  const MutexLock lock(mutex_);
  needs_comparison_ = is_sweep_requested_ = true;
}

bool VerifierState::has_found_intact(const Id& voter, const Participants& now) const {
  const MutexLock lock(mutex_);
  return !status_.is_running && now == checked_ && std::ranges::count(intact_, voter) != 0;
}

bool VerifierState::has_no_repair_due(const Participants& now) const {
  const MutexLock lock(mutex_);
  return now == checked_ && !awaits_repair_.load();
}

bool VerifierState::is_idle(const Participants& now) const {
  const MutexLock lock(mutex_);
  return is_idle_ && !status_.is_running && suspects_.empty() && !is_sweep_requested_ && now == checked_;
}

bool VerifierState::claim_verification() {
  const MutexLock lock(mutex_);
  if (std::exchange(status_.is_running, true)) return false;
  is_idle_ = false;
  return true;
}

void VerifierState::request_verification() {
  const MutexLock lock(mutex_);
  is_verification_requested_ = true;
  wake_();
}

void VerifierState::begin_verification(std::shared_ptr<const VerifyProgress> progress) {
  const MutexLock lock(mutex_);
  status_.is_running = true;
  status_.progress = std::move(progress);
  status_.findings.clear();
}

size_t VerifierState::add_findings(std::span<const RankedDifference> ranked, const std::vector<Id>& voters) {
  const MutexLock lock(mutex_);
  for (const RankedDifference& each : ranked)
    if (status_.findings.size() < kListedInodesMax) status_.findings.push_back(finding_of(each, voters));
  return status_.findings.size();
}

void VerifierState::end_verification(const std::string& error) {
  const MutexLock lock(mutex_);
  status_.is_running = is_idle_ = false;
  intact_.clear();
  status_.finished_at = std::time(nullptr);
  status_.error = error;
}

VerifierState::Requests VerifierState::take_requests() {
  const MutexLock lock(mutex_);
  Requests requests;
  requests.has_verification = std::exchange(is_verification_requested_, false);
  requests.has_sweep_or_suspects = std::exchange(is_sweep_requested_, false) || !suspects_.empty();
  if (requests.has_sweep_or_suspects) is_idle_ = false;
  return requests;
}

bool VerifierState::has_urgent_request() const {
  const MutexLock lock(mutex_);
  return !suspects_.empty() || is_verification_requested_;
}

void VerifierState::skip_comparison(std::vector<Id> intact) {
  const MutexLock lock(mutex_);
  suspects_.clear();
  intact_ = std::move(intact);
}

std::set<InodeKey> VerifierState::note_survey(const std::vector<Id>& intact) {
  const MutexLock lock(mutex_);
  intact_ = intact;
  return suspects_;
}

void VerifierState::note_compared(const std::set<InodeKey>& keys) {
  const MutexLock lock(mutex_);
  std::erase_if(suspects_, [&](const InodeKey& key) { return keys.contains(key); });
  intact_.clear();
}

void VerifierState::end_sweep_step(const Explained<SweepStep>& step, const std::optional<std::string>& sweep_error,
                                   const Participants& participants) {
  const bool has_failed = !step.has_value();
  const MutexLock lock(mutex_);
  if (has_failed) suspects_.clear(), intact_.clear();
  if (sweep_error) status_.sweep_error = *sweep_error;
  is_idle_ = !has_failed && *step == SweepStep::kNothingToDo;
  if (is_idle_ && !is_sweep_requested_ && suspects_.empty()) needs_comparison_ = false;
  checked_ = participants;
}

}  // namespace voldfs::replica
