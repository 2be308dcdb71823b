#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <span>
#include <vector>

#include "dht/rebalance/step_plan.h"

namespace voldfs::dht {

// What remains to be done after the commit of an attempt (disk-format.md, "Movers").
struct MoverJournal {
  // The encoded steps of each brick. A phase begins when the one before it has ended everywhere.
  using Phase = std::map<SubvolumeId, std::vector<std::byte>>;

  Id attempt;
  std::vector<Phase> phases;

  void add(size_t phase, SubvolumeId brick, wire::Step step, std::span<const std::byte> body = {},
           std::string_view name = {});

  std::vector<std::byte> encode() const;
  // Empty: it was not written completely, so nothing is committed.
  static std::optional<MoverJournal> decode(std::span<const std::byte> bytes);
};

}  // namespace voldfs::dht
