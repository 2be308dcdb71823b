#include "brick/server/ops/lease_effects.h"

#include <cstddef>
#include <cstring>

#include "brick/wire/effects.h"
#include "brick/wire/op_info.h"

namespace voldfs::server {

namespace {

using wire::Op;

// The kernel keeps both kinds, and permissions follow one.
bool is_acl(std::string_view name) { return name == "system.posix_acl_access" || name == "system.posix_acl_default"; }

// The body, which dispatch has checked for its size.
template <class Body>
Body body_of(const wire::RequestView& request) {
  Body body{};
  if (request.header.body_size == sizeof body) std::memcpy(&body, request.body, sizeof body);
  return body;
}

template <class Body>
Body body_of(const wire::ReplyBuilder& reply) {
  Body body{};
  if (reply.header.body_size == sizeof body) std::memcpy(&body, reply.body.data(), sizeof body);
  return body;
}

class Items {
 public:
  void add(const Id& object, uint8_t what) {
    if (!object.is_none()) items_.push_back({object, what});
  }
  void attr(const Id& object) { add(object, kLeaseAttr); }
  std::vector<LeaseItem> take() { return std::move(items_); }

 private:
  std::vector<LeaseItem> items_;
};

// Every body that names a parent directory begins with its DirRef.
Id directory_of(const wire::RequestView& request) {
  wire::DirRef dir{};
  if (request.header.body_size >= sizeof dir) std::memcpy(&dir, request.body, sizeof dir);
  return dir.id;
}

// Every body that names an object begins with its id.
Id object_of(const wire::RequestView& request) {
  Id id;
  if (request.header.body_size >= sizeof id) std::memcpy(id.bytes.data(), request.body, sizeof id);
  return id;
}

// What is told of attributes: may be kept, or is marked as what may not.
struct Telling {
  Items& items;
  const std::function<bool(const Id& file)>& is_pinned;

  void attr(const Id& id, wire::ObjectType type, std::byte* attr) const {
    if (type == wire::ObjectType::kDirectory) return items.attr(id);
    if (type != wire::ObjectType::kFile || !is_pinned(id)) return items.add(id, kLeaseAttr | kLeaseOwner);
    items.add(id, kLeaseOwner);
    uint32_t flags;
    std::memcpy(&flags, attr + offsetof(wire::Attr, flags), sizeof flags);
    flags |= wire::kAttrPinned;
    std::memcpy(attr + offsetof(wire::Attr, flags), &flags, sizeof flags);
  }
};

// An EntryBody, if it is one of an object that is here.
void tell_object(std::byte* body, size_t size, const Telling& telling) {
  wire::EntryBody entry{};
  if (size == sizeof entry) std::memcpy(&entry, body, sizeof entry);
  if (entry.kind == wire::EntryKind::kObject && entry.attr.mode != 0)
    telling.attr(entry.object.id, entry.type, body + offsetof(wire::EntryBody, attr));
}

// A name's answer: the name in its directory and, where the object is here, its attributes. A name that is on its way
// elsewhere may not be kept: its fate is decided on another brick.
void tell_entry(const wire::RequestView& request, wire::ReplyBuilder& reply, const Telling& telling) {
  const auto entry = body_of<wire::EntryBody>(reply);
  if (entry.leaving) return;
  telling.items.add(directory_of(request), kLeaseEntries);
  tell_object(reply.body.data(), reply.header.body_size, telling);
}

// False: it has a name that is on its way elsewhere, as above.
bool tell_page(const wire::RequestView& request, wire::ReplyBuilder& reply, const Telling& telling) {
  std::byte* page = reply.data.empty() ? reply.data_room.data() : reply.data.data();
  const size_t size = reply.data.empty() ? reply.header.data_size : reply.data.size();
  telling.items.add(directory_of(request), kLeaseEntries);
  telling.items.attr(body_of<wire::ReaddirAfterReply>(reply).after.id);
  wire::DirentHeader entry;
  bool is_settled = true;
  for (size_t at = 0; at + sizeof entry <= size; at += entry.size) {
    std::memcpy(&entry, page + at, sizeof entry);
    if (entry.size == 0) break;
    if (entry.with_attr) telling.attr(entry.id, entry.type, page + at + sizeof entry);
    is_settled &= !entry.leaving;
  }
  return is_settled;
}

void tell_many(wire::ReplyBuilder& reply, const Telling& telling) {
  std::byte* bodies = reply.data.empty() ? reply.data_room.data() : reply.data.data();
  const size_t size = reply.data.empty() ? reply.header.data_size : reply.data.size();
  for (size_t at = 0; at + sizeof(wire::EntryBody) <= size; at += sizeof(wire::EntryBody))
    tell_object(bodies + at, sizeof(wire::EntryBody), telling);
}

}  // namespace

std::vector<LeaseItem> told_by(const wire::RequestView& request, wire::ReplyBuilder& reply, int status,
                               const std::function<bool(const Id& file)>& is_pinned) {
  Items items;
  const Telling telling{items, is_pinned};
  if (status != 0) {
    // That a name is missing is knowledge too, also because the directory is not here at all.
    if (request.op() == Op::kLookup && (status == ENOENT || status == wire::kDirAbsent))
      items.add(directory_of(request), kLeaseEntries);
    // The kernel wants to know before each write to a file that it has new attributes of.
    if (request.op() == Op::kGetxattr && status == ENODATA) items.add(object_of(request), kLeaseNoCapability);
    return items.take();
  }
  switch (wire::info_of(request.op()).tells) {
    case wire::Tells::kEntry: tell_entry(request, reply, telling); break;
    case wire::Tells::kNewFile: {
      const auto entry = body_of<wire::EntryBody>(reply);
      if (entry.existed) {
        tell_entry(request, reply, telling);
      } else {
        items.add(directory_of(request), kLeaseEntries);
        items.add(entry.object.id, kLeaseNewAttr | kLeaseNoCapability);
      }
      break;
    }
    case wire::Tells::kNewDirectory:  // and that the new directory is empty
      tell_entry(request, reply, telling);
      items.add(body_of<wire::EntryBody>(reply).object.id, kLeaseEntries);
      break;
    case wire::Tells::kCopy: items.add(body_of<wire::EntryBody>(reply).object.id, kLeaseEntries); break;
    case wire::Tells::kSettle:  // it may have brought the directory along (kReplyFlagNewHere)
      items.add(body_of<wire::SettleBody>(request).to_dir, kLeaseEntries);
      break;
    case wire::Tells::kObject: tell_object(reply.body.data(), reply.header.body_size, telling); break;
    case wire::Tells::kPage:
      if (!tell_page(request, reply, telling)) return {};
      break;
    case wire::Tells::kAcl:
      if (is_acl(request.name)) items.add(object_of(request), kLeaseOwner);
      break;
    case wire::Tells::kObjects: tell_many(reply, telling); break;
    case wire::Tells::kNone: break;
  }
  return items.take();
}

std::vector<Id> files_found_by(const wire::RequestView& request, wire::ReplyBuilder& reply) {
  std::vector<Id> files;
  const std::function<bool(const Id&)> collect = [&files](const Id& file) { return files.push_back(file), false; };
  Items unused;
  const Telling telling{unused, collect};
  if (request.op() == Op::kLookup) tell_object(reply.body.data(), reply.header.body_size, telling);
  if (request.op() == Op::kReaddir) tell_page(request, reply, telling);
  if (request.op() == Op::kGetattrMany) tell_many(reply, telling);
  return files;
}

std::vector<LeaseItem> changed_by(const wire::RequestView& request, const wire::ReplyBuilder& reply) {
  using enum wire::Effect::Kind;
  static_assert(kLeaseOwner == kLeaseNoCapability);
  Items items;
  for (const wire::Effect& effect : wire::effects_of(wire::Exchange::of(request, reply, 0))) {
    switch (effect.kind) {
      case kEntries: items.add(effect.object, kLeaseAttr | kLeaseEntries); break;
      case kAttributes:
      case kPending: items.attr(effect.object); break;
      case kRights: items.add(effect.object, kLeaseAttr | kLeaseOwner); break;
      case kOwner: items.add(effect.object, kLeaseAttr | kLeaseOwner | kLeaseOwnerOfNames); break;
      case kAccessTime: break;
    }
  }
  return items.take();
}

std::vector<LeaseItem> names_changed_by(const wire::RequestView& request, const wire::ReplyBuilder& reply, int status) {
  std::vector<LeaseItem> items;
  for (const wire::NameEffect& effect : wire::name_effects_of(wire::Exchange::of(request, reply, status)))
    items.push_back({effect.directory, kLeaseAttr | kLeaseEntries, effect.name});
  return items;
}

std::vector<Id> rename_targets(const wire::RequestView& request) {
  if (request.op() == Op::kRename) return moves_in(request);
  if (request.op() != Op::kTxnPrepare && request.op() != Op::kTxnDecide) return {};
  return {body_of<wire::TxnRecord>(request).to.dir};
}

std::optional<LeaseItem> held_before(const wire::RequestView& request) {
  if (request.op() != Op::kMaterialize) return std::nullopt;
  const wire::DirRecord record = body_of<wire::MaterializeBody>(request).record;
  if (!(record.role & wire::kRoleMember)) return std::nullopt;
  return LeaseItem{record.id, kLeaseEntries};
}

std::vector<Id> moves_in(const wire::RequestView& request) {
  if (request.op() != Op::kRename) return {};
  const auto body = body_of<wire::RenameBody>(request);
  return body.to.id == body.from.id ? std::vector<Id>{body.to.id} : std::vector<Id>{body.to.id, body.from.id};
}

Id unnamed_by(const wire::RequestView& request, const wire::ReplyBuilder& reply) {
  const auto file = [](const wire::EntryBody& entry) {
    const bool has_gone = entry.kind == wire::EntryKind::kObject && entry.attr.nlink == 0;
    return has_gone ? entry.object.id : Id{};
  };
  if (request.op() == Op::kUnlink) return file(body_of<wire::EntryBody>(reply));
  if (request.op() == Op::kRename) return file(body_of<wire::RenameReply>(reply).replaced);
  if (request.op() != Op::kRmdir) return {};
  const auto body = body_of<wire::RmdirBody>(request);  // a member's copy may come back
  const auto whole = body_of<wire::EntryBody>(reply);
  if (body.phase == wire::RemovePhase::kCommit) return body.id;
  if (body.phase != wire::RemovePhase::kWhole || whole.dir.state == wire::DirState::kRemoving) return {};
  return body.id.is_none() ? whole.object.id : body.id;
}

}  // namespace voldfs::server
