#pragma once

#include <functional>

#include "brick/base/disk/pacer.h"
#include "brick/replica/heal/heal_channel.h"
#include "brick/replica/heal/quarantine.h"
#include "brick/replica/net/link.h"
#include "brick/replica/verify/copy_ranking.h"
#include "brick/replica/verify/sweep_schedule.h"

namespace voldfs::replica {

class ChangeLog;

// The parts of a replica that a comparison reaches.
struct ComparedCopy {
  Tree& tree;
  Quarantine& quarantine;
  SweepSchedule& sweeps;
  ChangeLog& changes;
};

// Answers the requests of a ComparisonGroup for one replica, also for the primary itself. One thread.
class ComparisonResponder {
 public:
  ComparisonResponder(const ComparedCopy& copy, uint64_t link_features) : copy_(copy), link_features_(link_features) {}

  // `rest` is called between the reads of a paced request, and may be empty. EPROTO: the request is malformed.
  Result<VarintWriter> answer(HealMessage type, std::span<const std::byte> payload, const std::function<void()>& rest);

 private:
  Result<VarintWriter> probe(std::span<const std::byte> payload, ProbeHooks hooks);
  Result<VarintWriter> list_names(std::span<const std::byte> payload, const std::function<void()>& rest);
  Result<VarintWriter> merge_passes(VarintReader& request);
  VarintWriter survey();
  Result<VarintWriter> collect_evidence(VarintReader& request);
  Result<void> confirm(VarintReader& request);
  Result<void> mark_verified(VarintReader& request);
  Result<void> mark(VarintReader& request);

  const ComparedCopy copy_;
  const uint64_t link_features_;
  Timestamp surveyed_;  // every later change gives its inode a later ctime
};

// Compares the inode with its stored digests. Without `with_content` that reads no data and no entries.
Result<DigestCheck> check_stored_digests(const ComparedCopy& copy, const InodeKey& key, bool with_content);

// At a secondary: serves a kVerify link until the primary finishes.
Explained<void> serve_comparison(const ComparedCopy& copy, Link& link, Pacer& pacer);

}  // namespace voldfs::replica
