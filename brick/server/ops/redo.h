#pragma once

#include <functional>

#include "brick/server/state/operation.h"

// A change of an object's size, range or attributes leaves no trace by which a restart could tell whether it has
// happened. Sent again later, it would undo what others have done meanwhile. So its slot notes the request itself, and
// all other changes of the object wait until the slot has the reply. A restart that finds such a note runs the request
// again before it serves anybody (docs/design/sessions.md).
namespace voldfs::server {

// Runs `handler` in that way if the request is such a change. A write, which a restart finds by its data, likewise
// keeps others from its range.
Result<void> run_redoable(Call& call, const std::function<Result<void>()>& handler);

// At the start. An error: the intent holds no request, or that has failed; the client may send it again.
Result<void> redo(store::Store& store, uint64_t session, const Intent& intent, wire::ReplyBuilder& reply);

}  // namespace voldfs::server
