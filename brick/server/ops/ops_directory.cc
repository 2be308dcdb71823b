#include "brick/server/ops/ops_barrier.h"
#include "brick/server/ops/operations.h"
#include "brick/server/ops/ops_name.h"
#include "brick/store/entry/quota_labels.h"
#include "brick/store/ops/adoption.h"
#include "brick/store/ops/backups.h"
#include "brick/store/ops/directory_make.h"
#include "brick/store/ops/directory_remove.h"
#include "brick/store/tables/name_barriers.h"
#include "brick/store/tables/store.h"
#include "brick/store/disk/attributes/xattr.h"
#include "brick/wire/frame.h"

// Operations on directories themselves: making, removing, copies on other bricks, records.
namespace voldfs::server {
namespace {

constexpr size_t kIdsMax = 4096;              // told at once by kDirList
constexpr size_t kPathBytesMax = 256u << 10;  // of requests that kSetGrow tells; what is further up is left out

Result<void> answer(Call& call, const Result<wire::EntryBody>& entry) {
  if (!entry) return fail(entry.error());
  call.reply.set_body(*entry);
  return {};
}

// For operations that may bring a directory here, or give it another parent, even if they fail later.
Result<void> answer_placed(Call& call, const Id& id, const Result<wire::EntryBody>& entry) {
  store::label_directory(call.store, id);
  return answer(call, entry);
}

// Returns the name that the directory has here in the parent that `record` names. It is empty if the directory lies
// outside of the tree, has just been removed, or is renamed during each attempt to read its name. It is also empty if a
// rename has changed the record but not yet the path, which can last on a full disk. Otherwise other bricks would
// create the old name in the new parent.
Result<std::string> name_in_parent(const store::Store& store, const store::Directory& dir,
                                   const wire::DirRecord& record) {
  const auto place = store::find_place(store, dir);
  if (!place && (place.error().code == ENOENT || place.error().code == EBUSY)) return std::string();
  const auto parent = place ? store::parent_id_of(*place) : fail(place.error());
  if (!parent) return fail(parent.error());
  return !parent->is_none() && *parent == record.parent ? place->name : std::string();
}

// With all that another brick needs to hold the directory.
Result<void> answer_export(Call& call, const Id& id, const Result<wire::EntryBody>& entry) {
  if (!entry) return fail(entry.error());
  auto dir = call.store.directories().find(id);
  if (!dir) return fail(dir.error());
  auto xattrs = store::export_xattrs((*dir)->fd(), call.store.has_moves());
  if (!xattrs) return fail(xattrs.error());
  auto name = name_in_parent(call.store, **dir, entry->dir);
  if (!name) return fail(name.error());
  call.reply.name = std::move(*name);
  call.reply.data = std::move(*xattrs);
  call.reply.set_body(*entry);
  return {};
}

// kMaterialize of a directory that is here, for the brick that is to have it, or something below it (`is_way`).
// Nothing: it lies outside of the tree.
Result<std::vector<std::byte>> request_copy(const store::Store& store, const store::Directory& dir, uint16_t ordinal,
                                            bool is_way) {
  std::vector<std::byte> request;
  const auto entry = store::describe_directory(dir);
  if (!entry) return fail(entry.error());
  const auto name = name_in_parent(store, dir, entry->dir);
  if (!name) return fail(name.error());
  if (name->empty()) return request;
  const auto xattrs = store::export_xattrs(dir.fd());
  if (!xattrs) return fail(xattrs.error());
  wire::MaterializeBody body{entry->dir, entry->attr};
  body.record.role = wire::role_of_copy(entry->dir, ordinal, is_way);
  body.record.subdirectories = body.record.grown = 0;
  wire::append_request(request, wire::Request(wire::Op::kMaterialize, body, *name, {}, *xattrs));
  return request;
}

// The same of the directory and of those above it, `count` in all, from the top down. This brick has all of them, for
// the directory lies in them here. A copy may have missed a change: as a mere way it will do.
Result<std::vector<std::byte>> request_path(store::Store& store, const Id& id, uint16_t ordinal, size_t count) {
  std::vector<std::byte> path;
  Id next = id;
  for (size_t i = 0; i < count && next != kRootId; ++i) {
    const auto dir = store.directories().find(next);
    if (!dir) return path;
    auto request = request_copy(store, **dir, ordinal, i != 0);
    if (!request) return request;
    if (request->empty() || path.size() + request->size() > kPathBytesMax) return path;
    path.insert(path.begin(), request->begin(), request->end());
    next = (*dir)->record().parent;
  }
  return path;
}

}  // namespace

Result<void> op_mkdir(Call& call) {
  auto body = call.request.as<wire::MkdirBody>();
  if (!body) return fail(body.error());
  auto parent = enter(call, body->dir);
  if (!parent) return fail(parent.error());
  if (body->record.parent != body->dir.id) return fail(EINVAL);
  wire::EntryBody met{};
  auto entry = store::make_directory(call.store, *parent, std::string(call.request.name), *body, maker_of(call),
                                     note_change(call, body->dir.id, {}, 0), met);
  if (!entry) return refuse(call, entry.error(), met);
  call.reply.set_body(*entry);
  return {};
}

namespace {

// Of the copies that a removal has taken away before it is cancelled.
Result<void> keep_members_times(Call& call, const wire::RmdirBody& body) {
  const auto gone = wire::parse_array<wire::DirAfter>(call.request.data);
  if (!gone || (!gone->empty() && body.phase != wire::RemovePhase::kCancel)) return fail(EPROTO);
  for (const wire::DirAfter& copy : *gone)
    if (auto kept = store::keep_time_of_copy(call.store, body.id, copy); !kept) return kept;
  return {};
}

}  // namespace

Result<void> op_rmdir(Call& call) {
  auto body = call.request.as<wire::RmdirBody>();
  if (!body) return fail(body.error());
  store::DirectoryPtr parent;
  if (!body->dir.id.is_none()) {
    auto entered = enter(call, body->dir, true);
    if (!entered) return fail(entered.error());
    parent = *entered;
  }
  if (auto kept = keep_members_times(call, *body); !kept) return kept;
  wire::EntryBody met{};
  auto removed = store::remove_directory(call.store, parent, std::string(call.request.name), *body,
                                         note_change(call, body->dir.id, {}, static_cast<uint32_t>(body->phase)), met);
  if (!removed) return refuse(call, removed.error(), met);
  log_late_sync(call.store.barriers().after_rmdir(body->id.is_none() ? met.object.id : body->id));
  if (body->phase == wire::RemovePhase::kWhole || body->phase == wire::RemovePhase::kMember) call.reply.set_body(met);
  return {};
}

Result<void> op_dir_get(Call& call) {
  auto body = call.request.as<wire::DirBody>();
  if (!body) return fail(body.error());
  auto dir = enter(call, body->dir, true);
  if (!dir) return fail(dir.error());
  return answer(call, store::describe_directory(**dir));
}

Result<void> op_dir_export(Call& call) {
  auto body = call.request.as<wire::DirBody>();
  if (!body) return fail(body.error());
  auto dir = enter(call, body->dir, true);
  if (!dir) return fail(dir.error());
  return answer_export(call, body->dir.id, store::describe_directory(**dir));
}

Result<void> op_set_grow(Call& call) {
  auto body = call.request.as<wire::SetGrowBody>();
  if (!body) return fail(body.error());
  if (auto durable = call.store.barriers().before_export(); !durable) return durable;
  const auto grown = store::grow_set(call.store, *body);
  if (!grown || body->path == 0) return answer_export(call, body->id, grown);
  auto path = request_path(call.store, body->id, body->ordinal, body->path);
  if (!path) return fail(path.error());
  call.reply.data = std::move(*path);
  call.reply.header.flags |= wire::kReplyFlagRequests;
  return answer(call, grown);
}

Result<void> op_materialize(Call& call) {
  auto body = call.request.as<wire::MaterializeBody>();
  if (!body) return fail(body.error());
  return answer_placed(call, body->record.id,
                       store::materialize(call.store, *body, std::string(call.request.name), call.request.data));
}

Result<void> op_dir_refresh(Call& call) {
  auto body = call.request.as<wire::MaterializeBody>();
  if (!body) return fail(body.error());
  return answer_placed(call, body->record.id,
                       store::refresh_directory(call.store, *body, std::string(call.request.name), call.request.data));
}

Result<void> op_dir_update(Call& call) {
  auto body = call.request.as<wire::DirUpdateBody>();
  if (!body) return fail(body.error());
  return answer_placed(
      call, body->id,
      store::update_directory(call.store, *body, std::string(call.request.name), note_change(call, {}, {}, 0)));
}

Result<void> op_dir_list(Call& call) {
  auto after = call.request.as<wire::DirRef>();
  if (!after) return fail(after.error());
  auto ids = call.store.directories().list(after->id, kIdsMax);
  if (!ids) return fail(ids.error());
  const auto bytes = std::as_bytes(std::span(*ids));
  call.reply.data.assign(bytes.begin(), bytes.end());
  return {};
}

Result<void> op_dir_unite(Call& call) {
  auto body = call.request.as<wire::MaterializeBody>();
  if (!body) return fail(body.error());
  return answer_placed(call, body->record.id,
                       store::unite_directory(call.store, *body, std::string(call.request.name), call.request.data));
}

Result<void> op_dir_epoch(Call& call) {
  auto body = call.request.as<wire::DirBody>();
  if (!body) return fail(body.error());
  return answer(call, store::set_epoch(call.store, body->dir));
}

Result<void> op_stub_make(Call& call) {
  auto body = call.request.as<wire::StubBody>();
  if (!body) return fail(body.error());
  auto dir = enter(call, body->dir);
  if (!dir) return fail(dir.error());
  wire::EntryBody met{};
  auto entry = store::make_stub(call.store, *dir, std::string(call.request.name), body->link,
                                note_change(call, body->dir.id, {}, 0), met);
  if (!entry) return refuse(call, entry.error(), met);
  call.reply.set_body(*entry);
  return {};
}

Result<void> op_backup_get(Call& call) {
  auto body = call.request.as<wire::NameBody>();
  if (!body) return fail(body.error());
  return answer(call, store::find_backup(call.store, body->dir.id, std::string(call.request.name)));
}

}  // namespace voldfs::server
