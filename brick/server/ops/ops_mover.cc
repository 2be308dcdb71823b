#include "brick/server/ops/ops_mover.h"

#include <algorithm>
#include <utility>

#include "brick/base/clock.h"
#include "brick/server/ops/keeping_rules.h"
#include "brick/server/ops/step_call.h"
#include "brick/server/state/lock_table.h"
#include "brick/server/state/sessions.h"
#include "brick/store/entry/mover_files.h"
#include "brick/store/tables/directories.h"
#include "brick/store/tables/subdirectories.h"

namespace voldfs::server {
namespace {

std::vector<Id> held_as(const Claim& claim, std::initializer_list<wire::HoldKind> kinds) {
  std::vector<Id> ids;
  for (const wire::HoldKey& key : claim.keys)
    if (std::ranges::find(kinds, key.kind) != kinds.end()) ids.push_back(key.id);
  return ids;
}

void end_preparations(const StepCall& call) {
  call.server.movers.logs.end_all(call.mover.coordinator);
  if (call.mover.coordinator == call.server.store.identity().ordinal) call.server.movers.listings.pause({});
}

// EAGAIN: a mount of an older release may still use what it has cached. After a restart, the brick does not know the
// version of a mount that has not returned. It ignores that mount here, because no batch begins in the grace period.
Result<void> step_claim(StepCall& call) {
  for (const auto& session : call.server.sessions.all())
    if (!session->follows_moves() && !session->to_reclaim() && !wire::caches_nothing(session->client()))
      return fail(EAGAIN);
  call.claim.session = call.session;
  call.claim.awaits_mounts_since_ms.reset();
  end_preparations(call);
  return {};
}

// The record comes first, so that nobody waits for its sync.
Result<void> step_hold(StepCall& call) {
  using enum wire::HoldKind;
  ServerState& server = call.server;
  auto keys = wire::parse_array<wire::HoldKey>(call.step.data);
  if (!keys || call.mover.attempt.is_none()) return fail(EPROTO);
  if (!call.claim.attempt.is_none()) return fail(EBUSY);
  const store::HoldRecord record{call.mover.coordinator, call.mover.attempt, std::move(*keys)};
  if (auto written = call.with_reserve([&] { return store::write_holds(server.store, record); }); !written)
    return written;
  if (auto added = server.movers.holds.add(record.coordinator, record.keys); !added) return added;
  call.claim.attempt = record.attempt;
  call.claim.keys = record.keys;

  const std::vector<Id> subjects = held_as(call.claim, {kDirectory, kParent, kSource, kCopy});
  if (auto drained = server.movers.holds.drain(subjects, boottime_ms() + kDrainMs, server.stopping); !drained)
    return drained;
  // A file that comes back may find locks of requests that got here after it had left.
  const std::vector<Id> arriving = held_as(call.claim, {kCopy});
  for (const Id& file : arriving) {
    server.locks.send_waiters_back(file);
    server.locks.drop_file(file);
  }
  const std::vector<Id> files = held_as(call.claim, {kSource});
  for (const Id& file : files) server.locks.send_waiters_back(file);
  if (!server.reads.recall(files)) return fail(EINTR);
  if (auto recalled = call.recall(files, kLeaseAttr | kLeaseOwner); !recalled) return recalled;
  return call.recall(held_as(call.claim, {kDirectory}), kLeaseAttr | kLeaseEntries);
}

Result<void> step_sync(StepCall& call) {
  if (call.claim.attempt != call.mover.attempt) return fail(wire::kTxnUnknown);
  return store::sync_under_holds(call.server.store, call.mover.coordinator);
}

// A kernel may still cache names that another brick has granted, so each mount hears of the next change here.
Result<void> reopen_directories(StepCall& call) {
  ServerState& server = call.server;
  if (call.claim.has_seen_restart) {
    for (const Id& id : held_as(call.claim, {wire::HoldKind::kDirectory})) {
      const auto dir = server.store.directories().find(id);
      const auto counted =
          dir ? call.with_reserve([&] { return store::recount_subdirectories(**dir); }) : fail(dir.error());
      if (!counted && counted.error().is_errno()) return counted;
    }
  }
  const std::vector<Id> dirs = held_as(call.claim, {wire::HoldKind::kDirectory});
  if (auto recalled = call.recall(dirs, kLeaseAttr); !recalled) return recalled;
  // A mount that has not returned after a restart could not answer. All its names are recalled once it is back.
  for (const auto& session : server.sessions.all())
    if (session->follows_moves() && !wire::caches_nothing(session->client()))
      for (const Id& dir : dirs) server.leases.hold_names(session->id(), dir);
  return {};
}

Result<void> step_release(StepCall& call) {
  ServerState& server = call.server;
  if (auto reopened = reopen_directories(call); !reopened) return reopened;
  const std::vector<Id> files = held_as(call.claim, {wire::HoldKind::kSource});
  // Before any client goes on, or a restart could let the journal be applied over its changes.
  if (auto removed = store::remove_holds(server.store, call.mover.coordinator); !removed) return removed;
  server.movers.holds.remove(call.mover.coordinator, call.claim.keys);
  end_preparations(call);
  call.claim.attempt = {};
  call.claim.keys.clear();
  call.claim.has_seen_restart = false;
  if (auto cleaned = store::clean_up_attempt(server.store, call.mover.coordinator); !cleaned) return cleaned;
  call.claim.dropped.clear();
  // A kernel trusts a file's owner while it caches the name, and the target does not know who does.
  return call.recall(files, kLeaseAttr | kLeaseOwnerOfNames);
}

// From the commit until the journal is emptied, the names do not say which copy counts. No snapshot is taken then.
Result<void> step_journal_write(StepCall& call) {
  std::optional<SnapshotGate::Pass> between_snapshots;
  if (call.body<wire::Range>().offset == 0 && !call.step.data.empty())
    between_snapshots.emplace(call.server.snapshot_gate, SnapshotGate::Stage::kPrepared);
  return call.with_reserve(
      [&] { return store::write_journal(call.server.store, call.body<wire::Range>(), call.step.data); });
}

Result<void> step_journal_read(StepCall& call) {
  return store::read_journal(call.server.store, call.body<wire::Range>()).map([&](std::vector<std::byte> piece) {
    call.output = std::move(piece);
  });
}

Result<void> step_report_put(StepCall& call) {
  const std::string report(reinterpret_cast<const char*>(call.step.data.data()), call.step.data.size());
  call.server.movers.set_report(report);
  if (call.body<wire::Range>().size == 0) return {};
  return call.with_reserve([&] { return store::write_report(call.server.store, report); });
}

Result<void> step_report_get(StepCall& call) {
  const std::string report = call.server.movers.report();
  wire::append_bytes(call.output, std::as_bytes(std::span(report)));
  return {};
}

Result<void> step_leftovers(StepCall& call) {
  const auto sentences = store::list_leftovers(call.server.store);
  if (!sentences) return fail(sentences.error());
  for (const std::string& sentence : *sentences) wire::append_text(call.output, sentence);
  const auto& new_paths = call.server.movers.new_paths;
  if (std::exchange(call.claim.new_paths_ended, new_paths.ended.load()) != new_paths.begun.load())
    wire::append_text(call.output, "A file may have been renamed during the last search.");
  return {};
}

Result<void> step_room_get(StepCall& call) {
  return record_budget_for_mover(call.server).map([&](uint64_t room) {
    wire::append_bytes(call.output, wire::bytes_of(room));
  });
}

Result<void> step_confirm(StepCall&) { return {}; }

struct StepRow {  // NOLINT(clang-analyzer-optin.performance.Padding): in the order of the table's columns
  wire::Step step;
  Result<void> (*handler)(StepCall&);
  size_t body_size;
  bool is_own_only = false;  // only the brick's own mover may send it
};

constexpr StepRow kSteps[] = {
    {wire::Step::kClaim, step_claim, 0},
    {wire::Step::kHold, step_hold, 0},
    {wire::Step::kSync, step_sync, 0},
    {wire::Step::kRelease, step_release, 0},
    {wire::Step::kJournalWrite, step_journal_write, sizeof(wire::Range), true},
    {wire::Step::kJournalRead, step_journal_read, sizeof(wire::Range), true},
    {wire::Step::kReportPut, step_report_put, sizeof(wire::Range), true},
    {wire::Step::kReportGet, step_report_get, 0},
    {wire::Step::kLeftovers, step_leftovers, 0},
    {wire::Step::kRoomGet, step_room_get, 0},
    {wire::Step::kNameGet, step_name_get, sizeof(Id)},
    {wire::Step::kRecordGet, step_record_get, sizeof(Id)},
    {wire::Step::kWatch, step_watch, sizeof(Id)},
    {wire::Step::kTakeChanges, step_take_changes, sizeof(wire::PollStep)},
    {wire::Step::kShadowPut, step_shadow_put, sizeof(wire::LinkStep)},
    {wire::Step::kShadowSweep, step_shadow_sweep, sizeof(wire::DirRef), true},
    {wire::Step::kPauseListings, step_pause_listings, 0, true},
    {wire::Step::kTakeTimes, step_take_times, sizeof(wire::DirAfter)},
    {wire::Step::kTrack, step_track, sizeof(wire::ObjectRef), true},
    {wire::Step::kDescribe, step_describe, sizeof(wire::ObjectRef)},
    {wire::Step::kTakeDirty, step_take_dirty, sizeof(wire::PollStep), true},
    {wire::Step::kReadData, step_read_data, sizeof(wire::DataStep)},
    {wire::Step::kStage, step_stage, sizeof(wire::StageStep)},
    {wire::Step::kWriteData, step_write_data, sizeof(wire::DataStep)},
    {wire::Step::kClearData, step_clear_data, sizeof(wire::DataStep)},
    {wire::Step::kSeal, step_seal, sizeof(wire::SealStep)},
    {wire::Step::kHashData, step_hash_data, sizeof(wire::DataStep)},
    {wire::Step::kPromote, step_promote, sizeof(wire::SubdirectoryStep)},
    {wire::Step::kSetRecord, step_set_record, sizeof(wire::RecordStep)},
    {wire::Step::kDemote, step_demote, sizeof(wire::SubdirectoryStep)},
    {wire::Step::kHandOver, step_hand_over, sizeof(wire::Link), true},
    {wire::Step::kInstall, step_install, sizeof(wire::InstallStep)},
    {wire::Step::kRepoint, step_repoint, sizeof(wire::LinkStep)},
    {wire::Step::kDrop, step_drop, sizeof(wire::LinkStep), true},
    {wire::Step::kConfirm, step_confirm, 0},
};

// Whether a mover needs the step to complete or give up a batch, or to report. Clients wait for the holds of that
// batch, so these steps run during the grace period, which a dead mount prolongs. All others wait for its end.
bool ends_batch(wire::Step step) {
  using enum wire::Step;
  return wire::follows_commit(step) || step == kClaim || step == kSync || step == kRelease || step == kJournalRead ||
         step == kJournalWrite || step == kReportPut || step == kReportGet;
}

Result<void> run_step(StepCall& call) {
  const auto* row = std::ranges::find(kSteps, call.step.step, &StepRow::step);
  if (row == std::end(kSteps)) return fail(ENOSYS);
  if (call.step.body.size() != row->body_size) return fail(EPROTO);
  if (row->is_own_only && call.mover.coordinator != call.server.store.identity().ordinal) return fail(EPERM);
  const bool is_held = !call.claim.attempt.is_none() && call.claim.attempt == call.mover.attempt;
  if (wire::follows_commit(call.step.step) && !is_held) return fail(wire::kTxnUnknown);
  const bool may_refuse = !wire::follows_commit(call.step.step) && call.step.step != wire::Step::kRelease;
  const store::past::KeepingScope keeping(keeping_rules(call.server, may_refuse, /*is_move=*/true));
  const auto done = row->handler(call);
  return done && call.output.size() > wire::kStepDataMax ? fail(E2BIG) : done;
}

}  // namespace

Result<void> op_mover(Call& call) {
  const auto mover = call.request.as<wire::MoverBody>();
  if (!mover) return fail(mover.error());
  if (call.server == nullptr || mover->coordinator == 0 || mover->coordinator > wire::kOrdinalMax) return fail(EINVAL);
  Claim& claim = call.server->movers.claim(mover->coordinator);
  const std::lock_guard running(claim.running);
  // Some steps forget what they return, so a lost reply ends the attempt.
  if (call.request.header.flags & wire::kRequestFlagResend) return fail(ECONNRESET);
  for (auto steps = call.request.data; !steps.empty() && call.reply.data.size() < wire::kStepOutputsEnough;) {
    const auto step = wire::take_step(steps);
    if (!step) return fail(step.error());
    const bool has_same_map = call.store.has_moves() && call.request.header.map_version == call.store.map_version();
    const bool is_outdated = step->step == wire::Step::kClaim ? !has_same_map : claim.session != call.session_id;
    if (is_outdated || (call.store.in_grace() && !ends_batch(step->step))) {
      call.reply.data.clear();
      return fail(ESTALE);
    }
    StepCall one{*call.server, call.session_id, *mover, claim, *step};
    const auto done = run_step(one);
    if (!done) one.output.clear();
    const wire::StepResult result{done ? 0 : static_cast<uint32_t>(done.error().code),
                                  static_cast<uint32_t>(one.output.size())};
    wire::append_bytes(call.reply.data, wire::bytes_of(result));
    wire::append_bytes(call.reply.data, one.output);
  }
  return {};
}

Result<void> load_movers(ServerState& server) {
  auto records = store::read_holds(server.store);
  if (!records) return fail(records.error());
  for (store::HoldRecord& record : *records) {
    Claim& claim = server.movers.claim(record.coordinator);
    server.movers.holds.restore(record.coordinator, record.keys);
    claim.attempt = record.attempt;
    claim.keys = std::move(record.keys);
    claim.has_seen_restart = true;
  }
  return store::read_report(server.store).map([&](std::string report) { server.movers.set_report(std::move(report)); });
}

}  // namespace voldfs::server
