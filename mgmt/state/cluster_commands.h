#pragma once

#include "mgmt/state/cluster_state.h"

namespace voldfs::mgmt {

// The answer of a command. `already`: there was nothing to change.
inline Json done(bool already) { return already ? Json{{"already", true}} : Json::object(); }

// The commands of the state machine, one function each; the table in cluster_commands.cc lists them.
struct Commands {
  // The result's fields, or the reason of a refusal, which leaves `state` as it was. Throws nothing.
  static Explained<Json> run(ClusterState& state, const Json& command);

  // Each changes a copy, which is dropped if it refuses or throws.

  // cluster_commands.cc: the cluster and its peers
  static Explained<Json> cluster_init(ClusterState& state, const Json& command);
  static Explained<Json> cluster_replace(ClusterState& state, const Json& command);
  static Explained<Json> peer_add(ClusterState& state, const Json& command);
  static Explained<Json> peer_remove(ClusterState& state, const Json& command);
  static Explained<Json> peer_set_address(ClusterState& state, const Json& command);
  static Explained<Json> peer_set_role(ClusterState& state, const Json& command);
  static Explained<Json> peer_renew(ClusterState& state, const Json& command);
  static Explained<Json> peer_takeover(ClusterState& state, const Json& command);
  static Explained<Json> voter_replace(ClusterState& state, const Json& command);
  static Explained<Json> webhook_add(ClusterState& state, const Json& command);
  static Explained<Json> webhook_remove(ClusterState& state, const Json& command);

  // volume_commands.cc
  static Explained<Json> volume_create(ClusterState& state, const Json& command);
  static Explained<Json> volume_add_brick(ClusterState& state, const Json& command);
  static Explained<Json> volume_set_weight(ClusterState& state, const Json& command);
  static Explained<Json> volume_return(ClusterState& state, const Json& command);
  static Explained<Json> volume_start(ClusterState& state, const Json& command);
  static Explained<Json> volume_stop(ClusterState& state, const Json& command);
  static Explained<Json> volume_delete(ClusterState& state, const Json& command);
  static Explained<Json> volume_rename(ClusterState& state, const Json& command);
  static Explained<Json> brick_ready(ClusterState& state, const Json& command);
};

// The commands that change a volume's options (option_commands.cc).
struct OptionCommands {
  // Every release knows these two. They check their keys and values, and take none from after kFormatOfGrowth.
  static Explained<Json> volume_set(ClusterState& state, const Json& command);
  static Explained<Json> volume_reset(ClusterState& state, const Json& command);
  // These two take any key and value, because the proposer has checked them (option_input.h).
  static Explained<Json> options_set(ClusterState& state, const Json& command);
  static Explained<Json> options_reset(ClusterState& state, const Json& command);
};

// The commands that replace a volume's secret (secret_commands.cc).
struct SecretCommands {
  static Explained<Json> rotate(ClusterState& state, const Json& command);
  static Explained<Json> finish(ClusterState& state, const Json& command);
};

// The commands that rebalance a volume, or remove or replace its bricks (task_commands.cc). Commands::run() calls them.
struct TaskCommands {
  static Explained<Json> rebalance_start(ClusterState& state, const Json& command);
  static Explained<Json> rebalance_stop(ClusterState& state, const Json& command);
  static Explained<Json> remove_brick_start(ClusterState& state, const Json& command);
  static Explained<Json> remove_brick_force(ClusterState& state, const Json& command);
  static Explained<Json> remove_brick_stop(ClusterState& state, const Json& command);
  static Explained<Json> remove_brick_commit(ClusterState& state, const Json& command);
  static Explained<Json> replace_brick_start(ClusterState& state, const Json& command);
  static Explained<Json> replace_brick_force(ClusterState& state, const Json& command);
};

// The commands that change the replicas of a volume's bricks (replica_commands.cc).
struct ReplicaCommands {
  static Explained<Json> add(ClusterState& state, const Json& command);
  static Explained<Json> remove(ClusterState& state, const Json& command);
  static Explained<Json> replace(ClusterState& state, const Json& command);
  static Explained<Json> drop(ClusterState& state, const Json& command);
  static Explained<Json> set_offline(ClusterState& state, const Json& command);
};

}  // namespace voldfs::mgmt
