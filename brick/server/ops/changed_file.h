#pragma once

#include <cstdint>
#include <functional>
#include <vector>

#include "brick/server/state/lease_table.h"
#include "brick/store/tables/store.h"
#include "brick/wire/message.h"

namespace voldfs::server {

// Adds the attributes of the file that a successful request has changed to the reply, if the request asks for them,
// and their grant to `told`. Call it after the reply's sequence number is taken: the attributes then include each
// change with a lower number, also one of the same client that has overlapped this request. It adds nothing for a file
// that is pinned or cannot be read, and the client then asks.
void tell_changed_file(store::Store& store, uint64_t session, const wire::RequestView& request,
                       const std::function<bool(const Id& file)>& is_pinned, wire::ReplyBuilder& reply,
                       std::vector<LeaseItem>& told);

}  // namespace voldfs::server
