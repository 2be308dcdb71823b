#include "brick/server/ops/lease_effects.h"

#include <fcntl.h>

#include <cstddef>
#include <cstring>

namespace voldfs::server {

namespace {

using wire::Op;

constexpr std::string_view kCapability = "security.capability";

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
  void all(const Id& object) { add(object, kLeaseAttr | kLeaseEntries); }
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

// An id of -1 leaves the owner or the group as it is, as in chown(2).
bool sets_owner(const wire::SetattrBody& body) {
  return ((body.valid & wire::kSetUid) && body.attr.uid != UINT32_MAX) ||
         ((body.valid & wire::kSetGid) && body.attr.gid != UINT32_MAX);
}

// The other phases of a removal leave the name as it is, or clean up after it has gone.
bool rmdir_takes_name(const wire::RequestView& request, const wire::ReplyBuilder& reply) {
  const auto body = body_of<wire::RmdirBody>(request);
  if (body.phase == wire::RemovePhase::kCommit) return body.flags & wire::kNameIsHere;
  return body.phase == wire::RemovePhase::kWhole &&
         body_of<wire::EntryBody>(reply).dir.state != wire::DirState::kRemoving;
}

LeaseItem name_in(const Id& directory, std::string_view name) { return {directory, kLeaseAttr | kLeaseEntries, name}; }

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
  switch (request.op()) {
    case Op::kLookup:
    case Op::kMknod:
    case Op::kSymlink:
    case Op::kLink: tell_entry(request, reply, telling); break;
    case Op::kCreate: {
      const auto entry = body_of<wire::EntryBody>(reply);
      if (entry.existed) {
        tell_entry(request, reply, telling);
      } else {
        items.add(directory_of(request), kLeaseEntries);
        items.add(entry.object.id, kLeaseNewAttr | kLeaseNoCapability);
      }
      break;
    }
    case Op::kMkdir:  // and that the new directory is empty
      tell_entry(request, reply, telling);
      items.add(body_of<wire::EntryBody>(reply).object.id, kLeaseEntries);
      break;
    case Op::kMaterialize: items.add(body_of<wire::EntryBody>(reply).object.id, kLeaseEntries); break;
    case Op::kSettle:  // it may have brought the directory along (kReplyFlagNewHere)
      items.add(body_of<wire::SettleBody>(request).to_dir, kLeaseEntries);
      break;
    case Op::kGetattr:
    case Op::kSetattr:
    case Op::kOpen:
    case Op::kDirGet: tell_object(reply.body.data(), reply.header.body_size, telling); break;
    case Op::kReaddir:
      if (!tell_page(request, reply, telling)) return {};
      break;
    case Op::kGetxattr:
      if (is_acl(request.name)) items.add(object_of(request), kLeaseOwner);
      break;
    case Op::kGetattrMany: tell_many(reply, telling); break;
    default: break;
  }
  return items.take();
}

std::vector<LeaseItem> changed_by(const wire::RequestView& request, const wire::ReplyBuilder& reply) {
  Items items;
  switch (request.op()) {
    case Op::kCreate: {
      const auto entry = body_of<wire::EntryBody>(reply);
      if (!entry.existed) {
        items.all(directory_of(request));
      } else if (body_of<wire::CreateBody>(request).flags & O_TRUNC) {
        items.attr(entry.object.id);
      }
      break;
    }
    case Op::kMknod:
    case Op::kSymlink:
    case Op::kMkdir:
    case Op::kStubMake:
    case Op::kTxnMark:
    case Op::kTxnLeave: items.all(directory_of(request)); break;
    case Op::kTxnUnmark:
      items.all(directory_of(request));
      items.attr(body_of<wire::EntryBody>(reply).object.id);
      break;
    case Op::kUnlink: {  // who comes second in a cleanup finds nothing, and has to wait for the first one's recalls
      const Id gone = body_of<wire::EntryBody>(reply).object.id;
      items.all(directory_of(request));
      items.attr(gone.is_none() ? body_of<wire::UnlinkBody>(request).expected : gone);
      break;
    }
    case Op::kPark:  // a link that was one too many may have gone
      items.all(directory_of(request));
      items.attr(body_of<wire::UnlinkBody>(request).expected);
      break;
    case Op::kRmdir: {
      const auto body = body_of<wire::RmdirBody>(request);
      items.all(body.dir.id);
      items.all(body.id.is_none() ? body_of<wire::EntryBody>(reply).object.id : body.id);
      break;
    }
    case Op::kRename: {
      const auto body = body_of<wire::RenameBody>(request);
      const auto done = body_of<wire::RenameReply>(reply);
      items.all(body.to.id);  // who misses the old name must not believe the new one's past
      if (body.to.id != body.from.id) items.all(body.from.id);
      items.attr(done.moved.object.id);
      items.attr(done.replaced.object.id);
      break;
    }
    case Op::kLink:
      items.all(directory_of(request));
      items.attr(body_of<wire::LinkBody>(request).object.id);
      break;
    case Op::kDirUnite:  // it may count among the parent's links from now on
      items.all(object_of(request));
      if (object_of(request) != kRootId) items.all(body_of<wire::MaterializeBody>(request).record.parent);
      break;
    case Op::kSetGrow:
    case Op::kMaterialize:
    case Op::kDirRefresh:
    case Op::kDirUpdate:
    case Op::kDirEpoch: items.all(object_of(request)); break;  // the id comes first in the body of each
    case Op::kOpen:
      if (body_of<wire::OpenBody>(request).flags & O_TRUNC) items.attr(object_of(request));
      break;
    case Op::kSetattr: {
      constexpr uint32_t kOwners = wire::kSetUid | wire::kSetGid | wire::kSetMode;
      const auto body = body_of<wire::SetattrBody>(request);
      const uint8_t what = body.valid & kOwners ? kLeaseAttr | kLeaseOwner : kLeaseAttr;
      items.add(object_of(request), sets_owner(body) ? what | kLeaseOwnerOfNames : what);
      break;
    }
    case Op::kFlagsSet:
    case Op::kWrite:
    case Op::kFallocate: items.attr(object_of(request)); break;
    case Op::kRemovexattr:
    case Op::kSetxattr: {
      static_assert(kLeaseOwner == kLeaseNoCapability);
      const bool of_owner = is_acl(request.name) || request.name == kCapability;
      items.add(object_of(request), of_owner ? kLeaseAttr | kLeaseOwner : kLeaseAttr);
      break;
    }
    case Op::kSettle:
      items.attr(object_of(request));
      if (wire::old_name_went(body_of<wire::EntryBody>(reply))) items.all(body_of<wire::SettleBody>(request).from_dir);
      break;
    case Op::kCopyRange: items.attr(body_of<wire::CopyRangeBody>(request).to.id); break;
    case Op::kTxnDecide:
    case Op::kTxnCommit: {  // the reply has the record: whose name, and what it replaced
      const auto record = body_of<wire::TxnRecord>(reply);
      items.all(record.to.dir);
      items.attr(record.object.object);
      items.attr(record.replaced.object);
      break;
    }
    default: break;
  }
  return items.take();
}

std::vector<LeaseItem> names_changed_by(const wire::RequestView& request, const wire::ReplyBuilder& reply, int status) {
  if (status != 0 && status != EIO && status != wire::kUnsettled) return {};  // those two may have done the work
  bool changes_own_name = false;
  switch (request.op()) {
    case Op::kCreate: changes_own_name = !body_of<wire::EntryBody>(reply).existed; break;
    case Op::kUnlink: changes_own_name = !(body_of<wire::UnlinkBody>(request).flags & wire::kUnlinkOffHash); break;
    case Op::kRmdir: changes_own_name = rmdir_takes_name(request, reply); break;
    case Op::kMknod:
    case Op::kSymlink:
    case Op::kMkdir:
    case Op::kLink:
    case Op::kStubMake:
    case Op::kTxnMark: changes_own_name = true; break;  // a marked name is not granted until its fate is known
    case Op::kRename: {
      const auto body = body_of<wire::RenameBody>(request);
      return {name_in(body.to.id, request.name2), name_in(body.from.id, request.name)};
    }
    case Op::kTxnDecide:
    case Op::kTxnCommit:
      if (reply.name2.empty()) return {};
      return {name_in(body_of<wire::TxnRecord>(reply).to.dir, reply.name2)};
    default: break;
  }
  if (!changes_own_name) return {};
  return {name_in(directory_of(request), request.name)};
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
  switch (request.op()) {
    case Op::kUnlink: return file(body_of<wire::EntryBody>(reply));
    case Op::kRename: return file(body_of<wire::RenameReply>(reply).replaced);
    case Op::kRmdir: {  // a member's copy may come back
      const auto body = body_of<wire::RmdirBody>(request);
      const auto whole = body_of<wire::EntryBody>(reply);
      if (body.phase == wire::RemovePhase::kCommit) return body.id;
      if (body.phase != wire::RemovePhase::kWhole || whole.dir.state == wire::DirState::kRemoving) return {};
      return body.id.is_none() ? whole.object.id : body.id;
    }
    default: return {};
  }
}

}  // namespace voldfs::server
