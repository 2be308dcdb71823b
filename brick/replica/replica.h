#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "brick/replica/role/replica_options.h"

// This folder replicates a brick (one share of a volume, stored in an ordinary directory) across several servers. This
// header is its entry point. The full design is in replication.md, views.md, heal.md and damage.md in docs/design.
//
// The replicas of one brick form a set. One replica, the primary, runs the brick server and handles the clients'
// requests. It records every change to its disk as an update, and streams the updates to the secondaries, which apply
// them in order. A reply is sent only after every replica that is in sync has applied the updates before it. A
// secondary therefore contains what `kill -9` could have left on the primary, and a failover is a restart of the brick
// on another server. A witness (users call it an arbiter) stores no files and only votes.
//
// The replicas elect the primary among themselves. What they agree on is a view, which names the primary, the voters
// and the replicas that are in sync. The period of one primary is a term. Only a replica that is in sync can be
// elected, and a primary replies only while a quorum grants it a lease. For example, in a set of A, B and C:
//
//   A is elected       A serves the clients, and each reply waits for B and C
//   C goes offline     A proposes a view without C, and replies continue once a quorum has stored that view
//   C returns          A resends the updates that C has missed, or heals C if it no longer has them
//   C has caught up    A waits for C again, and proposes a view with C
//   A goes offline     A's lease expires, B or C is elected for a new term, and the clients reconnect to it
//
// A heal makes a replica equal to the primary. It compares the files that the change logs of both replicas list, and
// copies what differs. It always copies from the primary, so it could spread damage from the primary's disk. The
// replicas therefore compare their copies in the background, and a primary whose copy is wrong hands its role to a
// replica with an intact copy.
// The headers in this folder share these terms:
//
//   mount        A client of the volume.
//   voter id     A replica's id in views and elections. Unlike its id in the volume map (the volume's configuration),
//                the voter id changes whenever the replica's directory is initialized.
//   in sync      On the in-sync list of the view, so that replies wait for the replica. It does not mean equal data.
//   current      Following the stream, and having every change that was acknowledged to a client.
//   position     The term and index of an update in the stream.
//   cut          To end the stream as if the primary had been killed. Later changes are not replicated.
//   condition    How well a copy matches its position. From worst to best: kUnusable (empty or partly healed),
//                kLostCache (unsynced changes may be missing), kInexact (it may have extra changes), and kExact.
//   key, index   A key identifies an inode on all replicas. Each replica's index maps the keys to its own inodes.
//   lost inode   An inode that the index lists, but that is missing from the disk or cannot be opened.
//   item         What an update may change: a directory entry, an inode's attributes, or a range of a file.
//   region       What the journal lists as possibly changed: an item, or the same part of all inodes in a key range.
//   epoch        The time between the starts of two checkpoints, each of which syncs the file system.
//   round        One iteration of a heal. The next round copies what the clients have changed in the meantime.
//   bookmark     The stored progress of a heal of all inodes, from which an interrupted heal resumes.
//   quarantine   A replica's table of damage marks, together with the data that it has saved before repairs.
//   comparison   Any check of the copies against each other. A sweep is a comparison of all metadata, and a
//                verification is a comparison of all metadata and all file data.
//   pass         The stored progress of a daily sweep or of a verification, from which any primary can resume it.
//
// The subfolders divide the work as follows:
//
//   role/      The primary, the secondary, and the switch between them. It combines all of the other folders.
//   view/      Views, elections and leases.
//   tree/      The replicated files. It records updates on the primary, and applies them on a secondary.
//   stream/    The ordering, sending and acknowledging of updates.
//   log/       The journal, which records what may have changed, so that a heal need not compare everything.
//   heal/      The heal, and the quarantine, where a replica saves the data that a repair would destroy.
//   verify/    The comparison of copies, and the choice of the intact one.
//   net/       The listening port, and the authenticated links between replicas.
//   util/      Checksummed files.
namespace voldfs::replica {

// One replica of a set, in whichever role it has at the moment. The voldbrick program creates it with start(), and
// calls stop() before it exits. In between, the replica runs on threads of its own. It listens on one port, takes part
// in elections, and switches between the roles of primary and secondary.
//
// The object owns everything that outlasts a term: the brick's directory, the LocalCopy, the Voter, the Gateway and the
// RoleSwitch. Several replicas can run in one process, which the tests make use of.
//
// start(), stop() and kill() must be called on one thread. The other methods may be called on any thread.
class Replica {
 public:
  // Opens the directory and starts the replica. If `options.server.store.init` is set, it first initializes the
  // directory as a replica (see role/setup.h). It returns as soon as the replica listens, and does not wait for an
  // election. The error is a message for the administrator.
  static Explained<std::unique_ptr<Replica>> start(ReplicaOptions options);
  // Calls stop(), unless the replica has already been stopped or killed.
  ~Replica();
  Replica(const Replica&) = delete;
  Replica& operator=(const Replica&) = delete;

  // Shuts down in order. The replica hands over the primary role if it has it, asks to be removed from the in-sync
  // list, and syncs its disk. If the replica is restarted soon, it can continue without a heal.
  void stop();
  // Stops without telling the other replicas or closing the journal, as `kill -9` would. Only tests use it.
  void kill();

  uint16_t port() const;
  // Returns the JSON document with which the replica answers a kStatus request.
  std::string status() const;
  // Returns the metrics in the Prometheus text format.
  std::string prometheus() const;
  // Runs an administrator's command, and returns the JSON reply (see commands.h).
  std::string command(std::string_view json);
  // Returns the brick server, or null if this replica is not the primary. The pointer is valid until the term ends.
  // Only tests use it.
  server::BrickServer* server();

 private:
  class Impl;
  explicit Replica(std::unique_ptr<Impl> impl);
  const std::unique_ptr<Impl> impl_;
};

}  // namespace voldfs::replica
