#include "dht/names/lost_subdirectories.h"

#include "dht/names/volume_lookup.h"
#include "dht/route/pager.h"
#include "dht/util/by_id.h"

namespace voldfs::dht {

namespace {

// Does so for the copies of one brick.
Result<void> look_up_copies(const Namespace& ns, const NodePtr& dir, uint16_t ordinal, const Caller& caller) {
  Pager<DirentView> pager(ns.rpc, ordinal, unless_down(caller), by_id(dir->id()), wire::kReaddirCopies);
  while (pager.next()) {
    for (const DirentView& entry : pager.page()) {
      const uint16_t authority = ns.topology.hashed(dir, entry.name);
      const bool may_be_lost =
          authority != ordinal && ns.topology.is_unclean(authority) && ns.topology.is_up(authority);
      if (entry.header.type != wire::ObjectType::kDirectory || !may_be_lost) continue;
      const auto found = resolve(ns, dir, entry.name, caller);
      if (!found && found.error().code != ENOENT && !is_unreadable(found.error())) return fail(found.error());
    }
  }
  return !pager.status() && pager.status().error().code == EHOSTDOWN ? Result<void>() : pager.status();
}

}  // namespace

Result<void> restore_subdirectories(const Namespace& ns, const NodePtr& dir, const Caller& caller) {
  if (!ns.topology.is_any_unclean()) return {};
  for (const uint16_t ordinal : ns.topology.all_ordinals())
    if (ns.topology.is_up(ordinal))
      if (auto done = look_up_copies(ns, dir, ordinal, caller); !done) return done;
  return {};
}

}  // namespace voldfs::dht
