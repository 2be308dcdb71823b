#include "dht/names/name_ops.h"
#include "dht/names/name_wait.h"
#include "dht/names/object_call.h"
#include "dht/names/object_path.h"
#include "dht/names/transaction.h"
#include "dht/names/volume_lookup.h"

namespace voldfs::dht {

namespace {

constexpr int kLinkTriesMax = 16;

wire::Request link_request(const wire::DirRef& dir, std::string_view name, const wire::ObjectRef& object,
                           const Id& txn) {
  return wire::Request(wire::Op::kLink, wire::LinkBody{dir, object, 0, 0, txn}, name);
}

// The name's authority is the object's brick: one request.
Result<wire::Reply> link_here(const Namespace& ns, const NodePtr& node, uint16_t brick, const NodePtr& dir,
                              uint32_t epoch, std::string_view name, const Caller& caller) {
  return ns.router.call_dir(
      brick, dir, IfAbsent::kMaterialize,
      [&](const wire::DirRef& ref) { return link_request(ref, name, object_ref(node), {}); }, caller, nullptr, epoch);
}

// The name's authority is another brick: a stub there, and the name on the object's brick, which is noted first so that
// whoever has to abort takes it away.
Result<wire::Reply> link_across(const Namespace& ns, const NodePtr& node, const NodePtr& dir, std::string_view name,
                                const Caller& caller) {
  const Location place = node->location();
  auto taken = resolve(ns, dir, name, caller);
  if (taken) return fail(taken->marked ? EBUSY : EEXIST);
  if (taken.error().code != ENOENT) return fail(taken.error());

  wire::Link object{};
  object.brick = ns.topology.brick_id(place.brick);
  object.object = node->id();
  object.type = node->type();
  object.handle = place.handle;
  Transaction txn(ns, wire::TxnKind::kLink, dir, name, object, caller);
  if (auto prepared = txn.prepare(); !prepared) return fail(prepared.error());
  if (txn.authority() == place.brick) return fail(wire::kEpochOld);  // the layout has changed, or the file has moved
  const auto make = [&](const wire::DirRef& ref) { return link_request(ref, name, object_ref(node), txn.id()); };
  wire::Reply refusal;
  auto linked = ns.router.call_dir(place.brick, dir, IfAbsent::kMaterialize, make, caller, &refusal, txn.epoch());
  for (int tries = 0; !linked && linked.error().code == EEXIST && tries < kLinkTriesMax; ++tries) {
    if (auto free = make_way(ns, place.brick, dir, name, refusal, txn.id(), caller); !free) return fail(free.error());
    linked = ns.router.call_dir(place.brick, dir, IfAbsent::kMaterialize, make, caller, &refusal, txn.epoch());
  }
  if (!linked) return linked;
  if (auto committed = txn.commit(); !committed) return fail(committed.error());
  txn.finish();
  return linked;
}

}  // namespace

Result<Entry> make_link(const Namespace& ns, const NodePtr& node, const NodePtr& dir, std::string_view name,
                        const Caller& caller) {
  if (auto good = wire::check_name(name); !good) return fail(good.error());
  if (node->is_directory()) return fail(EPERM);
  ns.coherence.will_make(dir, name);
  Patience patience;
  for (int tries = 0; tries < kLinkTriesMax;) {
    const uint16_t brick = node->location().brick;
    const wire::DirRecord record = dir->record();
    const bool here = ns.topology.hashed(record, name) == brick;
    if (here && record.epoch == 0) {  // it may be anybody's
      auto taken = resolve(ns, dir, name, caller);
      if (taken) return fail(EEXIST);
      if (taken.error().code != ENOENT) return fail(taken.error());
    }
    auto linked = ns.topology.is_gone(brick) ? fail(wire::kStaleHandle)
                  : here                     ? link_here(ns, node, brick, dir, record.epoch, name, caller)
                                             : link_across(ns, node, dir, name, caller);
    if (linked) {
      auto body = linked->body<wire::EntryBody>();
      if (!body) return fail(body.error());
      auto entry = ns.cache.entry_from(*body, dir, name, brick, grant_of(*linked));
      if (entry) entry->attr_grants.clear();  // as in setattr: the kernel would keep them beyond a recall
      return entry;
    }
    switch (linked.error().code) {
      case wire::kEpochOld:
      case EBUSY:
      case wire::kLeaving:
      case wire::kTxnDecided:
        if (auto waited = wait_for_name(ns, dir, name, patience, caller); !waited) return fail(waited.error());
        break;
      case wire::kStaleHandle:
      case wire::kMoved:
        ++tries;
        if (auto found = relocate(ns, node, caller); !found) return fail(found.error());
        break;
      case wire::kOtherId: return fail(EEXIST);  // somebody has made it before the commit
      default: return fail(linked.error());
    }
  }
  return fail(EIO);
}

}  // namespace voldfs::dht
