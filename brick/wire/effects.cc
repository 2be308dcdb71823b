#include "brick/wire/effects.h"

#include <fcntl.h>

#include <cerrno>
#include <cstring>

#include "brick/wire/op_info.h"
#include "brick/wire/ops.h"

namespace voldfs::wire {

namespace {

// All zero if the bytes are not a Body.
template <class Body>
Body body_from(std::span<const std::byte> bytes) {
  Body body{};
  if (bytes.size() == sizeof body) std::memcpy(&body, bytes.data(), sizeof body);
  return body;
}

// A request's body begins with the id of its object, or of the directory that holds its name.
Id subject_of(const Exchange& exchange) {
  return exchange.request_body.size() >= sizeof(Id) ? Id::from_bytes(exchange.request_body.data()) : Id{};
}

template <class Body>
Effect::Kind kind_of_setattr(const Body& body) {
  // An id of -1 leaves the owner or the group as it is, as in chown(2).
  const bool sets_owner = ((body.valid & kSetUid) && body.attr.uid != UINT32_MAX) ||
                          ((body.valid & kSetGid) && body.attr.gid != UINT32_MAX);
  if (sets_owner) return Effect::Kind::kOwner;
  return body.valid & (kSetUid | kSetGid | kSetMode) ? Effect::Kind::kRights : Effect::Kind::kAttributes;
}

Effect::Kind kind_of_xattr(std::string_view name) {
  const bool gives_rights =
      name == "system.posix_acl_access" || name == "system.posix_acl_default" || name == "security.capability";
  return gives_rights ? Effect::Kind::kRights : Effect::Kind::kAttributes;
}

// Outside of a transaction, whose commit has changed the name already.
bool replaces_stub(const Exchange& settle) {
  const auto body = body_from<SettleBody>(settle.request_body);
  return body.txn.is_none() && !body.replaced.is_none();
}

// The other phases of a removal leave the name as it is, or clean up after it has gone.
bool rmdir_takes_name(const Exchange& exchange) {
  const auto body = body_from<RmdirBody>(exchange.request_body);
  if (body.phase == RemovePhase::kCommit) return body.flags & kNameIsHere;
  return body.phase == RemovePhase::kWhole &&
         body_from<EntryBody>(exchange.reply_body).dir.state != DirState::kRemoving;
}

}  // namespace

Exchange Exchange::of(const Request& request, const Reply& reply) {
  return {static_cast<Op>(request.header().op),
          request.body(),
          request.name(),
          request.name2(),
          reply.body_bytes(),
          reply.name2,
          static_cast<int>(reply.header.status)};
}

Exchange Exchange::of(const RequestView& request, const ReplyBuilder& reply, int status) {
  return {request.op(),  {request.body, request.header.body_size},    request.name,
          request.name2, {reply.body.data(), reply.header.body_size}, reply.name2,
          status};
}

EffectList<Effect> effects_of(const Exchange& exchange) {
  using enum Effect::Kind;
  using enum Visibility;
  const std::span<const std::byte> request = exchange.request_body, reply = exchange.reply_body;
  const Id subject = subject_of(exchange);
  EffectList<Effect> effects;
  const auto add = [&effects](const Id& object, Effect::Kind kind, Visibility visibility = kImplied) {
    if (!object.is_none()) effects.push_back({object, kind, visibility});
  };
  // A call that fails may still have set the times. The kernel allows for that only after a write.
  const Visibility if_done = exchange.status == 0 ? kReported : kHidden;

  switch (info_of(exchange.op).changes) {
    case Changes::kCreate: {
      const auto entry = body_from<EntryBody>(reply);
      const bool truncates = body_from<CreateBody>(request).flags & O_TRUNC;
      if (entry.existed) add(entry.object.id, truncates ? kAttributes : kAccessTime, kReported);
      else add(subject, kEntries);
      break;
    }
    case Changes::kEntries: add(subject, kEntries); break;
    case Changes::kUnmark:
      add(subject, kEntries);
      add(body_from<EntryBody>(reply).object.id, kAttributes, kHidden);
      break;
    case Changes::kUnlink: {
      // With an expected id it may be the cleanup after another call. The second of two cleanups finds nothing.
      const Id gone = body_from<EntryBody>(reply).object.id, expected = body_from<UnlinkBody>(request).expected;
      add(subject, kEntries);
      if (gone.is_none()) add(expected, kPending);
      else add(gone, kAttributes, expected.is_none() ? kImplied : kHidden);
      break;
    }
    case Changes::kPark:  // it may remove a surplus link
      add(subject, kEntries);
      add(body_from<UnlinkBody>(request).expected, kAttributes, kHidden);
      break;
    case Changes::kRmdir: {
      const auto body = body_from<RmdirBody>(request);
      add(body.dir.id, kEntries);
      add(body.id.is_none() ? body_from<EntryBody>(reply).object.id : body.id, kEntries);
      break;
    }
    case Changes::kRename: {
      const auto body = body_from<RenameBody>(request);
      const auto done = body_from<RenameReply>(reply);
      add(body.to.id, kEntries);  // first: a client that misses the old name must not have the new one cached
      if (body.to.id != body.from.id) add(body.from.id, kEntries);
      add(done.moved.object.id, kAttributes);
      add(done.replaced.object.id, kAttributes);
      break;
    }
    case Changes::kLink:
      add(subject, kEntries);
      add(body_from<LinkBody>(request).object.id, kAttributes, kReported);
      break;
    case Changes::kUnite:  // the directory may count among its parent's links from now on
      add(subject, kEntries);
      if (subject != kRootId) add(body_from<MaterializeBody>(request).record.parent, kEntries);
      break;
    case Changes::kOpen:
      add(subject, body_from<OpenBody>(request).flags & O_TRUNC ? kAttributes : kAccessTime, kReported);
      break;
    case Changes::kAccessTime: add(subject, kAccessTime, kReported); break;
    case Changes::kSetattr: add(subject, kind_of_setattr(body_from<SetattrBody>(request)), if_done); break;
    case Changes::kWriteBack: add(subject, kind_of_setattr(body_from<WriteBackBody>(request)), kReported); break;
    case Changes::kFlags: add(subject, kAttributes, kHidden); break;
    case Changes::kData: add(subject, kAttributes, kReported); break;
    case Changes::kCopyRange: add(body_from<CopyRangeBody>(request).to.id, kAttributes, if_done); break;
    case Changes::kFallocate:  // one that fails keeps the blocks that it has got
      add(subject, kAttributes, exchange.status == 0 ? kImplied : kHidden);
      break;
    case Changes::kXattr: add(subject, kind_of_xattr(exchange.name)); break;
    case Changes::kSettle:
      add(subject, kAttributes);
      if (old_name_went(body_from<EntryBody>(reply))) add(body_from<SettleBody>(request).from_dir, kEntries);
      if (replaces_stub(exchange)) add(body_from<SettleBody>(request).to_dir, kEntries);
      break;
    case Changes::kCommit: {
      const auto record = body_from<TxnRecord>(reply);
      add(record.to.dir, kEntries);
      add(record.object.object, kAttributes);
      add(record.replaced.object, kAttributes);
      break;
    }
    case Changes::kNone:
    case Changes::kBySteps: break;
  }
  return effects;
}

EffectList<NameEffect> name_effects_of(const Exchange& exchange) {
  EffectList<NameEffect> names;
  const bool may_be_done = exchange.status == 0 || exchange.status == EIO || exchange.status == kUnsettled;
  if (!may_be_done) return names;
  bool changes_own_name = false;
  switch (info_of(exchange.op).renames) {
    case Renames::kIfCreated: changes_own_name = !body_from<EntryBody>(exchange.reply_body).existed; break;
    case Renames::kAtAuthority:
      changes_own_name = !(body_from<UnlinkBody>(exchange.request_body).flags & kUnlinkOffHash);
      break;
    case Renames::kIfRemoved: changes_own_name = rmdir_takes_name(exchange); break;
    case Renames::kName: changes_own_name = true; break;  // a marked name is not granted until its fate is known
    case Renames::kBoth: {
      const auto body = body_from<RenameBody>(exchange.request_body);
      names.push_back({body.to.id, exchange.name2});
      names.push_back({body.from.id, exchange.name});
      break;
    }
    case Renames::kIfReplacesStub:
      if (replaces_stub(exchange))
        names.push_back({body_from<SettleBody>(exchange.request_body).to_dir, exchange.name2});
      break;
    case Renames::kNewName:
      if (!exchange.reply_name2.empty())
        names.push_back({body_from<TxnRecord>(exchange.reply_body).to.dir, exchange.reply_name2});
      break;
    case Renames::kNone: break;
  }
  if (changes_own_name) names.push_back({subject_of(exchange), exchange.name});
  return names;
}

}  // namespace voldfs::wire
