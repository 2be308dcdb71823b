#include "dht/names/lost_subdirectories.h"

#include "dht/names/volume_lookup.h"
#include "dht/util/dirent_view.h"
#include "dht/util/by_id.h"

namespace voldfs::dht {

namespace {

// Does so for the copies of one brick.
Result<void> look_up_copies(const Namespace& ns, const NodePtr& dir, uint16_t ordinal, const Caller& caller) {
  constexpr uint32_t kCopiesPageSize = 128u << 10;
  for (uint64_t position = 0;;) {
    const wire::ReaddirBody body{by_id(dir->id()), position, kCopiesPageSize,
                                 wire::kReaddirCopies | wire::kReaddirKeepAtime};
    const auto reply = ns.rpc.call(ordinal, wire::Request(wire::Op::kReaddir, body), unless_down(caller));
    if (!reply) return is_gone(reply.error()) || reply.error().code == EHOSTDOWN ? Result<void>{} : fail(reply.error());
    const auto page = reply->body<wire::ReaddirReply>();
    const auto entries = page ? parse_dirents(reply->data, page->count) : fail(page.error());
    if (!entries) return fail(entries.error());
    for (const DirentView& entry : *entries) {
      const uint16_t authority = ns.topology.hashed(dir, entry.name);
      const bool may_be_lost =
          authority != ordinal && ns.topology.is_unclean(authority) && ns.topology.is_up(authority);
      if (entry.header.type != wire::ObjectType::kDirectory || !may_be_lost) continue;
      const auto found = resolve(ns, dir, entry.name, caller);
      if (!found && found.error().code != ENOENT && !is_unreadable(found.error())) return fail(found.error());
    }
    if (page->end || page->position == position) return {};
    position = page->position;
  }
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
