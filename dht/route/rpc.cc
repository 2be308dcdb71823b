#include "dht/route/rpc.h"

#include <algorithm>
#include <utility>

#include "dht/util/by_id.h"

namespace voldfs::dht {

BeforeRequest& BeforeRequest::operator=(Hook hook) {
  const std::lock_guard lock(mutex_);
  is_set_ = hook != nullptr;
  hook_ = std::make_shared<const Hook>(std::move(hook));
  return *this;
}

Result<void> BeforeRequest::operator()(SubvolumeId ordinal, const wire::Request& request) const {
  if (!is_set_.load(std::memory_order_relaxed)) return {};
  std::shared_ptr<const Hook> hook;
  {
    const std::lock_guard lock(mutex_);
    hook = hook_;
  }
  return *hook ? (*hook)(ordinal, request) : Result<void>{};
}

Result<void> Rpc::prepare(SubvolumeId ordinal, wire::Request& request) {
  if (auto go = before_request(ordinal, request); !go) return go;
  request.header().map_version = topology_.map()->version;
  return {};
}

void Rpc::note_reply(SubvolumeId ordinal, const wire::Reply& reply, const Caller& caller) {
  if (reply.header.magic != wire::kReplyMagic) return;  // nobody has answered
  topology_.note_unclean(ordinal, reply.header.flags & wire::kReplyFlagUnclean);
  coherence_.replied(reply, caller.pid);
}

Result<wire::Reply> Rpc::call(SubvolumeId ordinal, wire::Request request, const Caller& caller, wire::Reply* refusal,
                              std::span<std::byte> data_into) {
  Subvolume* subvolume = topology_.discover(ordinal);
  if (!subvolume) return fail(EIO);
  wire::Reply own_refusal;
  if (!refusal) refusal = &own_refusal;
  for (int tries = 0; tries < kRetriesMax; ++tries) {
    if (auto go = prepare(ordinal, request); !go) return fail(go.error());
    const Grants::Asking asking = coherence_.grants().ask(ordinal);
    ++rounds_waited;
    auto reply = subvolume->call(request, caller, refusal, data_into);
    wire::Reply& answer = reply ? *reply : *refusal;
    asking.note(answer);
    note_reply(ordinal, answer, caller);
    coherence_.exchanged(request, answer, caller.pid);
    topology_.pass_on_map(ordinal, answer);
    if (reply || reply.error().code != wire::kMapOld) return reply;
    if (auto newer = topology_.fetch_map(ordinal); !newer) return fail(newer.error());
  }
  return fail(EIO);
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
    if (answer.status || answer.status.error().code != wire::kMapOld) continue;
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
