#pragma once

#include <atomic>

#include "brick/base/mutex.h"
#include "brick/replica/role/context.h"
#include "brick/replica/role/upload_meter.h"
#include "brick/replica/stream/sequencer.h"
#include "brick/replica/tree/deferred_ranges.h"

namespace voldfs::replica {

class DamageResponse;

// What the parts of a primary share during one term. Every member is for any thread.
struct Term {
  Term(Context& shared, View elected, std::function<void()> disk_failed, DamageResponse& response)
      : context(shared),
        first_view(std::move(elected)),
        commits(context.copy.buffer(), [this] { return context.voter.has_lease(first_view.term); }),
        sequencer(context.copy, commits, std::move(disk_failed)),
        damage(response) {
    commits.set_awaited(first_view, {});
  }

  // Whether the voter still leads in this term.
  bool lasts_in(const VoterState& state) const { return state.led && state.led->term == first_view.term; }

  // Whether others may be healed from this copy.
  bool is_intact() const { return !sequencer.has_failed() && context.copy.is_exact() && context.is_disk_ok(); }

  Context& context;
  const View first_view;
  // No replica had kept its cache, so the view has a new boot id, and only what was synced is promised.
  const bool follows_total_power_loss =
      context.copy.journal().state().condition == Condition::kLostCache && !context.copy.journal().has_failed_sync();
  CommitTracker commits;
  Sequencer sequencer;
  DeferredRanges deferred;
  DamageResponse& damage;
  // A heal makes a copy unusable until it ends. So of those that could be promoted, one is healed at a time, unless
  // that takes long.
  Mutex<LockLevel::kHealTurn> healing;
  std::atomic<bool> needs_comparison{false};  // from a touched or suspected inode until the verifier is idle
  std::atomic<uint64_t> attempts{0};          // Opening::attempt
  std::atomic<uint64_t> client_bytes{0};      // over TCP, since the membership last looked
  UploadMeter uploads;
};

}  // namespace voldfs::replica
