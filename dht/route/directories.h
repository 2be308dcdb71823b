#pragma once

#include <functional>
#include <string_view>
#include <vector>

#include "dht/route/backup_copies.h"
#include "dht/route/rpc.h"

namespace voldfs::dht {

// Keeps each directory's record, and its copies on the bricks of its set, in step with its home
// (docs/design/namespace.md). Blocking; any thread.
class Directories {
 public:
  // Ends the removal of a directory if its client counts as dead after `waited_ms`. EBUSY: that client still has time.
  using EndRemoval = std::function<Result<void>(const NodePtr& dir, int64_t waited_ms, const Caller& caller)>;

  Directories(Topology& topology, NodeTable& nodes, Coherence& coherence, Rpc& rpc, BackupCopies& backups,
              EndRemoval end_removal)
      : topology(topology),
        nodes(nodes),
        rpc(rpc),
        backups(backups),
        coherence_(coherence),
        end_removal_(std::move(end_removal)) {}

  // Records (directories.cc)

  // The node of a directory that is known by its id alone. Asks all bricks if this mount does not know it. ENOENT.
  Result<NodePtr> find(const Id& id, const Caller& caller);
  // Fetches the record from home, or from the backup while home is down, and notes it in the node.
  Result<wire::DirRecord> fetch_record(const NodePtr& dir, const Caller& caller);
  // The same from home alone, for decisions that an outdated record would make wrong.
  Result<wire::DirRecord> home_record(const NodePtr& dir, const Caller& caller);
  // Whether home's grant on the node's record holds.
  bool is_record_current(const NodePtr& dir) const;
  // Call after a refusal with kEpochOld. Takes the brick's map, and the epoch if the refusal is about this directory.
  Result<void> learn_epoch(const NodePtr& dir, SubvolumeId ordinal, const wire::Reply& refusal, const Caller& caller);
  // Sends a request to the directory's home, and follows if a mover has given it another. `home`: as far as is known.
  Result<wire::Reply> follow_home(SubvolumeId home, const Id& id, const wire::Request& request, const Caller& caller,
                                  wire::Reply* refusal = nullptr);
  // The home that the newest of all bricks' records names, if that is not `former`. 0: there is none.
  Result<SubvolumeId> search_new_home(SubvolumeId former, const Id& id, const Caller& caller);
  // Every brick that may hold names of the directory, home first. Normally that is its set. An unclean home may know
  // too small a set; then it is all present bricks, and those without the directory answer kDirAbsent.
  std::vector<SubvolumeId> holders_of(const wire::DirRecord& record, const Caller& caller);
  // Call when a brick has answered kDirRemoved. Asks home whether that is final, and ends a removal whose client has
  // died. Success: repeat the request. ENOENT: the directory was removed. EBUSY: its removal did not end in time.
  Result<void> revive(const NodePtr& dir, SubvolumeId ordinal, Patience& patience, const Caller& caller);

  // Copies (materialize.cc)

  // Adds the brick to the directory's set, at home and at the backup. Returns what the brick needs to make the
  // directory, for Request::bring(): the directory, and missing ones above it as skeletons. Empty: it has it.
  Result<std::vector<std::byte>> join(const NodePtr& dir, SubvolumeId ordinal, const Caller& caller);
  // Call with the reply to the request that has brought the result of join().
  void note_joined(const NodePtr& dir, SubvolumeId ordinal, const wire::Reply& reply);
  // As join(), and makes the directory there. Anything that no name leads to is moved out of its way.
  Result<void> materialize(const NodePtr& dir, SubvolumeId ordinal, const Caller& caller);
  // Makes the directory at the brick only as a part of the path to something below it.
  Result<void> make_skeleton(const NodePtr& dir, SubvolumeId ordinal, const Caller& caller);
  // Brings the brick's copies of the directory and of all above it to their paths, after it has missed renames.
  Result<void> mend_path(const NodePtr& dir, SubvolumeId ordinal, const Caller& caller);
  // Makes the copy at the backup that the record names, if it is missing.
  Result<void> make_backup(const NodePtr& dir, const Caller& caller);
  // Updates these bricks' copies to home's record and attributes, all at once.
  Result<void> refresh(const NodePtr& dir, const std::vector<SubvolumeId>& ordinals, const Caller& caller);
  // After a directory's name has changed: updates its record and path at home, then at the other bricks. A brick that
  // is down, or has something in the way, keeps the old path; there the directory is found by its id.
  Result<void> move_directory(const Id& id, const NodePtr& to, std::string_view name, const Id& txn,
                              const Caller& caller);
  // The second half of that. `home`: home's reply to the first. `counts`: its counter is the number of the rename.
  void move_copies(const wire::EntryBody& home, const NodePtr& to, std::string_view name, const Id& txn, bool counts,
                   const Caller& caller);
  // Moves an object that no name leads to into `.voldfs/parked`. `met`: the object that was found there. kOtherId:
  // another object lies there by now, or this one has been given the name again.
  Result<void> park(SubvolumeId ordinal, const NodePtr& dir, std::string_view name, const wire::EntryBody& met,
                    const Caller& caller);

  // For the steps of these protocols, in materialize.cc and lost_home.cc.
  Topology& topology;
  NodeTable& nodes;
  Rpc& rpc;
  BackupCopies& backups;

 private:
  Coherence& coherence_;
  const EndRemoval end_removal_;
};

// Caches the attributes in a brick's reply about the directory. `told`: the reply's body.
void note_attr_from(const NodePtr& dir, const wire::Reply& reply, const wire::EntryBody& told);

}  // namespace voldfs::dht
