#include "dht/route/rpc.h"

#include <spdlog/spdlog.h>

#include <algorithm>
#include <utility>
#include <thread>
#include <cstring>

#include "brick/wire/barriers.h"
#include "brick/wire/hints.h"
#include "brick/wire/steps.h"
#include "dht/cache/speculation.h"
#include "dht/util/by_id.h"

namespace voldfs::dht {

namespace {

constexpr int kHeldTriesPerCheck = 64;  // about a second
constexpr int kHeldDelayShiftMax = 4;   // 16 ms

// Sets never shrink on the bricks.
void leave_out_gone(const Topology& topology, wire::Reply& reply) {
  const size_t size = reply.header.body_size;
  if (size != sizeof(wire::EntryBody) && size != sizeof(wire::RenameReply)) return;
  for (size_t at = 0; at < size; at += sizeof(wire::EntryBody)) {
    wire::EntryBody entry;
    std::memcpy(&entry, reply.body_buffer() + at, sizeof entry);
    if (entry.type != wire::ObjectType::kDirectory) continue;
    topology.leave_out_gone(entry.dir.set);
    std::memcpy(reply.body_buffer() + at, &entry, sizeof entry);
  }
}

tl::unexpected<Error> refuse_for_gone(wire::Reply& refusal) {
  refusal.header = {};
  refusal.header.status = wire::kDirAbsent;
  return fail(wire::kDirAbsent);
}

// Not the changes by which a lookup finishes the work of others.
bool is_speculative(const wire::Request& request) {
  const auto op = static_cast<wire::Op>(request.header().op);
  return SpeculationScope::is_active() &&
         (op == wire::Op::kLookup || op == wire::Op::kGetattr || op == wire::Op::kGetattrMany || op == wire::Op::kOpen);
}

}  // namespace

BeforeRequest& BeforeRequest::operator=(Hook hook) {
  const MutexLock lock(mutex_);
  is_set_ = hook != nullptr;
  hook_ = std::make_shared<const Hook>(std::move(hook));
  return *this;
}

Result<void> BeforeRequest::operator()(SubvolumeId ordinal, const wire::Request& request) const {
  if (!is_set_.load(std::memory_order_relaxed)) return {};
  std::shared_ptr<const Hook> hook;
  {
    const MutexLock lock(mutex_);
    hook = hook_;
  }
  return *hook ? (*hook)(ordinal, request) : Result<void>{};
}

Result<void> Rpc::prepare(SubvolumeId ordinal, wire::Request& request) {
  if (auto go = before_request(ordinal, request); !go) return go;
  request.header().map_version = topology_.map()->version;
  if (is_speculative(request)) request.header().flags |= wire::kRequestFlagSpeculative;
  return {};
}

void Rpc::note_reply(SubvolumeId ordinal, wire::Reply& reply, const Caller& caller) {
  if (reply.header.magic != wire::kReplyMagic) return;  // nobody has answered
  topology_.note_unclean(ordinal, reply.header.flags & wire::kReplyFlagUnclean);
  const uint64_t verifier = reply.header.verifier, before = last_verifier(ordinal);
  if (verifier != 0 && verifier != before) {
    // In this order, so that no other reply with the new verifier passes in the old epoch.
    if (before != 0) coherence_.grants().note_data_loss();
    verifiers_.at(ordinal) = verifier;
  }
  if (topology_.has_gone_bricks()) leave_out_gone(topology_, reply);
  coherence_.replied(reply, caller.pid);
}

Result<wire::Reply> Rpc::call_once(Subvolume& subvolume, SubvolumeId ordinal, wire::Request& request,
                                   const Caller& caller, wire::Reply& refusal, std::span<std::byte> data_into) {
  if (auto go = prepare(ordinal, request); !go) return fail(go.error());
  const Grants::Asking asking = coherence_.grants().ask(ordinal);
  ++rounds_waited;
  auto reply = subvolume.call(request, caller, &refusal, data_into);
  wire::Reply& answer = reply ? *reply : refusal;
  asking.note(answer);
  note_reply(ordinal, answer, caller);
  if (reply || reply.error().code != wire::kHeld) coherence_.exchanged(request, answer, caller.pid);
  topology_.pass_on_map(ordinal, answer);
  return reply;
}

Result<wire::Reply> Rpc::call(SubvolumeId ordinal, wire::Request request, const Caller& caller, wire::Reply* refusal,
                              std::span<std::byte> data_into) {
  Subvolume* subvolume = topology_.discover(ordinal);
  wire::Reply own_refusal;
  if (!refusal) refusal = &own_refusal;
  for (int tries = 0, held = 0; tries < kRetriesMax;) {
    if (topology_.is_gone(ordinal)) return refuse_for_gone(*refusal);
    if (!subvolume) return fail(EIO);
    auto reply = call_once(*subvolume, ordinal, request, caller, *refusal, data_into);
    if (reply) return reply;
    if (reply.error().code == wire::kHeld && !caller.fails_if_held) {
      if (auto waited = wait_for_mover(*refusal, held++, caller); !waited) return fail(waited.error());
      *refusal = {};
    } else if (reply.error().code == wire::kUnsynced) {
      if (auto passed = pass_barrier(ordinal, *refusal, caller); !passed) return fail(passed.error());
      *refusal = {};
    } else if (reply.error().code == wire::kMapOld) {
      if (auto newer = topology_.fetch_map(ordinal); !newer) return fail(newer.error());
      ++tries;
    } else if (!topology_.is_gone(ordinal)) {
      return reply;
    }
  }
  return fail(EIO);
}

// A new name does not wait for a brick that is down, or fail with that brick's disk.
Result<void> Rpc::pass_barrier(SubvolumeId authority, const wire::Reply& refusal, const Caller& caller) {
  const auto last = refusal.body<wire::EntryBody>();
  if (!last) return fail(last.error());
  if (caller.gives_up()) return fail(EINTR);
  const SubvolumeId brick = topology_.ordinal_of(last->link.brick);
  const auto synced =
      call(brick, wire::Request(wire::Op::kSyncNames, wire::SyncNamesBody{last->object.id}), unless_down(caller));
  if (!synced && synced.error().code != ENOSYS)
    spdlog::info("name_reused_unsynced brick={} error={}", brick, synced.error().code);
  const wire::VacatedBody vacated{last->link.txn, last->object.id};
  return call(authority, wire::Request(wire::Op::kVacated, vacated), caller).map([](const wire::Reply&) {});
}

Result<void> Rpc::wait_for_mover(const wire::Reply& refusal, int tries, const Caller& caller) {
  const auto held = refusal.body<wire::HeldBody>();
  if (!held) return fail(held.error());
  if (caller.gives_up()) return fail(EINTR);
  std::this_thread::sleep_for(std::chrono::milliseconds(1 << std::min(tries, kHeldDelayShiftMax)));
  if (tries % kHeldTriesPerCheck != kHeldTriesPerCheck - 1) return {};
  const auto there = call(held->coordinator, wire::Request(wire::Op::kStatus), caller);
  return there || !there.error().is_errno() ? Result<void>() : fail(there.error());
}

std::vector<Answer> Rpc::ask(std::vector<SubvolumeId> ordinals, const MakeBrickRequest& make, const Caller& caller) {
  std::sort(ordinals.begin(), ordinals.end());
  ordinals.erase(std::unique(ordinals.begin(), ordinals.end()), ordinals.end());
  for (const SubvolumeId ordinal : ordinals) topology_.discover(ordinal);  // before any request is in flight

  std::vector<Answer> answers(ordinals.size());
  std::vector<std::unique_ptr<PendingRequest>> pending(ordinals.size());
  std::vector<Grants::Asking> askings(ordinals.size());
  for (size_t i = 0; i < ordinals.size(); ++i) {
    answers[i].ordinal = ordinals[i];
    Subvolume* subvolume = topology_.subvolume(ordinals[i]);
    wire::Request request = make(ordinals[i]);
    if (topology_.is_gone(ordinals[i])) continue;
    if (auto go = prepare(ordinals[i], request); !subvolume || !go) {
      answers[i].status = fail(subvolume ? go.error() : Error(EIO));
      continue;
    }
    askings[i] = coherence_.grants().ask(ordinals[i]);
    pending[i] = subvolume->start(std::move(request), caller);
  }
  ++rounds_waited;
  for (size_t i = 0; i < ordinals.size(); ++i) {
    if (!pending[i]) continue;
    answers[i].status = pending[i]->wait();
    answers[i].reply = std::move(pending[i]->reply());
    askings[i].note(answers[i].reply);
    note_reply(ordinals[i], answers[i].reply, caller);
    pending[i].reset();  // frees its connection
  }

  for (const Answer& answer : answers) topology_.pass_on_map(answer.ordinal, answer.reply);
  for (Answer& answer : answers) {  // one by one, because it is rare
    const int code = answer.status ? 0 : answer.status.error().code;
    const bool waits = code == wire::kHeld && !caller.fails_if_held;
    if (code != wire::kMapOld && !waits && !topology_.is_gone(answer.ordinal)) continue;
    auto again = call(answer.ordinal, make(answer.ordinal), caller, &answer.reply);
    if (again) answer.reply = std::move(*again);
    answer.status = again ? Result<void>{} : fail(again.error());
  }
  return answers;
}

std::vector<SubvolumeId> Rpc::present_ordinals(const Caller& caller) {
  Caller patient = caller;
  if (!caller.only_if_up) patient.only_if_up = true, patient.patience_ms = topology_.away_after_ms;
  const wire::DirBody root{by_id(kRootId)};
  std::vector<SubvolumeId> ordinals = topology_.all_ordinals();
  std::erase_if(ordinals, [&](SubvolumeId ordinal) {
    // The request only waits for the subvolume.
    if (!topology_.is_up(ordinal)) static_cast<void>(call(ordinal, wire::Request(wire::Op::kDirGet, root), patient));
    return topology_.is_away(ordinal);
  });
  return ordinals;
}

}  // namespace voldfs::dht
