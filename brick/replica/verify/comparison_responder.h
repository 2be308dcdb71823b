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

// References to the parts of a replica that a comparison of copies uses: its files, its record of damaged inodes, the
// progress of its sweeps, and its log of recent changes.
struct ComparedCopy {
  Tree& tree;
  Quarantine& quarantine;
  SweepSchedule& sweeps;
  ChangeLog& changes;
};

// Performs one replica's part of a comparison of copies. The primary sends requests through a ComparisonGroup, and the
// responder carries them out on the local disk. It computes digests, reports evidence and the progress of sweeps, and
// stores digests and damage marks. The methods of ComparisonGroup describe the requests.
//
// On a secondary, serve_comparison() creates a responder for each link. The group also has one for the primary's own
// copy, so that the same code examines every copy. The class is not thread-safe.
class ComparisonResponder {
 public:
  // `link_features` contains the kLink flags of the connection, which determine the format of the replies.
  ComparisonResponder(const ComparedCopy& copy, uint64_t link_features) : copy_(copy), link_features_(link_features) {}

  // Carries out one request, and returns the encoded reply. Fails with EPROTO if the request is malformed or unknown.
  // During a throttled request, it calls `rest` between disk reads, so that the caller can pause. `rest` may be empty.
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
  // The time of the last survey. Any change after the survey gives its inode a ctime that is not before this time.
  Timestamp surveyed_;
};

// Checks the local copy of an inode against the digests that were stored when all copies last matched. Returns kUnknown
// if there are none, if the inode has changed since, or if it cannot be read. Unless `with_content` is set, it checks
// only the attributes, and reads no data or directory entries.
Result<DigestCheck> check_stored_digests(const ComparedCopy& copy, const InodeKey& key, bool with_content);

// Answers the primary's requests on a kVerify link, at low I/O priority, until the primary finishes or the link fails.
// A secondary calls it on the thread that serves the link.
Explained<void> serve_comparison(const ComparedCopy& copy, Link& link, Pacer& pacer);

}  // namespace voldfs::replica
