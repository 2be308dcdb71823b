#include "brick/replica/heal/patch.h"

#include <sys/stat.h>
#include <xxhash.h>

#include <algorithm>

#include "brick/base/encoding.h"
#include "brick/replica/heal/limits.h"

namespace voldfs::replica {
namespace {

PatchStep read_patch_step(VarintReader& reader) {
  using enum PatchStep::Kind;
  PatchStep step{static_cast<PatchStep::Kind>(reader.number(UINT8_MAX))};
  switch (step.kind) {
    case kInode:
      step.inode.key = reader.key();
      step.data = reader.blob();
      break;
    case kGone:
    case kSkipped:
    case kSkippedChanged:
    case kOutOfBand:
    case kLost: step.inode.key = reader.key(); break;
    case kLoggedChange: step.region = reader.region(); break;
    case kEntry:
    case kDamagedEntry:
      step.name = reader.entry_name();
      step.inode = {reader.key(), static_cast<uint32_t>(reader.number(S_IFMT)), reader.number(), reader.text()};
      if (step.inode.key.is_none() != (step.inode.type == 0)) reader.reject();
      break;
    case kListingBegin:
    case kListingEnd:
      step.part = {reader.number(), reader.number()};
      if (step.part.number >= step.part.count) reader.reject();
      break;
    case kData:
      step.begin = reader.number(INT64_MAX);
      step.data = reader.blob();
      step.end = step.begin + step.data.size();
      if (step.data.size() > kHealChunkBytes) reader.reject();
      break;
    case kHole:
    case kPreallocated:
    case kCompare:
      step.begin = reader.number(INT64_MAX);
      step.end = step.begin + reader.number(step.kind == kCompare ? kHealChunkBytes : INT64_MAX);
      break;
    default: reader.reject();
  }
  return step;
}

bool fits_patch(const PatchStep& step, const Patch& patch) {
  const InodeStat& stat = patch.state.stat;
  if (step.is_about_bytes()) return S_ISREG(stat.mode) && step.end <= stat.size;
  return S_ISDIR(stat.mode) && (step.name.empty() || !Tree::is_local(patch.key, step.name));
}

}  // namespace

void PatchStep::encode(VarintWriter& writer) const {
  writer.number(static_cast<uint64_t>(kind));
  switch (kind) {
    case Kind::kInode: writer.key(inode.key).blob(data); break;
    case Kind::kGone:
    case Kind::kSkipped:
    case Kind::kSkippedChanged:
    case Kind::kOutOfBand:
    case Kind::kLost: writer.key(inode.key); break;
    case Kind::kLoggedChange: writer.region(region); break;
    case Kind::kEntry:
    case Kind::kDamagedEntry:
      writer.text(name).key(inode.key).number(inode.type).number(inode.rdev).text(inode.target);
      break;
    case Kind::kListingBegin:
    case Kind::kListingEnd: writer.number(part.number).number(part.count); break;
    case Kind::kData: writer.number(begin).blob(data); break;
    case Kind::kHole:
    case Kind::kPreallocated:
    case Kind::kCompare: writer.number(begin).number(end - begin); break;
  }
}

Result<PatchBatch> PatchBatch::decode(std::span<const std::byte> payload) {
  PatchBatch batch;
  for (VarintReader reader(payload); reader.has_more();) {
    PatchStep step = read_patch_step(reader);
    if (!reader.is_valid()) return fail(EBADMSG);
    if (step.kind == PatchStep::Kind::kGone) {
      batch.gone.push_back(step.inode.key);
    } else if (step.kind == PatchStep::Kind::kLost) {
      batch.lost.push_back(step.inode.key);
    } else if (step.kind == PatchStep::Kind::kOutOfBand) {
      batch.out_of_band.push_back(step.inode.key);
    } else if (step.kind == PatchStep::Kind::kSkipped || step.kind == PatchStep::Kind::kSkippedChanged) {
      batch.skipped.emplace_back(step.inode.key, step.kind == PatchStep::Kind::kSkippedChanged);
    } else if (step.kind == PatchStep::Kind::kLoggedChange) {
      batch.logged_changes.push_back(std::move(step.region));
    } else if (step.kind == PatchStep::Kind::kInode) {
      auto state = take_state(step.data);
      Timestamp ctime;
      const bool has_ctime = encoding::take(step.data, ctime);
      if (!state || !step.data.empty() || !ctime.is_valid()) return fail(EBADMSG);
      batch.patches.push_back({step.inode.key, std::move(*state), has_ctime ? std::optional(ctime) : std::nullopt});
    } else {
      if (batch.patches.empty() || !fits_patch(step, batch.patches.back())) return fail(EBADMSG);
      batch.patches.back().steps.push_back(std::move(step));
    }
  }
  return batch;
}

uint64_t hash_heal_block(std::span<const std::byte> block) {
  return std::max<uint64_t>(1, XXH3_64bits(block.data(), block.size()));
}

VarintWriter HealReport::encode() const {
  VarintWriter writer;
  writer.number(bytes_read).number(has_more ? 1 : 0).number(regions.size());
  for (const Region& region : regions) writer.region(region);
  writer.number(nameless.size());
  for (const InodeKey& key : nameless) writer.key(key);
  for (const std::vector<uint64_t>& chunk : hashes) {
    writer.number(chunk.size());
    for (const uint64_t hash : chunk) writer.number(hash);
  }
  return writer;
}

Result<HealReport> HealReport::decode(std::span<const std::byte> payload) {
  VarintReader reader(payload);
  HealReport report;
  report.bytes_read = reader.number();
  report.has_more = reader.number(1) == 1;
  for (uint64_t left = reader.number(); left > 0 && reader.is_valid(); --left) {
    report.regions.push_back(reader.region());
  }
  for (uint64_t left = reader.number(); left > 0 && reader.is_valid(); --left) report.nameless.push_back(reader.key());
  while (reader.has_more()) {
    report.hashes.emplace_back(reader.number(kHealChunkBytes / kHealBlockBytes));
    for (uint64_t& hash : report.hashes.back()) hash = reader.number();
  }
  if (!reader.is_valid()) return fail(EBADMSG);
  return report;
}

}  // namespace voldfs::replica
