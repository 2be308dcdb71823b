#pragma once

#include <string>

#include "brick/server/ops/footprint.h"
#include "brick/server/state/server_state.h"
#include "brick/server/state/session.h"
#include "brick/wire/message.h"

namespace voldfs::server {

// Keeps one request out of the movers' way, and tells them what it has changed (docs/design/rebalance.md). It lives
// until the request's grants are given. The request's thread.
class RequestGate {
 public:
  RequestGate(ServerState& server, const Session& session, const wire::RequestView& request);
  ~RequestGate();
  RequestGate(const RequestGate&) = delete;
  RequestGate& operator=(const RequestGate&) = delete;

  // Call before the handler. Returns the status of a refusal, or 0. EROFS: the volume is read-only.
  int check(wire::ReplyBuilder& reply);
  bool may_grant() const { return may_grant_; }
  // Call after the handler. Returns a status that replaces the handler's, or 0.
  int finish(int status, wire::ReplyBuilder& reply);

 private:
  void find_name_of_commit();
  bool is_coordinator(const Holds::Hold& hold) const;
  int check_files(wire::ReplyBuilder& reply) const;
  int check_changes(wire::ReplyBuilder& reply) const;
  int check_read(wire::ReplyBuilder& reply);
  int check_placement(wire::ReplyBuilder& reply) const;
  void slow_down() const;

  ServerState& server_;
  const Session& session_;
  const wire::RequestView& request_;
  Footprint footprint_;
  std::string committed_name_;
  const Holds::Pass pass_;
  bool may_grant_ = true;
};

}  // namespace voldfs::server
