#pragma once

#include "tools/ctl/gluster/answer.h"
#include "tools/ctl/gluster/context.h"

// A handler runs voldctl's verbs for one command, and puts their JSON into GlusterFS's words. It gets the arguments
// behind the verb, whose number has been checked against the table in commands.cc. It throws if the JSON is malformed.
namespace voldfs::ctl::gluster {

using Handler = Explained<Answer>(Context& context, const Arguments& arguments);

Handler peer_probe, peer_detach, peer_status, pool_list;                                 // peers.cc
Handler volume_create, volume_start, volume_stop, volume_delete, add_brick, log_rotate;  // volume_changes.cc
Handler volume_replace_brick, volume_reset_brick;                                        // volume_changes.cc
Handler volume_heal;                                                                     // heal.cc
Handler volume_list, volume_info;                                                        // volume_info.cc
Handler volume_status;                                                                   // volume_status.cc
Handler volume_get, volume_set, volume_reset;                                            // options.cc
Handler volume_rebalance, remove_brick;                                                  // tasks.cc
Handler volume_profile, volume_top;                                                      // profile.cc
Handler volume_quota, volume_inode_quota;                                                // quota.cc
Handler volume_geo_replication;                                                          // geo_replication.cc
Handler snapshot_create, snapshot_delete, snapshot_restore, snapshot_config;             // snapshots.cc
Handler snapshot_list, snapshot_info, snapshot_status, snapshot_diff;                    // snapshots.cc
Handler snapshot_activate, snapshot_deactivate, snapshot_clone;                          // snapshots.cc

// Appends the <volProfile> that begins each answer of `volume profile`, also a failure.
XmlElement& open_profile(XmlElement& root, const Arguments& arguments);

}  // namespace voldfs::ctl::gluster
