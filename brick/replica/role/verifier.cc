#include "brick/replica/role/verifier.h"

#include <spdlog/spdlog.h>
#include <sys/statvfs.h>

#include <algorithm>
#include <ctime>

#include "brick/replica/heal/inode_path.h"
#include "brick/replica/role/stream_heal_host.h"
#include "brick/replica/verify/limits.h"
#include "brick/store/disk/calls/credentials.h"

namespace voldfs::replica {
namespace {

// Such an inode is judged together with its data, which a sweep has not read.
bool is_marked_already(const Difference& difference) {
  const auto is_withheld = [](const Evidence& each) { return each.mark == Mark::kWithheld && !each.needs_fsck; };
  return std::ranges::any_of(difference.evidence, is_withheld);
}

status::Difference finding_of(const RankedDifference& ranked, const std::vector<Id>& voters) {
  status::Difference finding{ranked.difference.path(), ranked.difference.what(), {}};
  const auto [intact, worst] = std::ranges::minmax_element(ranked.marks);
  if (*intact != Mark::kNone) return finding;
  finding.replica = voters[worst - ranked.marks.begin()];
  finding.repaired = ranked.repairs(intact - ranked.marks.begin(), worst - ranked.marks.begin());
  return finding;
}

// With the primary's.
uint64_t copies_among(const auto& lineup) {
  return 1 + std::ranges::count(lineup, Health::kCurrent, [](const auto& each) { return std::get<Health>(each); });
}

double share_of(uint64_t part, uint64_t whole) {
  return static_cast<double>(part) / static_cast<double>(std::max<uint64_t>(whole, 1));
}

}  // namespace

Verifier::Verifier(Term& term, Membership& membership, DamageResponse& damage)
    : term_(term),
      membership_(membership),
      schedule_(term.context.copy.as_compared_copy().sweeps),
      opener_(term),
      damage_(damage) {
  take_passes();
  thread_.start("verify", [this] { run(); });
}

bool Verifier::request(const Id& source) {
  const store::RootScope root;
  const uint64_t copies = copies_among(lineup());
  {
    const MutexLock lock(mutex_);
    if (std::exchange(state_.is_running, true)) return false;
    is_idle_ = false;
  }
  Passes passes = schedule_.passes();
  passes.verification = {.number = passes.verification.number + 1,
                         .next = {store::kRootKey},
                         .limit = term_.context.copy.tree().next_key(),
                         .began_at = std::time(nullptr),
                         .copies = copies,
                         .source = source};
  schedule_.merge(passes);
  const MutexLock lock(mutex_);
  is_requested_ = true;
  thread_.notify();
  return true;
}

// An earlier primary may have begun a verification, or ended the one that this replica knew of.
void Verifier::take_passes() {
  const Pass pass = schedule_.passes().verification;
  if (pass.is_running() == (progress_ != nullptr)) return;
  if (!pass.is_running()) return end_verification("");
  progress_ = std::make_shared<VerifyProgress>();
  progress_->inodes = pass.inodes, progress_->bytes = pass.bytes;
  verification_job_.emplace(term_.context.directory->pacer(), JobKind::kVerification);
  const MutexLock lock(mutex_);
  state_.is_running = true;
  state_.progress = progress_;
  state_.findings.clear();
}

VerificationStatus Verifier::state() const {
  const MutexLock lock(mutex_);
  return state_;
}

void Verifier::suspect(const InodeKey& key) {
  const MutexLock lock(mutex_);
  if (suspects_.size() < kListedInodesMax) suspects_.insert(key);
  term_.needs_comparison = true;
  thread_.notify();
}

bool Verifier::is_suspected(const InodeKey& key) const {
  const MutexLock lock(mutex_);
  return suspects_.contains(key);
}

void Verifier::request_sweep() {
  term_.context.copy.as_compared_copy().sweeps.request();
  const MutexLock lock(mutex_);
  term_.needs_comparison = is_sweep_requested_ = true;
}

bool Verifier::has_found_intact(const Id& voter) const {
  const Lineup now = lineup();
  const MutexLock lock(mutex_);
  return !state_.is_running && now == tended_ && std::ranges::count(intact_, voter) != 0;
}

bool Verifier::has_no_repair_due() const {
  const Lineup now = lineup();
  const MutexLock lock(mutex_);
  return now == tended_ && !awaits_repair_.load();
}

bool Verifier::is_idle() const {
  const Lineup now = lineup();
  const MutexLock lock(mutex_);
  return is_idle_ && !state_.is_running && suspects_.empty() && !is_sweep_requested_ && now == tended_;
}

void Verifier::stop() {
  thread_.stop();
  opener_.cancel();
  thread_.join();
}

Verifier::Lineup Verifier::lineup() const {
  Lineup all;
  for (const MemberState& member : membership_.members()) {
    // A provisional copy may differ without being damaged.
    if (member.can_take_over() && !member.peer.is_provisional)
      all.emplace_back(member.peer.voter, Health::kCurrent, member.peer.streams);
    else if (member.health != Health::kFailed) all.emplace_back(member.peer.voter, Health::kPending, 0);
  }
  return all;
}

bool Verifier::is_due() const {
  if (std::ranges::none_of(membership_.members(), &MemberState::can_take_over)) return false;
  return std::time(nullptr) - schedule_.verified_at() >= kVerifyEverySeconds;
}

// It waits a while for a replica that has left, so that a reboot leaves no part of its copy out.
bool Verifier::may_verify() const {
  const Pass pass = schedule_.passes().verification;
  const uint64_t copies = copies_among(convened_);
  return progress_ && copies > 1 &&
         (copies >= pass.copies || boottime_ms() - convened_ms_ >= term_.context.timeouts.stable_ms());
}

bool Verifier::is_interrupted() const {
  if (term_.commits.is_closed() || lineup() != convened_) return true;
  const MutexLock lock(mutex_);
  return !suspects_.empty() || is_requested_;
}

// A verification that was just asked for goes first. Afterwards it runs whenever nothing else is to be done.
void Verifier::run() {
  const store::RootScope root;
  int64_t hour_ms = boottime_ms() + kVerifyLookMs, tend_ms = 0, retry_ms = kSweepRetryFirstMs;
  bool with_marked = true;
  while (thread_.wait(tend_ms <= boottime_ms() ? 0 : kRoleTickMs) && !term_.commits.is_closed()) {
    if (boottime_ms() >= hour_ms) {
      hour_ms = boottime_ms() + kVerifyLookMs, awaits_repair_ = false;
      if (is_due()) request({});
    }
    if (const Lineup now = lineup(); std::exchange(convened_, now) != now) {
      tend_ms = 0, with_marked = true, awaits_repair_ = false, sweep_limit_ = {};
      convened_ms_ = boottime_ms(), verification_failures_ = 0;
    }
    MutexLock lock(mutex_);
    const bool is_requested = std::exchange(is_requested_, false);
    if (std::exchange(is_sweep_requested_, false) || !suspects_.empty()) tend_ms = 0, is_idle_ = false;
    lock.unlock();
    take_passes();
    if ((is_requested || (tend_ms > boottime_ms() && !awaits_repair_)) && may_verify()) {
      sweep_job_.reset();
      verify_slice();
      tend_ms = 0, with_marked = true;
      continue;
    }
    if (awaits_repair_) tend_ms = hour_ms;
    if (tend_ms > boottime_ms()) {
      sweep_job_.reset();
      continue;
    }
    const auto has_more = tend(with_marked);
    with_marked = !has_more;
    if (has_more) {
      tend_ms = *has_more ? 0 : hour_ms;
      retry_ms = kSweepRetryFirstMs;
    } else {
      spdlog::info("sweep_postponed reason=\"{}\"", has_more.error());
      tend_ms = boottime_ms() + std::exchange(retry_ms, std::min(2 * retry_ms, kVerifyLookMs));
    }
    take_passes();
    lock.lock();
    if (!has_more) suspects_.clear(), intact_.clear();
    if (has_more || retry_ms > kSweepFailingMs) state_.sweep_error = has_more ? sweep_skipped_ : has_more.error();
    is_idle_ = has_more && !*has_more;
    if (is_idle_ && !is_sweep_requested_ && suspects_.empty()) term_.needs_comparison = false;
    tended_ = convened_;
  }
}

// Null: no other replica is in sync.
Explained<std::unique_ptr<ComparisonGroup>> Verifier::convene() {
  std::vector<Id> voters;
  for (const auto& [voter, health, streams] : convened_)
    if (health == Health::kCurrent) voters.push_back(voter);
  if (voters.empty()) return nullptr;
  auto group = opener_.open_group(voters);
  if (!group) return explain("A replica does not answer: try again when it is back.");
  return std::move(*group);
}

void Verifier::verify_slice() {
  const auto verified = convene().and_then([this](const std::unique_ptr<ComparisonGroup>& group) {
    return verify_slice(*group).map_error([&](Error error) { return group->explain_failure(error); });
  });
  verification_failures_ = verified ? 0 : verification_failures_ + 1;
  if (verified || term_.commits.is_closed() || !progress_) return;
  spdlog::info("verification_postponed reason=\"{}\"", verified.error());
  if (verification_failures_ < kVerifyTriesMax) {
    thread_.wait(kSweepRetryFirstMs << verification_failures_);
    return;
  }
  spdlog::warn("verification_failed reason=\"{}\"", verified.error());
  Passes passes = schedule_.passes();
  passes.verification.next = {};
  schedule_.merge(passes);
  end_verification(verified.error());
}

Result<void> Verifier::verify_slice(ComparisonGroup& group) {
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
  Found found{pass.source};
  auto walked =
      walk(group,
           {*verification_job_, Depth::kAll, pass.next, pass.limit, &Passes::verification, kVerifySliceMs, {}, done_at},
           progress, found);
  if (verification_skipped_.empty()) verification_skipped_ = found.skipped;
  MutexLock lock(mutex_);
  for (const RankedDifference& each : found.ranked)
    if (state_.findings.size() < kListedInodesMax) state_.findings.push_back(finding_of(each, group.voters()));
  const size_t differences = state_.findings.size();
  lock.unlock();
  if (walked) walked = repair(group, found);
  if (schedule_.passes().verification.is_running()) return walked;
  spdlog::info("verification_ended inodes={} bytes={} differences={}", progress.inodes.load(), progress.bytes.load(),
               differences);
  sweep_skipped_.clear();
  end_verification(walked ? verification_skipped_ : group.explain_failure(walked.error()));
  return walked;
}

void Verifier::end_verification(const std::string& error) {
  verification_job_.reset();
  const MutexLock lock(mutex_);
  state_.is_running = is_idle_ = false;
  intact_.clear();
  state_.finished_at = std::time(nullptr);
  state_.error = error;
  verification_skipped_.clear();
  verification_failures_ = 0;
  progress_.reset();
}

Explained<bool> Verifier::tend(bool with_marked) {
  const auto convened = convene();
  if (!convened) return explain(convened.error());
  if (const auto& group = *convened; group && group->supports_repair())
    return tend(*group, with_marked).map_error([&](Error error) { return group->explain_failure(error); });
  const MutexLock lock(mutex_);
  suspects_.clear();
  intact_ = *convened ? (*convened)->voters() : std::vector<Id>();
  return false;
}

Result<bool> Verifier::tend(ComparisonGroup& group, bool with_marked) {
  const auto survey = group.survey();
  const auto keys_left = survey ? group.exchange_passes(schedule_.passes()) : fail(survey.error());
  if (!keys_left) return fail(keys_left.error());
  MutexLock lock(mutex_);
  intact_ = survey->intact;
  std::set<InodeKey> keys = suspects_;
  lock.unlock();
  if (with_marked || !keys.empty()) keys.insert(survey->marked.begin(), survey->marked.end());
  if (keys.empty() && survey->due.from == kEndOfKeys) {
    if (!std::exchange(sweep_limit_, {}).is_none()) spdlog::info("sweep_ended"), sweep_job_.reset();
    if (schedule_.passes().verification.is_running() || !schedule_.is_daily_due()) return false;
    return sweep_daily(group).map([] { return true; });
  }
  const auto done = keys.empty() ? sweep(group, survey->due, *keys_left) : compare_keys(group, keys, survey->marked);
  lock.lock();
  std::erase_if(suspects_, [&](const InodeKey& key) { return keys.contains(key); });
  intact_.clear();
  return done.map([] { return true; });
}

Result<void> Verifier::sweep(ComparisonGroup& group, const SweepSchedule::Due& due, uint64_t keys_left) {
  Tree& tree = term_.context.copy.tree();
  if (sweep_limit_.is_none()) sweep_skipped_.clear();
  if (sweep_limit_.is_none() || due.from == store::kRootKey) sweep_limit_ = tree.next_key();
  const double done = 1 - share_of(keys_left, tree.count_keys(store::kRootKey, kEndOfKeys).value_or(0));
  return sweep_slice(group, due.depth, {due.from}, sweep_limit_, nullptr, done);
}

Result<void> Verifier::sweep_daily(ComparisonGroup& group) {
  Tree& tree = term_.context.copy.tree();
  Passes passes = schedule_.passes();
  if (!passes.daily.is_running()) {
    passes.daily = {passes.daily.number + 1, {store::kRootKey}, tree.next_key(), std::time(nullptr)};
    sweep_skipped_.clear();
  }
  const Pass pass = schedule_.merge(passes).daily;
  const auto keys_before = [&](const InodeKey& key) { return tree.count_keys(store::kRootKey, key).value_or(0); };
  const double done = share_of(keys_before(pass.next.key), keys_before(pass.limit));
  return sweep_slice(group, Depth::kUndigested, pass.next, pass.limit, &Passes::daily, done);
}

Result<void> Verifier::sweep_slice(ComparisonGroup& group, Depth depth, WalkCursor from, InodeKey limit,
                                   Pass Passes::*pass, double done) {
  if (!sweep_job_) sweep_job_.emplace(term_.context.directory->pacer(), JobKind::kSweep);
  VerifyProgress progress;
  Found found;
  const auto done_at = [done](const InodeKey&) { return done; };
  const auto walked = walk(group, {*sweep_job_, depth, from, limit, pass, kSweepSliceMs, {}, done_at}, progress, found);
  return walked ? repair(group, found) : walked;
}

Result<void> Verifier::compare_keys(ComparisonGroup& group, const std::set<InodeKey>& keys,
                                    const std::set<InodeKey>& marked) {
  VerifyProgress progress;
  Found found;
  for (InodeKey from = store::kRootKey; from != kEndOfKeys;) {
    const auto end = compare(group, {.from = from, .keys = keys}, marked, progress, found);
    if (!end) return fail(end.error());
    from = *end;
  }
  return repair(group, found);
}

Result<void> Verifier::walk(ComparisonGroup& group, WalkSlice::Plan plan, VerifyProgress& progress, Found& found) {
  const bool is_sweep = plan.depth != Depth::kAll;
  plan.is_interrupted = [this] { return is_interrupted(); };
  WalkSlice slice(group, schedule_, progress, std::move(plan));
  do {
    auto done = compare(group, slice.scope(), {}, progress, found).and_then([&](const InodeKey& end) {
      return slice.advance(end);
    });
    if (is_sweep && sweep_skipped_.empty()) sweep_skipped_ = found.skipped;
    if (!done) return done;
  } while (!slice.is_over());
  return {};
}

Result<InodeKey> Verifier::compare(ComparisonGroup& group, VerifyScope scope, const std::set<InodeKey>& marked,
                                   VerifyProgress& progress, Found& found) {
  Tree& tree = term_.context.copy.tree();
  StreamHealHost host(term_, {group.voters().begin() + 1, group.voters().end()});
  scope.has_all_copies = group.voters().size() == membership_.members().size() + 1;
  auto comparison = verify(tree, group, host, progress, scope);
  if (!comparison) return fail(comparison.error());
  if (const auto& skipped = comparison->skipped; skipped && found.skipped.empty())
    found.skipped = fmt::format("It has left out {}: {}.", path_of(tree, skipped->first),
                                std::generic_category().message(skipped->second.code));
  if ((!comparison->differences.empty() || !marked.empty()) && has_convened_one_left()) return fail(ECANCELED);
  if (scope.depth != Depth::kAll) std::erase_if(comparison->differences, is_marked_already);
  // No mark is closed while the copy that makes a tie may be away.
  const std::set compared(marked.lower_bound(scope.from),
                          marked.lower_bound(scope.has_all_copies ? comparison->end : scope.from));
  auto ranked = damage_.mark_copies(group, std::move(comparison->differences), compared, found.source);
  if (!ranked) return fail(ranked.error());
  for (RankedDifference& each : *ranked) {
    if (found.ranked.size() < (finding_of(each, group.voters()).repaired ? kListedInodesMax : kDifferencesMax))
      found.ranked.push_back(std::move(each));
  }
  return comparison->end;
}

Result<void> Verifier::repair(ComparisonGroup& group, const Found& found) {
  return damage_.repair(group, found.ranked).map([this](bool has_stepped) { awaits_repair_ = has_stepped; });
}

// What a replica has answered while it was out of sync proves nothing.
bool Verifier::has_convened_one_left() const {
  const Lineup now = lineup();
  return std::ranges::any_of(convened_, [&](const auto& each) {
    return std::get<Health>(each) == Health::kCurrent && std::ranges::count(now, each) == 0;
  });
}

}  // namespace voldfs::replica
