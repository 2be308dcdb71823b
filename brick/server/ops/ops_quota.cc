#include "brick/server/ops/ops_quota.h"

#include <fcntl.h>

#include "brick/base/disk/listing.h"
#include "brick/server/ops/operations.h"
#include "brick/server/state/server_state.h"
#include "brick/store/disk/attributes/attr.h"
#include "brick/store/disk/attributes/entry_marks.h"
#include "brick/store/disk/attributes/xattr.h"
#include "brick/store/entry/names_entry.h"
#include "brick/store/entry/object.h"
#include "brick/store/entry/quota_labels.h"
#include "brick/store/ops/directory_remove.h"
#include "brick/store/tables/name_lock.h"
#include "brick/wire/status.h"
#include "brick/wire/steps.h"

namespace voldfs::server {
namespace {

// As a lookup, but it adopts nothing.
Result<Id> subdirectory_named(store::Store& store, const store::Directory& dir, const std::string& name) {
  if (auto named = store::check_known_name(dir, name); !named) return fail(named.error());
  const auto lock = store.name_locks().name(dir.id(), name);
  const auto attr = store::get_attr_at(dir.fd(), name.c_str());
  if (!attr) return fail(attr.error());
  if (!S_ISDIR(attr->mode)) {
    const auto link = store::read_link_at(dir.fd(), name.c_str());
    if (!link) return fail(link.error());
    return *link && (*link)->type == wire::ObjectType::kDirectory ? Result<Id>((*link)->object) : fail(ENOTDIR);
  }
  const auto id = store::get_id_at(dir.fd(), name.c_str());
  if (!id) return id.error().code == ENODATA ? fail(EAGAIN) : id;
  if (!store.directories().find(*id)) return fail(EAGAIN);
  const auto entry = store::read_name(store, dir, name);
  if (!entry) return fail(entry.error());
  return store::is_mere_copy(*entry) ? fail(ENOENT) : id;
}

Result<wire::QuotaChild> quota_child(store::Store& store, const Id& parent, const std::string& name) {
  const auto dir = store.directories().find_in_tree(parent);
  if (!dir) return dir.error().is_errno() ? fail(dir.error()) : Result<wire::QuotaChild>({.status = ENOENT});
  const auto id = subdirectory_named(store, **dir, name);
  return wire::QuotaChild{id.value_or(Id{}), (*dir)->record().epoch, id ? 0 : static_cast<uint32_t>(id.error().code)};
}

void append_quota_place(store::Store& store, const Id& id, std::vector<std::byte>& data) {
  wire::QuotaPlace told;
  std::string name;
  const auto dir = store.directories().find(id);
  if (!dir && dir.error().code == wire::kDirRemoved) told.presence = wire::QuotaPresence::kRemoved;
  if (!dir && dir.error().is_errno()) told.presence = wire::QuotaPresence::kUnreadable;
  if (dir) {
    const wire::DirRecord record = (*dir)->record();
    if (const auto place = store::find_place(store, **dir); place && store::parent_id_of(*place) == record.parent)
      name = place->name;
    const auto presence = record.role & wire::kRoleHome ? wire::QuotaPresence::kHome : wire::QuotaPresence::kCopy;
    told = {record.parent, record.subdirectories, presence, static_cast<uint16_t>(name.size())};
  }
  wire::append_bytes(data, wire::bytes_of(told));
  wire::append_bytes(data, std::as_bytes(std::span(name)));
}

Result<void> tell_quota_places(store::Store& store, std::span<const std::byte> asked, wire::ReplyBuilder& reply) {
  const auto ids = wire::parse_array<Id>(asked);
  if (!ids || ids->size() > wire::kQuotaPlacesMax) return fail(EPROTO);
  for (const Id& id : *ids) append_quota_place(store, id, reply.data);
  return {};
}

void tell_quotas_of(const store::QuotaLedger& ledger, uint32_t label, wire::ReplyBuilder& reply) {
  const std::vector<uint32_t> numbers = ledger.tree().quotas_of(label);
  wire::append_bytes(reply.data, std::as_bytes(std::span(numbers)));
}

Result<void> tell_quota_charge(store::Store& store, std::span<const std::byte> asked, wire::ReplyBuilder& reply) {
  const auto ref = wire::take_value<wire::ObjectRef>(asked);
  if (!ref || !asked.empty()) return fail(EPROTO);
  const auto file = store::find_object(store, 0, *ref, 0, O_RDONLY);
  const auto charge = file ? store::read_file_charge(store.quotas(), file->fd()) : fail(file.error());
  if (!charge) return fail(charge.error());
  reply.set_body(charge->usage);
  tell_quotas_of(store.quotas(), charge->label, reply);
  return {};
}

void tell_quota_renames(store::Store& store, const wire::QuotaBody& asked, wire::ReplyBuilder& reply) {
  std::vector<wire::QuotaRename> renames;
  reply.set_body(store.quotas().renames().tell(asked.id, asked.since, renames));
  wire::append_bytes(reply.data, std::as_bytes(std::span(renames)));
}

// What cannot be read is left to the mender, which meets the error. No `parent`: any.
bool is_stray_directory(store::Store& store, const Id& id, const Id& parent) {
  const auto dir = store.directories().find_in_tree(id);
  if (!dir) return dir.error().is_errno();
  const wire::DirRecord record = (*dir)->record();
  return (!parent.is_none() && parent != record.parent) || !store.directories().find_in_tree(record.parent);
}

Result<void> tell_quota_strays(store::Store& store, std::span<const std::byte> asked, wire::ReplyBuilder& reply) {
  const auto renames = wire::parse_array<wire::QuotaRename>(asked);
  if (!renames || renames->size() > wire::kQuotaStraysMax) return fail(EPROTO);
  const auto tell_if_stray = [&](const Id& id, const Id& parent) {
    if (is_stray_directory(store, id, parent)) wire::append_bytes(reply.data, wire::bytes_of(id));
  };
  for (const wire::QuotaRename& each : *renames) tell_if_stray(each.directory, each.parent);
  if (!renames->empty()) return {};
  return each_entry(store.parked(), ".", [&](const dirent& entry) {
    if (entry.d_type != DT_DIR && entry.d_type != DT_UNKNOWN) return true;
    if (const auto id = store::get_id_at(store.parked(), entry.d_name)) tell_if_stray(*id, {});
    return reply.data.size() + sizeof(Id) <= wire::kDataMax;
  });
}

}  // namespace

Result<void> answer_quota(store::Store& store, const wire::RequestView& request, wire::ReplyBuilder& reply) {
  const auto body = request.as<wire::QuotaBody>();
  if (!body || body->reserved != 0) return fail(EPROTO);
  const store::QuotaLedger& ledger = store.quotas();
  const auto peers = ledger.peers();
  const uint64_t map_version = ledger.map_version();
  std::vector<wire::QuotaRow> rows;
  const auto tell_rows = [&] {
    wire::append_bytes(reply.data, std::as_bytes(std::span(rows)));
    return Result<void>();
  };
  switch (body->query) {
    case wire::QuotaQuery::kUsage: reply.set_body(ledger.report(body->id, body->since, rows)); return tell_rows();
    case wire::QuotaQuery::kHeard:
      if (peers) rows = peers->last_rows(body->ordinal);
      return tell_rows();
    case wire::QuotaQuery::kOwner:
      return store::quota_of_directory(store, body->id).map([&](uint32_t number) {
        reply.set_body(wire::QuotaOwner{map_version == ledger.map_version() ? map_version : 0, number});
        tell_quotas_of(ledger, number, reply);
      });
    case wire::QuotaQuery::kSpace:
      if (peers) peers->refresh();
      return store::quota_of_directory(store, body->id).map([&](uint32_t number) {
        reply.set_body(ledger.enforcer().space(number));
      });
    case wire::QuotaQuery::kChild:
      return quota_child(store, body->id, std::string(request.name)).map([&](const auto& child) {
        reply.set_body(child);
      });
    case wire::QuotaQuery::kPlaces: return tell_quota_places(store, request.data, reply);
    case wire::QuotaQuery::kCharge: return tell_quota_charge(store, request.data, reply);
    case wire::QuotaQuery::kRenames: tell_quota_renames(store, *body, reply); return {};
    case wire::QuotaQuery::kStrays: return tell_quota_strays(store, request.data, reply);
    case wire::QuotaQuery::kLimitClaim: break;
  }
  return fail(EINVAL);
}

Result<void> op_quota(Call& call) {
  // A new claim waits for its limit, and would otherwise do so until the next housekeeping.
  const bool is_behind = call.store.quotas().map_version() != call.store.map_version();
  if (is_behind && call.server != nullptr && call.server->on_limits_awaited) call.server->on_limits_awaited();
  return answer_quota(call.store, call.request, call.reply);
}

}  // namespace voldfs::server
