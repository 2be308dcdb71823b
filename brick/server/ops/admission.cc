#include "brick/server/ops/admission.h"

#include <chrono>
#include <cstring>
#include <thread>

#include "brick/server/ops/mirror_rules.h"
#include "brick/server/ops/operations.h"
#include "brick/server/ops/read_only.h"
#include "brick/store/disk/attributes/record.h"
#include "brick/store/ops/directory_make.h"
#include "brick/store/ops/txn_commit.h"
#include "brick/store/tables/directories.h"
#include "brick/store/tables/store.h"

namespace voldfs::server {
namespace {

Holds::Pass::Subjects subjects_of(const Footprint& footprint) {
  Holds::Pass::Subjects subjects{};
  size_t count = 0;
  for (const Id& id : {footprint.names[0].dir, footprint.names[1].dir, footprint.files[0], footprint.files[1],
                       footprint.record, footprint.read.id})
    if (!id.is_none()) subjects.at(count++) = id;
  return subjects;
}

int refuse_as_held(uint16_t coordinator, wire::ReplyBuilder& reply) {
  reply.set_body(wire::HeldBody{coordinator, {}});
  return wire::kHeld;
}

bool gives_file_a_path(wire::Op op) {
  return op == wire::Op::kSettle || op == wire::Op::kLink || op == wire::Op::kRename;
}

bool is_change(const wire::RequestView& request) {
  if (request.op() == wire::Op::kOpen) return bytes_changed_by(request, {}).size != 0;
  return find_operation(request.op())->recalls();
}

}  // namespace

RequestGate::RequestGate(ServerState& server, const Session& session, const wire::RequestView& request)
    : server_(server),
      session_(session),
      request_(request),
      footprint_(Footprint::of(request)),
      pass_(server.movers.holds, subjects_of(footprint_), request.op() == wire::Op::kTxnCommit) {
  if (gives_file_a_path(request.op())) ++server_.movers.new_paths.begun;
}

RequestGate::~RequestGate() {
  if (gives_file_a_path(request_.op())) ++server_.movers.new_paths.ended;
}

int RequestGate::check(wire::ReplyBuilder& reply) {
  if (server_.access.is_read_only() && !session_.is_internal() && begins_change(request_)) return EROFS;
  if (is_refused_by_mirror(server_, session_, request_)) return EROFS;
  if (!server_.store.has_moves()) return 0;
  if (request_.header.flags & wire::kRequestFlagReclaim) {
    // What is reclaimed was there before any hold. But the mover no longer waits for a mount that has lost its opens.
    const auto hold = server_.movers.holds.find(footprint_.files[0], wire::HoldKind::kSource);
    return hold && hold->copy && request_.op() == wire::Op::kOpen ? static_cast<int>(wire::kMoved) : 0;
  }
  if (server_.movers.holds.any()) {
    find_name_of_commit();
    if (const int refusal = check_files(reply); refusal != 0) return refusal;
    if (const int refusal = check_changes(reply); refusal != 0) return refusal;
  }
  if (const int refusal = check_read(reply); refusal != 0) return refusal;
  if (const int refusal = check_placement(reply); refusal != 0) return refusal;
  slow_down();
  return 0;
}

void RequestGate::find_name_of_commit() {
  if (request_.op() != wire::Op::kTxnCommit || !committed_name_.empty()) return;
  const auto ref = request_.as<wire::TxnRef>();
  const auto txn = ref ? store::txn_status(server_.store, ref->txn) : fail(ref.error());
  if (!txn) return;  // the handler meets the same error
  committed_name_ = txn->new_name;
  footprint_.names[0] = {txn->record.to.dir, committed_name_};
}

bool RequestGate::is_coordinator(const Holds::Hold& hold) const {
  return server_.movers.claim(hold.coordinator).session == session_.id();
}

int RequestGate::check_files(wire::ReplyBuilder& reply) const {
  const Holds& holds = server_.movers.holds;
  for (const Id& file : footprint_.files) {
    const auto hold = holds.find(file, wire::HoldKind::kSource);
    if (!hold) continue;
    if (!hold->copy || !footprint_.is_through_open) return refuse_as_held(hold->coordinator, reply);
    wire::EntryBody stub{};
    stub.kind = wire::EntryKind::kStub;
    stub.type = hold->copy->type;
    stub.object = {file, hold->copy->handle};
    stub.link = *hold->copy;
    reply.set_body(stub);
    return wire::kMoved;
  }
  // Other mounts may still have to take their locks again.
  const auto lock = request_.op() == wire::Op::kLock ? request_.as<wire::LockBody>() : fail(EINVAL);
  const bool takes_lock = lock && lock->type != wire::LockType::kUnlock;
  const auto arriving = takes_lock ? holds.find(lock->object.id, wire::HoldKind::kCopy) : std::nullopt;
  if (!arriving) return 0;
  return lock->flags & wire::kLockWait ? static_cast<int>(wire::kGrace) : refuse_as_held(arriving->coordinator, reply);
}

int RequestGate::check_changes(wire::ReplyBuilder& reply) const {
  std::optional<Holds::Hold> met;
  const auto look_for = [&](const Id& id, wire::HoldKind kind) {
    if (auto hold = server_.movers.holds.find(id, kind); hold && !is_coordinator(*hold)) met = hold;
  };
  for (const auto& [dir, name] : footprint_.names) {
    if (dir.is_none()) continue;
    look_for(dir, wire::HoldKind::kDirectory);
    look_for(wire::name_hold_id(dir, name), wire::HoldKind::kName);
  }
  look_for(footprint_.record, wire::HoldKind::kDirectory);
  if (request_.op() == wire::Op::kRmdir) look_for(footprint_.record, wire::HoldKind::kParent);
  return met ? refuse_as_held(met->coordinator, reply) : 0;
}

int RequestGate::check_read(wire::ReplyBuilder& reply) {
  const wire::DirRef& read = footprint_.read;
  const auto hold = server_.movers.holds.find(read.id, wire::HoldKind::kDirectory);
  const bool begins_listing = request_.op() == wire::Op::kDirGet && (read.flags & wire::kDirRefListing);
  if (!hold && !(begins_listing && server_.movers.listings.is_paused(read.id))) return 0;
  may_grant_ = false;
  const auto dir = server_.store.directories().find(read.id);
  if (!dir) return 0;  // as the handler will say
  const wire::DirRecord record = (*dir)->record();
  // Until this copy has taken the next epoch, it may lack names that the next layout gives to this brick.
  const bool is_ahead = read.epoch != wire::kAnyEpoch && read.epoch > record.epoch && store::may_have_names(record);
  const bool is_to_flip = begins_listing && record.epoch < server_.store.moves().newest_epoch;
  if (!is_ahead && !is_to_flip) return 0;
  return refuse_as_held(hold ? hold->coordinator : server_.store.identity().ordinal, reply);
}

// Refuses what a client has planned by a layout or a home that a mover has changed.
int RequestGate::check_placement(wire::ReplyBuilder& reply) const {
  store::Store& store = server_.store;
  const auto refuse_epoch = [&reply](const wire::DirRef& current) {
    reply.set_body(wire::DirBody{current});
    return static_cast<int>(wire::kEpochOld);
  };
  if (request_.op() == wire::Op::kMkdir) {
    const auto body = request_.as<wire::MkdirBody>();
    const store::MapDocument::Moves moves = store.moves();
    const bool is_outdated =
        body && (body->record.epoch < moves.newest_epoch || moves.leaving.has(body->record.backup));
    return moves.are_running && is_outdated ? refuse_epoch(body->dir) : 0;
  }
  if (request_.op() == wire::Op::kTxnPrepare || request_.op() == wire::Op::kTxnDecide) {
    const auto txn = request_.as<wire::TxnRecord>();
    const auto dir = txn ? store.directories().find(txn->to.dir) : fail(txn.error());
    const uint32_t epoch = dir ? (*dir)->record().epoch : 0;
    return epoch > 1 && epoch > txn->epoch ? refuse_epoch({txn->to.dir, 0, epoch, 0}) : 0;
  }
  if (!footprint_.is_for_home) return 0;
  const auto dir = store.directories().find(footprint_.record);
  const auto entry = dir ? store::describe_directory(**dir) : fail(dir.error());
  if (!entry || entry->dir.home == store.identity().ordinal) return 0;
  if (entry->dir.home_generation <= wire::kFirstGeneration && footprint_.record != kRootId) return 0;
  reply.set_body(*entry);
  return wire::kMoved;
}

void RequestGate::slow_down() const {
  const ChangeLogs& logs = server_.movers.logs;
  if (!logs.any() || !is_change(request_)) return;
  const uint32_t delay_ms = std::max(logs.delay_ms(footprint_.files[0]), logs.delay_ms(footprint_.names[0].dir));
  if (delay_ms != 0) std::this_thread::sleep_for(std::chrono::milliseconds(delay_ms));
}

int RequestGate::finish(int status, wire::ReplyBuilder& reply) {
  // A lookup by path reaches a file without naming it.
  if (request_.op() == wire::Op::kLookup && status == 0 && server_.movers.holds.any()) {
    wire::EntryBody entry{};
    std::memcpy(&entry, reply.body.data(), sizeof entry);
    const auto hold = server_.movers.holds.find(entry.object.id, wire::HoldKind::kSource);
    if (hold && entry.kind == wire::EntryKind::kObject) return refuse_as_held(hold->coordinator, reply);
  }
  ChangeLogs& logs = server_.movers.logs;
  if (!logs.any()) return 0;
  find_name_of_commit();
  for (const auto& [dir, name] : footprint_.names) logs.note_name(dir, name);
  // Further stubs would make the directory seem not empty.
  if (request_.op() == wire::Op::kRmdir) logs.break_log(footprint_.record);
  if (!footprint_.files[0].is_none() && is_change(request_)) {
    const ChangedBytes changed = bytes_changed_by(request_, reply);
    logs.note_range(footprint_.files[0], changed.offset, changed.size);
  }
  return 0;
}

}  // namespace voldfs::server
