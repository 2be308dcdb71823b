#include "dht/names/volume_create.h"

#include <fcntl.h>
#include <sys/stat.h>

#include "brick/base/config/volume_options.h"
#include "dht/names/file_ids.h"
#include "dht/names/name_ops.h"
#include "dht/names/name_wait.h"
#include "dht/names/object_path.h"
#include "dht/names/transaction.h"

namespace voldfs::dht {

namespace {

constexpr int kCreateTriesMax = 16;

// All bricks that may have room for it, as the name ranks them. A stub may lead to any brick, so the newest layout
// counts and not the directory's own.
std::vector<uint16_t> places(const Namespace& ns, const NodePtr& dir, std::string_view name) {
  const auto map = ns.topology.map();
  const Layout& layout = map->newest_layout();
  return layout.rank(dir->id(), name, layout.targets().size());
}

wire::ObjectType type_of(uint32_t mode) {
  const auto type = static_cast<wire::ObjectType>((mode & S_IFMT) >> 12);  // IFTODT
  return type == wire::ObjectType::kNone ? wire::ObjectType::kFile : type;
}

Entry take_entry(Made made) { return std::move(made.entry); }

// Whether the brick answers: asked before anything is prepared that would have to be taken back from it.
bool is_there(const Namespace& ns, uint16_t ordinal, const Caller& quick) {
  return ns.topology.is_up(ordinal) || ns.rpc.call(ordinal, wire::Request(wire::Op::kStatus), quick);
}

bool do_bricks_choose_ids(const Namespace& ns) { return kHasSnapshotsOption.in(ns.topology.map()->options); }

// The stub is prepared before the file is made, so a brick that chooses the ids has to name it in advance.
Result<Id> id_for_placement(const Namespace& ns, uint16_t ordinal, const Id& proposed, const Caller& quick) {
  if (!do_bricks_choose_ids(ns)) return proposed;
  const auto reply = ns.rpc.call(ordinal, wire::Request(wire::Op::kReserveId, proposed), quick);
  return reply ? reply->body<Id>() : fail(reply.error());
}

// At one of the others. ENOSPC, EHOSTDOWN: the next one may do.
Result<wire::Reply> place_at(const Namespace& ns, const NodePtr& dir, std::string_view name, const wire::Link& object,
                             const MakeDirRequest& make, const Caller& caller) {
  const uint16_t ordinal = ns.topology.ordinal_of(object.brick);
  Caller quick = caller;
  quick.only_if_up = true;  // what was made and not heard of goes with the transaction
  Transaction txn(ns, wire::TxnKind::kPlace, dir, name, object, caller);
  if (auto prepared = txn.prepare(); !prepared) return fail(prepared.error());
  if (txn.authority() == ordinal) return fail(wire::kEpochOld);
  wire::Reply refusal;
  auto made = ns.router.call_dir(ordinal, dir, IfAbsent::kMaterialize, make, quick, &refusal, txn.epoch());
  for (int tries = 0; !made && made.error().code == EEXIST && tries < kCreateTriesMax; ++tries) {
    if (auto free = make_way(ns, ordinal, dir, name, refusal, txn.id(), quick); !free) return fail(free.error());
    made = ns.router.call_dir(ordinal, dir, IfAbsent::kMaterialize, make, quick, &refusal, txn.epoch());
  }
  if (!made) return made;
  const auto entry = made->body<wire::EntryBody>();
  const bool is_right = entry && entry->object.id == object.object;  // otherwise the stub would lead to nothing
  if (auto committed = is_right ? txn.commit() : fail(EIO); !committed) {
    ns.releases.abandon(std::move(*made));
    return fail(committed.error());
  }
  txn.finish();
  return made;
}

}  // namespace

Result<wire::Reply> place_elsewhere(const Namespace& ns, const NodePtr& dir, std::string_view name, Id& id,
                                    wire::ObjectType type, const MakeDirRequest& make, const Caller& caller,
                                    uint16_t& brick) {
  if (ns.topology.hashed(dir, name) == 0) return fail(EIO);
  Caller quick = caller;
  quick.only_if_up = true;  // there are others to ask
  for (int tries = 0; tries < kCreateTriesMax; ++tries) {
    uint16_t down = 0;
    const bool reserves_ids = do_bricks_choose_ids(ns);
    for (const uint16_t ordinal : places(ns, dir, name)) {
      if (ordinal == ns.topology.hashed(dir, name)) continue;
      const auto chosen = is_there(ns, ordinal, quick) ? id_for_placement(ns, ordinal, id, quick) : fail(EHOSTDOWN);
      if (!chosen && chosen.error().code != EHOSTDOWN) return fail(chosen.error());
      Result<wire::Reply> made = fail(EHOSTDOWN);
      if (chosen) {
        id = *chosen;
        wire::Link object{};
        object.brick = ns.topology.brick_id(ordinal);
        object.object = id;
        object.type = type;
        made = place_at(ns, dir, name, object, make, caller);
        if (made) brick = ordinal;
        else id = Id::random();
      }
      if (made || (made.error().code != ENOSPC && made.error().code != EHOSTDOWN)) return made;
      if (made.error().code == EHOSTDOWN) down = ordinal;
    }
    // The stubs may have been refused only because this mount's map is older than the snapshots.
    if (!reserves_ids && ns.topology.fetch_map(ns.topology.hashed(dir, name)) && do_bricks_choose_ids(ns)) continue;
    if (down == 0) return fail(ENOSPC);
    // It may have room. Once it is back all are asked again.
    if (auto back = ns.rpc.call(down, wire::Request(wire::Op::kStatus), caller); !back) return fail(back.error());
  }
  return fail(EIO);
}

Result<Made> make_object(const Namespace& ns, const NodePtr& dir, std::string_view name, Id& id, wire::ObjectType type,
                         const MakeDirRequest& make, const Caller& caller) {
  if (auto good = wire::check_name(name); !good) return fail(good.error());
  ns.coherence.will_make(dir, name);
  Patience patience;
  for (;;) {
    if (dir->record().epoch == 0) {
      auto there = resolve(ns, dir, name, caller, StandIn::kWillDo);
      if (there) return fail(EEXIST);
      if (there.error().code != ENOENT) return fail(there.error());
    }
    uint16_t asked = 0;
    auto reply = ns.router.call_name(dir, name, IfAbsent::kMaterialize, make, caller, &asked);
    if (!reply && reply.error().code == ENOSPC) reply = place_elsewhere(ns, dir, name, id, type, make, caller, asked);
    if (reply) {
      auto body = reply->body<wire::EntryBody>();
      if (!body) return fail(body.error());
      auto entry = ns.cache.entry_from(*body, dir, name, asked, grant_of(*reply));
      if (entry) return Made{std::move(*reply), *body, asked, std::move(*entry)};
      ns.releases.abandon(std::move(*reply));
      return fail(entry.error());
    }
    switch (reply.error().code) {
      case wire::kEpochOld:
      case EBUSY:
      case wire::kLeaving:
      case wire::kTxnDecided:
        if (auto waited = wait_for_name(ns, dir, name, patience, caller); !waited) return fail(waited.error());
        break;
      case wire::kStub:
      case wire::kOtherId: return fail(EEXIST);  // the latter: somebody has made it while it was placed elsewhere
      default: return fail(reply.error());
    }
  }
}

Result<wire::Reply> make_anywhere(const Namespace& ns, const NodePtr& dir, const Id& id, const MakeDirRequest& make,
                                  const Caller& caller, uint16_t& asked) {
  Caller quick = caller;
  quick.only_if_up = true;
  const bool knows_layout = ns.topology.map()->layout(dir->record().epoch) != nullptr;
  for (const uint16_t ordinal : knows_layout ? places(ns, dir, id.hex()) : std::vector<uint16_t>{}) {
    asked = ordinal;
    auto made = ns.router.call_dir(ordinal, dir, IfAbsent::kMaterialize, make, quick);
    if (made) return made;

    if (made.error().code != ENOSPC && made.error().code != EHOSTDOWN) return made;
  }
  // None will do: the first choice, and waited for if that is how it is.
  return ns.router.call_name(dir, id.hex(), IfAbsent::kMaterialize, make, caller, &asked);
}

Result<Entry> make_node(const Namespace& ns, const NodePtr& dir, std::string_view name, uint32_t mode, uint64_t rdev,
                        const Caller& caller) {
  if (S_ISDIR(mode)) return fail(EPERM);
  Id id = next_file_id();
  const auto make = [&](const wire::DirRef& ref) {
    return wire::Request(wire::Op::kMknod, wire::MakeBody{ref, id, mode, 0, rdev}, name);
  };
  return make_object(ns, dir, name, id, type_of(mode), make, caller).map(take_entry);
}

Result<Entry> make_symlink(const Namespace& ns, const NodePtr& dir, std::string_view name, std::string_view target,
                           const Caller& caller) {
  if (target.empty()) return fail(ENOENT);
  if (target.size() >= wire::kTextMax) return fail(ENAMETOOLONG);
  Id id = next_file_id();
  const auto make = [&](const wire::DirRef& ref) {
    return wire::Request(wire::Op::kSymlink, wire::MakeBody{ref, id, S_IFLNK | 0777, 0, 0}, name, target);
  };
  return make_object(ns, dir, name, id, wire::ObjectType::kSymlink, make, caller).map(take_entry);
}

}  // namespace voldfs::dht
