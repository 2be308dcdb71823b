// The steps of moves.

#include "brick/base/clock.h"
#include "brick/server/ops/step_call.h"
#include "brick/server/ops/write_gate.h"
#include "brick/server/state/lock_table.h"
#include "brick/server/state/sessions.h"
#include "brick/store/ops/file_switch.h"
#include "brick/store/ops/file_transfer.h"
#include "brick/store/tables/open_files.h"
#include "brick/store/tables/pins.h"
#include <spdlog/spdlog.h>

namespace voldfs::server {
namespace {

// A mount that cannot reach the target for so long loses its session here, because all others wait for it.
constexpr int64_t kFollowMs = 60'000;

// ETXTBSY: it can change or be read without a request. REQUIRES: no request about the file runs.
Result<void> check_only_served(ServerState& server, const wire::ObjectRef& file) {
  if (server.pins.is_handed_out(file.id)) return fail(ETXTBSY);
  const auto is_used = store::is_used_on_host(server.store, file);
  if (!is_used) return fail(is_used.error());
  return *is_used ? fail(ETXTBSY) : Result<void>();
}

// EBUSY: a mount that has the file open has missed its heartbeats. After the commit, all users of the batch would wait
// until that mount has followed the file, or has lost its session.
Result<void> check_users_answer(ServerState& server, const Id& file) {
  for (const uint64_t id : server.store.open_files().sessions_of(file)) {
    const auto session = server.sessions.find(id);
    if (session && boottime_ms() - session->touched_ms() > session->grants_ms() / 2) return fail(EBUSY);
  }
  return {};
}

Result<void> take_output(StepCall& call, Result<std::vector<std::byte>> output) {
  if (!output) return fail(output.error());
  call.output = std::move(*output);
  return {};
}

}  // namespace

// The file is held for a moment, so that no open is under way. A mount that does not answer loses its grants here, and
// not while the file is held for its move.
Result<void> step_track(StepCall& call) {
  MoverState& movers = call.server.movers;
  const auto file = call.body<wire::ObjectRef>();
  if (auto recalled = call.recall({&file.id, 1}, kLeaseAttr); !recalled) return recalled;
  if (!call.server.reads.recall({&file.id, 1})) return fail(EINTR);
  const wire::HoldKey key{file.id, wire::HoldKind::kSource};
  if (auto held = movers.holds.add(call.mover.coordinator, {&key, 1}); !held) return held;
  const auto tracked = movers.holds.drain({&file.id, 1}, boottime_ms() + kDrainMs, call.server.stopping)
                           .and_then([&] { return check_only_served(call.server, file); })
                           .and_then([&] { return movers.logs.start(call.mover.coordinator, file.id); });
  movers.holds.remove(call.mover.coordinator, {&key, 1});
  // After that: a file that is tracked gets no new write grant.
  const auto mover = call.server.sessions.find(call.session);
  if (tracked && (!mover || recall_write_grants(call.server, *mover, {&file.id, 1}) != 0)) return fail(EINTR);
  return tracked;
}

Result<void> step_describe(StepCall& call) {
  return take_output(call, store::describe_for_move(call.server.store, call.body<wire::ObjectRef>()));
}

Result<void> step_take_dirty(StepCall& call) {
  const auto poll = call.body<wire::PollStep>();
  const auto changes = call.server.movers.logs.take(call.mover.coordinator, poll);
  if (!changes) return fail(changes.error());
  if (call.server.pins.is_handed_out(poll.id)) return fail(ETXTBSY);  // reclaimed by a mount that had lost its session
  if (auto answered = check_users_answer(call.server, poll.id); !answered) return answered;
  const wire::DirtyReply reply{changes->any, 0};
  wire::append_bytes(call.output, wire::bytes_of(reply));
  wire::append_bytes(call.output, std::as_bytes(std::span(changes->ranges)));
  return {};
}

Result<void> step_read_data(StepCall& call) {
  return take_output(call, store::read_extent(call.server.store, call.body<wire::DataStep>()));
}

Result<void> step_stage(StepCall& call) {
  const std::string_view target(reinterpret_cast<const char*>(call.step.data.data()), call.step.data.size());
  const auto no_loans = call.server.reserve.exclude_loans();
  const auto handle =
      store::stage_copy(call.server.store, call.mover.coordinator, call.body<wire::StageStep>(), target);
  if (!handle) return fail(handle.error());
  wire::append_bytes(call.output, wire::bytes_of(*handle));
  return {};
}

Result<void> step_write_data(StepCall& call) {
  call.server.await_turn({monotonic_us(), call.step.data.size(), /*is_divisible=*/false}, call.step.data.size());
  const auto no_loans = call.server.reserve.exclude_loans();
  return store::write_extent(call.server.store, call.body<wire::DataStep>(), call.step.data);
}

Result<void> step_clear_data(StepCall& call) {
  return store::clear_extent(call.server.store, call.body<wire::DataStep>());
}

Result<void> step_seal(StepCall& call) {
  const auto no_loans = call.server.reserve.exclude_loans();
  return store::seal_copy(call.server.store, call.body<wire::SealStep>(), call.step.data);
}

Result<void> step_hash_data(StepCall& call) {
  const bool is_copy = call.mover.coordinator != call.server.store.identity().ordinal;
  const auto hashes = store::hash_blocks(call.server.store, call.body<wire::DataStep>(), is_copy);
  if (!hashes) return fail(hashes.error());
  wire::append_bytes(call.output, std::as_bytes(std::span(*hashes)));
  return {};
}

// EAGAIN: a mount still has the file open here.
Result<void> step_hand_over(StepCall& call) {
  ServerState& server = call.server;
  const auto copy = call.body<wire::Link>();
  if (server.store.in_grace()) return fail(EAGAIN);  // mounts are still reclaiming their opens and locks
  server.movers.holds.set_copy(copy);
  if (!server.movers.holds.drain({&copy.object, 1}, boottime_ms() + kDrainMs, server.stopping)) return fail(EAGAIN);
  const int64_t since_ms = call.claim.awaits_mounts_since_ms.value_or(boottime_ms());
  call.claim.awaits_mounts_since_ms = since_ms;
  const std::vector<uint64_t> holders = server.store.open_files().sessions_of(copy.object);
  for (const uint64_t id : holders) {
    const auto session = server.sessions.find(id);
    if (session && boottime_ms() - since_ms >= kFollowMs) {
      spdlog::warn("session_ended session={} peer={} reason=\"it does not follow a moved file\"", id, session->peer());
      server.sessions.end(session);
    } else if (session && session->notifications().all_sent()) {  // one that takes none is not sent more and more
      server.notify(session, wire::Op::kNotifyMoved, &copy, sizeof copy);
    }
  }
  return holders.empty() ? Result<void>() : fail(EAGAIN);
}

Result<void> step_install(StepCall& call) {
  const auto step = call.body<wire::InstallStep>();
  const auto done =
      call.with_reserve([&] { return store::install_copy(call.server.store, call.mover, step, call.name()); });
  call.server.movers.logs.note_name(step.dir, call.step.name);
  return done;
}

Result<void> step_repoint(StepCall& call) {
  const auto step = call.body<wire::LinkStep>();
  const auto done = call.with_reserve([&] { return store::repoint_stub(call.server.store, step, call.name()); });
  call.server.movers.logs.note_name(step.dir, call.step.name);
  return done;
}

Result<void> step_drop(StepCall& call) {
  const auto step = call.body<wire::LinkStep>();
  const auto dropped = call.with_reserve([&] {
    return store::drop_original(call.server.store, step, call.name()).map([&](unique_fd large) {
      if (large) call.claim.dropped.push_back(std::move(large));
    });
  });
  call.server.movers.logs.note_name(step.dir, call.step.name);
  if (!dropped) return dropped;
  call.server.locks.drop_file(step.link.object);
  return {};
}

}  // namespace voldfs::server
