#include "brick/replica/verify/copy_ranking.h"

#include <algorithm>
#include <array>
#include <optional>

#include "brick/base/config/replica_entry.h"
#include "brick/replica/tree/digest_table.h"

namespace voldfs::replica {
namespace {

using Rank = std::array<int64_t, static_cast<size_t>(Criterion::kCount) + 1>;  // It is indexed by Criterion.

Rank rank_of(uint64_t digest, const Mismatch& mismatch, const Difference& difference, std::span<const Id> voters,
             const Id& source) {
  // A healed copy repeats any damage of its origin, so it counts as a vote only if it differs from that origin.
  const auto is_own_vote = [&](const Evidence& evidence) {
    for (size_t i = 0; i < voters.size(); ++i)
      if (DigestTable::origin_of(voters[i]) == evidence.origin) return mismatch.readings[i].digest != digest;
    return evidence.origin == 0;
  };
  bool is_unmarked = false, has_digest_mismatch = false, is_confirmed = false, is_chosen = false;
  int64_t copies = 0, unmodified = 0, votes = 0, entries = 0;
  for (size_t i = 0; i < voters.size(); ++i) {
    const Reading& reading = mismatch.readings[i];
    if (reading.digest != digest) continue;
    const Evidence& evidence = difference.evidence[i];
    const bool has_keyless_entry =
        mismatch.probe.kind == Item::Kind::kEntry && reading.core != 0 && reading.core != digest;
    ++copies;
    unmodified += reading.unverified == UnverifiedLevel::kNone && !has_keyless_entry ? 1 : 0;
    votes += is_own_vote(evidence) ? 1 : 0;
    entries = static_cast<int64_t>(reading.weight) * (difference.path() == "/lost+found" ? -1 : 1);
    is_unmarked |= evidence.mark < Mark::kDamaged;
    has_digest_mismatch |= evidence.digest_check == DigestCheck::kMismatch;
    is_confirmed |= evidence.digest_check == DigestCheck::kMatch;
    is_chosen |= is_same_replica(voters[i], source);
  }
  return {is_unmarked && (is_confirmed || !has_digest_mismatch),
          unmodified != 0,
          std::max<int64_t>(votes, 1),
          is_confirmed,
          unmodified == copies,
          entries,
          is_chosen};
}

// Returns the digest of the best group. Returns no value if two groups are equally good, or if no copy can be read.
std::optional<uint64_t> prevailing(const Mismatch& mismatch, const Difference& difference, std::span<const Id> voters,
                                   const Id& source, Criterion ignored) {
  std::optional<Rank> best;
  std::optional<uint64_t> digest;
  for (const Reading& reading : mismatch.readings) {
    if (!reading.is_readable() || reading.digest == digest) continue;
    Rank rank = rank_of(reading.digest, mismatch, difference, voters, source);
    rank.at(static_cast<size_t>(ignored)) = 0;
    if (rank == best) digest.reset();
    if (rank > best) best = rank, digest = reading.digest;
  }
  return digest;
}

// Two kinds of wrong copies need not be withheld. The kernel already fails the reads of an unreadable copy, and a
// directory with a wrong entry can still serve its other entries.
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

bool Difference::is_only_of_mtime() const {
  const std::vector<Reading>& readings = mismatches.front().readings;
  const auto has_same_rest = [&](const Reading& each) {
    return each.is_readable() && each.core == readings.front().core;
  };
  return mismatches.size() == 1 && readings.front().mtime && std::ranges::all_of(readings, has_same_rest);
}

std::vector<Mark> rank_copies(const Difference& difference, std::span<const Id> voters, const Id& source,
                              Criterion ignored) {
  std::vector<Mark> decided(voters.size(), Mark::kNone), undecided(voters.size(), Mark::kTied);
  bool is_content_tied = false;
  for (const Mismatch& mismatch : difference.mismatches) {
    // The chosen source breaks only ties of content here. Tied attributes follow the copy whose content wins.
    const bool is_content = mismatch.probe.kind != Item::Kind::kAttributes;
    const auto right = prevailing(mismatch, difference, voters, is_content ? source : Id{}, ignored);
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
