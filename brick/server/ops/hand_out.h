#pragma once

#include <memory>

#include "brick/server/state/server_state.h"
#include "brick/store/tables/open_files.h"

namespace voldfs::server {

// Adds an open's descriptor to the reply, if the request asks for it and the file may be handed out, and pins the file
// (wire-protocol.md, "Descriptors"). Call it after the open and before the reply. For a reclaimed open it only pins the file.
// True: the file is pinned now, and no other session has a grant of it.
bool hand_out(ServerState& server, const std::shared_ptr<Session>& session, const wire::RequestView& request,
              wire::ReplyBuilder& reply);

// An open has ended, and with it its write grant or its pin; `released`: its client has closed it.
void take_back(ServerState& server, std::shared_ptr<store::OpenFile> closed, bool released);

}  // namespace voldfs::server
