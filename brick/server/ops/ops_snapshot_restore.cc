// The steps of kSnapshotControl that serve a restore.

#include "brick/server/ops/keeping_rules.h"
#include "brick/server/ops/ops_snapshot.h"
#include "brick/store/past/revival.h"
#include "brick/store/tables/open_files.h"
#include "brick/wire/snapshot.h"

namespace voldfs::server {
namespace {

Result<void> revive_file(Call& call, const wire::SnapshotControlBody& body) {
  ServerState& server = *call.server;
  const SnapshotGate::Pass pass(server.snapshot_gate);
  const store::past::KeepingScope scope(keeping_rules(server, /*may_refuse=*/true));
  return revive(server.past, call.store, call.session_id, body.snapshot, body.file).map([&](const auto& entry) {
    call.reply.set_body(entry);
  });
}

Result<void> tell_writers(Call& call) {
  const std::vector<Id> files = call.store.open_files().open_for_writing();
  if (files.size() > wire::kDataMax / sizeof(Id))
    return refuse_step(call, EBUSY, "Too many files are open for writing. Stop the writers.");
  wire::append_bytes(call.reply.data, std::as_bytes(std::span(files)));
  return {};
}

}  // namespace

Result<void> run_restore_step(Call& call, const wire::SnapshotControlBody& body) {
  switch (body.step) {
    case wire::SnapshotStep::kRevive: return revive_file(call, body);
    case wire::SnapshotStep::kWriters: return tell_writers(call);
    default: return fail(EINVAL);
  }
}

}  // namespace voldfs::server
