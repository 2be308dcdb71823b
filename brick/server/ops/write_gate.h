#pragma once

#include <array>
#include <memory>
#include <optional>
#include <span>
#include <vector>

#include "brick/server/state/server_state.h"

// Where requests meet write grants (docs/design/write-behind.md).
namespace voldfs::server {

// Keeps one request from seeing or changing a file while another session has gathered writes to it. Lives on the lane's
// stack, until the request's own recalls are done.
class WriteGate {
 public:
  WriteGate(ServerState& server, const Session& session, const wire::RequestView& request);

  // Call before each run of the request. Blocks until the data is here. Returns 0, or the status to refuse it with.
  int pass(wire::ReplyBuilder& reply);
  // Call after a run that has succeeded. A lookup or a listing learns only then which files it has reached. True: the
  // reply may lack gathered writes, and the request has to run again. A mount's listing loses the attributes of those
  // files instead.
  bool must_repeat(wire::ReplyBuilder& reply);

 private:
  ServerState& server_;
  const Session& session_;
  const wire::RequestView& request_;
  std::array<std::optional<WriteGrants::Access>, 2> accesses_;
  std::vector<Id> to_recall_;
  uint64_t since_ = 0;
  bool awaits_reclaims_ = false;
  int runs_ = 0;
};

// Takes the files' write grants from all other sessions, blocking. Returns 0, or the status to refuse the request with.
int recall_write_grants(ServerState& server, const Session& session, std::span<const Id> files);
// As WriteGrants::ask_back(). Returns the address of a client that still has a grant.
std::optional<std::string> ask_back_write_grants(ServerState& server);

// Adds a write grant to the reply of a request that has succeeded, if it asks for one and may have it. `since`:
// LeaseTable::now() before the request ran. REQUIRES: the request's RequestGate lives, so that a mover waits for it.
void offer_write_grant(ServerState& server, const std::shared_ptr<Session>& session, const wire::RequestView& request,
                       uint64_t since, wire::ReplyBuilder& reply);

}  // namespace voldfs::server
