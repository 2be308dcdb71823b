#include <fcntl.h>

#include <thread>

#include "brick/base/clock.h"
#include "brick/server/ops/keeping_rules.h"
#include "brick/server/ops/ops_snapshot.h"
#include "brick/server/ops/write_gate.h"
#include "brick/store/entry/mover_files.h"
#include "brick/store/past/brick_dependency.h"
#include "brick/store/past/pending_renames.h"
#include "brick/store/past/records.h"
#include "brick/store/past/recovery.h"
#include "brick/store/tables/directories.h"
#include "brick/store/tables/open_files.h"
#include "brick/wire/snapshot.h"

namespace voldfs::server {
namespace {

constexpr int64_t kPrepareWaitMs = 5'000, kPrepareLookMs = 5;

// Checks the conditions for which a short wait is unlikely to help.
Result<void> check_fit_for_snapshot(Call& call) {
  ServerState& server = *call.server;
  store::Store& store = call.store;
  if (store.owes_scrub())
    return refuse_step(call, EAGAIN,
                       "The brick needs a name check (scrub) after a crash. Try again when the check has finished.");
  if (store.in_grace())
    return refuse_step(call, EAGAIN,
                       "The brick has just started and is waiting for its clients to reconnect. Try again.");
  if (store.directories().has_adopted())
    return refuse_step(call, EAGAIN, "The brick is adopting existing files. Try again when it has finished.");
  if (server.snapshot_gate.has_long_copy())
    return refuse_step(call, EAGAIN,
                       "The brick is saving the data of a large file that is being truncated. Try again later.");
  if (!keeping_rules(server, /*may_refuse=*/true).has_space(0))
    return refuse_step(call, ENOSPC, "The brick's disk is full. Delete snapshots or files.");
  return {};
}

// An open from before snapshots were enabled is not pinned, even if it is beside a descriptor (see beside_opens.h).
Result<void> check_no_writer_beside(Call& call) {
  if (call.server->past.layers.is_keeping()) return {};
  for (const Id& id : call.store.open_files().open_for_writing())
    if (call.server->pins.is_handed_out(id))
      return refuse_step(call, EBUSY,
                         "The file " + id.uuid() +
                             " is open for writing while it is also open with passthrough. Close it and try again.");
  return {};
}

// The kernel writes a pinned file without a request, so the brick could not save its old data.
Result<void> check_nothing_pinned(Call& call) {
  const auto file = call.server->pins.any_pinned();
  if (!file) return check_no_writer_beside(call);
  const auto fd = call.store.handles().open(*file, O_PATH);
  const std::string path = fd ? store::past::path_of_descriptor(fd->get()) : "";
  return refuse_step(call, EBUSY,
                     "The file " + (path.size() > 1 ? path : file->id.uuid()) +
                         " was opened with passthrough before snapshots were enabled. Close it and try again.");
}

// Checks that every write that has returned to a user has reached this brick, and that every file is where its name
// says it is.
Result<void> check_quiescent(Call& call) {
  ServerState& server = *call.server;
  if (const auto holder = ask_back_write_grants(server))
    return refuse_step(call, EAGAIN,
                       "The mount at " + *holder + " has not sent its gathered (buffered) writes. Check that client.");
  const auto is_moving = server.movers.holds.any() ? store::has_journal(call.store) : false;
  if (!is_moving) return fail(is_moving.error());
  if (*is_moving)
    return refuse_step(call, EAGAIN, "The rebalance on this brick is in the middle of moving files. Try again.");
  return check_nothing_pinned(call);
}

Result<void> prepare_snapshot(Call& call, const Id& attempt) {
  ServerState& server = *call.server;
  if (auto ready = check_fit_for_snapshot(call).and_then([&] { return prepare_folder(server.past); }); !ready)
    return ready;
  if (!server.snapshot_gate.prepare(attempt))
    return refuse_step(call, EAGAIN, "Another snapshot is being taken. Try again.");
  auto quiescent = check_quiescent(call);
  for (const int64_t until_ms = boottime_ms() + kPrepareWaitMs;
       !quiescent && boottime_ms() < until_ms && !server.stopping;) {
    std::this_thread::sleep_for(std::chrono::milliseconds(kPrepareLookMs));
    quiescent = check_quiescent(call);
  }
  if (server.stopping) server.snapshot_gate.stop();
  if (!quiescent) return quiescent;
  call.reply.name2.clear();
  const auto set = server.past.layers.current();
  call.reply.set_body(
      wire::SnapshotNumber{std::max({set->list.next, set->newest() + 1, set->list.broken_through + 1})});
  tell_snapshot_list(call);
  return {};
}

Result<void> hold_for_snapshot(Call& call, const Id& attempt) {
  if (!call.server->snapshot_gate.hold(attempt))
    return refuse_step(call, EAGAIN, "The brick could not pause its changes in time. Try again.");
  if (auto quiescent = check_quiescent(call); !quiescent) return quiescent;
  auto committed = store::past::list_committed_renames(call.store);
  if (!committed) return fail(committed.error());
  if (committed->size() > wire::kDataMax)
    return refuse_step(call, EAGAIN, "The brick has too many unfinished renames. Try again.");
  call.reply.data = std::move(*committed);
  return {};
}

Result<void> open_layer(Call& call, const wire::SnapshotControlBody& body) {
  SnapshotGate& gate = call.server->snapshot_gate;
  if (gate.is_held_by(body.attempt)) {
    const auto opened = store::past::create_layer(call.server->past, call.store, body.snapshot, call.request.data);
    gate.release(body.attempt, opened.has_value());
    if (!opened && opened.error().code != EEXIST) return opened;
  }
  if (gate.has_opened(body.attempt)) return {};
  return refuse_step(call, EAGAIN, "The brick's pause timed out before all other bricks had paused. Try again.");
}

Result<void> sync_layer(Call& call, const Id& attempt) {
  if (!call.server->snapshot_gate.has_opened(attempt))
    return refuse_step(call, EAGAIN, "The brick has restarted, or has started another snapshot. Try again.");
  return store::past::result_of(store::disk().syncfs(call.store.root()));
}

Result<void> add_snapshot(Call& call, SnapshotList& list, const Snapshot& snapshot) {
  if (const Snapshot* known = list.find(snapshot.number); known != nullptr && known->id == snapshot.id) return {};
  if (list.find(snapshot.name) != nullptr)
    return refuse_step(call, EEXIST, "A snapshot named " + snapshot.name + " already exists. Choose another name.");
  if (!list.has_place_for(snapshot.name))
    return refuse_step(call, EMLINK, "The volume has " + std::to_string(kSnapshotsMax) + " snapshots. Delete one.");
  if (snapshot.number < list.next || list.is_broken(snapshot.number))
    return refuse_step(call, EAGAIN, "The attempt to take the snapshot was aborted. Try again.");
  list.snapshots.push_back(snapshot);
  list.next = snapshot.number + 1;
  return {};
}

Result<void> edit_snapshot_list(Call& call, const wire::SnapshotControlBody& body, SnapshotList& list) {
  using enum wire::SnapshotStep;
  if (body.step == kFollow) return note_follower(call, list);
  if (body.step == kSetMirror) return set_mirror_note(call, list);
  if (body.step == kAbort) {
    list.next = std::max(list.next, body.snapshot + 1);
  } else if (body.step == kDelete) {
    std::erase_if(list.snapshots, [&](const Snapshot& each) { return each.number == body.snapshot; });
  } else {
    const std::span<const std::byte> text = call.request.data;
    const auto sent = SnapshotList::parse({reinterpret_cast<const char*>(text.data()), text.size()});
    if (!sent || (body.step == kCommit && sent->snapshots.size() != 1)) return fail(EPROTO);
    if (body.step == kCommit) return add_snapshot(call, list, sent->snapshots.front());
    list.merge(*sent);
  }
  return {};
}

Result<void> change_snapshot_list(Call& call, const wire::SnapshotControlBody& body) {
  store::past::Past& past = call.server->past;
  const store::DiskScope below(&past.disk);
  const auto before = past.layers.current();
  return past.layers.change_list([&](SnapshotList& list) { return edit_snapshot_list(call, body, list); }).map([&] {
    const auto after = past.layers.current();
    if (after != before) call.server->snapshot_upkeep.list_changed();
    if (after->list.mirroring.writer != before->list.mirroring.writer) end_former_writers(*call.server);
    tell_snapshot_list(call);
  });
}

Result<void> reply_whether_needed(Call& call, uint32_t snapshot) {
  const auto epochs = wire::parse_array<uint32_t>(call.request.data);
  if (!epochs) return fail(epochs.error());
  ServerState& server = *call.server;
  return snapshot_needs_brick(server.past, call.store.directories(), snapshot, *epochs, server.stopping)
      .map([&](bool is_needed) { call.reply.set_body(wire::SnapshotPart{is_needed ? 1U : 0U}); });
}

Result<void> reply_with_last_uses(Call& call) {
  const auto uses = call.server->snapshot_uses.last_uses(call.server->past.layers.current()->list);
  wire::append_bytes(call.reply.data, std::as_bytes(std::span(uses)));
  return {};
}

}  // namespace

Result<void> refuse_step(Call& call, int code, const std::string& sentence) {
  call.reply.name2 = sentence.substr(0, wire::kTextMax);
  return fail(code);
}

Result<void> op_snapshot_control(Call& call) {
  using enum wire::SnapshotStep;
  const auto body = call.request.as<wire::SnapshotControlBody>();
  if (!body) return fail(body.error());
  if (call.server == nullptr || (body->step <= kCancel && body->attempt.is_none())) return fail(EINVAL);
  if (!call.store.directory().has_snapshots())
    return refuse_step(call, EAGAIN,
                       "The brick has not yet received the volume configuration that enables snapshots. Try again.");
  switch (body->step) {
    case kPrepare: return prepare_snapshot(call, body->attempt);
    case kHold: return hold_for_snapshot(call, body->attempt);
    case kOpen: return open_layer(call, *body);
    case kSync: return sync_layer(call, body->attempt);
    case kCancel: call.server->snapshot_gate.release(body->attempt, /*has_opened=*/false); return {};
    case kMerge:
    case kCommit:
    case kAbort:
    case kDelete:
    case kFollow:
    case kSetMirror: return change_snapshot_list(call, *body);
    case kSyncFiles: return sync_for_mirror(call);
    case kHasPart: return reply_whether_needed(call, body->snapshot);
    case kLastUses: return reply_with_last_uses(call);
    default: return run_restore_step(call, *body);
  }
}

}  // namespace voldfs::server
