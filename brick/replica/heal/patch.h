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

// What the two ends of a heal tell each other about their trees.
namespace voldfs::replica {

// A fact about one of the primary's inodes.
struct PatchStep {
  enum class Kind : uint8_t {
    kInode = 1,         // the following steps are about `inode.key`, whose encoded state and ctime are `data`
    kGone = 2,          // the primary lacks `inode.key`
    kEntry = 3,         // `name` leads to `inode`
    kListingBegin = 4,  // all entries of `part` follow
    kListingEnd = 5,
    kData = 6,  // these four are about the bytes from `begin` to `end`
    kHole = 7,
    kPreallocated = 8,
    kCompare = 9,  // asks for the hashes of their blocks
    // With kLinkRepair.
    kLoggedChange = 10,    // an update has changed `region`
    kLost = 11,            // as kGone, but no update has removed it; a crash may have
    kSkipped = 12,         // the primary's copy of `inode.key` is damaged
    kSkippedChanged = 13,  // the same, and the target's may be outdated
    kDamagedEntry = 14,    // as kEntry, but the inode is damaged, and its key may be made up
    // With kLinkOutOfBand.
    kOutOfBand = 15,  // another program may have changed what follows of `inode.key`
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

struct Patch {
  InodeKey key;
  InodeState state;
  std::optional<Timestamp> ctime{};  // with kLinkCtimes
  std::vector<PatchStep> steps{};
};

struct PatchBatch {
  std::vector<Region> logged_changes;
  std::vector<InodeKey> gone, lost, out_of_band;
  std::vector<std::pair<InodeKey, bool>> skipped;  // with whether it has changed
  std::vector<Patch> patches;

  // The steps borrow their data from `payload`. EBADMSG.
  static Result<PatchBatch> decode(std::span<const std::byte> payload);
};

// For kCompare. Never 0, which stands for a block that the target does not have.
uint64_t hash_heal_block(std::span<const std::byte> block);

// Which part of its change log the target contributes.
enum class HealStart : uint8_t { kNothing = 0, kSincePosition = 1, kSinceBookmark = 2 };

// The target's reply to any request after kHistory.
struct HealReport {
  std::vector<Region> regions{};                // to be compared
  bool has_more = false;                        // the same request would give further regions
  std::vector<InodeKey> nameless{};             // inodes that are staged, or that patches have named in vain
  std::vector<std::vector<uint64_t>> hashes{};  // for each kCompare; empty if the target lacks the file
  uint64_t bytes_read = 0;

  VarintWriter encode() const;
  static Result<HealReport> decode(std::span<const std::byte> payload);
};

}  // namespace voldfs::replica
