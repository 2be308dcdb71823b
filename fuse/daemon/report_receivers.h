#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "brick/client/brick_client.h"

namespace voldfs::fuse {

// Chooses the brick or replica that a mount's report goes to next. Each silent one costs a timeout, so the order
// decides how soon status learns of the trouble. One thread uses it.
class ReportReceivers {
 public:
  // `spread` chooses among equals, so that many mounts do not all turn to one brick.
  explicit ReportReceivers(size_t spread) : spread_(spread) {}

  // Removes the most promising receiver from `untried`, which must not be empty, and returns it. Those of the bricks
  // whose ordinals are in `up` come first. Among them, the hosts that have failed take turns, after all the others.
  client::BrickAddress take_best(std::vector<client::BrickAddress>& untried, const std::set<uint16_t>& up) const;
  void note(const client::BrickAddress& receiver, bool has_taken_report);

 private:
  int64_t last_failure(const std::string& host, uint16_t port) const;

  const size_t spread_;
  int64_t failures_ = 0;
  // The number of each receiver's last failure, or -1 after a success. Port 0 stands for the whole host.
  std::map<std::pair<std::string, uint16_t>, int64_t> last_failures_;
};

}  // namespace voldfs::fuse
