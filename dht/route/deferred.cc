#include "dht/route/deferred.h"

#include <spdlog/spdlog.h>

#include "brick/wire/frame.h"

namespace voldfs::dht {

namespace {

// False: the brick is down.
bool send_releases(Rpc& rpc, SubvolumeId ordinal, const std::vector<uint32_t>& opens) {
  Caller quick;
  quick.only_if_up = true;
  const wire::Request request(wire::Op::kRelease, wire::OpenRef{opens.front(), 0, 0}, {}, {},
                              std::as_bytes(std::span(opens).subspan(1)));
  // An open that the brick does not know has ended with an earlier session.
  const auto sent = rpc.call(ordinal, request, quick);
  return sent || sent.error().code != EHOSTDOWN;
}

// False: the brick is down, or has just started.
bool send_finishes(Rpc& rpc, SubvolumeId authority, const std::vector<Id>& txns) {
  std::vector<std::byte> requests;
  for (const Id& txn : txns) {
    wire::TxnRef ref{};
    ref.txn = txn;
    wire::append_request(requests, wire::Request(wire::Op::kTxnFinish, ref));
  }
  const auto sent =
      rpc.call(authority, wire::Request(wire::Op::kBatch, std::span<const std::byte>(requests)), unless_down({}));
  // After any other error the records are settled like those of a dead client.
  return sent || (sent.error().code != EHOSTDOWN && sent.error().code != wire::kGrace);
}

}  // namespace

ReleaseQueue::ReleaseQueue(Rpc& rpc)
    : ToldLater({.together = 4096, .waiting = 32}, [&rpc](SubvolumeId brick, const std::vector<uint32_t>& opens) {
        return send_releases(rpc, brick, opens);
      }) {}

void ReleaseQueue::abandon(wire::Reply reply) {
  reply.descriptor.reset();
  if (const auto entry = reply.body<wire::EntryBody>(); entry && entry->open != 0) add(reply.asked_brick, entry->open);
}

FinishQueue::FinishQueue(const Topology& topology, Rpc& rpc)
    : ToldLater({.together = 64, .waiting = 1024}, [&topology, &rpc](SubvolumeId brick, const std::vector<Id>& txns) {
        return topology.is_gone(brick) || (topology.is_up(brick) && send_finishes(rpc, brick, txns));
      }) {}

ReplacedQueue::ReplacedQueue(const Free& free)
    : ToldLater({.together = 8192, .waiting = 8192, .interval = std::chrono::milliseconds(500)},
                [free](SubvolumeId brick, const std::vector<Replacement>& own) {
                  Caller quick;
                  quick.only_if_up = true;
                  if (const auto freed = free(brick, quick, own); !freed)
                    spdlog::info("replaced_files_left brick={} error={}", brick, freed.error().code);
                  return true;  // the brick's maintenance frees what is left
                }) {}

}  // namespace voldfs::dht
