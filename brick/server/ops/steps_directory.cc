// The steps of flips and handovers.

#include "brick/base/clock.h"
#include "brick/server/ops/step_call.h"
#include "brick/server/state/sessions.h"
#include "brick/store/disk/calls/disk.h"
#include "brick/store/entry/names_entry.h"
#include "brick/store/entry/txn_log.h"
#include "brick/store/ops/directory_remove.h"
#include "brick/store/ops/relayout.h"
#include "brick/store/tables/directories.h"
#include "brick/store/tables/name_lock.h"
#include "brick/wire/message.h"

namespace voldfs::server {

Result<void> step_name_get(StepCall& call) {
  store::Store& store = call.server.store;
  const auto dir = store.directories().find(call.body<Id>());
  if (!dir) return fail(dir.error());
  if (auto named = store::check_known_name(**dir, call.step.name); !named) return named;
  const auto lock = store.name_locks().name((*dir)->id(), call.step.name);
  auto entry = store::read_entry(store, **dir, call.name());
  if (!entry) return fail(entry.error());
  // A power failure can leave a stub pending although its record is gone.
  if (entry->link.state == wire::LinkState::kPending && !store::is_unsettled(store, *entry))
    entry->link.state = wire::LinkState::kCommitted;
  wire::append_bytes(call.output, wire::bytes_of(*entry));
  return {};
}

Result<void> step_record_get(StepCall& call) {
  const auto dir = call.server.store.directories().find(call.body<Id>());
  if (!dir) return fail(dir.error());
  wire::append_bytes(call.output, wire::bytes_of((*dir)->record()));
  return {};
}

// A mount that does not answer loses its grants here, and not while the directory is held.
Result<void> step_watch(StepCall& call) {
  const Id dir = call.body<Id>();
  // A file that this copy has lost would get no stub. A directory that is not here has no files.
  const auto here = call.server.store.directories().find(dir);
  if (!here && here.error().is_errno()) return fail(here.error());
  if (auto sound = here ? store::disk().check_copies((*here)->fd(), 0, 0) : Result<void>(); !sound) return sound;
  if (auto started = call.server.movers.logs.start(call.mover.coordinator, dir); !started) return started;
  return call.recall({&dir, 1}, kLeaseAttr | kLeaseEntries);
}

Result<void> step_take_changes(StepCall& call) {
  const auto changes = call.server.movers.logs.take(call.mover.coordinator, call.body<wire::PollStep>());
  if (!changes) return fail(changes.error());
  for (const std::string& name : changes->names) wire::append_text(call.output, name);
  return {};
}

Result<void> step_shadow_put(StepCall& call) {
  const auto step = call.body<wire::LinkStep>();
  if (!call.server.movers.logs.is_intact(step.dir)) return fail(ESTALE);
  return run_with_loan(call.server.reserve, store::Reserve::Purpose::kNewName,
                       [&] { return store::put_shadow(call.server.store, step, call.name()); });
}

// Like any other change of a name, it gives way to a flip, which may need the shadow.
Result<void> step_shadow_sweep(StepCall& call) {
  MoverState& movers = call.server.movers;
  const auto ref = call.body<wire::DirRef>();
  const Holds::Pass pass(movers.holds, {ref.id}, false);
  if (movers.holds.find(ref.id, wire::HoldKind::kDirectory)) return fail(EBUSY);
  if (const auto dir = call.server.store.directories().find(ref); !dir) return fail(dir.error());
  const auto swept = store::put_shadow(call.server.store, {ref.id, {}}, call.name());
  movers.logs.note_name(ref.id, call.step.name);
  return swept;
}

Result<void> step_pause_listings(StepCall& call) {
  ServerState& server = call.server;
  const auto dirs = wire::parse_array<Id>(call.step.data);
  if (!dirs) return fail(dirs.error());
  server.movers.listings.pause(*dirs);
  const uint32_t epoch = server.store.moves().newest_epoch;
  std::vector<std::pair<std::shared_ptr<Session>, uint64_t>> asked;
  for (const auto& session : server.sessions.all()) {
    // A mount whose grants have run out is not waited for. If it goes on with a listing, that fails.
    if (wire::caches_nothing(session->client()) || session->grants_end() <= boottime_ms()) continue;
    for (const Id& dir : *dirs) {
      const wire::DirRef next{dir, 0, epoch, 0};
      asked.emplace_back(session, server.notify(session, wire::Op::kNotifyListing, &next, sizeof next));
    }
  }
  for (const auto& [session, number] : asked) {
    const bool has_answered = session->notifications().await_acknowledged(number, session->grants_end());
    if (!has_answered && !session->ended() && session->grants_end() > boottime_ms()) return fail(EBUSY);
  }
  for (const Id& dir : *dirs)
    if (server.movers.listings.is_listed(dir)) wire::append_bytes(call.output, wire::bytes_of(dir));
  return {};
}

Result<void> step_take_times(StepCall& call) {
  const auto copy = call.body<wire::DirAfter>();
  if (auto kept = store::keep_time_of_copy(call.server.store, copy.id, copy); !kept) return kept;
  return call.recall({&copy.id, 1}, kLeaseAttr);
}

Result<void> step_promote(StepCall& call) {
  const auto step = call.body<wire::SubdirectoryStep>();
  const auto done =
      call.with_reserve([&] { return store::promote_subdirectory(call.server.store, step, call.name()); });
  // After a handover, for the mover of the parent.
  if (!call.server.movers.holds.find(step.dir, wire::HoldKind::kDirectory))
    call.server.movers.logs.note_name(step.dir, call.step.name);
  return done;
}

// Lookups of the former epoch end before the names that they may ask for are demoted.
Result<void> step_set_record(StepCall& call) {
  const auto step = call.body<wire::RecordStep>();
  if (auto set = call.with_reserve([&] { return store::set_record(call.server.store, step); }); !set) return set;
  if (auto drained = call.server.movers.holds.drain({&step.dir, 1}, boottime_ms() + kDrainMs, call.server.stopping);
      !drained)
    return drained;
  return call.recall({&step.dir, 1}, kLeaseAttr | kLeaseEntries);
}

Result<void> step_demote(StepCall& call) {
  const auto step = call.body<wire::SubdirectoryStep>();
  return call.with_reserve([&] { return store::demote_subdirectory(call.server.store, step, call.name()); });
}

}  // namespace voldfs::server
