#include "dht/route/brick_sync.h"

#include <utility>

#include "brick/wire/barriers.h"

namespace voldfs::dht {
namespace {

std::vector<Answer> ask_to_sync(Rpc& rpc, std::vector<SubvolumeId> bricks, const Caller& caller, const Id& file) {
  const auto make = [&](SubvolumeId) { return wire::Request(wire::Op::kSyncNames, wire::SyncNamesBody{file}); };
  return rpc.ask(std::move(bricks), make, caller);
}

bool has_nothing_to_sync(const Error& error) { return error.code == ENOSYS || error.code == wire::kDirAbsent; }

}  // namespace

Result<void> sync_bricks(Rpc& rpc, std::vector<SubvolumeId> bricks, const Caller& caller, const Id& file) {
  std::erase(bricks, 0);
  for (const Answer& answer : ask_to_sync(rpc, std::move(bricks), caller, file))
    if (!answer.status && !has_nothing_to_sync(answer.status.error())) return answer.status;
  return {};
}

Result<void> free_replaced_files(const Topology& topology, Rpc& rpc, SubvolumeId holder, const Caller& caller) {
  const auto send = [&](const wire::ReplacedBody& body) {
    const auto reply = rpc.call(holder, wire::Request(wire::Op::kReplacedFree, body), caller);
    return reply ? reply->body<wire::ReplacedBody>() : fail(reply.error());
  };
  auto awaited = send({});
  if (!awaited) return has_nothing_to_sync(awaited.error()) ? Result<void>() : fail(awaited.error());

  // Ordinal 0 stands for a brick that the holder's map did not have yet.
  std::vector<SubvolumeId> bricks = awaited->bricks.has(0) ? topology.all_ordinals() : std::vector<SubvolumeId>();
  for (SubvolumeId ordinal = 1; ordinal <= wire::kOrdinalMax; ++ordinal)
    if (awaited->bricks.has(ordinal)) bricks.push_back(ordinal);
  if (bricks.empty()) return {};

  for (const Answer& answer : ask_to_sync(rpc, bricks, caller, {})) {
    const auto told = answer.status ? answer.reply.body<wire::SyncNamesReply>() : fail(answer.status.error());
    if (told ? told->owes_scrub == 0 : has_nothing_to_sync(told.error())) continue;
    awaited->bricks.remove(answer.ordinal);
    awaited->bricks.remove(0);
  }
  return send(*awaited).map([](const wire::ReplacedBody&) {});
}

}  // namespace voldfs::dht
