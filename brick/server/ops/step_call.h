#pragma once

#include <functional>
#include <string>
#include <vector>

#include "brick/server/state/reserve_policy.h"
#include "brick/server/state/server_state.h"
#include "brick/wire/steps.h"

namespace voldfs::server {

// For how long a step waits for running requests: longer than a mount that does not answer delays a change.
inline constexpr int64_t kDrainMs = 10'000;

// One step of a mover on its way through the brick. Its claim's `running` is held.
struct StepCall {
  ServerState& server;
  const uint64_t session;
  const wire::MoverBody& mover;
  Claim& claim;
  const wire::StepView& step;
  std::vector<std::byte> output{};

  // REQUIRES: the step's row in the table names this body.
  template <class Body>
  Body body() const {
    Body value;
    std::memcpy(&value, step.body.data(), sizeof value);
    return value;
  }
  std::string name() const { return std::string(step.name); }

  // Runs a change that must succeed on a full disk too.
  Result<void> with_reserve(const std::function<Result<void>()>& change) const {
    return run_with_loan(server.reserve, store::Reserve::Purpose::kUpkeep, change);
  }
  // Recalls the objects from all mounts. `what`: kLease*. EINTR: the brick stops.
  Result<void> recall(std::span<const Id> objects, uint8_t what) const {
    std::vector<LeaseItem> items;
    items.reserve(objects.size());
    for (const Id& object : objects) items.push_back({object, what});
    return items.empty() || server.leases.changed(session, items) ? Result<void>() : fail(EINTR);
  }
};

// steps_directory.cc
Result<void> step_name_get(StepCall& call);
Result<void> step_record_get(StepCall& call);
Result<void> step_watch(StepCall& call);
Result<void> step_take_changes(StepCall& call);
Result<void> step_shadow_put(StepCall& call);
Result<void> step_shadow_sweep(StepCall& call);
Result<void> step_pause_listings(StepCall& call);
Result<void> step_take_times(StepCall& call);
Result<void> step_promote(StepCall& call);
Result<void> step_set_record(StepCall& call);
Result<void> step_demote(StepCall& call);

// steps_file.cc
Result<void> step_track(StepCall& call);
Result<void> step_describe(StepCall& call);
Result<void> step_take_dirty(StepCall& call);
Result<void> step_read_data(StepCall& call);
Result<void> step_stage(StepCall& call);
Result<void> step_write_data(StepCall& call);
Result<void> step_clear_data(StepCall& call);
Result<void> step_seal(StepCall& call);
Result<void> step_hash_data(StepCall& call);
Result<void> step_hand_over(StepCall& call);
Result<void> step_install(StepCall& call);
Result<void> step_repoint(StepCall& call);
Result<void> step_drop(StepCall& call);

}  // namespace voldfs::server
