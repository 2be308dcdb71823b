#include "dht/node/refs.h"

#include <bit>
#include <cstring>

namespace voldfs::dht {

wire::DirRef dir_ref(const NodePtr& dir) {
  const wire::DirRecord record = dir->record();
  return {record.id, record.change - record.grown, record.epoch, 0};
}

wire::ObjectRef object_ref(const NodePtr& node) {
  wire::ObjectRef ref{};
  ref.id = node->id();
  if (!node->is_directory()) ref.handle = node->location().handle;
  return ref;
}

std::vector<SubvolumeId> home_first(const wire::BrickSet& set, SubvolumeId home) {
  std::vector<SubvolumeId> ordinals{home};
  for (size_t at = 0; at < sizeof set.bits; at += sizeof(uint64_t)) {  // nearly all words are zero
    uint64_t bits = 0;
    std::memcpy(&bits, set.bits + at, sizeof bits);
    for (; bits != 0; bits &= bits - 1) {
      const auto ordinal = static_cast<SubvolumeId>(8 * at + static_cast<size_t>(std::countr_zero(bits)));
      if (ordinal != 0 && ordinal != home) ordinals.push_back(ordinal);
    }
  }
  return ordinals;
}

std::vector<SubvolumeId> set_of(const NodePtr& dir) {
  const wire::DirRecord record = dir->record();
  return home_first(record.set, record.home);
}

}  // namespace voldfs::dht
