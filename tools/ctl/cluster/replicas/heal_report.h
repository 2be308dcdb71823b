#pragma once

#include "tools/ctl/cluster/client/state_source.h"

// What `volume heal NAME info` shows; voldctl(8) describes the fields. Pure.
namespace voldfs::ctl {

// Of a set or a volume. kDegraded: all files are served, but a copy is missing or a disk cannot be written.
VOLDFS_ENUM(Health, kStopped, kHealthy, kDegraded, kDown);
VOLDFS_ENUM(CopyState, kUnknown, kSuperseded, kArbiter, kPrimary, kInSync, kCatchingUp, kHealing, kAway);

struct HealReplica {
  Id id;
  std::string brick;
  OpenEnum<CopyState> state;
  bool online = false, leaving = false;
  bool provisional = false;  // as status::Peer's
  status::Nullable<OpenEnum<status::Condition>> condition{};
  status::Nullable<status::Position> position{};
  status::Nullable<uint64_t> items_pending{};
  status::Nullable<status::Heal> heal{};
  status::Nullable<status::Quarantine> quarantine{};
  VOLDFS_FIELDS(id, brick, state, online, leaving, provisional, condition, position, items_pending, heal, quarantine);
};

struct HealSet {
  uint64_t ordinal = 0, data_replicas = 0, in_sync = 0;
  OpenEnum<Health> state;
  status::Nullable<std::string> primary;
  status::Nullable<uint64_t> min_in_sync, items_pending;
  std::vector<HealReplica> replicas;
  status::Nullable<status::Verification> verification;
  VOLDFS_FIELDS(ordinal, data_replicas, in_sync, state, primary, min_in_sync, items_pending, replicas, verification);
};

std::vector<HealSet> heal_report(const Json& map, const status::Bricks& bricks);
std::string heal_info_text(const std::vector<HealSet>& sets);
std::string heal_summary_text(const std::vector<HealSet>& sets);

}  // namespace voldfs::ctl
