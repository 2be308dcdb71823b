#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <span>
#include <vector>

#include "brick/replica/heal/quarantine.h"
#include "brick/replica/heal/tree_reading.h"
#include "brick/replica/log/varint.h"
#include "brick/replica/tree/unverified_level.h"

namespace voldfs::replica {

// A part of an inode that verification compares by one digest.
struct Probe {
  Item::Kind kind = Item::Kind::kAttributes;
  InodeKey inode;
  uint64_t begin = 0, end = 0;  // for kEntry: the number of a ListingPart, and their count

  // Reads what a request for the item would. For an entry without a name, that is the listing alone.
  static Probe of(const Item& item);
};

VarintWriter encode_probes(std::span<const Probe> probes);
Result<std::vector<Probe>> decode_probes(std::span<const std::byte> payload);

// What one replica finds for a probe.
struct Reading {
  // kEmpty: no entries, or only holes and zeros. A withheld copy counts as unreadable.
  static constexpr uint64_t kAbsent = 0, kUnreadable = 1, kEmpty = 2;

  uint64_t digest = kAbsent;
  // Of entries: 2 for each with a key, or 1 if that is withheld. Of an absent inode: 1 if it is lost or marked.
  uint64_t weight = 0;
  // With kLinkOutOfBand; otherwise 0. `core` is the digest without what a new file changes: the mtime, and the entries
  // that have no key.
  uint64_t core = 0;
  UnverifiedLevel unverified = UnverifiedLevel::kNone;
  uint64_t former_digest = 0;        // as releases without kLinkOutOfBand compute it, with the host's own attributes
  int error = 0;                     // with kUnreadable: an errno that says nothing about the copy
  std::optional<Timestamp> mtime{};  // of a directory's attributes, with kLinkMtimes

  bool is_readable() const { return digest >= kEmpty; }
  // These add up to the digest of a whole directory, or of a whole file whose probes begin at whole chunks.
  uint64_t summand() const { return digest == kEmpty ? 0 : digest; }
};

// One entry of a directory.
struct EntryDigest {
  uint64_t name = 0;  // its hash
  uint64_t digest = 0, weight = 0;

  void add_to(Reading& sum) const { sum.digest += digest, sum.core += weight != 0 ? digest : 0, sum.weight += weight; }
};

// Each may be empty.
struct ProbeHooks {
  std::function<void()> rest{};  // between two reads of the disk
  std::function<void(const EntryDigest&)> on_entry{};
  std::function<void(int dir, const InodeKey&)> before_directory{};  // before its attributes are read
};

// Reads data past the page cache. Fails only if the whole disk has failed, or memory or descriptors are short.
Result<std::vector<Reading>> read_probes(Tree& tree, const Quarantine& quarantine, std::span<const Probe> probes,
                                         const ProbeHooks& hooks = {});

}  // namespace voldfs::replica
