#pragma once

#include <optional>
#include <span>
#include <vector>

#include "brick/server/state/lease_table.h"
#include "brick/store/tables/directories.h"
#include "brick/store/tables/store.h"
#include "brick/wire/message.h"

namespace voldfs::server {

// What the directory looks like now. Empty: it cannot be read.
std::optional<wire::DirAfter> look_at(const store::Directory& directory);

// Appends to the reply what the directories among `changed` look like now (wire::DirAfter), and to `told` that it does:
// the client's kernel asks for a directory's attributes after each change of its names, and this answers it beforehand.
// For a directory that cannot be read any more it tells the client to drop what it knows of it.
void tell_directories(store::Store& store, const wire::RequestView& request, std::span<const LeaseItem> changed,
                      wire::ReplyBuilder& reply, std::vector<LeaseItem>& told);

// The same for a remembered answer, which may be from long ago: the names of the directories alone. The client has to
// know where it has changed something, for an fsync of a directory asks the bricks that have news of it.
void name_directories(const wire::RequestView& request, std::span<const LeaseItem> changed, wire::ReplyBuilder& reply);

}  // namespace voldfs::server
