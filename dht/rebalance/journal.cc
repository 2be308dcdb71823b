#include "dht/rebalance/journal.h"

#include <xxhash.h>

namespace voldfs::dht {
namespace {

struct JournalSection {
  uint16_t phase, brick;
  uint32_t size;
};

}  // namespace

void MoverJournal::add(size_t phase, SubvolumeId brick, wire::Step step, std::span<const std::byte> body,
                       std::string_view name) {
  if (phases.size() <= phase) phases.resize(phase + 1);
  wire::append_step(phases[phase][brick], step, body, name);
}

std::vector<std::byte> MoverJournal::encode() const {
  std::vector<std::byte> bytes(sizeof(uint64_t));
  wire::append_bytes(bytes, wire::bytes_of(attempt));
  for (size_t phase = 0; phase < phases.size(); ++phase) {
    for (const auto& [brick, steps] : phases[phase]) {
      const JournalSection section{static_cast<uint16_t>(phase), brick, static_cast<uint32_t>(steps.size())};
      wire::append_bytes(bytes, wire::bytes_of(section));
      wire::append_bytes(bytes, steps);
    }
  }
  const uint64_t checksum = XXH3_64bits(bytes.data() + sizeof checksum, bytes.size() - sizeof checksum);
  std::memcpy(bytes.data(), &checksum, sizeof checksum);
  return bytes;
}

std::optional<MoverJournal> MoverJournal::decode(std::span<const std::byte> bytes) {
  const auto checksum = wire::take_value<uint64_t>(bytes);
  if (!checksum || *checksum != XXH3_64bits(bytes.data(), bytes.size())) return std::nullopt;
  const auto attempt = wire::take_value<Id>(bytes);
  if (!attempt) return std::nullopt;
  MoverJournal journal{*attempt, {}};
  while (!bytes.empty()) {
    const auto section = wire::take_value<JournalSection>(bytes);
    if (!section || section->size > bytes.size()) return std::nullopt;
    if (journal.phases.size() <= section->phase) journal.phases.resize(section->phase + size_t{1});
    wire::append_bytes(journal.phases[section->phase][section->brick], bytes.first(section->size));
    bytes = bytes.subspan(section->size);
  }
  return journal;
}

}  // namespace voldfs::dht
