#pragma once

#include <semaphore>
#include <string_view>

#include "mgmt/api/api_request.h"
#include "mgmt/api/brick_planner.h"
#include "mgmt/member/node.h"

namespace voldfs::mgmt {

// Validates the commands of users and commits them. find_executor() lists the commands that a user may give.
// Any thread. slots_ limits the concurrent commands, because each may occupy threads of other nodes.
class CommandHandler {
 public:
  explicit CommandHandler(Node& node) : node_(node), planner_(node) {}

  HttpReply post_command(const ApiRequest& request);
  // Commits a command that another node has forwarded to this one as the leader.
  HttpReply post_local_commit(const ApiRequest& request);
  // Checks directories of this node: for new bricks, or with {returning: [...]} for the bricks of a backup.
  HttpReply post_local_validate(const ApiRequest& request) const;

 private:
  using Executor = Json (CommandHandler::*)(const Json& command);
  static constexpr int kSlots = 4;

  static Executor find_executor(std::string_view op);
  Json execute(const Json& command);
  Explained<void> check_limits_after(const Json& command) const;
  Json commit_with_notes(const Json& command, std::vector<std::string> notes);
  Json commit_plan(Explained<Json> planned);

  // The executors.
  Json commit(const Json& command);
  Json create_volume(const Json& command);
  Json add_bricks(const Json& command);
  Json set_weights(const Json& command);
  Json change_task(const Json& command);
  Json change_replicas(const Json& command);
  Json change_options(const Json& command);
  Json rotate_secret(const Json& command);
  Json change_quota(const Json& command);
  Json set_peer_address(const Json& command);

  Node& node_;
  const BrickPlanner planner_;
  std::counting_semaphore<kSlots> slots_{kSlots};
};

}  // namespace voldfs::mgmt
