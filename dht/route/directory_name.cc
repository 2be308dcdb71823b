#include "dht/route/directory_name.h"

#include "dht/node/refs.h"
#include "dht/util/by_id.h"
#include "dht/util/dirent_view.h"
#include "dht/util/retry.h"

namespace voldfs::dht {
namespace {

Result<std::string> search_name_at(Directories& dirs, SubvolumeId brick, const NodePtr& parent, const Id& id,
                                   const Caller& caller) {
  constexpr uint32_t kSearchPageSize = 128u << 10;
  for (uint64_t position = 0;;) {
    const wire::ReaddirBody body{by_id(parent->id()), position, kSearchPageSize, wire::kReaddirKeepAtime};
    const auto reply = dirs.rpc.call(brick, wire::Request(wire::Op::kReaddir, body), caller);
    if (!reply) return fail(is_gone(reply.error()) ? ENOLINK : reply.error().code);
    const auto page = reply->body<wire::ReaddirReply>();
    const auto entries = page ? parse_dirents(reply->data, page->count) : fail(page.error());
    if (!entries) return fail(entries.error());
    for (const DirentView& entry : *entries)
      if (entry.header.id == id && dirs.topology.hashed(parent, entry.name) == brick) return std::string(entry.name);
    if (page->end) return fail(ENOLINK);
    if (std::exchange(position, page->position) == page->position) return fail(EPROTO);
  }
}

}  // namespace

Result<std::string> search_name(Directories& dirs, const wire::DirRecord& record, const Caller& caller) {
  const auto parent = dirs.find(record.parent, caller);
  const auto current = parent ? dirs.home_record(*parent, caller) : fail(parent.error());
  if (!current) return fail(current.error());
  for (const SubvolumeId brick : set_of(*parent))
    if (auto name = search_name_at(dirs, brick, *parent, record.id, caller); name || name.error().code != ENOLINK)
      return name;
  return fail(ENOLINK);
}

}  // namespace voldfs::dht
