#pragma once

#include <functional>
#include <string>
#include <vector>

#include "mgmt/host/brick_link.h"
#include "mgmt/host/set_status.h"
#include "tools/ctl/cluster/client/state_source.h"

namespace voldfs::ctl {

// A started, replicated volume with the status of its replicas at one moment, and the way to give them commands.
// Needs no voldmgmt. One thread.
class ReplicatedVolume {
 public:
  enum class Use {
    kReport,  // answers within a second
    kChange,  // waits for replicas that answer late
  };

  // `place` outlives the result.
  static Explained<ReplicatedVolume> read(const Place& place, const std::string& name, Use use);

  const Reading& reading() const { return reading_; }
  const Json& json() const { return volume_; }  // as in the state
  const std::vector<dht::BrickEntry>& sets() const { return sets_; }
  mgmt::SetStatus status_of(const Id& brick) const;
  // By HOST:/PATH.
  Explained<mgmt::BrickInstance> replica_named(const std::string& text) const;

  Explained<Json> ask(const mgmt::BrickInstance& replica, const Json& command);
  Explained<void> command(const mgmt::BrickInstance& replica, const Json& command) {
    return ask(replica, command).map([](const Json&) {});
  }
  Explained<void> command_primary(const dht::BrickEntry& set, const Json& command);
  // Reads the status again until `holds`, for about as long as a failover may take. False: it did not come to that.
  bool await(const std::function<bool()>& holds);

 private:
  ReplicatedVolume(const Place& place, std::string name) : place_(&place), name_(std::move(name)) {}

  const Place* place_;
  std::string name_;
  Reading reading_;
  Json volume_;
  std::vector<dht::BrickEntry> sets_;
  mgmt::BrickContact contact_;  // its secret is read for the first command
};

}  // namespace voldfs::ctl
