#pragma once

#include <string>
#include <vector>

#include "mgmt/state/cluster_state.h"

namespace voldfs::mgmt {

// The document that `voldctl backup` writes and `voldctl restore` takes; with the secrets of all volumes. `node`: where
// the state was read; empty: not from a daemon.
Json backup_document(const std::string& node, Json state);
bool is_backup(const Json& document);
// Reads a file that `voldctl backup` wrote. The error names the file, the cause, and the line where there is one.
Explained<Json> read_backup(const std::string& path);
bool is_from_bricks(const Json& document);  // state_from_bricks(), to which "from_bricks" was added

// The state of a cluster that nobody remembers, from what bricks keep of their volumes: its volumes, and the peers that
// hold bricks, under new ids and without a vote. `bricks`: directories, one of each volume at least.
Explained<ClusterState> state_from_bricks(const std::vector<std::string>& bricks);

// What has become of bricks of this machine that a backup knows, [{path, brick, made}]: {taken: [PATH], missing:
// [PATH], grown: {VOLUME_ID: MAP}}. These are the directories that are another brick's by now, those that are not there
// though they were made, and the maps of the bricks that have several layouts, a task or a stand-in.
// The field "secrets" has {BRICK_ID: {secret, written}}, with the time in seconds since 1970.
// "servers_keys" has {VOLUME_ID: KEY}.
Json look_for_bricks(const Json& bricks);

// Gives each volume of a backup from the time `made` the latest secret that one of its bricks has got since. Otherwise
// a restore would bring back a secret that has been replaced. `secrets` is from look_for_bricks().
void keep_secrets_of_bricks(ClusterState& backup, int64_t made, const Json& secrets);

// Gives the backup's volume the bricks, layouts and task that `grown` has, if those are later. Without them, the
// directories that were made since and the files that have moved could not be read.
// `known`: the present state, whose peers and volumes come first.
Explained<void> keep_growth(ClusterState& backup, const dht::VolumeMap& grown, const ClusterState& known);

// Gives the backup's volume the key and the snapshots' options of `later`, for an earlier schedule could delete
// snapshots. Does nothing without a key. Call it after keep_growth().
void keep_snapshots(ClusterState& backup, const dht::VolumeMap& later, const std::string& servers_key);

// Gives the backup's volume the named keys that `later` has added, and takes away those that it has revoked.
void keep_named_keys(ClusterState& backup, const dht::VolumeMap& later);

// Brings up to date which instances of the backup are made, converting or offline. Call it after keep_growth(). A
// founder that `known` does not have counts as made, so that it never founds its set again on an empty disk.
void keep_instance_states(ClusterState& backup, const ClusterState& known);

}  // namespace voldfs::mgmt
