#include "brick/replica/role/verifier.h"

#include <pthread.h>
#include <spdlog/spdlog.h>
#include <sys/stat.h>

#include <algorithm>
#include <ctime>

#include "brick/replica/role/stream_heal_host.h"
#include "brick/replica/tree/item_codec.h"
#include "brick/store/disk/credentials.h"
#include "brick/store/disk/small_file.h"

namespace voldfs::replica {

namespace {

constexpr const char* kVerifiedFile = "verified";

// The number of the copy that a majority has, or else the one that `source` has.
std::optional<int> right_copy(const std::vector<int>& copies, const std::vector<Id>& voters, const Id& source) {
  for (const int copy : copies)
    if (2 * static_cast<size_t>(std::ranges::count(copies, copy)) > copies.size()) return copy;
  for (size_t i = 0; i < voters.size(); ++i)
    if (is_same_replica(voters[i], source)) return copies[i];
  return std::nullopt;
}

// Heal copies from the primary alone. So one replica is the model for all repairs: the one that is right most often.
size_t choose_model(const std::vector<Difference>& differences, const std::vector<Id>& voters, const Id& source) {
  std::vector<size_t> times_right(voters.size());
  for (const Difference& difference : differences)
    for (size_t i = 0; i < voters.size(); ++i)
      if (difference.copies[i] == right_copy(difference.copies, voters, source)) ++times_right[i];
  return static_cast<size_t>(std::ranges::max_element(times_right) - times_right.begin());
}

}  // namespace

Verifier::Verifier(Term& term, Membership& membership, std::function<void(const Id&, std::span<const Item>)> hand_over)
    : term_(term), membership_(membership), hand_over_(std::move(hand_over)), opener_(term), thread_([this] {
        run();
      }) {}

Result<void> Verifier::note_verified(int folder) { return store::write_small_file(folder, kVerifiedFile, "", 0600); }

bool Verifier::request(const Id& source) {
  const std::lock_guard lock(mutex_);
  if (std::exchange(state_.is_running, true)) return false;
  source_ = source;
  wakeup_.notify();
  return true;
}

VerificationState Verifier::state() const {
  const std::lock_guard lock(mutex_);
  return state_;
}

void Verifier::stop() {
  wakeup_.stop();
  opener_.cancel();
  if (thread_.joinable()) thread_.join();
}

bool Verifier::is_due() const {
  struct stat last {};
  if (std::ranges::none_of(membership_.members(), &MemberState::can_succeed)) return false;
  return ::fstatat(term_.context.copy.tree().folder(), kVerifiedFile, &last, 0) != 0 ||
         std::time(nullptr) - last.st_mtime >= kVerifyEverySeconds;
}

void Verifier::run() {
  ::pthread_setname_np(::pthread_self(), "verify");
  const store::RootScope root;
  while (wakeup_.wait(kVerifyLookMs)) {
    if (!state().is_running && !is_due()) continue;
    const auto progress = std::make_shared<VerifyProgress>();
    std::unique_lock lock(mutex_);
    state_.is_running = true;
    state_.progress = progress;
    const Id source = std::exchange(source_, {});
    lock.unlock();

    auto findings = verify_set(source, *progress);
    if (!findings) spdlog::warn("verification_failed reason=\"{}\"", findings.error());
    else if (const auto noted = note_verified(term_.context.copy.tree().folder()); !noted)
      spdlog::warn("verification_not_noted error={}", noted.error().code);

    lock.lock();
    state_.is_running = false;
    state_.finished_at = std::time(nullptr);
    state_.error = findings ? "" : findings.error();
    if (findings) state_.findings = std::move(*findings);
  }
}

Explained<std::vector<VerificationState::Finding>> Verifier::verify_set(const Id& source, VerifyProgress& progress) {
  std::vector<Id> voters;
  std::vector<std::shared_ptr<Link>> owned;
  std::vector<Link*> links;
  for (const MemberState& member : membership_.members()) {
    if (!member.can_succeed()) continue;
    const auto opened = opener_.open(member.peer.replica, LinkKind::kVerify);
    if (!opened || !opened->is_accepted() || opened->link->peer() != member.peer.voter)
      return explain("The replica " + member.peer.replica.uuid() + " does not answer: try again when it is back.");
    voters.push_back(member.peer.voter);
    links.push_back(owned.emplace_back(opened->link).get());
  }
  if (links.empty()) return explain("No other replica is in sync: try again when one is healed.");
  StreamHealHost host(term_, voters);
  const auto differences = verify(term_.context.copy.tree(), links, host, progress);
  if (!differences) return explain(differences.error());
  spdlog::info("verification_ended inodes={} bytes={} differences={}", progress.inodes.load(), progress.bytes.load(),
               differences->size());
  voters.insert(voters.begin(), term_.context.self());
  return repair(*differences, voters, source);
}

// Only one replica is repaired, so that the others go on serving. The next verification finds the rest again.
std::vector<VerificationState::Finding> Verifier::repair(const std::vector<Difference>& differences,
                                                         const std::vector<Id>& voters, const Id& source) {
  const size_t model = choose_model(differences, voters, source);
  Id target = model == 0 ? Id{} : voters.front();
  std::vector<Item> suspects;
  std::vector<VerificationState::Finding> findings;
  findings.reserve(differences.size());
  for (const Difference& difference : differences) {
    auto& finding = findings.emplace_back(VerificationState::Finding{difference.path, difference.what, {}});
    const auto right = right_copy(difference.copies, voters, source);
    const auto wrong = std::ranges::find_if(difference.copies, [&](int copy) { return copy != right; });
    if (right && wrong != difference.copies.end()) finding.odd = voters[wrong - difference.copies.begin()];
    spdlog::warn("replicas_differ path={:?} what={} odd={}", finding.path, finding.what, finding.odd.uuid());
    if (difference.copies[model] != right || suspects.size() >= kSuspectsMax) continue;
    if (target.is_none()) target = finding.odd;
    finding.is_repaired = finding.odd == target;
    if (finding.is_repaired) suspects.insert(suspects.end(), difference.items.begin(), difference.items.end());
  }
  if (suspects.empty()) return findings;
  if (model != 0) hand_over_(voters[model], suspects);
  else if (!invalidate_secondary(target, suspects))
    for (auto& finding : findings) finding.is_repaired = false;
  return findings;
}

bool Verifier::invalidate_secondary(const Id& voter, std::span<const Item> suspects) {
  std::vector<std::byte> encoded;
  encode_items(suspects, encoded);
  const auto opened = opener_.open(voter, LinkKind::kVerify, encoded);
  return opened && opened->is_accepted();
}

}  // namespace voldfs::replica
