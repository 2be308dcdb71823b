#include "brick/replica/verify/probe.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>
#include <xxhash.h>

#include <algorithm>
#include <cstring>
#include <memory>

#include "brick/base/disk/disk_health.h"
#include "brick/base/disk/sparse_file.h"
#include "brick/replica/heal/limits.h"
#include "brick/replica/heal/patch.h"
#include "brick/replica/tree/ctime_table.h"
#include "brick/replica/util/checksummed_file.h"
#include "brick/replica/verify/limits.h"

namespace voldfs::replica {
namespace {

uint64_t digest_attributes(const InodeKey& key, InodeState state) {
  state.stat.links = 0;  // Comparing the directory entries covers the links.
  state.stat.atime = {};
  // Files that are not replicated change the mtime of .voldfs.
  if (key == store::kDotKey) state.stat.mtime = {};
  std::vector<std::byte> bytes;
  encode_state(state, bytes);
  return XXH3_64bits(bytes.data(), bytes.size());
}

// The digest is a sum, because each disk lists the entries in its own order.
Result<Reading> digest_entries(Tree& tree, const Quarantine& quarantine, int dir, const Probe& probe,
                               const ProbeHooks& hooks) {
  Reading sum;
  VarintWriter writer;
  const auto listed = each_tree_name(dir, probe.inode, {probe.begin, probe.end}, [&](const char* name) {
    return identify_entry(tree, dir, name, MissingKey::kLeave).map([&](const InodeIdentity& inode) {
      writer.clear();
      PatchStep{.kind = PatchStep::Kind::kEntry, .name = name, .inode = inode}.encode(writer);
      EntryDigest entry{hash_entry_name(name), XXH3_64bits(writer.bytes().data(), writer.size())};
      if (!inode.key.is_none()) entry.weight = quarantine.mark_of(inode.key) == Mark::kWithheld ? 1 : 2;
      entry.add_to(sum);
      if (hooks.on_entry) hooks.on_entry(entry);
      if (hooks.rest) hooks.rest();
    });
  });
  return listed.map([&] { return sum; });
}

struct alignas(kHealPageBytes) ProbeBuffer {
  std::array<std::byte, kHealChunkBytes> bytes;
};

// The page cache may hide damage on the disk, so it is used only if the file system refuses O_DIRECT.
Result<size_t> read_from_disk(int file, std::span<std::byte> buffer, size_t size, uint64_t offset) {
  const size_t pages_size = (size + kHealPageBytes - 1) / kHealPageBytes * kHealPageBytes;
  const bool is_direct = ::fcntl(file, F_SETFL, O_NOATIME | O_DIRECT) == 0;
  const ssize_t count = is_direct ? ::pread(file, buffer.data(), pages_size, static_cast<off_t>(offset)) : -1;
  if (count >= static_cast<ssize_t>(size)) return size;
  if (count < 0 && errno != EINVAL) return fail_errno();
  const auto done = static_cast<size_t>(std::max<ssize_t>(count, 0));
  if (::fcntl(file, F_SETFL, O_NOATIME) != 0) return fail_errno();
  return pread_fully(file, buffer.subspan(done, size - done), offset + done).map([&](size_t rest) {
    return done + rest;
  });
}

Result<uint64_t> digest_data(int file, const Probe& probe, std::span<std::byte> buffer, const ProbeHooks& hooks) {
  uint64_t sum = 0;
  for (uint64_t offset = probe.begin; offset < probe.end; offset += buffer.size()) {
    const auto data = next_data(file, offset);
    if (!data) return data;
    if (*data >= probe.end) break;
    offset += (*data - offset) / buffer.size() * buffer.size();
    const auto size = read_from_disk(file, buffer, std::min<uint64_t>(buffer.size(), probe.end - offset), offset);
    if (!size) return fail(size.error());
    if (*size == 0) break;
    const bool is_zero = buffer[0] == std::byte{0} && std::memcmp(buffer.data(), buffer.data() + 1, *size - 1) == 0;
    if (!is_zero) sum += XXH3_64bits_withSeed(buffer.data(), *size, offset);
    if (hooks.rest) hooks.rest();
  }
  return sum;
}

Result<Reading> digest_inode(Tree& tree, const Quarantine& quarantine, const Probe& probe, LinkedInode& inode,
                             std::span<std::byte> buffer, const ProbeHooks& hooks) {
  const uint32_t mode = inode.state.stat.mode;
  if (probe.kind == Item::Kind::kEntry && S_ISDIR(mode))
    return digest_entries(tree, quarantine, inode.fd.get(), probe, hooks);
  if (probe.kind == Item::Kind::kData && S_ISREG(mode))
    return digest_data(inode.fd.get(), probe, buffer, hooks).map([](uint64_t digest) { return Reading{digest}; });
  Reading reading{.former_digest = digest_attributes(probe.inode, inode.state)};
  inode.state = probe.inode == store::kDotKey ? InodeState{} : without_host_xattrs(std::move(inode.state));
  reading.digest = digest_attributes(probe.inode, inode.state);
  if (!S_ISDIR(mode)) return reading;
  reading.mtime = std::exchange(inode.state.stat.mtime, {});
  reading.core = digest_attributes(probe.inode, inode.state);
  return reading;
}

Result<Reading> digest_probe(Tree& tree, const Quarantine& quarantine, const Probe& probe, std::span<std::byte> buffer,
                             const ProbeHooks& hooks) {
  auto inode = open_linked(tree, probe.inode);
  if (!inode) return fail(inode.error());
  if (quarantine.mark_of(probe.inode) == Mark::kWithheld) return fail(EIO);
  // The comparison of an inode starts with its attributes, which must be read after begin_comparison().
  const bool begins = probe.kind == Item::Kind::kAttributes;
  if (begins && hooks.before_directory && S_ISDIR(inode->state.stat.mode))
    hooks.before_directory(inode->fd.get(), probe.inode);
  const UnverifiedLevel unverified = begins ? tree.ctimes().begin_comparison(inode->fd.get(), probe.inode)
                                            : tree.ctimes().unverified_level(inode->fd.get(), probe.inode);
  if (begins && unverified != UnverifiedLevel::kNone) inode = open_linked(tree, probe.inode);
  auto reading = inode ? digest_inode(tree, quarantine, probe, *inode, buffer, hooks) : fail(inode.error());
  if (reading) reading->unverified = unverified;
  return reading;
}

}  // namespace

Probe Probe::of(const Item& item) {
  if (item.kind == Item::Kind::kEntry)
    return {item.kind, item.inode, hash_entry_name(item.name) % INT64_MAX, INT64_MAX};
  return {item.kind, item.inode, item.begin, item.end};
}

VarintWriter encode_probes(std::span<const Probe> probes) {
  VarintWriter writer;
  for (const Probe& probe : probes) {
    writer.number(static_cast<uint64_t>(probe.kind)).key(probe.inode).number(probe.begin).number(probe.end);
  }
  return writer;
}

Result<std::vector<Probe>> decode_probes(std::span<const std::byte> payload) {
  std::vector<Probe> probes;
  for (VarintReader reader(payload); reader.has_more();) {
    const uint64_t kind = reader.number(static_cast<uint64_t>(Item::Kind::kData));
    const Probe probe{static_cast<Item::Kind>(kind), reader.key(), reader.number(INT64_MAX), reader.number(INT64_MAX)};
    const bool has_range = probe.kind == Item::Kind::kAttributes || probe.begin < probe.end;
    if (!reader.is_valid() || kind == 0 || !has_range || probes.size() == kProbesMax) return fail(EBADMSG);
    probes.push_back(probe);
  }
  return probes;
}

Result<std::vector<Reading>> read_probes(Tree& tree, const Quarantine& quarantine, std::span<const Probe> probes,
                                         const ProbeHooks& hooks) {
  const auto buffer = std::make_unique_for_overwrite<ProbeBuffer>();
  std::vector<Reading> readings;
  for (const Probe& probe : probes) {
    if (hooks.rest) hooks.rest();
    const auto found = digest_probe(tree, quarantine, probe, buffer->bytes, hooks);
    if (found) {
      readings.push_back({std::max(found->digest, Reading::kEmpty), found->weight,
                          std::max(found->core, Reading::kEmpty), found->unverified, found->former_digest, 0,
                          found->mtime});
    } else if (found.error().code == ESTALE) {
      const auto is_indexed = tree.is_indexed(probe.inode);
      if (!is_indexed) return fail(is_indexed.error());
      readings.push_back({Reading::kAbsent, *is_indexed || quarantine.mark_of(probe.inode) != Mark::kNone});
    } else if (tree.is_damage(found.error())) {
      readings.push_back({Reading::kUnreadable});
    } else if (const int code = found.error().code;
               code == ENOMEM || code == EMFILE || code == ENFILE || disk_health(tree.dot()) != DiskHealth::kOk) {
      return fail(code);
    } else {
      readings.push_back({.digest = Reading::kUnreadable, .error = code});
    }
    if (readings.back().former_digest == 0) readings.back().former_digest = readings.back().digest;
  }
  return readings;
}

}  // namespace voldfs::replica
