#include <fcntl.h>

#include <thread>

#include "brick/base/clock.h"
#include "brick/server/ops/keeping_rules.h"
#include "brick/server/ops/ops_snapshot.h"
#include "brick/server/ops/write_gate.h"
#include "brick/store/entry/mover_files.h"
#include "brick/store/past/brick_part.h"
#include "brick/store/past/records.h"
#include "brick/store/past/recovery.h"
#include "brick/store/past/settled_names.h"
#include "brick/store/tables/directories.h"
#include "brick/store/tables/open_files.h"
#include "brick/wire/snapshot.h"

namespace voldfs::server {
namespace {

constexpr int64_t kPrepareWaitMs = 5'000, kPrepareLookMs = 5;

// What no short wait is sure to end.
Result<void> check_fit_for_snapshot(Call& call) {
  ServerState& server = *call.server;
  store::Store& store = call.store;
  if (store.owes_scrub())
    return refuse_step(call, EAGAIN, "It owes a scrub after a crash. Try again when that is done.");
  if (store.in_grace()) return refuse_step(call, EAGAIN, "It has just started, and waits for its clients. Try again.");
  if (store.directories().has_adopted())
    return refuse_step(call, EAGAIN, "It is adopting files. Try again when that is done.");
  if (server.snapshot_gate.has_long_copy())
    return refuse_step(call, EAGAIN, "It is keeping a large file that is being truncated. Try again later.");
  if (!keeping_rules(server, /*may_refuse=*/true).has_room(0))
    return refuse_step(call, ENOSPC, "Its disk is full. Delete snapshots or files.");
  return {};
}

// An open that was made before snapshots were turned on is not pinned, even if it is beside a descriptor.
Result<void> check_no_writer_beside(Call& call) {
  if (call.server->past.layers.is_keeping()) return {};
  for (const Id& id : call.store.open_files().open_for_writing())
    if (call.server->pins.is_handed_out(id))
      return refuse_step(
          call, EBUSY,
          "The file " + id.uuid() + " is open for writing, and also by passthrough. Close it, and try again.");
  return {};
}

// The kernel writes a pinned file without a request, so the brick could not keep its old data.
Result<void> check_nothing_pinned(Call& call) {
  const auto file = call.server->pins.any_pinned();
  if (!file) return check_no_writer_beside(call);
  const auto fd = call.store.handles().open(*file, O_PATH);
  const std::string path = fd ? store::past::path_of_descriptor(fd->get()) : "";
  return refuse_step(call, EBUSY,
                     "The file " + (path.size() > 1 ? path : file->id.uuid()) +
                         " is open by passthrough, from before snapshots were turned on. Close it, and try again.");
}

// Whether all that has returned to a user is on this brick, and where the names say.
Result<void> check_at_rest(Call& call) {
  ServerState& server = *call.server;
  if (const auto holder = ask_back_write_grants(server))
    return refuse_step(call, EAGAIN, "The mount at " + *holder + " has not sent its gathered writes. Check that host.");
  const auto is_moving = server.movers.holds.any() ? store::has_journal(call.store) : false;
  if (!is_moving) return fail(is_moving.error());
  if (*is_moving) return refuse_step(call, EAGAIN, "Its mover is in the middle of a step. Try again.");
  return check_nothing_pinned(call);
}

Result<void> prepare_snapshot(Call& call, const Id& attempt) {
  ServerState& server = *call.server;
  if (auto ready = check_fit_for_snapshot(call).and_then([&] { return prepare_folder(server.past); }); !ready)
    return ready;
  if (!server.snapshot_gate.prepare(attempt))
    return refuse_step(call, EAGAIN, "Another snapshot is being taken. Try again.");
  auto rests = check_at_rest(call);
  for (const int64_t until_ms = boottime_ms() + kPrepareWaitMs;
       !rests && boottime_ms() < until_ms && !server.stopping;) {
    std::this_thread::sleep_for(std::chrono::milliseconds(kPrepareLookMs));
    rests = check_at_rest(call);
  }
  if (server.stopping) server.snapshot_gate.stop();
  if (!rests) return rests;
  call.reply.name2.clear();
  const auto set = server.past.layers.now();
  call.reply.set_body(
      wire::SnapshotNumber{std::max({set->list.next, set->newest() + 1, set->list.broken_through + 1})});
  tell_snapshot_list(call);
  return {};
}

Result<void> hold_for_snapshot(Call& call, const Id& attempt) {
  if (!call.server->snapshot_gate.hold(attempt))
    return refuse_step(call, EAGAIN, "Its changes have not come to a pause in time. Try again.");
  if (auto rests = check_at_rest(call); !rests) return rests;
  auto committed = store::past::list_committed(call.store);
  if (!committed) return fail(committed.error());
  if (committed->size() > wire::kDataMax)
    return refuse_step(call, EAGAIN, "It has too many unfinished renames. Try again.");
  call.reply.data = std::move(*committed);
  return {};
}

Result<void> open_layer(Call& call, const wire::SnapshotControlBody& body) {
  SnapshotGate& gate = call.server->snapshot_gate;
  if (gate.is_held_by(body.attempt)) {
    const auto opened = store::past::open_layer(call.server->past, call.store, body.snapshot, call.request.data);
    gate.release(body.attempt, opened.has_value());
    if (!opened && opened.error().code != EEXIST) return opened;
  }
  if (gate.has_opened(body.attempt)) return {};
  return refuse_step(call, EAGAIN, "Its pause has ended before all bricks had paused. Try again.");
}

Result<void> sync_layer(Call& call, const Id& attempt) {
  if (!call.server->snapshot_gate.has_opened(attempt))
    return refuse_step(call, EAGAIN, "It has restarted, or begun another snapshot. Try again.");
  return store::past::result_of(store::disk().syncfs(call.store.root()));
}

Result<void> add_snapshot(Call& call, SnapshotList& list, const Snapshot& snapshot) {
  if (const Snapshot* known = list.find(snapshot.number); known != nullptr && known->id == snapshot.id) return {};
  if (list.find(snapshot.name) != nullptr)
    return refuse_step(call, EEXIST, "A snapshot " + snapshot.name + " exists. Choose another name.");
  if (!list.has_place_for(snapshot.name))
    return refuse_step(call, EMLINK, "The volume has " + std::to_string(kSnapshotsMax) + " snapshots. Delete one.");
  if (snapshot.number < list.next || list.is_broken(snapshot.number))
    return refuse_step(call, EAGAIN, "The attempt has been aborted. Try again.");
  list.snapshots.push_back(snapshot);
  list.next = snapshot.number + 1;
  return {};
}

Result<void> edit_snapshot_list(Call& call, const wire::SnapshotControlBody& body, SnapshotList& list) {
  using enum wire::SnapshotStep;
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
  const auto before = past.layers.now();
  return past.layers.change_list([&](SnapshotList& list) { return edit_snapshot_list(call, body, list); }).map([&] {
    if (past.layers.now() != before) call.server->snapshot_upkeep.list_changed();
    tell_snapshot_list(call);
  });
}

Result<void> tell_part(Call& call, uint32_t snapshot) {
  const auto epochs = wire::parse_array<uint32_t>(call.request.data);
  if (!epochs) return fail(epochs.error());
  ServerState& server = *call.server;
  return has_part_in_snapshot(server.past, call.store.directories(), snapshot, *epochs, server.stopping)
      .map([&](bool is_needed) { call.reply.set_body(wire::SnapshotPart{is_needed ? 1U : 0U}); });
}

Result<void> tell_last_uses(Call& call) {
  const auto uses = call.server->snapshot_uses.last_uses(call.server->past.layers.now()->list);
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
    return refuse_step(call, EAGAIN, "It has not got the map that turns snapshots on. Try again.");
  switch (body->step) {
    case kPrepare: return prepare_snapshot(call, body->attempt);
    case kHold: return hold_for_snapshot(call, body->attempt);
    case kOpen: return open_layer(call, *body);
    case kSync: return sync_layer(call, body->attempt);
    case kCancel: call.server->snapshot_gate.release(body->attempt, /*has_opened=*/false); return {};
    case kMerge:
    case kCommit:
    case kAbort:
    case kDelete: return change_snapshot_list(call, *body);
    case kHasPart: return tell_part(call, body->snapshot);
    case kLastUses: return tell_last_uses(call);
    default: return run_restore_step(call, *body);
  }
}

}  // namespace voldfs::server
