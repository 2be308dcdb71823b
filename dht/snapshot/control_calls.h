#pragma once

#include <span>
#include <string>
#include <vector>

#include "brick/wire/snapshot.h"
#include "dht/route/rpc.h"
#include "dht/snapshot/control.h"

namespace voldfs::dht {

// The requests behind control.h. None waits for a brick that is down. Blocking; any thread.
class ControlCalls {
 public:
  explicit ControlCalls(Volume& volume);

  SubvolumeId root_home() const { return topology_.map()->root_home; }
  std::vector<SubvolumeId> bricks() const { return topology_.all_ordinals(); }

  // To all of `bricks` at once.
  std::vector<Answer> ask(const std::vector<SubvolumeId>& bricks, const wire::Request& request) const;
  std::vector<Answer> send_step(const std::vector<SubvolumeId>& bricks, const wire::SnapshotControlBody& body,
                                std::span<const std::byte> data = {}) const;
  Answer send_step_to(SubvolumeId brick, const wire::SnapshotControlBody& body,
                      std::span<const std::byte> data = {}) const;
  // Takes the newest map that the answers tell of.
  Result<void> refresh_map(const std::vector<Answer>& answers) const;

  // Each brick's answer to SnapshotQuery::kList.
  std::vector<Answer> fetch_lists() const;
  Explained<SnapshotList> parse_list(const Answer& answer) const;
  MergedSnapshotList merge_lists(const std::vector<Answer>& lists) const;
  // Merges `list` into the bricks that have answered with another one. Returns what they say to that.
  std::vector<Answer> push_list(const SnapshotList& list, const std::vector<Answer>& lists) const;

  static bool has_replied(const Answer& answer) { return answer.reply.header.magic == wire::kReplyMagic; }
  // A sentence that names the brick. REQUIRES: the answer is an error.
  std::string describe_error(const Answer& answer) const;

 private:
  std::string name_of(SubvolumeId ordinal) const;

  Topology& topology_;
  Rpc& rpc_;
};

}  // namespace voldfs::dht
