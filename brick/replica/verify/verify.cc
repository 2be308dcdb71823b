#include "brick/replica/verify/verify.h"

#include <fcntl.h>
#include <spdlog/spdlog.h>
#include <sys/stat.h>

#include <algorithm>
#include <cstdlib>
#include <ctime>
#include <map>

#include "brick/base/disk/disk_health.h"
#include "brick/base/disk/sparse_file.h"
#include "brick/replica/heal/limits.h"
#include "brick/replica/heal/timed_freeze.h"
#include "brick/replica/heal/tree_reading.h"
#include "brick/replica/log/limits.h"
#include "brick/replica/tree/digest_table.h"
#include "brick/replica/verify/limits.h"
#include "brick/replica/verify/low_io_priority.h"
#include "brick/replica/verify/name_comparison.h"

namespace voldfs::replica {
namespace {

bool are_all_equal(std::span<const Reading> readings) {
  return std::ranges::all_of(readings, [&](const Reading& each) {
    return each.digest == readings.front().digest && each.digest != Reading::kUnreadable;
  });
}

bool is_modified_on_any_replica(std::span<const Reading> readings) {
  return std::ranges::any_of(readings, [](const Reading& each) { return each.unverified != UnverifiedLevel::kNone; });
}

// Returns a pattern that shows which copies are absent, unreadable, or equal to each other.
std::vector<uint64_t> pattern_of(const Mismatch& mismatch) {
  const std::vector<Reading>& all = mismatch.readings;
  std::vector<uint64_t> pattern(all.size());
  std::ranges::transform(all, pattern.begin(), [&](const Reading& each) {
    const auto first_equal = static_cast<uint64_t>(std::ranges::find(all, each.digest, &Reading::digest) - all.begin());
    return each.is_readable() ? Reading::kEmpty + first_equal : each.digest;
  });
  return pattern;
}

// Returns whether the replicas may differ only because they are at different positions in the stream.
bool may_be_in_flight(const Mismatch& mismatch) {
  std::vector<Reading> rest = mismatch.readings;
  std::erase_if(rest, [](const Reading& each) { return each.digest == Reading::kUnreadable; });
  return !are_all_equal(rest);
}

// An inode that an update has removed may live on under a link from outside of one brick. Whether it should have a name
// shows in the entries of its directory.
bool is_removed_somewhere(const Mismatch& mismatch) {
  const auto is_absent_with = [&](uint64_t weight) {
    return std::ranges::any_of(mismatch.readings, [&](const Reading& each) {
      return each.digest == Reading::kAbsent && each.weight == weight;
    });
  };
  const auto is_withheld = [](const Reading& each) { return each.digest == Reading::kUnreadable; };
  return is_absent_with(0) && !is_absent_with(1) && std::ranges::none_of(mismatch.readings, is_withheld);
}

// Compares the primary's inodes with their copies, in the order of their keys. An inode that only another replica has
// shows in the entries of its directory.
class TreeVerifier {
 public:
  TreeVerifier(Tree& tree, ComparisonGroup& group, HealHost& host, VerifyProgress& progress, const VerifyScope& scope)
      : tree_(tree), group_(group), host_(host), progress_(progress), scope_(scope) {}

  Result<Comparison> run() {
    // Wait for the changes under way, because a write updates the ctime before it changes the data.
    if (scope_.has_all_copies) host_.settled_position();
    const auto end = sweep().and_then([&](const InodeKey& swept) { return finish_out_of_band(swept); });
    if (!end) return fail(end.error());
    Comparison comparison{{}, *end, skipped_};
    for (auto& [key, mismatches] : found_)
      comparison.differences.push_back({key, std::move(mismatches), std::vector<Evidence>(group_.voters().size())});
    if (!scope_.collects_evidence) return comparison;
    return group_.collect_evidence(comparison.differences).map([&] { return std::move(comparison); });
  }

 private:
  using Pace = VerifyScope::Pace;

  Result<InodeKey> sweep() {
    const InodeKey limit = std::min(scope_.limit, tree_.next_key());
    for (InodeKey next = scope_.from;;) {
      const auto keys = scope_.keys.empty() ? tree_.keys_from(next, kSweepKeys)
                                            : std::vector(scope_.keys.lower_bound(next), scope_.keys.end());
      if (!keys) return fail(keys.error());
      if (keys->empty()) return kEndOfKeys;
      for (const InodeKey& key : *keys) {
        if (key >= limit) return kEndOfKeys;
        if (found_.size() >= kDifferencesMax || out_of_band_.size() >= kDifferencesMax || pace_ != Pace::kGoOn)
          return key;
        if (const auto added = add_inode(key, scope_.depth); !added) return fail(added.error());
        if (pace_ == Pace::kEndNow) return abandon(key);
      }
      next = key_after(keys->back());
    }
  }

  // Marks the inodes before `end` that were modified out of band as verified, if their copies are equal. Returns the
  // key that it has reached.
  Result<InodeKey> finish_out_of_band(InodeKey end) {
    if (const auto done = check_batch({}); !done) return fail(done.error());
    const auto mapped = out_of_band_.empty() ? std::set<InodeKey>() : tree_.mapped_files();
    if (!mapped) return fail(mapped.error());
    std::vector<InodeKey> equal;
    for (const InodeKey& key : std::set(out_of_band_)) {
      if (key >= end || found_.contains(key) || mapped->contains(key)) continue;
      if (scope_.depth != Depth::kAll) {
        const auto added = pace_ == Pace::kEndNow ? Result<void>() : add_inode(key, Depth::kAll);
        if (!added) return fail(added.error());
        if (pace_ == Pace::kEndNow) end = abandon(key);
      }
      if (key < end) equal.push_back(key);
    }
    if (const auto done = check_batch({}); !done) return fail(done.error());
    std::erase_if(equal, [&](const InodeKey& key) { return found_.contains(key) || unproven_.contains(key); });
    if (!equal.empty())
      spdlog::info("touched_copies_match inodes={} first={}:{}", equal.size(), equal[0].term, equal[0].serial);
    return group_.mark_verified(equal).map([&] { return end; });
  }

  // Drops the results for a partly compared inode, because they prove nothing. Returns `key`.
  InodeKey abandon(const InodeKey& key) {
    batch_.clear();
    matching_.erase(key);
    found_.erase(key);
    return key;
  }

  Result<void> add_inode(const InodeKey& key, Depth depth) {
    const auto inode = tree_.open_inode(key, O_RDONLY | O_NOATIME);
    if (!inode) return add({Item::Kind::kAttributes, key}, 0);
    const uint64_t first = key == scope_.from && depth == scope_.depth ? scope_.from_offset : 0;
    if (first == 0) ++progress_.inodes;
    group_.rest();
    struct stat status {};
    if (::fstat(inode->get(), &status) != 0) return fail_errno();
    const bool is_whole = depth == Depth::kAll || (depth == Depth::kUndigested && needs_digest(key, status));
    if (first != 0) unproven_.insert(key);
    else if (is_whole && scope_.has_all_copies) matching_[key] = {key};
    if (auto added = add({Item::Kind::kAttributes, key}, 0); !added) return added;

    const auto size = static_cast<uint64_t>(status.st_size);
    if (S_ISREG(status.st_mode) && is_whole)
      return add_data(key, inode->get(), std::max(first, scope_.begin), std::min(size, scope_.end));
    // An entry costs about as much as this many times its size in data.
    constexpr uint64_t kEntryWeight = 16;
    const uint64_t parts = S_ISDIR(status.st_mode) ? 1 + size * kEntryWeight / kProbeBatchBytes : 0;
    for (uint64_t part = 0; part < parts; ++part) {
      if (auto added = add({Item::Kind::kEntry, key, part, parts}, size * kEntryWeight); !added) return added;
    }
    return {};
  }

  bool needs_digest(const InodeKey& key, const struct stat& status) const {
    // A ctime far in the future comes from a clock that was ahead, so that file is quiet too.
    return scope_.has_all_copies && std::abs(std::time(nullptr) - status.st_ctime) >= scope_.quiet_seconds &&
           !tree_.digests().get(key).holds_at({status.st_ctim.tv_sec, status.st_ctim.tv_nsec});
  }

  Result<void> add_data(const InodeKey& key, int file, uint64_t begin, uint64_t size) {
    while (begin < size && pace_ != Pace::kEndNow) {
      // A hole of any length joins the probe of the data after it. An error here occurs again when the digest is
      // computed.
      const uint64_t data = std::min(size, next_data(file, begin).value_or(begin));
      const uint64_t end = std::min(size, data / kHealChunkBytes * kHealChunkBytes + kProbeBytes);
      if (auto added = add({Item::Kind::kData, key, begin, end}, end - data); !added) return added;
      progress_.bytes += end - data;
      begin = end;
    }
    return {};
  }

  Result<void> add(const Probe& probe, uint64_t bytes) {
    batch_.push_back(probe);
    batch_bytes_ += bytes;
    if (batch_.size() < kProbesMax && batch_bytes_ < kProbeBatchBytes) return {};
    return check_batch(probe.inode).map([&] {
      if (scope_.pace) pace_ = std::max(pace_, scope_.pace(cursor_after(probe)));
    });
  }

  // Returns the position from which the comparison could be resumed. It must not pass a differing inode, or one that a
  // sweep has found modified out of band, because those are handled only at the end.
  WalkCursor cursor_after(const Probe& last) const {
    WalkCursor cursor{last.inode, last.kind == Item::Kind::kData ? last.end : 0};
    if (!found_.empty()) cursor = std::min(cursor, WalkCursor{found_.begin()->first});
    if (out_of_band_.empty() || scope_.depth == Depth::kAll) return cursor;
    return std::min(cursor, WalkCursor{*out_of_band_.begin()});
  }

  // Compares the batch. The digests of the inode `unfinished` are not stored yet, because it may get further probes.
  Result<void> check_batch(const InodeKey& unfinished) {
    batch_bytes_ = 0;
    if (auto done = compare(std::exchange(batch_, {})).and_then([&](const auto& first) { return recheck(first); });
        !done)
      return done;
    std::vector<ComparisonGroup::Digests> matched;
    for (; !matching_.empty() && matching_.begin()->first != unfinished; matching_.erase(matching_.begin()))
      matched.push_back(matching_.begin()->second);
    return group_.confirm(matched);
  }

  // The replicas are at different positions, so a mismatch may be a change in flight. A bad sector is not read again,
  // which may take many seconds.
  Result<void> recheck(const std::vector<Mismatch>& first) {
    std::vector<Probe> probes, listings;
    std::set<uint64_t> own_digests;
    for (const Mismatch& mismatch : first) {
      own_digests.insert(mismatch.readings.front().digest);
      const bool has_names = mismatch.probe.kind == Item::Kind::kEntry && group_.supports_passes() &&
                             std::ranges::count(mismatch.readings, Reading::kAbsent, &Reading::digest) == 0;
      if (!may_be_in_flight(mismatch) || find_alike(mismatch) != nullptr) keep(mismatch);
      else (has_names ? listings : probes).push_back(mismatch.probe);
    }
    auto done = recheck_frozen(std::move(probes), own_digests);
    for (const Probe& probe : listings)
      if (done) done = recheck_names(probe);
    return done;
  }

  // Falls back to recheck_frozen() if the directory has just been removed, or if the change log cannot tell which names
  // have changed.
  Result<void> recheck_names(const Probe& probe) {
    auto readings = read_quiet_names(group_, host_, probe);
    if (!readings && readings.error().code != ERANGE && readings.error().code != EBADMSG) return fail(readings.error());
    const auto is_unclear = [](const Reading& each) { return each.digest == Reading::kAbsent || each.error != 0; };
    if (!readings || std::ranges::any_of(*readings, is_unclear)) return recheck_frozen({probe}, {});
    if (!are_all_equal(*readings)) keep({probe, std::move(*readings)});
    return {};
  }

  // A mismatch counts if it persists while updates are frozen. A second reading beforehand avoids most freezes.
  // `own_digests` contains the primary's digests from the first reading.
  Result<void> recheck_frozen(std::vector<Probe> probes, const std::set<uint64_t>& own_digests) {
    const auto second = compare(std::exchange(probes, {}));
    if (!second) return fail(second.error());
    for (const Mismatch& mismatch : *second) {
      if (!scope_.skips_busy || is_modified_on_any_replica(mismatch.readings) ||
          own_digests.contains(mismatch.readings.front().digest))
        probes.push_back(mismatch.probe);
    }
    if (probes.empty()) return {};
    for (int tries = 0; tries < kRecheckTriesMax; ++tries) {
      if (!host_.catch_up()) return fail(ECANCELED);
      const TimedFreeze freeze(host_, kRecheckFreezeMs);
      if (!freeze.position() || !host_.await_applied()) return fail(ECANCELED);
      ComparisonGroup::Pacing pacing = group_.set_pacing({});
      const auto last = compare(probes);
      group_.set_pacing(std::move(pacing));
      if (!last) return fail(last.error());
      if (!freeze.holds() && !last->empty()) continue;
      for (const Mismatch& mismatch : *last) keep(mismatch);
      return {};
    }
    return fail(ETIMEDOUT);
  }

  // Mismatches of one file that have the same pattern are merged, so that a large file needs few freezes and little
  // memory.
  void keep(const Mismatch& mismatch) {
    if (Mismatch* const alike = find_alike(mismatch)) alike->probe.end = std::max(alike->probe.end, mismatch.probe.end);
    else found_[mismatch.probe.inode].push_back(mismatch);
  }

  Mismatch* find_alike(const Mismatch& mismatch) {
    const auto known = found_.find(mismatch.probe.inode);
    if (known == found_.end() || mismatch.probe.kind != Item::Kind::kData) return nullptr;
    for (Mismatch& each : known->second)
      if (each.probe.kind == Item::Kind::kData && pattern_of(each) == pattern_of(mismatch)) return &each;
    return nullptr;
  }

  Result<std::vector<Mismatch>> compare(const std::vector<Probe>& probes) {
    std::vector<Mismatch> mismatches;
    if (probes.empty()) return mismatches;
    auto readings = group_.read(probes);
    if (!readings) return fail(readings.error());
    for (size_t i = 0; i < probes.size(); ++i) {
      if (const int error = std::ranges::max((*readings)[i], {}, &Reading::error).error; error != 0) {
        if (!scope_.keys.empty()) return fail(error);
        if (!skipped_) skipped_ = {probes[i].inode, Error(error)};
        matching_.erase(probes[i].inode);
        if (out_of_band_.contains(probes[i].inode)) unproven_.insert(probes[i].inode);
        continue;
      }
      if (scope_.has_all_copies && is_modified_on_any_replica((*readings)[i])) out_of_band_.insert(probes[i].inode);
      if (!are_all_equal((*readings)[i])) {
        matching_.erase(probes[i].inode);
        mismatches.push_back({probes[i], std::move((*readings)[i])});
      } else if (const auto noted = note_match(probes[i], (*readings)[i].front()); !noted) {
        return fail(noted.error());
      }
    }
    if (mismatches.empty()) return mismatches;
    // Memory-mapped files are ignored, because their mtimes and the sessions' leases in them differ between replicas.
    const auto mapped = tree_.mapped_files();
    if (!mapped) return fail(mapped.error());
    std::erase_if(mismatches, [&](const Mismatch& each) {
      return mapped->contains(each.probe.inode) || is_removed_somewhere(each);
    });
    return mismatches;
  }

  Result<void> note_match(const Probe& probe, const Reading& reading) {
    if (reading.digest == Reading::kAbsent) {
      matching_.erase(probe.inode);
      // No replica has the inode, so its index record is left over from a crash.
      const auto is_left = scope_.has_all_copies ? tree_.is_lost(probe.inode) : false;
      return is_left.and_then([&](bool left) { return left ? tree_.forget(probe.inode) : Result<void>(); });
    }
    const auto digests = matching_.find(probe.inode);
    if (digests == matching_.end()) return {};
    if (probe.kind == Item::Kind::kAttributes) digests->second.attributes = reading.digest;
    else digests->second.content += reading.summand();
    return {};
  }

  Tree& tree_;
  ComparisonGroup& group_;
  HealHost& host_;
  VerifyProgress& progress_;
  const VerifyScope& scope_;
  std::vector<Probe> batch_;
  uint64_t batch_bytes_ = 0;
  // The inodes of the batch that are being read completely, and have matched so far.
  std::map<InodeKey, ComparisonGroup::Digests> matching_;
  std::map<InodeKey, std::vector<Mismatch>> found_;
  std::set<InodeKey> out_of_band_;  // These inodes were modified out of band on some replica.
  std::set<InodeKey> unproven_;     // These inodes were read only in part.
  std::optional<std::pair<InodeKey, Error>> skipped_;
  Pace pace_ = Pace::kGoOn;
};

}  // namespace

Result<Comparison> verify(Tree& tree, ComparisonGroup& group, HealHost& host, VerifyProgress& progress,
                          const VerifyScope& scope) {
  const LowIoPriority priority;
  return TreeVerifier(tree, group, host, progress, scope).run();
}

}  // namespace voldfs::replica
