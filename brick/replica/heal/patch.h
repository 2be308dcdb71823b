#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "brick/base/result.h"
#include "brick/replica/heal/tree_reading.h"
#include "brick/replica/log/varint.h"

// The content of the messages of a heal, in which the primary makes another replica, the target, equal to itself. The
// primary sends a sequence of PatchSteps, the target decodes them into a PatchBatch, and it replies with a HealReport.
// Inodes are identified by keys, which are the same on all replicas. docs/reference/replica-heal.md has the encoding.
namespace voldfs::replica {

// One fact about one of the primary's inodes, or one question about the target's copy. A step states what the primary
// has and not what to do, so the primary does not have to know the target's state. `kind` determines which other fields
// are used.
struct PatchStep {
  // These values are sent over the network.
  enum class Kind : uint8_t {
    kInode = 1,         // The following steps are about `inode.key`. `data` is its encoded state and ctime.
    kGone = 2,          // The primary does not have `inode.key`.
    kEntry = 3,         // The entry `name` leads to `inode`. If `inode.type` is 0, there is no such entry.
    kListingBegin = 4,  // All entries in the `part` of the directory follow.
    kListingEnd = 5,    // The listing of `part` is complete, so the target removes all other names in it.
    kData = 6,          // The bytes [begin, end) are `data`.
    kHole = 7,          // The bytes [begin, end) are a hole.
    kPreallocated = 8,  // The bytes [begin, end) are preallocated.
    kCompare = 9,       // Asks for the hashes of the blocks in [begin, end).
    // These kinds require the link feature kLinkRepair, a capability that both replicas must support.
    kLoggedChange = 10,    // An update has changed `region` (see LoggedChanges).
    kLost = 11,            // Like kGone, but no update has completely removed the inode. A crash may be the cause.
    kSkipped = 12,         // The primary's copy of `inode.key` is damaged, so the target keeps its own.
    kSkippedChanged = 13,  // Like kSkipped, but the target's copy may be outdated.
    kDamagedEntry = 14,    // Like kEntry, but the inode is damaged. If its key is unreadable, a new one is sent.
    // This kind requires kLinkOutOfBand.
    kOutOfBand = 15,  // Another program may have modified the primary's copy of `inode.key`, which follows.
  };

  Kind kind = Kind::kInode;
  uint64_t begin = 0, end = 0;
  std::span<const std::byte> data{};
  std::string name{};
  InodeIdentity inode{};
  ListingPart part{};
  Region region{};

  bool is_about_bytes() const { return kind >= Kind::kData && kind <= Kind::kCompare; }
  void encode(VarintWriter& writer) const;
};

// The primary's description of one inode: its attributes, and the steps about its entries or data.
struct Patch {
  InodeKey key;
  InodeState state;
  std::optional<Timestamp> ctime{};  // The ctime is sent only with the link feature kLinkCtimes.
  std::vector<PatchStep> steps{};
};

// One decoded kPatches message, with its steps sorted by kind.
struct PatchBatch {
  std::vector<Region> logged_changes;
  std::vector<InodeKey> gone, lost, out_of_band;   // The keys of the steps kGone, kLost and kOutOfBand.
  std::vector<std::pair<InodeKey, bool>> skipped;  // The flag is true for kSkippedChanged.
  std::vector<Patch> patches;

  // The steps point into `payload`, which must outlive the result. Fails with EBADMSG if the payload is malformed, or
  // if a step does not fit its inode.
  static Result<PatchBatch> decode(std::span<const std::byte> payload);
};

// Returns the hash of a block for kCompare. It is never 0, which stands for a block that the target does not have.
uint64_t hash_heal_block(std::span<const std::byte> block);

// Tells the target which part of its change log to send: nothing (in a full heal), the part since a position that both
// replicas have been at, or the part since the bookmark (the stored progress) of an interrupted full heal.
enum class HealStart : uint8_t { kNothing = 0, kSincePosition = 1, kSinceBookmark = 2 };

// The target's reply to any request after kHistory.
struct HealReport {
  std::vector<Region> regions{};  // The regions that the primary should describe.
  bool has_more = false;          // Repeating the request would return more regions.
  // The inodes that have no name on the target: those in its staging folder, and those that the primary has described
  // but the target does not have. In the reply to kFindLost, it lists the inodes that the target has.
  std::vector<InodeKey> nameless{};
  // The block hashes for each kCompare step, in order. A list is empty if the target does not have the file.
  std::vector<std::vector<uint64_t>> hashes{};
  uint64_t bytes_read = 0;  // The file data that the target has read for this request.

  VarintWriter encode() const;
  static Result<HealReport> decode(std::span<const std::byte> payload);  // Fails with EBADMSG.
};

}  // namespace voldfs::replica
