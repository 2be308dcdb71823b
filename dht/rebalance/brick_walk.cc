#include "dht/rebalance/brick_walk.h"

#include "dht/route/pager.h"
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
  Pager<Id> pager(run.ns.rpc, brick, run.caller, by_id(after));
  while (pager.next() && !pager.page().empty())
    if (auto visited = visit(pager.page()); !visited) return visited;
  return pager.status();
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
  Pager<DirentView> pager(run.ns.rpc, brick, run.caller, by_id(dir),
                          attributes == WithAttributes::kYes ? wire::kReaddirAttr : 0);
  while (pager.next()) {
    if (auto visited = visit(pager.page(), pager.is_last()); !visited || pager.is_last()) return visited;
    if (auto go = run.checkpoint(); !go) return go;
  }
  return pager.status();
}

}  // namespace voldfs::dht
