#pragma once

#include <memory>
#include <span>
#include <vector>

#include "brick/server/ops/operations.h"
#include "brick/server/state/server_state.h"

namespace voldfs::server {

// Carries out one request of a connection that has been let in, and fills the reply, its header included. `session`:
// null on a connection that may only ask. `data_room`: for operations with reply_data. `payloads`: the buffers that
// request and data_room borrow. They are given back as soon as a change is made, before waiting for the clients that
// have to hear of it: these may be slow or frozen, and all lanes share the buffers. Any lane's thread. False: close the
// connection instead of replying (a test's fault dial).
bool dispatch(ServerState& server, const std::shared_ptr<Session>& session, const Operation* operation,
              const wire::RequestView& request, uint64_t connection, std::span<std::byte> data_room,
              std::vector<Payload>& payloads, wire::ReplyBuilder& reply);

// Fills the header of a reply to `request`.
void complete_header(ServerState& server, const wire::RequestView& request, int status, wire::ReplyBuilder& reply);

// Call it when the reply leaves, so that the wait for other replicas counts. `session` may be null.
void count_request(Metrics& metrics, Session* session, const wire::RequestView& request,
                   const wire::ReplyBuilder& reply, int64_t duration_us);

}  // namespace voldfs::server
