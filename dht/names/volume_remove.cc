#include "dht/names/adoption.h"
#include "brick/wire/barriers.h"
#include "brick/wire/hints.h"
#include "dht/names/name_ops.h"
#include "dht/names/name_wait.h"
#include "dht/names/object_path.h"
#include "dht/names/settle.h"
#include "dht/names/volume_lookup.h"

namespace voldfs::dht {

namespace {

wire::Request unlink_request(const wire::DirRef& dir, std::string_view name, const Id& expected, uint32_t flags,
                             std::span<const uint32_t> closed = {}) {
  return wire::Request(wire::Op::kUnlink, wire::UnlinkBody{dir, expected, flags, 0, {}}, name, {},
                       std::as_bytes(closed));
}

// The name's authority, as a rule the file's brick, hears first of opens that have ended: it would keep a file that is
// open.
Result<wire::Reply> unlink_at_authority(const Namespace& ns, const NodePtr& dir, std::string_view name,
                                        const Id& expected, const Caller& caller) {
  const uint16_t authority = ns.topology.hashed(dir, name);
  const std::vector<uint32_t> closed = ns.releases.take(authority);
  uint16_t asked = 0;
  auto gone = ns.router.call_name(
      dir, name, IfAbsent::kNoEntry,
      [&](const wire::DirRef& ref) { return unlink_request(ref, name, expected, 0, closed); }, caller, &asked);
  // Told again if that may not have come through: an open that the brick does not know has ended.
  if (!gone || asked != authority) ns.releases.put_back(authority, closed);
  return gone;
}

// The stub goes first: from then on the name does not exist. A client that dies before it removes the object leaves an
// orphan, which no name leads to and which is parked when met. So nothing is removed while its brick is not there to
// follow.
Result<void> unlink_stubbed(const Namespace& ns, const NodePtr& dir, std::string_view name, const Resolved& found,
                            const Caller& caller) {
  if (!found.pending.is_none()) {  // the object may not lie under this name yet
    if (auto done = settle(ns, found.authority, found.pending, caller); !done && done.error().code != wire::kTxnUnknown)
      return done;
  }
  auto there = object_behind(ns, dir, name, found, caller, nullptr, wire::kGetattrBeforeUnlink);
  if (!there && there.error().code != ESTALE) return fail(there.error());
  if (there && (there->attr.flags & wire::kAttrProtected)) return fail(EPERM);
  const uint32_t flags = wire::kUnlinkStub | (there && there->attr.nlink > 1 ? wire::kUnlinkLinked : 0);
  auto stub = ns.router.call_name(
      dir, name, IfAbsent::kNoEntry,
      [&](const wire::DirRef& ref) { return unlink_request(ref, name, found.object.id, flags); }, caller);
  if (!stub) return fail(stub.error());
  const auto gone = stub->body<wire::EntryBody>();
  if (!gone) return fail(gone.error());
  if (gone->kind == wire::EntryKind::kObject) {  // the file has taken the place of its stub since it was looked at
    note_unlinked(ns, *gone);
    return {};
  }
  // After a power cut others, and the scrub, look for what has lost its name, and may take this for it.
  const bool may_be_led_to = there && (ns.topology.is_unclean(found.authority) || ns.topology.is_unclean(found.brick));
  // The file may have moved since it was looked at. A reply that a restart has rebuilt does not name the brick.
  const uint16_t brick = gone->link.brick.is_none() ? found.brick : ns.topology.ordinal_of(gone->link.brick);
  auto removed = remove_object(ns, brick, dir, name, found.object, gone->link.txn, caller);
  if (!removed) ns.coherence.side_effect(dir);
  // It is removed, whatever comes of this: a stub that stays is the scrub's, which has still to come.
  if (removed && may_be_led_to) static_cast<void>(take_back_if_gone(ns, dir, name, found.brick, there->object, caller));
  return removed;
}

}  // namespace

Result<void> remove_file(const Namespace& ns, const NodePtr& dir, std::string_view name, const Caller& caller,
                         const Id& expected) {
  if (auto good = wire::check_name(name); !good) return good;
  const NameChange change(ns.coherence, dir, name);
  Patience patience;
  while (!patience.is_over()) {
    auto gone = unlink_at_authority(ns, dir, name, expected, caller);
    if (gone) {
      const auto body = gone->body<wire::EntryBody>();
      if (!body) return fail(body.error());
      note_unlinked(ns, *body);
      return {};
    }
    switch (gone.error().code) {
      case EBUSY:
      case wire::kLeaving:
        if (auto waited = wait_for_name(ns, dir, name, patience, caller); !waited) return waited;
        continue;
      case ENOENT:  // adopted or lost: it may be elsewhere, and then has a stub here from the lookup on
        if (dir->record().epoch != 0 && !ns.topology.is_unclean(ns.topology.hashed(dir, name))) return fail(ENOENT);
        if (auto found = lookup_at_bricks(ns, dir, name, caller); !found) return fail(found.error());
        continue;
      case wire::kStub: break;
      case wire::kOtherId: return fail(ESTALE);
      default: return fail(gone.error());
    }
    auto found = resolve(ns, dir, name, caller);
    if (!found) return fail(found.error());
    if (found->is_other_than(expected)) return fail(ESTALE);
    if (!found->stub) continue;
    if (found->is_directory()) return fail(EISDIR);
    if (found->marked) {
      if (auto waited = wait_for_name(ns, dir, name, patience, caller); !waited) return waited;
      continue;
    }
    auto removed = unlink_stubbed(ns, dir, name, *found, caller);
    if (removed) return removed;
    switch (removed.error().code) {
      case wire::kOtherId:
      case wire::kStub: break;
      case EBUSY:
      case wire::kLeaving:
        if (auto waited = wait_for_name(ns, dir, name, patience, caller); !waited) return waited;
        break;
      default: return removed;
    }
  }
  return fail(EBUSY);
}

}  // namespace voldfs::dht
