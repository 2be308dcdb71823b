#include "brick/server/ops/mirror_rules.h"

#include <algorithm>

#include "brick/server/ops/read_only.h"
#include "brick/store/past/past.h"
#include "brick/wire/mirror.h"
#include "brick/wire/op_info.h"

namespace voldfs::server {
namespace {

// A client chooses its own id, so an id counts only if the connection comes from a server.
bool comes_from_server(const ServerState& server, const Session& session) {
  if (session.key_number() != 0) return false;
  const auto connection = session.control_connection();
  if (!connection) return session.to_reclaim();
  const auto policy = server.access.policy();
  return policy->is_server(*connection) || connection->same_host ||
         std::ranges::any_of(policy->servers, [&](const auto& hosts) { return hosts.contains(connection->address); });
}

wire::SnapshotStep snapshot_step_of(const wire::RequestView& request) {
  if (request.op() != wire::Op::kSnapshotControl) return {};
  return request.as<wire::SnapshotControlBody>().value_or(wire::SnapshotControlBody{}).step;
}

}  // namespace

bool is_refused_by_mirror(const ServerState& server, const Session& session, const wire::RequestView& request) {
  const bool is_writer = wire::is_mirror_writer(session.client());
  if (!is_writer && !server.past.layers.is_mirror()) return false;
  const wire::SnapshotStep step = snapshot_step_of(request);
  if (is_writer) {
    // A brick may learn of a new writer from the list that this writer sends.
    const bool changes = step == wire::SnapshotStep{} ? begins_change(request) || wire::info_of(request.op()).recalls()
                                                      : step != wire::SnapshotStep::kMerge;
    return changes && (server.past.layers.current()->list.mirroring.writer != session.client() ||
                       !comes_from_server(server, session));
  }
  // Any other snapshot would not equal one of the source, and a restore starts by taking one.
  if (step == wire::SnapshotStep::kPrepare) return true;
  // No snapshot shows these flags, and the administrator must be able to clear one that blocks the writer.
  if (request.op() == wire::Op::kFlagsSet) return false;
  return begins_change(request) && !(session.is_internal() && comes_from_server(server, session));
}

}  // namespace voldfs::server
