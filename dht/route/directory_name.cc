#include "dht/route/directory_name.h"

#include "dht/node/refs.h"
#include "dht/route/pager.h"
#include "dht/util/by_id.h"

namespace voldfs::dht {

Result<std::string> search_name(Directories& dirs, const wire::DirRecord& record, const Caller& caller) {
  const auto parent = dirs.find(record.parent, caller);
  const auto current = parent ? dirs.home_record(*parent, caller) : fail(parent.error());
  if (!current) return fail(current.error());
  for (const SubvolumeId brick : set_of(*parent)) {
    Pager<DirentView> pager(dirs.rpc, brick, caller, by_id((*parent)->id()));
    while (pager.next())
      for (const DirentView& entry : pager.page())
        if (entry.header.id == record.id && dirs.topology.hashed(*parent, entry.name) == brick)
          return std::string(entry.name);
    if (const auto listed = pager.status(); !listed) return fail(listed.error());
  }
  return fail(ENOLINK);
}

}  // namespace voldfs::dht
