#include "brick/replica/role/verifier.h"

#include <spdlog/spdlog.h>
#include <sys/stat.h>

#include <algorithm>
#include <ctime>

#include "brick/replica/heal/inode_path.h"
#include "brick/replica/role/stream_heal_host.h"
#include "brick/replica/verify/new_entries.h"
#include "brick/store/disk/credentials.h"
#include "brick/store/disk/small_file.h"

namespace voldfs::replica {
namespace {

constexpr const char* kVerifiedFile = "verified";

// Such an inode is judged together with its data, which a sweep has not read.
bool is_marked_already(const Difference& difference) {
  const auto is_withheld = [](const Evidence& each) { return each.mark == Mark::kWithheld && !each.needs_fsck; };
  return std::ranges::any_of(difference.evidence, is_withheld);
}

VerificationState::Finding finding_of(const Judged& judged, const std::vector<Id>& voters) {
  VerificationState::Finding finding{judged.difference.path(), judged.difference.what(), {}};
  const auto [sound, worst] = std::ranges::minmax_element(judged.marks);
  if (*sound != Mark::kNone) return finding;
  finding.odd = voters[worst - judged.marks.begin()];
  finding.is_repaired = judged.repairs(sound - judged.marks.begin(), worst - judged.marks.begin());
  return finding;
}

}  // namespace

Verifier::Verifier(Term& term, Membership& membership, Repairer::Hooks hooks)
    : term_(term), membership_(membership), opener_(term), repairer_(term, membership, opener_, std::move(hooks)) {
  thread_.start("verify", [this] { run(); });
}

Result<void> Verifier::note_verified(int folder) { return store::write_small_file(folder, kVerifiedFile, "", 0600); }

int64_t Verifier::verified_at(int folder) {
  struct stat last {};
  return ::fstatat(folder, kVerifiedFile, &last, 0) == 0 ? last.st_mtime : 0;
}

bool Verifier::request(const Id& source) {
  const MutexLock lock(mutex_);
  if (std::exchange(state_.is_running, true)) return false;
  source_ = source;
  is_idle_ = false;
  thread_.notify();
  return true;
}

VerificationState Verifier::state() const {
  const MutexLock lock(mutex_);
  return state_;
}

void Verifier::suspect(const InodeKey& key) {
  const MutexLock lock(mutex_);
  if (suspects_.size() < kListedInodesMax) suspects_.insert(key);
  term_.owes_comparison = true;
  thread_.notify();
}

bool Verifier::is_suspected(const InodeKey& key) const {
  const MutexLock lock(mutex_);
  return suspects_.contains(key);
}

void Verifier::request_sweep() {
  term_.context.copy.examined().sweeps.request();
  const MutexLock lock(mutex_);
  term_.owes_comparison = is_sweep_requested_ = true;
}

bool Verifier::has_found_sound(const Id& voter) const {
  const Lineup now = lineup();
  const MutexLock lock(mutex_);
  return !state_.is_running && now == tended_ && std::ranges::count(sound_, voter) != 0;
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
    if (member.can_succeed()) all.emplace_back(member.peer.voter, Health::kCurrent, member.peer.streams);
    else if (member.health != Health::kFailed) all.emplace_back(member.peer.voter, Health::kPending, 0);
  }
  return all;
}

bool Verifier::is_due() const {
  if (std::ranges::none_of(membership_.members(), &MemberState::can_succeed)) return false;
  return std::time(nullptr) - verified_at(term_.context.copy.tree().folder()) >= kVerifyEverySeconds;
}

void Verifier::run() {
  const store::RootScope root;
  int64_t hour_ms = boottime_ms() + kVerifyLookMs, tend_ms = 0, retry_ms = kSweepRetryFirstMs;
  bool with_marked = true;
  while (thread_.wait(tend_ms <= boottime_ms() ? 0 : kRoleTickMs) && !term_.commits.is_closed()) {
    const bool is_hour = boottime_ms() >= hour_ms;
    if (is_hour) hour_ms = boottime_ms() + kVerifyLookMs, awaits_repair_ = false;
    if (const Lineup now = lineup(); std::exchange(convened_, now) != now)
      tend_ms = 0, with_marked = true, awaits_repair_ = false, sweep_limit_ = {};
    if (state().is_running || (is_hour && is_due())) {
      verify_all();
      tend_ms = 0, with_marked = true;
      continue;
    }
    if (const MutexLock lock(mutex_); std::exchange(is_sweep_requested_, false) || !suspects_.empty())
      tend_ms = 0, is_idle_ = false;
    if (awaits_repair_) tend_ms = hour_ms;
    if (tend_ms > boottime_ms()) continue;

    const auto has_more = tend(with_marked);
    with_marked = !has_more;
    if (has_more) {
      tend_ms = *has_more ? 0 : hour_ms;
      retry_ms = kSweepRetryFirstMs;
    } else {
      spdlog::info("sweep_postponed reason=\"{}\"", has_more.error());
      tend_ms = boottime_ms() + std::exchange(retry_ms, std::min(2 * retry_ms, kVerifyLookMs));
    }
    const MutexLock lock(mutex_);
    if (!has_more) suspects_.clear(), sound_.clear();
    if (has_more || retry_ms > kSweepFailingMs) state_.sweep_error = has_more ? skipped_ : has_more.error();
    is_idle_ = has_more && !*has_more;
    if (is_idle_ && !is_sweep_requested_ && suspects_.empty()) term_.owes_comparison = false;
    tended_ = convened_;
  }
}

// Null: no other replica is in sync.
Explained<std::unique_ptr<Panel>> Verifier::convene() {
  std::vector<Id> voters;
  for (const auto& [voter, health, streams] : convened_)
    if (health == Health::kCurrent) voters.push_back(voter);
  if (voters.empty()) return nullptr;
  auto panel = opener_.open_panel(voters);
  if (!panel) return explain("A replica does not answer: try again when it is back.");
  return std::move(*panel);
}

void Verifier::verify_all() {
  const auto progress = std::make_shared<VerifyProgress>();
  MutexLock lock(mutex_);
  state_.is_running = true;
  state_.progress = progress;
  const Id source = std::exchange(source_, {});
  lock.unlock();

  auto findings = find_all(source, *progress);
  if (!findings) spdlog::warn("verification_failed reason=\"{}\"", findings.error());
  else if (const auto noted = note_verified(term_.context.copy.tree().folder()); !noted)
    spdlog::warn("verification_not_noted error={}", noted.error().code);

  lock.lock();
  state_.is_running = is_idle_ = false;
  sound_.clear();
  state_.finished_at = std::time(nullptr);
  state_.error = findings ? std::exchange(skipped_, {}) : findings.error();
  if (findings) state_.findings = std::move(*findings);
}

Explained<std::vector<VerificationState::Finding>> Verifier::find_all(const Id& source, VerifyProgress& progress) {
  const auto convened = convene();
  if (!convened) return explain(convened.error());
  if (!*convened) return explain("No other replica is in sync: try again when one is healed.");
  Panel& panel = **convened;
  const auto judged =
      panel.survey().and_then([&](const Panel::Survey&) { return compare(panel, {}, {}, progress, source); });
  if (!judged) return explain(panel.explain_failure(judged.error()));
  spdlog::info("verification_ended inodes={} bytes={} differences={}", progress.inodes.load(), progress.bytes.load(),
               judged->size());
  std::vector<VerificationState::Finding> findings;
  for (const Judged& each : *judged) findings.push_back(finding_of(each, panel.voters()));
  return findings;
}

Explained<bool> Verifier::tend(bool with_marked) {
  const auto convened = convene();
  if (!convened) return explain(convened.error());
  if (const auto& panel = *convened; panel && panel->has_disputes())
    return tend(*panel, with_marked).map_error([&](Error error) { return panel->explain_failure(error); });
  const MutexLock lock(mutex_);
  suspects_.clear();
  sound_ = *convened ? (*convened)->voters() : std::vector<Id>();
  return false;
}

Result<bool> Verifier::tend(Panel& panel, bool with_marked) {
  const auto survey = panel.survey();
  if (!survey) return fail(survey.error());
  MutexLock lock(mutex_);
  sound_ = survey->sound;
  std::set<InodeKey> keys = suspects_;
  lock.unlock();
  if (with_marked || !keys.empty()) keys.insert(survey->marked.begin(), survey->marked.end());
  if (keys.empty() && survey->due.from == kEndOfKeys) {
    if (!std::exchange(sweep_limit_, {}).is_none()) spdlog::info("sweep_ended");
    return false;
  }
  VerifyProgress progress;
  const auto judged =
      keys.empty() ? sweep(panel, survey->due) : compare(panel, {.keys = keys}, survey->marked, progress);
  lock.lock();
  std::erase_if(suspects_, [&](const InodeKey& key) { return keys.contains(key); });
  sound_.clear();
  return judged.map([](const auto&) { return true; });
}

Result<std::vector<Judged>> Verifier::sweep(Panel& panel, const SweepSchedule::Due& due) {
  if (sweep_limit_.is_none() || due.from == store::kRootKey) sweep_limit_ = term_.context.copy.tree().next_key();
  const int64_t began_ms = boottime_ms();
  const auto pace = [this, began_ms, resumed_ms = began_ms, replies = term_.replies.load()]() mutable {
    const bool have_clients_worked = std::exchange(replies, term_.replies.load()) != term_.replies.load();
    if (have_clients_worked) thread_.wait(std::min(kSweepRestFactor * (boottime_ms() - resumed_ms), kSweepRestMaxMs));
    resumed_ms = boottime_ms();
    const bool has_same_lineup = lineup() == convened_;
    const MutexLock lock(mutex_);
    if (!has_same_lineup || !suspects_.empty() || state_.is_running) return VerifyScope::Pace::kEndNow;
    return resumed_ms - began_ms < kSweepSliceMs ? VerifyScope::Pace::kGoOn : VerifyScope::Pace::kEndAfterInode;
  };
  VerifyProgress progress;
  return compare(panel, {.depth = due.depth, .from = due.from, .limit = sweep_limit_, .skips_busy = true, .pace = pace},
                 {}, progress);
}

Result<std::vector<Judged>> Verifier::compare(Panel& panel, VerifyScope scope, const std::set<InodeKey>& marked,
                                              VerifyProgress& progress, const Id& source) {
  StreamHealHost host(term_, {panel.voters().begin() + 1, panel.voters().end()});
  scope.has_all_copies = panel.voters().size() == membership_.members().size() + 1;
  std::vector<Judged> kept;  // the others have their marks, and are compared again after the next repair
  std::vector<InodeKey> grown;
  if (scope.keys.empty() && scope.from == store::kRootKey) skipped_.clear();
  do {
    auto comparison = verify(term_.context.copy.tree(), panel, host, progress, scope);
    if (!comparison) return fail(comparison.error());
    if (const auto& skipped = comparison->skipped; skipped && skipped_.empty())
      skipped_ = fmt::format("It has left out {}: {}.", path_of(term_.context.copy.tree(), skipped->first),
                             std::generic_category().message(skipped->second.code));
    if ((!comparison->differences.empty() || !marked.empty()) && has_convened_one_left()) return fail(ECANCELED);
    if (scope.depth != Depth::kAll) std::erase_if(comparison->differences, is_marked_already);
    std::erase_if(comparison->differences, [&](const Difference& difference) {
      if (!has_only_new_entries(term_.context.copy.tree(), difference)) return false;
      if (grown.size() < kListedInodesMax) grown.push_back(difference.inode);
      return true;
    });
    const InodeKey from = std::exchange(scope.from, comparison->end);
    // No mark is closed while the copy that makes a tie may be away.
    const std::set compared(marked.lower_bound(from), marked.lower_bound(scope.has_all_copies ? scope.from : from));
    auto judged = repairer_.mark(panel, std::move(comparison->differences), compared, source);
    if (!judged) return judged;
    for (Judged& each : *judged) {
      if (kept.size() < (finding_of(each, panel.voters()).is_repaired ? kListedInodesMax : kDifferencesMax))
        kept.push_back(std::move(each));
    }
    if (const auto noted = scope.keys.empty() ? panel.note_swept(scope.depth, from, scope.from) : Result<void>();
        !noted)
      return fail(noted.error());
  } while (!scope.pace && scope.from != kEndOfKeys);
  return repairer_.step(panel, kept, grown).map([&](bool has_stepped) {
    awaits_repair_ = has_stepped;
    return std::move(kept);
  });
}

// What a replica has answered while it was out of sync proves nothing.
bool Verifier::has_convened_one_left() const {
  const Lineup now = lineup();
  return std::ranges::any_of(convened_, [&](const auto& each) {
    return std::get<Health>(each) == Health::kCurrent && std::ranges::count(now, each) == 0;
  });
}

}  // namespace voldfs::replica
