#include "brick/replica/heal/probe.h"

#include <sys/stat.h>
#include <xxhash.h>

#include <algorithm>
#include <cstring>

#include "brick/replica/heal/extents.h"
#include "brick/replica/heal/limits.h"
#include "brick/replica/heal/patch.h"
#include "brick/replica/log/block_io.h"

namespace voldfs::replica {
namespace {

uint64_t digest_attributes(const InodeKey& key, InodeState state) {
  state.stat.links = 0;  // the entries tell
  state.stat.atime = {};
  if (key == store::kDotKey) state.stat.mtime = {};  // local files move it
  std::vector<std::byte> bytes;
  encode_state(state, bytes);
  return XXH3_64bits(bytes.data(), bytes.size());
}

// A sum, because each disk lists in its own order.
Result<uint64_t> digest_entries(Tree& tree, int dir, const Probe& probe) {
  uint64_t sum = 0;
  VarintWriter writer;
  const auto listed = each_tree_name(dir, probe.inode, {probe.begin, probe.end}, [&](const char* name) {
    return identify_entry(tree, dir, name, MissingKey::kLeave).map([&](const InodeIdentity& inode) {
      writer.clear();
      PatchStep{.kind = PatchStep::Kind::kEntry, .name = name, .inode = inode}.encode(writer);
      sum += XXH3_64bits(writer.bytes().data(), writer.size());
    });
  });
  return listed.map([&] { return sum; });
}

Result<uint64_t> digest_data(int file, const Probe& probe, std::span<std::byte> buffer) {
  uint64_t sum = 0;
  for (uint64_t offset = probe.begin; offset < probe.end; offset += buffer.size()) {
    const auto data = next_data(file, offset);
    if (!data) return data;
    if (*data >= probe.end) break;
    offset += (*data - offset) / buffer.size() * buffer.size();
    const auto size = pread_fully(file, buffer.first(std::min<uint64_t>(buffer.size(), probe.end - offset)), offset);
    if (!size) return fail(size.error());
    if (*size == 0) break;
    const bool is_zero = buffer[0] == std::byte{0} && std::memcmp(buffer.data(), buffer.data() + 1, *size - 1) == 0;
    if (!is_zero) sum += XXH3_64bits_withSeed(buffer.data(), *size, offset);
  }
  return sum;
}

Result<uint64_t> digest_probe(Tree& tree, const Probe& probe, std::span<std::byte> buffer) {
  const auto inode = open_linked(tree, probe.inode);
  if (!inode) return fail(inode.error());
  const uint32_t mode = inode->state.stat.mode;
  if (probe.kind == Item::Kind::kEntry && S_ISDIR(mode)) return digest_entries(tree, inode->fd.get(), probe);
  if (probe.kind == Item::Kind::kData && S_ISREG(mode)) return digest_data(inode->fd.get(), probe, buffer);
  return digest_attributes(probe.inode, inode->state);
}

}  // namespace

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

Result<std::vector<uint64_t>> digest_probes(Tree& tree, std::span<const Probe> probes) {
  std::vector<std::byte> buffer(kHealChunkBytes);
  std::vector<uint64_t> digests;
  for (const Probe& probe : probes) {
    const auto digest = digest_probe(tree, probe, buffer);
    if (digest) digests.push_back(std::max(*digest, kDigestOfUnreadable + 1));
    else if (digest.error().code == ESTALE) digests.push_back(kDigestOfAbsent);
    else if (is_media_error(digest.error())) digests.push_back(kDigestOfUnreadable);
    else return fail(digest.error());
  }
  return digests;
}

bool is_media_error(Error error) { return error.code == EIO || error.code == EUCLEAN || error.code == EBADMSG; }

}  // namespace voldfs::replica
