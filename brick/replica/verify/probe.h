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

// A part of an inode that the replicas compare by a single digest. It is the inode's attributes, a subset of a
// directory's entries, or a range of a file's data. The primary sends a list of probes to each replica, each replica
// calls read_probes(), and the primary compares the resulting readings. Large inodes are divided into several probes,
// so that each request takes a bounded time and a mismatch can be read again cheaply.
struct Probe {
  Item::Kind kind = Item::Kind::kAttributes;
  InodeKey inode;
  // For kData, these are the byte range [begin, end). For kEntry, the names are divided by their hashes into `end`
  // parts, and `begin` is the number of the part (see ListingPart).
  uint64_t begin = 0, end = 0;

  // Returns a probe that reads what a client's request for `item` would read. For an entry with an empty name, it only
  // lists the directory.
  static Probe of(const Item& item);
};

VarintWriter encode_probes(std::span<const Probe> probes);

// Fails with EBADMSG if the payload is malformed or contains more than kProbesMax probes.
Result<std::vector<Probe>> decode_probes(std::span<const std::byte> payload);

// The result of one probe on one replica.
struct Reading {
  // These are the special values of `digest`. kAbsent means that the replica does not have the inode. kUnreadable means
  // that reading failed, or that the copy is withheld (marked as too damaged to be served). kEmpty means that the part
  // contains no entries, or only holes and zeros.
  static constexpr uint64_t kAbsent = 0, kUnreadable = 1, kEmpty = 2;

  uint64_t digest = kAbsent;
  // For entries, this is a count that ranks differing directories. An entry adds 2, or 1 if its inode is withheld, or 0
  // if its inode has no key (the id that all replicas share). With kAbsent, it is 1 if the inode is still in the inode
  // index or has a damage mark, and 0 if the inode was removed normally.
  uint64_t weight = 0;
  // For a directory, this is the digest without what changes when another program creates a file in it: the mtime, and
  // the entries that have no key. It is 0 if the replica lacks kLinkOutOfBand.
  uint64_t core = 0;
  // How much of the inode is unverified because another program has modified it directly in the brick.
  UnverifiedLevel unverified = UnverifiedLevel::kNone;
  // The digest as releases without kLinkOutOfBand compute it, which includes the server's own extended attributes.
  uint64_t former_digest = 0;
  // With kUnreadable, this is the errno if the failure is no sign of damage. Otherwise it is 0.
  int error = 0;
  // The mtime, if the probe is for the attributes of a directory and the replica supports kLinkMtimes.
  std::optional<Timestamp> mtime{};

  bool is_readable() const { return digest >= kEmpty; }
  // Returns this part's contribution to the digest of the whole content. The contributions add up to the digest of a
  // directory, or to that of a file if its probes start at multiples of kHealChunkBytes.
  uint64_t summand() const { return digest == kEmpty ? 0 : digest; }
};

// The digest of one directory entry. A Reading is the sum of these, because each disk lists the entries in its own
// order.
struct EntryDigest {
  uint64_t name = 0;  // The hash of the name.
  uint64_t digest = 0, weight = 0;

  void add_to(Reading& sum) const { sum.digest += digest, sum.core += weight != 0 ? digest : 0, sum.weight += weight; }
};

// Optional callbacks for read_probes(). Each may be empty.
struct ProbeHooks {
  // Called between two disk reads, so that the caller can pause.
  std::function<void()> rest{};
  // Called for each directory entry that a probe covers.
  std::function<void(const EntryDigest&)> on_entry{};
  // Called when a probe for the attributes of a directory starts.
  std::function<void(int dir, const InodeKey&)> before_directory{};
};

// Computes a reading for each probe from the local copy. File data is read with O_DIRECT where possible, because the
// page cache could hide damage on the disk. An error that concerns one inode is reported in its reading. The call
// itself fails only if the whole disk or the inode index cannot be read, or if memory or file descriptors run out.
Result<std::vector<Reading>> read_probes(Tree& tree, const Quarantine& quarantine, std::span<const Probe> probes,
                                         const ProbeHooks& hooks = {});

}  // namespace voldfs::replica
