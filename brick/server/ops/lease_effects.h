#pragma once

#include <functional>
#include <optional>
#include <vector>

#include "brick/server/state/lease_table.h"
#include "brick/wire/message.h"

// Which objects an operation tells of, and which it changes (brick/wire/effects.h), read off request and reply. Apart
// from the handlers, so that no operation can forget it.
namespace voldfs::server {

// What the reply would let the client cache. Empty: nothing. `status` is the reply's. Files for which `is_pinned` holds
// are left out, and their attributes in the reply marked.
std::vector<LeaseItem> told_by(const wire::RequestView& request, wire::ReplyBuilder& reply, int status,
                               const std::function<bool(const Id& file)>& is_pinned);

// What other sessions may not cache any longer. Also of a request that failed: it may have done half of its work. Only
// operations with Operation::changes can change anything.
std::vector<LeaseItem> changed_by(const wire::RequestView& request, const wire::ReplyBuilder& reply);

// The names that now lead to something else, as items of their directories; a new name comes before the old one. A
// client's kernel unmounts what is mounted on a recalled name, so the names of a refused request are left out. The
// items borrow from `request` and `reply`.
std::vector<LeaseItem> names_changed_by(const wire::RequestView& request, const wire::ReplyBuilder& reply, int status);

// The directories into which the request may move a name. The client's kernel moves its cached entry along, with or
// without a grant.
std::vector<Id> rename_targets(const wire::RequestView& request);

// What the client keeps already, and this brick has to recall from the request's beginning on. Who lets a directory's
// set grow has home's word that the new member has no names, and home does not recall that for his own change.
std::optional<LeaseItem> held_before(const wire::RequestView& request);

// The directories whose names the request moves within the brick.
std::vector<Id> moves_in(const wire::RequestView& request);

// The object whose last name here a successful request has removed; none if there is no such. A file may still be open.
Id unnamed_by(const wire::RequestView& request, const wire::ReplyBuilder& reply);

// The files whose attributes the reply shows, although the request's footprint does not name them.
std::vector<Id> files_found_by(const wire::RequestView& request, wire::ReplyBuilder& reply);

}  // namespace voldfs::server
