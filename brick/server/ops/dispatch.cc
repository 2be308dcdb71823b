#include "brick/server/ops/dispatch.h"

#include <fcntl.h>

#include <algorithm>
#include <chrono>
#include <cstring>
#include <thread>

#include "brick/server/ops/beside_opens.h"
#include "brick/server/ops/changed_directories.h"
#include "brick/server/ops/changed_file.h"
#include "brick/server/ops/disk_error.h"
#include "brick/server/ops/footprint.h"
#include "brick/server/ops/hand_out.h"
#include "brick/server/ops/keeping_rules.h"
#include "brick/server/ops/lease_effects.h"
#include "brick/server/ops/ops_barrier.h"
#include "brick/server/ops/read_grant_offer.h"
#include "brick/server/ops/redo.h"
#include "brick/server/state/limits.h"
#include "brick/server/state/reserve_policy.h"
#include "brick/store/disk/calls/disk.h"
#include "brick/store/tables/directories.h"
#include "brick/store/entry/object_open.h"
#include "brick/store/tables/open_files.h"
#include "brick/store/tables/quota_ledger.h"
#include "brick/store/tables/quota_exemption.h"
#include "brick/wire/barriers.h"
#include "brick/wire/frame.h"
#include "brick/server/ops/admission.h"
#include "brick/server/ops/write_gate.h"
#include "brick/wire/mirror.h"
#include "brick/wire/hints.h"

namespace voldfs::server {

namespace {

constexpr size_t kSmallRequestBytes = size_t{64} << 10;
constexpr size_t kLargeBatchBytes = wire::kDataMax / 2;

// Answers that mean "not carried out, send it again": a slot must not remember them.
bool to_be_sent_again(int status) {
  return status == wire::kGrace || status == wire::kSlotBusy || status == wire::kHeld;
}

bool has_the_right_shape(const Operation& operation, const wire::RequestHeader& header) {
  const bool brings = header.flags & wire::kRequestFlagBringsDirectories;
  if (brings && operation.has(wire::kHasReplyData)) return false;
  return header.body_size == operation.body_size && (operation.has(wire::kHasName) || header.name_size == 0) &&
         (operation.has(wire::kHasName2) || header.name2_size == 0) && (operation.has(wire::kHasData) || brings || header.data_size == 0);
}

// For tests. False: nothing was to be held.
bool hold(ServerState& server, std::atomic<uint32_t>& count) {
  if (!spend(count)) return false;
  ++server.faults.held;
  while (!server.faults.release.load() && !server.stopping.load())
    std::this_thread::sleep_for(std::chrono::milliseconds(1));
  return true;
}

// Without a session; the connection has proved the volume's secret all the same.
bool needs_no_session(wire::Op op) {
  return op == wire::Op::kMapGet || op == wire::Op::kMapPut || op == wire::Op::kStatus || op == wire::Op::kQuota ||
         op == wire::Op::kEcho || op == wire::Op::kMountReport;
}

struct Handled {
  int status = 0;
  bool is_cacheable = true;
};

Handled handle(ServerState& server, const std::shared_ptr<Session>& session, const Operation& operation,
               const wire::RequestView& request, SlotNote& note, wire::ReplyBuilder& reply) {
  Call call{request,
            reply,
            server.store,
            server.locks,
            session.get(),
            session ? session->id() : 0,
            session ? session->client() : Id{},
            note,
            &server};
  if (server.faults.any.load(std::memory_order_relaxed)) {
    Faults::Dial& dial = server.faults.dial(operation.op);
    if (const uint32_t delay = dial.delay_ms.load(); delay != 0) {
      std::this_thread::sleep_for(std::chrono::milliseconds(delay));
    }
    hold(server, dial.hold_before);
    if (const int error = dial.error.load(); error != 0) return {error};
  }
  std::optional<SnapshotGate::Pass> between_snapshots;
  if (may_show_in_snapshot(operation)) between_snapshots.emplace(server.snapshot_gate);
  const store::past::KeepingScope keeping(keeping_rules(server, may_refuse_for_snapshot(request, call.client)));
  const store::QuotaExemption exemption(session && (session->is_restoring() || wire::is_mirror_writer(call.client)));
  const store::RequestEpochs::Pass pass(server.store.quotas().requests());
  Result<void> result = run_redoable(call, [&] { return run_with_reserve(server.reserve, operation, call); });
  while (!result && result.error().code == wire::kUnsynced && !session->handles_barriers()) {
    waive_barrier(call);
    result = run_with_reserve(server.reserve, operation, call);
  }
  return {result ? 0 : status_of(request, result.error()), call.is_cacheable};
}

// With what others have to be told before the reply, and what the reply lets the client keep: nothing that somebody
// else has changed `since` (LeaseTable::now()), 0: since the operation began.
int run_and_grant(ServerState& server, const std::shared_ptr<Session>& session, const Operation& operation,
                  const wire::RequestView& request, SlotNote& note, std::vector<Payload>& payloads,
                  wire::ReplyBuilder& reply, uint64_t since) {
  const bool changes = operation.recalls();
  RequestGate admission(server, *session, request);
  if (const int refusal = admission.check(reply); refusal != 0) return refusal;
  if (since == 0) since = server.leases.now();
  // No grant for a client that caches nothing (wire-protocol.md, "Handshake"), or that a restart would not wait for.
  const bool may_keep =
      !wire::caches_nothing(session->client()) && !session->file().is_volatile() && admission.may_grant();
  const bool by_name = session->recalls_names();
  if (const auto held = held_before(request); held && may_keep)
    server.leases.grant(session->id(), server.leases.now(), {&*held, 1}, true, by_name);
  if (by_name && !wire::caches_nothing(session->client()))
    for (const Id& directory : rename_targets(request)) server.leases.hold_names(session->id(), directory);
  std::optional<LeaseTable::Move> move;
  if (auto directories = moves_in(request); !directories.empty())
    move.emplace(server.leases, session->id(), std::move(directories));
  const auto [status, is_cacheable] = handle(server, session, operation, request, note, reply);
  if (const int refusal = admission.finish(status, reply); refusal != 0) return refusal;
  if (changes) session->acted(request.header.slot);
  const bool pinned = status == 0 && hand_out(server, session, request, reply);
  // Before all have reclaimed, any file may be one that was handed out.
  const auto is_pinned = [&server](const Id& file) {
    return server.holds_changes.load() || server.pins.is_pinned(file) ||
           server.movers.holds.find(file, wire::HoldKind::kSource);  // its copy may be written already
  };
  auto told = told_by(request, reply, status, is_pinned);
  // Of a pinned file the client drops what it was granted before.
  reply.header.object_sequence = pinned ? server.leases.now() : since;
  if (changes) {
    if (!operation.has(wire::kHasReplyData)) payloads.clear();
    // A request that has met a directory's removal waits for that, and not first for a client that has died in it.
    const bool has_begun = status != wire::kDirRemoved || request.op() == wire::Op::kRmdir;
    if (const auto changed = changed_by(request, reply); has_begun && !changed.empty()) {
      const bool was_committed = request.op() == wire::Op::kTxnCommit && !note.is_done();  // by an earlier request
      std::vector<LeaseItem> recalled;
      if (!was_committed) recalled = names_changed_by(request, reply, status);
      recalled.insert(recalled.end(), changed.begin(), changed.end());
      reply.withheld |= !server.leases.changed(session->id(), recalled, move ? &*move : nullptr);
      reply.header.object_sequence = server.leases.now();  // before what follows is looked at
      tell_directories(server.store, request, changed, reply, told);
      if (status == 0) tell_changed_file(server.store, session->id(), request, is_pinned, reply, told);
    }
    move.reset();
    // A file that a snapshot keeps may be revived, and then its grants must still be recalled.
    const Id unnamed = status == 0 && !store::disk().keeps_removed() ? unnamed_by(request, reply) : Id{};
    if (!unnamed.is_none() && !server.store.open_files().is_open(unnamed)) server.leases.gone(unnamed);
  }
  if (!told.empty() && !session->ended() && may_keep && is_cacheable) {
    const uint32_t grant_ms = server.leases.grant(session->id(), since, told, changes, by_name);
    reply.header.grant_ms = std::min(grant_ms, session->grants_ms());
    if (reply.header.grant_ms == 0) server.leases.await_moved(session->id(), told);
  }
  if (status == 0 && may_keep) offer_write_grant(server, session, request, since, reply);
  if (status == 0 && may_keep) offer_read_grant(server, *session, request, since, reply);
  return status;
}

// After all that has to come first: the reclaims after a start, and the writes that other clients have gathered.
int run(ServerState& server, const std::shared_ptr<Session>& session, const Operation& operation,
        const wire::RequestView& request, SlotNote& note, std::vector<Payload>& payloads, wire::ReplyBuilder& reply,
        uint64_t since = 0) {
  if (!session) return handle(server, session, operation, request, note, reply).status;
  // A file with a write grant is cached by nobody, so its data need not wait.
  if (operation.recalls() && operation.op != wire::Op::kWriteBack &&
      (request.header.flags & wire::kRequestFlagReclaim) == 0) {
    if (server.holds_changes.load()) {
      session->acted(request.header.slot);  // nothing has begun: a client that was cut off comes back meanwhile
      // A payload is not held for so long: it comes again. Not at once, for those who reclaim need the same line.
      if (!payloads.empty()) {
        payloads.clear();
        server.await_grace_end(kGraceAnswerMs);
        return wire::kGrace;
      }
      if (!server.wait_out_grace()) return wire::kGrace;
      session->acts(request.header.slot);
    }
    if (session->ended()) return wire::kSessionGone;
  }
  std::optional<ReadGrants::Change> change;
  if (server.set != nullptr && bytes_changed_by(request, reply).size != 0) {
    const Id file = Footprint::of(request).files[0];
    const bool is_write = operation.op == wire::Op::kWrite || operation.op == wire::Op::kWriteBack;
    const uint64_t spared = is_write && session->tracks_writes() ? session->id() : ReadGrants::kNoSession;
    change.emplace(server.reads, file, spared);
    if (!server.reads.recall({&file, 1}, spared)) return wire::kGrace;
    if (session->ended()) return wire::kSessionGone;
  }
  MappableOpen mappable(server, request);
  if (const int refusal = mappable.keep_file(*session); refusal != 0) return refusal;
  WriteGate gate(server, *session, request);
  for (;;) {
    if (const int refusal = gate.pass(reply); refusal != 0) return refusal;
    if (const int refusal = prepare_keeping(server, *session, request, reply); refusal != 0) return refusal;
    const int status = run_and_grant(server, session, operation, request, note, payloads, reply, since);
    examine_disk_error(server, session->id(), request, status);
    if (status != 0 || !gate.must_repeat(reply)) return status;
  }
}

// Whether it may be sent in a batch: a second run does no harm, so that no slot has to remember it, and nor does one
// after the session's end.
bool may_be_batched(const wire::RequestView& request) {
  if (request.header.flags & wire::kRequestFlagReclaim) return request.op() == wire::Op::kOpen;
  if (request.op() == wire::Op::kMaterialize || request.op() == wire::Op::kTxnFinish) return true;
  if (request.op() != wire::Op::kRmdir) return request.op() == wire::Op::kAccess;
  const auto body = request.as<wire::RmdirBody>();
  return body && body->phase == wire::RemovePhase::kMember;
}

// Runs a request that another one has carried, in that one's slot. REQUIRES: its operation is known.
int run_nested(ServerState& server, const std::shared_ptr<Session>& session, const wire::RequestView& request,
               wire::ReplyBuilder& reply) {
  const Operation* operation = find_operation(request.op());
  if (!has_the_right_shape(*operation, request.header)) return EPROTO;
  const int64_t begin_us = monotonic_us();
  SlotNote nowhere;
  std::vector<Payload> none;
  const int status = run(server, session, *operation, request, nowhere, none, reply);
  server.metrics.operation(operation->op).add(status, monotonic_us() - begin_us, request.header.data_size, 0);
  return status;
}

int run_in_batch(ServerState& server, const std::shared_ptr<Session>& session, const wire::RequestView& request,
                 wire::ReplyBuilder& reply) {
  return may_be_batched(request) ? run_nested(server, session, request, reply) : EPERM;
}

int run_nested_sync(ServerState& server, const std::shared_ptr<Session>& session, uint16_t slot, const wire::IoBody& body) {
  wire::Request sync(wire::Op::kFsync, body);
  sync.header().slot = slot;
  wire::ReplyBuilder own;
  return run_nested(server, session, wire::view_request(sync.header(), sync.body().data()), own);
}

// Runs the kFsync that a kWriteBack asks for. As a request of its own, it holds none of the write's buffers and locks.
void sync_if_asked(ServerState& server, const std::shared_ptr<Session>& session, const wire::RequestView& write_back,
                   wire::ReplyBuilder& reply) {
  const uint16_t flags = write_back.header.flags;
  const auto written = write_back.as<wire::WriteBackBody>();
  if (!written || !(flags & (wire::kRequestFlagSync | wire::kRequestFlagDataSync))) return;
  const uint32_t how = flags & wire::kRequestFlagSync ? 0 : wire::kFsyncDataOnly;
  const int status = run_nested_sync(server, session, write_back.header.slot, {written->object, written->open, how, 0, 0, 0});
  reply.set_body(wire::SyncReply{static_cast<uint32_t>(status), 0});
}

// A write whose data a restart has found may have been cut before its sync. Returns 0, an errno or kSlotBusy.
int sync_again(ServerState& server, const std::shared_ptr<Session>& session, const wire::RequestView& request) {
  if (request.op() != wire::Op::kWrite) return 0;
  const auto written = request.as<wire::IoBody>();
  if (!written || !(written->flags & (wire::kIoSync | wire::kIoDataSync))) return 0;
  const int status = run_nested_sync(server, session, request.header.slot, {written->object, 0, 0, 0, 0, 0});
  if (to_be_sent_again(status)) return wire::kSlotBusy;
  // The kernel says that of an inode that it cannot read too.
  if (status == wire::kStaleHandle) return store::disk().syncfs(server.store.root()) == 0 ? 0 : EIO;
  return Error(status).is_errno() ? status : 0;  // else a mover has synced its copy
}

// The requests that are the payload of another one, in its slot. Others may have to be waited for, and the payload's
// buffer is everybody's: so they are taken out of it.
class Batch {
 public:
  Batch(const wire::RequestView& whole, std::vector<Payload>& payloads) : data_(whole.data.begin(), whole.data.end()) {
    payloads.clear();
    requests_ = wire::parse_batch(data_);
    if (!requests_) return;
    for (wire::RequestView& request : *requests_)
      request.header.slot = whole.header.slot, request.header.flags = whole.header.flags & wire::kRequestFlagReclaim;
  }
  const Result<std::vector<wire::RequestView>>& requests() const { return requests_; }

 private:
  const std::vector<std::byte> data_;
  Result<std::vector<wire::RequestView>> requests_;
};

int run_batch(ServerState& server, const std::shared_ptr<Session>& session, const wire::RequestView& whole,
              std::vector<Payload>& payloads, wire::ReplyBuilder& reply) {
  const Batch batch(whole, payloads);
  if (!batch.requests()) return batch.requests().error().code;
  // Not for as long as others reclaim: the client has other bricks to tell.
  const bool reclaims = (whole.header.flags & wire::kRequestFlagReclaim) != 0;
  if (!reclaims && server.holds_changes.load()) server.await_grace_end(kGraceAnswerMs);
  if (!reclaims && server.holds_changes.load()) return wire::kGrace;
  for (const wire::RequestView& request : *batch.requests()) {
    wire::ReplyBuilder own;
    const auto status = static_cast<uint32_t>(run_in_batch(server, session, request, own));
    reply.withheld |= own.withheld;
    const auto* bytes = reinterpret_cast<const std::byte*>(&status);
    reply.data.insert(reply.data.end(), bytes, bytes + sizeof status);
  }
  return 0;
}

// What the request has brought. The last directory is its own; those above it are only the way there, and stay as they
// are where they are.
int make_directories(ServerState& server, const std::shared_ptr<Session>& session, const wire::RequestView& whole,
                     std::vector<Payload>& payloads, bool& is_new_here, wire::ReplyBuilder& reply) {
  const Batch batch(whole, payloads);
  if (!batch.requests()) return batch.requests().error().code;
  for (const wire::RequestView& request : *batch.requests()) {
    const auto body = request.as<wire::MaterializeBody>();
    if (request.op() != wire::Op::kMaterialize || !body) return EPROTO;
    const bool is_last = &request == &batch.requests()->back();
    if (!is_last && server.store.directories().find_in_tree(body->record.id)) continue;
    wire::ReplyBuilder made;
    const int status = run_in_batch(server, session, request, made);
    if (status == wire::kHeld) reply.body = made.body, reply.header.body_size = made.header.body_size;
    if (status != 0) return status;
    if (made.withheld) return wire::kSlotBusy;  // the brick stops
    wire::EntryBody entry;
    std::memcpy(&entry, made.body.data(), sizeof entry);
    is_new_here = !wire::may_have_had_names(entry) && made.header.grant_ms != 0;
  }
  return 0;
}

// With the directories that come along, or without.
int run_with_directories(ServerState& server, const std::shared_ptr<Session>& session, const Operation& operation,
                         const wire::RequestView& request, SlotNote& note, std::vector<Payload>& payloads,
                         wire::ReplyBuilder& reply) {
  if (!(request.header.flags & wire::kRequestFlagBringsDirectories))
    return run(server, session, operation, request, note, payloads, reply);
  bool is_new_here = false;
  const uint64_t since = server.leases.now();
  if (const int status = make_directories(server, session, request, payloads, is_new_here, reply); status != 0)
    return status;
  session->acts(request.header.slot);
  wire::RequestView alone = request;
  alone.data = {};
  const int status = run(server, session, operation, alone, note, payloads, reply, since);
  if (status == 0 && is_new_here) reply.header.flags |= wire::kReplyFlagNewHere;
  return status;
}

// What the request opened before the brick was killed. The client could not reclaim it, for it hears of the number only
// now. If the file has lost its name since, the open is stale, which the client hears when it uses it.
void open_again(ServerState& server, const std::shared_ptr<Session>& session, const wire::RequestView& request) {
  const wire::EntryBody entry = session->opened_by(request.header.slot, request.header.sequence);
  if (entry.open == 0 || server.store.open_files().find(session->id(), entry.open)) return;
  const auto made = request.as<wire::CreateBody>();
  const auto found = request.as<wire::OpenBody>();
  const uint32_t flags = made ? made->flags : found ? found->flags & ~wire::kOpenIfNamed : 0;
  static_cast<void>(store::open_file(server.store, session->id(), entry.object, flags, entry.open,
                                     store::Credentials::of(request.header)));
  if (session->ended()) server.sessions.clean_up(session->id());
}

// The brick may have been killed between a change and its recalls. Other clients have come back with the names that
// their kernels cache, which end within kGrantsMsMax.
void recall_again(ServerState& server, const Session& session, const wire::RequestView& request,
                  wire::ReplyBuilder& reply) {
  if (boottime_ms() > server.started_ms + wire::kGrantsMsMax) return;
  std::vector<LeaseItem> recalled = names_changed_by(request, reply, static_cast<int>(reply.header.status));
  for (const LeaseItem& item : changed_by(request, reply))
    if (item.what & kLeaseOwnerOfNames) recalled.push_back(item);
  reply.withheld |= !server.leases.changed(session.id(), recalled);
}

// A reply that its slot keeps has to wait for the secondaries. An open for reading changes nothing that outlasts the
// primary, so it may run again instead.
bool is_repeatable_open(const ServerState& server, const wire::RequestView& request) {
  if (server.set == nullptr || request.op() != wire::Op::kOpen) return false;
  const auto body = request.as<wire::OpenBody>();
  return body && body->open == 0 && (body->flags & (O_ACCMODE | O_TRUNC)) == O_RDONLY;
}

// The client has not heard of the open that an earlier run of the request has made, and would never close it.
void replace_unheard_open(ServerState& server, Session& session, const wire::RequestHeader& request, uint32_t open) {
  const uint32_t unheard = session.note_open(request.slot, request.sequence, open);
  // It is unknown only if the session has ended.
  if (unheard != 0) static_cast<void>(server.store.open_files().close(session.id(), unheard));
}

// Whether an application waits for it, and not for large writes anyway.
bool is_small_request(const Session& session, const wire::RequestView& request) {
  const wire::Op op = request.op();
  return request.header.data_size < kSmallRequestBytes && !wire::caches_nothing(session.client()) &&
         op != wire::Op::kWriteBack && op != wire::Op::kCopyRange && op != wire::Op::kRelease && op != wire::Op::kBatch;
}

// Tells the set which threads wait for small requests, and which write large files.
void note_competition(ReplicaSet& set, const Session& session, const wire::RequestView& request) {
  const ReplicaSet::Thread thread{session.id(), request.header.pid};
  if (is_small_request(session, request)) set.note_small_request(thread);
  else if (request.op() == wire::Op::kWriteBack && request.header.data_size >= kLargeBatchBytes)
    set.note_large_batch(thread);
}

// In its slot, so that it runs once however often it is sent.
int run_in_slot(ServerState& server, const std::shared_ptr<Session>& session, const Operation& operation,
                const wire::RequestView& request, uint64_t connection, std::vector<Payload>& payloads,
                wire::ReplyBuilder& reply) {
  const uint16_t slot = request.header.slot;
  const bool is_repeatable = is_repeatable_open(server, request), once = operation.once() && !is_repeatable;
  const bool acts = operation.once() || operation.recalls();
  // A release has time, and the client's control connection may be waiting for it.
  const int64_t wait_ms = operation.op == wire::Op::kRelease ? 0 : kSlotWaitMs;
  switch (session->enter(slot, request.header.sequence, once, acts, connection, wait_ms)) {
    case Session::Entry::kBusy: return wire::kSlotBusy;
    case Session::Entry::kStale: return wire::kSlotStale;
    case Session::Entry::kGone: return wire::kSessionGone;
    case Session::Entry::kReplay:
      open_again(server, session, request);  // before others may take the file's name away
      payloads.clear();                      // nobody needs it any more, however long this takes
      // What has happened before the restart may still be unknown to those who have not come back.
      // So may be what a brick that stops has given up telling. Not kGrace, which says that nothing has happened.
      if (operation.recalls() && (!server.wait_out_grace() || server.stopping.load())) return wire::kSlotBusy;
      if (const int status = sync_again(server, session, request); status != 0) return status;
      session->file().recall(slot, reply);
      reply.header.flags = wire::kReplyFlagReplayed;  // and no descriptor
      reply.header.grant_ms = 0;
      recall_again(server, *session, request, reply);
      name_directories(request, changed_by(request, reply), reply);
      server.metrics.operation(operation.op).replayed.fetch_add(1, std::memory_order_relaxed);
      return static_cast<int>(reply.header.status);
    case Session::Entry::kRun: break;
  }
  SlotNote note = once ? SlotNote(session->file(), slot) : SlotNote();
  const int status = operation.op == wire::Op::kBatch
                         ? run_batch(server, session, request, payloads, reply)
                         : run_with_directories(server, session, operation, request, note, payloads, reply);
  if (status == 0 && operation.op == wire::Op::kWriteBack) sync_if_asked(server, session, request, reply);
  if (operation.once()) {
    complete_header(server, request, status, reply);
    if (is_repeatable) {
      replace_unheard_open(server, *session, request.header, opened_by(reply).open);
    } else if (to_be_sent_again(status)) {
      session->file().forget(slot);
    } else if (!note.is_done()) {
      session->file().finish(slot, reply);
    }
  }
  session->leave(slot);
  // The session ended while this ran: what it may just have opened or locked is nobody's.
  if (session->ended()) server.sessions.clean_up(session->id());
  return status;
}

int check_and_run(ServerState& server, const std::shared_ptr<Session>& session, const Operation* operation,
                  const wire::RequestView& request, uint64_t connection, std::vector<Payload>& payloads,
                  wire::ReplyBuilder& reply) {
  if (operation == nullptr) return ENOSYS;
  if (!has_the_right_shape(*operation, request.header)) return EPROTO;
  if (!session) {
    if (!needs_no_session(operation->op)) return EPERM;
    SlotNote nowhere;
    return run(server, session, *operation, request, nowhere, payloads, reply);
  }
  if (request.header.session != session->id() || session->ended()) return wire::kSessionGone;
  if (server.store.has_moves() && !session->follows_moves()) return wire::kSessionGone;
  if (request.header.slot >= session->slots()) return EPROTO;
  session->touch();
  if (server.set != nullptr) note_competition(*server.set, *session, request);
  if (request.header.flags & wire::kRequestFlagReclaim)
    server.reclaimed_ms.store(boottime_ms(), std::memory_order_relaxed);
  return run_in_slot(server, session, *operation, request, connection, payloads, reply);
}

}  // namespace

// Monitoring finds all data of files under "read" and "write", whichever request has carried it.
void count_request(Metrics& metrics, Session* session, const wire::RequestView& request,
                   const wire::ReplyBuilder& reply, int64_t duration_us) {
  const uint32_t content = reply.header.flags & wire::kReplyFlagContent ? reply.header.data_size : 0;
  if (content != 0) metrics.operation(wire::Op::kRead).add(0, duration_us, 0, content);
  metrics.operation(request.op() == wire::Op::kWriteBack ? wire::Op::kWrite : request.op())
      .add(static_cast<int>(reply.header.status), duration_us, request.header.data_size,
           reply.header.data_size - content);
  if (session) {
    session->requests.fetch_add(1, std::memory_order_relaxed);
    session->microseconds.fetch_add(static_cast<uint64_t>(duration_us), std::memory_order_relaxed);
    session->bytes_in.fetch_add(request.header.data_size, std::memory_order_relaxed);
    session->bytes_out.fetch_add(reply.header.data_size, std::memory_order_relaxed);
  }
}

void complete_header(ServerState& server, const wire::RequestView& request, int status, wire::ReplyBuilder& reply) {
  wire::ReplyHeader& header = reply.header;
  header.magic = wire::kReplyMagic;
  header.version = wire::kVersion;
  header.op = request.header.op;
  header.status = static_cast<uint32_t>(status);
  header.sequence = request.header.sequence;
  header.map_version = server.store.map_version();
  header.verifier = server.store.verifier();
  if (server.store.unclean()) header.flags |= wire::kReplyFlagUnclean;
}

bool dispatch(ServerState& server, const std::shared_ptr<Session>& session, const Operation* operation,
              const wire::RequestView& request, uint64_t connection, std::span<std::byte> data_room,
              std::vector<Payload>& payloads, wire::ReplyBuilder& reply) {
  const bool faulty = server.faults.any.load(std::memory_order_relaxed);
  if (faulty && spend(server.faults.dial(request.op()).cut_before)) return false;
  reply.data_room = data_room;
  const int status = check_and_run(server, session, operation, request, connection, payloads, reply);
  complete_header(server, request, status, reply);
  if (!reply.data.empty()) reply.header.data_size = static_cast<uint32_t>(reply.data.size());
  if (reply.withheld) return false;
  if (!faulty) return true;
  Faults::Dial& dial = server.faults.dial(request.op());
  return !hold(server, dial.hold_after) && !spend(dial.cut_after);
}

}  // namespace voldfs::server
