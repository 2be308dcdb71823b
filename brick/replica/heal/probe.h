#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

#include "brick/replica/heal/tree_reading.h"
#include "brick/replica/log/varint.h"

namespace voldfs::replica {

// A part of an inode that verification compares by one digest.
struct Probe {
  Item::Kind kind = Item::Kind::kAttributes;
  InodeKey inode;
  uint64_t begin = 0, end = 0;  // for kEntry: the number of a ListingPart, and their count
};

VarintWriter encode_probes(std::span<const Probe> probes);
Result<std::vector<Probe>> decode_probes(std::span<const std::byte> payload);

// The digests of what is absent, and of what the disk fails to read. Holes and zeros have equal digests.
inline constexpr uint64_t kDigestOfAbsent = 0, kDigestOfUnreadable = 1;
// Fails only for a reason that says nothing about the copy, such as a lack of memory.
Result<std::vector<uint64_t>> digest_probes(Tree& tree, std::span<const Probe> probes);

// Whether the error means that the disk or the file system is damaged.
bool is_media_error(Error error);

}  // namespace voldfs::replica
