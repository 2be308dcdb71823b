#include "brick/server/ops/ops_barrier.h"

#include <fcntl.h>
#include <spdlog/spdlog.h>

#include <cstring>
#include <tuple>

#include "brick/base/clock.h"
#include "brick/server/state/server_state.h"
#include "brick/store/entry/object.h"
#include "brick/store/tables/name_barriers.h"
#include "brick/store/tables/replaced_files.h"
#include "brick/store/tables/store.h"

namespace voldfs::server {

Result<void> op_sync_names(Call& call) {
  const auto body = call.request.as<wire::SyncNamesBody>();
  if (!body) return fail(body.error());
  const auto served_ms = static_cast<uint64_t>(call.server != nullptr ? boottime_ms() - call.server->started_ms : 0);
  call.reply.set_body(wire::SyncNamesReply{served_ms, call.store.owes_scrub() ? 1U : 0U});
  return call.store.barriers().sync(body->file);
}

Result<void> op_vacated(Call& call) {
  return call.request.as<wire::VacatedBody>().map([&](const auto& body) { call.store.barriers().vacated(body); });
}

Result<void> op_replaced_get(Call& call) {
  const auto body = call.request.as<wire::NameBody>();
  if (!body) return fail(body.error());
  const auto ctime = [](const wire::EntryBody& entry) { return std::tie(entry.attr.ctime, entry.attr.ctime_ns); };
  Result<wire::EntryBody> newest = fail(ENOENT);
  for (const auto& ref : call.store.replaced_files().under(store::NameKey(body->dir.id, call.request.name).hash)) {
    const auto file = store::find_object(call.store, 0, ref, 0, O_RDONLY);
    if (!file && file.error().code == wire::kStaleHandle) continue;
    const auto entry = file ? store::entry_of(call.store, *file) : fail(file.error());
    if (!entry) return fail(entry.error());
    if (!newest || ctime(*newest) <= ctime(*entry)) newest = entry;
  }
  return newest.map([&](const wire::EntryBody& entry) { call.reply.set_body(entry); });
}

Result<void> op_replaced_free(Call& call) {
  const auto synced = call.request.as<wire::ReplacedBody>();
  if (!synced) return fail(synced.error());
  const auto only = wire::parse_array<Id>(call.request.data);
  if (!only) return fail(only.error());
  call.reply.set_body(call.store.replaced_files().release(*synced, {only->begin(), only->end()}));
  return {};
}

void waive_barrier(Call& call) {
  wire::EntryBody met{};
  std::memcpy(&met, call.reply.body.data(), sizeof met);
  call.reply.header.body_size = 0;
  call.store.barriers().vacated({met.link.txn, met.object.id});
}

void log_late_sync(const Result<void>& synced) {
  if (!synced) spdlog::warn("names_not_synced error={}", synced.error().code);
}

}  // namespace voldfs::server
