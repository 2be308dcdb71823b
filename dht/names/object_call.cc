#include "dht/names/object_call.h"

#include "dht/names/volume_lookup.h"

namespace voldfs::dht {

Result<wire::Reply> call_object(const Namespace& ns, const NodePtr& node, const MakeObjectRequest& make,
                                const Caller& caller, wire::Reply* refusal, std::span<std::byte> data_into,
                                SubvolumeId* asked) {
  wire::Reply own_refusal;
  if (!refusal) refusal = &own_refusal;
  for (int tries = 0; tries < kRetriesMax; ++tries) {
    const Location location = node->location();  // once, so that the handle is of this brick
    if (asked) *asked = location.brick;
    wire::Request request = make({node->id(), location.handle});
    const bool may_follow = node->is_directory() && data_into.empty();
    auto reply = may_follow ? ns.directories.follow_home(location.brick, node->id(), request, caller, refusal)
                            : ns.rpc.call(location.brick, std::move(request), caller, refusal, data_into);
    if (asked && reply && may_follow) *asked = reply->asked_brick;
    if (reply) return reply;
    Result<void> mended;
    switch (reply.error().code) {
      case wire::kDirAbsent:
        if (node->location().brick != location.brick) break;  // follow_home() has found another
        [[fallthrough]];
      case wire::kStaleHandle:
      case wire::kStub: mended = relocate(ns, node, caller); break;
      case wire::kMoved: mended = follow_move(ns.topology, *node, *refusal); break;
      case wire::kDirBehind: mended = ns.directories.refresh(node, {location.brick}, caller); break;
      case wire::kDirRemoved: return fail(ESTALE);
      default: return reply;
    }
    if (!mended) return fail(mended.error());
  }
  return fail(ESTALE);
}

Result<void> follow_move(const Topology& topology, Node& node, const wire::Reply& refusal) {
  const auto stub = refusal.body<wire::EntryBody>();
  const SubvolumeId there = stub ? topology.ordinal_of(stub->link.brick) : SubvolumeId{0};
  if (there == 0) return fail(EIO);
  node.set_location({there, node.is_directory() ? wire::Handle{} : stub->link.handle});
  return {};
}

Result<void> relocate(const Namespace& ns, const NodePtr& node, const Caller& caller) {
  if (node == ns.root) return fail(EIO);
  const Node::Name name = node->name();
  if (!name.parent) return fail(ESTALE);
  const auto found = lookup_at_bricks(ns, name.parent, name.name, caller);
  if (!found) return fail(found.error().code == ENOENT ? ESTALE : found.error().code);
  if (found->node != node) return fail(ESTALE);
  return found->lost ? fail(EIO) : Result<void>{};
}

}  // namespace voldfs::dht
