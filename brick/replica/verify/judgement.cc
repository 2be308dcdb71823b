#include "brick/replica/verify/judgement.h"

#include <algorithm>
#include <compare>
#include <optional>

#include "brick/base/config/replica_entry.h"
#include "brick/replica/tree/digest_table.h"

namespace voldfs::replica {
namespace {

// Of a group of equal copies. The fields count in this order.
struct Merit {
  bool is_unblemished = false;
  int votes = 0;
  bool is_confirmed = false;
  bool is_untouched = false;
  int64_t entries = 0;  // damage loses entries, and fsck gathers them in lost+found
  bool is_chosen = false;

  std::strong_ordering operator<=>(const Merit&) const = default;  // NOLINT(modernize-use-nullptr): a false finding
};

Merit merit_of(uint64_t digest, const Mismatch& mismatch, const Difference& difference, std::span<const Id> voters,
               const Id& source) {
  // A copy repeats the damage of its origin. It is a vote of its own only against that origin.
  const auto is_own_vote = [&](const Evidence& evidence) {
    for (size_t i = 0; i < voters.size(); ++i)
      if (DigestTable::origin_of(voters[i]) == evidence.origin) return mismatch.readings[i].digest != digest;
    return evidence.origin == 0;
  };
  Merit merit{.is_untouched = true};
  bool is_refuted = false;
  for (size_t i = 0; i < voters.size(); ++i) {
    if (mismatch.readings[i].digest != digest) continue;
    const Evidence& evidence = difference.evidence[i];
    merit.entries = static_cast<int64_t>(mismatch.readings[i].weight) * (difference.path() == "/lost+found" ? -1 : 1);
    merit.is_unblemished |= evidence.mark < Mark::kDamaged;
    merit.votes += is_own_vote(evidence) ? 1 : 0;
    merit.is_confirmed |= evidence.standing == Standing::kConfirmed;
    merit.is_untouched &= mismatch.readings[i].doubt == Doubt::kNone;
    merit.is_chosen |= is_same_replica(voters[i], source);
    is_refuted |= evidence.standing == Standing::kRefuted;
  }
  merit.is_unblemished &= merit.is_confirmed || !is_refuted;
  merit.votes = std::max(merit.votes, 1);
  return merit;
}

// The digest of the best group. Nothing: two are equally good, or no copy can be read.
std::optional<uint64_t> prevailing(const Mismatch& mismatch, const Difference& difference, std::span<const Id> voters,
                                   const Id& source) {
  Merit best;
  std::optional<uint64_t> digest;
  for (const Reading& reading : mismatch.readings) {
    if (!reading.is_readable() || reading.digest == digest) continue;
    const Merit merit = merit_of(reading.digest, mismatch, difference, voters, source);
    if (merit == best) digest.reset();
    if (merit > best) best = merit, digest = reading.digest;
  }
  return digest;
}

// The kernel itself refuses what it cannot read, and a directory with a wrong entry still has its others.
Mark mark_of_loser(const Difference& difference, const Reading& reading) {
  const auto has_entries = [](const Mismatch& each) { return each.probe.kind == Item::Kind::kEntry; };
  if (reading.digest == Reading::kAbsent) return Mark::kWithheld;
  return reading.is_readable() && std::ranges::none_of(difference.mismatches, has_entries) ? Mark::kWithheld
                                                                                           : Mark::kDamaged;
}

}  // namespace

std::string Difference::path() const {
  const auto known = std::ranges::find_if(evidence, [](const Evidence& each) { return each.path.starts_with('/'); });
  return known != evidence.end() ? known->path : evidence.front().path;
}

const char* Difference::what() const {
  for (const Mismatch& mismatch : mismatches) {
    if (mismatch.probe.kind != Item::Kind::kAttributes)
      return mismatch.probe.kind == Item::Kind::kData ? "data" : "entries";
  }
  return "attributes";
}

std::vector<Mark> judge(const Difference& difference, std::span<const Id> voters, const Id& source) {
  std::vector<Mark> decided(voters.size(), Mark::kNone), undecided(voters.size(), Mark::kTied);
  bool is_content_tied = false;
  for (const Mismatch& mismatch : difference.mismatches) {
    const bool is_content = mismatch.probe.kind != Item::Kind::kAttributes;  // tied attributes follow it
    const auto right = prevailing(mismatch, difference, voters, is_content ? source : Id{});
    is_content_tied |= is_content && !right;
    for (size_t i = 0; i < voters.size(); ++i) {
      const Reading& reading = mismatch.readings[i];
      if (!reading.is_readable()) undecided[i] = Mark::kDamaged;
      if (right && reading.digest != *right) decided[i] = std::max(decided[i], mark_of_loser(difference, reading));
    }
  }
  // A repair takes a whole inode from one replica.
  if (!is_content_tied && std::ranges::min(decided) == Mark::kNone && std::ranges::max(decided) != Mark::kNone)
    return decided;
  for (size_t i = 0; i < voters.size(); ++i) {
    if (!is_same_replica(voters[i], source) || undecided[i] != Mark::kTied) continue;
    std::ranges::fill(decided, mark_of_loser(difference, {Reading::kEmpty}));
    decided[i] = Mark::kNone;
    return decided;
  }
  return undecided;
}

}  // namespace voldfs::replica
