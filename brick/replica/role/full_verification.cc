#include "brick/replica/role/full_verification.h"

#include <spdlog/spdlog.h>
#include <sys/statvfs.h>

#include <algorithm>
#include <ctime>

#include "brick/replica/verify/limits.h"
#include "brick/store/disk/calls/credentials.h"

namespace voldfs::replica {

FullVerification::FullVerification(Term& term, Membership& membership, BatchComparer& comparer, Sweeper& sweeper,
                                   VerifierState& state)
    : term_(term),
      membership_(membership),
      comparer_(comparer),
      sweeper_(sweeper),
      state_(state),
      schedule_(term.context.copy.as_compared_copy().sweeps) {}

bool FullVerification::request(const Id& source) {
  const store::RootScope root;
  const uint64_t copies = count_copies(current_participants(membership_));
  if (!state_.claim_verification()) return false;
  Passes passes = schedule_.passes();
  passes.verification = {.number = passes.verification.number + 1,
                         .next = {store::kRootKey},
                         .limit = term_.context.copy.tree().next_key(),
                         .began_at = std::time(nullptr),
                         .copies = copies,
                         .source = source};
  schedule_.merge(passes);
  state_.request_verification();
  return true;
}

void FullVerification::follow_schedule() {
  const Pass pass = schedule_.passes().verification;
  if (pass.is_running() == (progress_ != nullptr)) return;
  if (!pass.is_running()) return end("");
  progress_ = std::make_shared<VerifyProgress>();
  progress_->inodes = pass.inodes, progress_->bytes = pass.bytes;
  job_.emplace(term_.context.directory->pacer(), JobKind::kVerification);
  state_.begin_verification(progress_);
}

bool FullVerification::is_due() const {
  if (std::ranges::none_of(membership_.members(), &MemberState::can_take_over)) return false;
  return std::time(nullptr) - schedule_.verified_at() >= kVerifyEverySeconds;
}

bool FullVerification::may_run() const {
  const Pass pass = schedule_.passes().verification;
  const uint64_t copies = count_copies(comparer_.participants());
  return progress_ && copies > 1 &&
         (copies >= pass.copies ||
          boottime_ms() - comparer_.participants_since_ms() >= term_.context.timeouts.stable_ms());
}

std::optional<int64_t> FullVerification::run_slice() {
  const auto verified = comparer_.connect().and_then([this](const std::unique_ptr<ComparisonGroup>& group) {
    return run_slice(*group).map_error([&](Error error) { return group->explain_failure(error); });
  });
  failures_ = verified ? 0 : failures_ + 1;
  if (verified || term_.commits.is_closed() || !progress_) return std::nullopt;
  spdlog::info("verification_postponed reason=\"{}\"", verified.error());
  if (failures_ < kVerifyTriesMax) return kSweepRetryFirstMs << failures_;
  spdlog::warn("verification_failed reason=\"{}\"", verified.error());
  Passes passes = schedule_.passes();
  passes.verification.next = {};
  schedule_.merge(passes);
  end(verified.error());
  return std::nullopt;
}

Result<void> FullVerification::run_slice(ComparisonGroup& group) {
  if (const auto shared =
          group.survey().and_then([&](const auto&) { return group.exchange_passes(schedule_.passes()); });
      !shared)
    return fail(shared.error());
  const Pass pass = schedule_.passes().verification;
  if (!pass.is_running()) return {};
  struct statvfs disk {};
  if (::fstatvfs(term_.context.copy.tree().root(), &disk) != 0) return fail_errno();
  VerifyProgress& progress = *progress_;
  progress.inodes = pass.inodes, progress.bytes = pass.bytes;
  const auto done_at = [&](const InodeKey&) {
    return share_of(progress.bytes + progress.inodes * kBytesPerInode, (disk.f_blocks - disk.f_bfree) * disk.f_frsize);
  };
  BatchComparer::Found found{pass.source};
  auto walked = comparer_.walk(
      group, {*job_, Depth::kAll, pass.next, pass.limit, &Passes::verification, kVerifySliceMs, {}, done_at}, progress,
      found);
  if (skipped_.empty()) skipped_ = found.skipped;
  const size_t differences = state_.add_findings(found.ranked, group.voters());
  if (walked) walked = comparer_.repair(group, found);
  if (schedule_.passes().verification.is_running()) return walked;
  spdlog::info("verification_ended inodes={} bytes={} differences={}", progress.inodes.load(), progress.bytes.load(),
               differences);
  sweeper_.clear_skipped();
  end(walked ? skipped_ : group.explain_failure(walked.error()));
  return walked;
}

void FullVerification::end(const std::string& error) {
  job_.reset();
  state_.end_verification(error);
  skipped_.clear();
  failures_ = 0;
  progress_.reset();
}

}  // namespace voldfs::replica
