#pragma once

#include "brick/base/status/status.h"
#include "mgmt/member/node.h"
#include "mgmt/state/commands.h"

namespace voldfs::mgmt {

// A user's command on its way into the log. The state machine is deterministic, so a Planner gathers ids, secrets and
// all facts about disks, ports and running bricks, and puts them into the command. Nothing changes before the commit.
// The thread of the request only.
struct Proposal {
  Node& node;
  const Json& body;
  const Request request = decode<Request>(body);
  const std::shared_ptr<const ClusterState> state = node.state();
  VolumePtr volume{};                // set for the planner of a VolumeChange, unless that creates it
  status::Bricks live{};             // what the volume's instances have said to ask_volume()
  std::vector<std::string> notes{};  // for the user, if the command succeeds
  Json refusal = Json::object();     // further fields of the reply if the command is refused, such as its "code"

  void ask_volume();
  // After ask_volume(), it also tells whether a running task is complete.
  VolumeChange change() const;
  bool force() const { return request.force.value_or(false); }
  // Only then does a command's result speak of older releases.
  bool runs_older_programs() const;
  // Fails unless every peer knows this kCommandsFormat.
  Explained<void> check_peers_know(uint32_t format) const;

  Json entry(const status::Record auto& command) const {
    Json made = new_command(command);
    made["id"] = *request.id;
    return made;
  }
  // Returns the volume as the command would leave it, or the command's own errors before any node is asked.
  Explained<VolumePtr> dry_run(const Json& entry) const;
  Explained<VolumePtr> dry_run(const status::Record auto& command) const { return dry_run(entry(command)); }
  // Instead of a dry run. What this node's state refuses passes: the leader's may be newer, so the log decides.
  Explained<void> check_limits(const Json& entry);
  Explained<Json> commit_within_limits(const Json& entry) {
    return check_limits(entry).map([&] { return node.commit(entry); });
  }
  Json commit(const status::Record auto& command) const { return node.commit(entry(command)); }
};

}  // namespace voldfs::mgmt
