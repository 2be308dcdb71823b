#include "dht/rebalance/brick_walk.h"

#include "dht/util/by_id.h"
#include "dht/util/retry.h"

namespace voldfs::dht {

Result<NodePtr> own_directory(TaskRun& run, const Id& id, wire::EntryBody& copy) {
  const auto reply = run.ns.rpc.call(run.own, wire::Request(wire::Op::kDirGet, wire::DirBody{by_id(id)}), run.caller);
  const auto entry = reply ? reply->body<wire::EntryBody>() : fail(reply.error());
  if (!entry) return fail(is_gone(entry.error()) ? ENOENT : entry.error().code);
  copy = *entry;
  NodePtr dir = run.ns.nodes.get(id, wire::ObjectType::kDirectory);
  dir->update_record(copy.dir);
  dir->set_location({dir->record().home, {}});
  return dir;
}

Result<void> each_directory_page(TaskRun& run, SubvolumeId brick, const Id& after,
                                 const std::function<Result<void>(std::span<const Id>)>& visit) {
  for (wire::DirRef last{after, 0, 0, 0};;) {
    const auto page = run.ns.rpc.call(brick, wire::Request(wire::Op::kDirList, last), run.caller);
    const auto ids = page ? wire::parse_array<Id>(page->data) : fail(page.error());
    if (!ids) return fail(ids.error());
    if (ids->empty()) return {};
    if (ids->back() <= last.id) return fail(EPROTO);
    if (auto visited = visit(*ids); !visited) return visited;
    last.id = ids->back();
  }
}

Result<void> each_own_directory(TaskRun& run, const Id& after, const std::function<Result<void>(const Id&)>& visit) {
  return each_directory_page(run, run.own, after, [&](std::span<const Id> ids) -> Result<void> {
    for (const Id& id : ids)
      if (auto visited = run.checkpoint().and_then([&] { return visit(id); }); !visited) return visited;
    return {};
  });
}

Result<void> each_page(TaskRun& run, SubvolumeId brick, const Id& dir, WithAttributes attributes,
                       const std::function<Result<void>(std::span<const DirentView>, bool is_last)>& visit) {
  constexpr uint32_t kWalkPageSize = 128u << 10;
  const uint32_t flags = wire::kReaddirKeepAtime | (attributes == WithAttributes::kYes ? wire::kReaddirAttr : 0);
  for (uint64_t position = 0;;) {
    const wire::ReaddirBody body{by_id(dir), position, kWalkPageSize, flags};
    const auto reply = run.ns.rpc.call(brick, wire::Request(wire::Op::kReaddir, body), run.caller);
    if (!reply) return is_gone(reply.error()) ? Result<void>() : fail(reply.error());
    const auto page = reply->body<wire::ReaddirReply>();
    const auto entries = page ? parse_dirents(reply->data, page->count) : fail(page.error());
    if (!entries) return fail(entries.error());
    if (auto visited = visit(*entries, page->end != 0); !visited || page->end) return visited;
    if (std::exchange(position, page->position) == page->position) return fail(EPROTO);
    if (auto go = run.checkpoint(); !go) return go;
  }
}

}  // namespace voldfs::dht
