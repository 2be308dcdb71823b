// The steps of kSnapshotControl that serve a restore.

#include "brick/server/ops/keeping_rules.h"
#include "brick/server/ops/ops_snapshot.h"
#include "brick/store/past/record_trim.h"
#include "brick/store/past/undelete.h"
#include "brick/store/tables/open_files.h"
#include "brick/wire/snapshot.h"
#include "brick/wire/steps.h"

namespace voldfs::server {
namespace {

Result<void> undelete_file(Call& call, const wire::SnapshotControlBody& body) {
  ServerState& server = *call.server;
  const SnapshotGate::Pass pass(server.snapshot_gate);
  const store::past::KeepingScope scope(keeping_rules(server, /*may_refuse=*/true));
  return undelete(server.past, call.store, call.session_id, body.snapshot, body.file).map([&](const auto& entry) {
    call.reply.set_body(entry);
  });
}

Result<void> reply_with_writers(Call& call) {
  const std::vector<Id> files = call.store.open_files().open_for_writing();
  if (files.size() > wire::kDataMax / sizeof(Id))
    return refuse_step(call, EBUSY, "Too many files are open for writing. Stop the programs that write to them.");
  wire::append_bytes(call.reply.data, std::as_bytes(std::span(files)));
  return {};
}

// A restore that was killed has a file open for writing until its session ends, which would block the next one.
Result<void> begin_restore(Call& call, uint32_t snapshot) {
  call.server->snapshot_uses.note_restore(snapshot, call.server->past.layers.current()->list);
  for (const auto& session : call.server->sessions.all()) {
    if (session->id() == call.session_id) session->set_restoring();
    else if (session->is_restoring() && session->connections.load() == 0) call.server->sessions.end(session);
  }
  return {};
}

Result<void> reply_with_removed_files(Call& call, uint32_t snapshot) {
  const auto ids = wire::parse_array<Id>(call.request.data);
  if (!ids || ids->size() > wire::kRemovedFilesMax) return fail(EPROTO);
  std::vector<wire::RemovedFile> files;
  for (const Id& id : *ids) {
    const auto file = find_removed(call.server->past, call.store, snapshot, id);
    if (!file) return fail(file.error());
    files.push_back(*file);
  }
  wire::append_bytes(call.reply.data, std::as_bytes(std::span(files)));
  return {};
}

Result<void> trim_undeleted_file(Call& call, const wire::SnapshotControlBody& body) {
  std::span<const std::byte> data = call.request.data;
  const auto request = wire::take_value<wire::TrimRequest>(data);
  if (!request || request->reserved != 0) return fail(EPROTO);
  const std::string name(reinterpret_cast<const char*>(data.data()), data.size());
  if (auto valid = wire::check_name(name); !valid) return valid;
  const SnapshotGate::Pass pass(call.server->snapshot_gate);
  return store::past::trim_records(call.server->past, {body.file, request->layer, body.snapshot, request->dir, name},
                                   [&] {
                                     return std::ranges::any_of(call.store.open_files().sessions_of(body.file),
                                                                [&](uint64_t user) { return user != call.session_id; });
                                   });
}

}  // namespace

Result<void> run_restore_step(Call& call, const wire::SnapshotControlBody& body) {
  switch (body.step) {
    case wire::SnapshotStep::kRevive: return undelete_file(call, body);
    case wire::SnapshotStep::kWriters: return reply_with_writers(call);
    case wire::SnapshotStep::kBeginRestore: return begin_restore(call, body.snapshot);
    case wire::SnapshotStep::kFindRemoved: return reply_with_removed_files(call, body.snapshot);
    case wire::SnapshotStep::kTrim: return trim_undeleted_file(call, body);
    default: return fail(EINVAL);
  }
}

}  // namespace voldfs::server
