#pragma once

#include <span>
#include <string>
#include <vector>

#include "brick/wire/snapshot.h"
#include "dht/route/rpc.h"
#include "dht/snapshot/control.h"

namespace voldfs::dht {

// Sends the requests with which the functions of control.h manage snapshots, and turns failed replies into error
// messages. Those functions and SnapshotAgent create one on the stack. It has no state of its own, and must not outlive
// the Volume.
//
// The requests go to bricks, which are the processes that store the parts of a volume. A brick is identified by its
// ordinal, which is its number in the volume map (the volume's configuration), and a replica set counts as one brick. A
// function that addresses several bricks sends its requests in parallel, and returns one Answer for each brick, which
// contains either the reply or an error. The caller decides which failures it can tolerate.
//
// Unlike the requests of a client that has mounted the volume, these requests fail once a brick has been offline for
// kRestartMs (a few seconds), so that an administrator's command does not hang. The functions block, and may be called
// from any thread.
class ControlCalls {
 public:
  explicit ControlCalls(Volume& volume);

  // Returns the brick that stores the authoritative metadata of the root directory. That brick decides which snapshots
  // exist.
  SubvolumeId root_home() const { return topology_.map()->root_home; }
  // Returns all bricks of the current volume map.
  std::vector<SubvolumeId> bricks() const { return topology_.all_ordinals(); }

  // Sends `request` to each of `bricks`, and waits for all answers.
  std::vector<Answer> ask(const std::vector<SubvolumeId>& bricks, const wire::Request& request) const;
  // Sends one step of the snapshot protocol (wire::SnapshotStep) to each of `bricks`, with `data` as its payload.
  std::vector<Answer> send_step(const std::vector<SubvolumeId>& bricks, const wire::SnapshotControlBody& body,
                                std::span<const std::byte> data = {}) const;
  // Like send_step(), but for a single brick.
  Answer send_step_to(SubvolumeId brick, const wire::SnapshotControlBody& body,
                      std::span<const std::byte> data = {}) const;
  // Fetches the volume map from any brick whose reply announces a newer version, and installs that map in the Volume.
  // This can change the results of bricks() and root_home().
  Result<void> refresh_map(const std::vector<Answer>& answers) const;

  // Asks every brick for its copy of the snapshot list. If the replies reveal that the set of bricks has changed, it
  // asks once more.
  std::vector<Answer> fetch_lists() const;
  // Returns the snapshot list in `answer`. Fails if the request has failed or the list cannot be parsed.
  Explained<SnapshotList> parse_list(const Answer& answer) const;
  // Merges the snapshot lists in the answers, and collects an error message for each answer that contains no valid
  // list.
  MergedSnapshotList merge_lists(const std::vector<Answer>& lists) const;
  // Sends `list` to each brick whose reply in `lists` differs from it. Those bricks merge it into their own lists.
  // Returns their answers, which contain the resulting lists.
  std::vector<Answer> push_list(const SnapshotList& list, const std::vector<Answer>& lists) const;

  // Returns true if the brick has sent a reply, even one that reports an error.
  static bool has_replied(const Answer& answer) { return answer.reply.header.magic == wire::kReplyMagic; }
  // Returns an error message that names the brick and says why its request has failed.
  // REQUIRES: `answer.status` is an error.
  std::string describe_error(const Answer& answer) const;

 private:
  // Returns the brick's name for the start of a message, such as "Brick server1:/data".
  std::string name_of(SubvolumeId ordinal) const;

  Topology& topology_;
  Rpc& rpc_;
};

}  // namespace voldfs::dht
