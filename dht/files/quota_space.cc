#include "dht/files/quota_space.h"

#include "brick/wire/quota.h"
#include "dht/util/retry.h"

namespace voldfs::dht {
namespace {

std::optional<wire::QuotaSpace> ask_quota_space(const Namespace& ns, const Node& dir, const Caller& caller) {
  const wire::Request request(wire::Op::kQuota, wire::QuotaBody{.query = wire::QuotaQuery::kSpace, .id = dir.id()});
  std::vector<SubvolumeId> ordinals = ns.topology.all_ordinals();
  std::partition(ordinals.begin(), ordinals.end(),
                 [home = dir.record().home](SubvolumeId each) { return each == home; });
  Caller quick = caller;
  quick.only_if_up = true;
  for (const SubvolumeId ordinal : ordinals) {
    const auto reply = ns.rpc.call(ordinal, request, quick);
    if (const auto space = reply ? reply->body<wire::QuotaSpace>() : fail(reply.error())) return *space;
  }
  return std::nullopt;
}

}  // namespace

wire::StatfsReply within_quota(const Namespace& ns, const NodePtr& node, wire::StatfsReply whole,
                               const Caller& caller) {
  if (ns.topology.map()->quotas.limits.empty()) return whole;
  const NodePtr dir = node->is_directory() ? node : node->name().parent;
  const auto space = ask_quota_space(ns, dir ? *dir : *ns.root, caller);
  if (!space) return whole;
  if (space->blocks != 0) {
    const uint64_t on_disks = whole.blocks_available * whole.block_size / wire::kQuotaBlock;
    whole.block_size = wire::kQuotaBlock;
    whole.blocks = space->blocks;
    whole.blocks_free = space->blocks - std::min(space->blocks, space->blocks_used);
    whole.blocks_available = std::min(space->blocks_available, on_disks);
  }
  if (space->objects != 0) {
    whole.files = space->objects;
    whole.files_free = space->objects - std::min(space->objects, space->objects_used);
  }
  return whole;
}

}  // namespace voldfs::dht
