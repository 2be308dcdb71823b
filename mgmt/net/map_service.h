#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "brick/base/result.h"
#include "mgmt/state/cluster_state.h"

namespace voldfs::mgmt {

// Gives a mount the map of the volume whose secret or named key it proves, so that a node without a brick of that
// volume can be named. It speaks the bricks' protocol, always with TLS, and answers only kMapGet and
// QuotaQuery::kLimitClaim. It does not share their map port, where a daemon that hangs would swallow connections that a
// brick could answer. Serves until it is destroyed.
class MapService {
 public:
  using State = std::function<std::shared_ptr<const ClusterState>()>;  // any thread
  struct ClaimLimit {
    std::string client;  // its address
    std::string name;
    uint64_t bytes = 0;
  };
  // Returns the version of a map that has the limit. Any thread.
  using LimitClaim = std::function<Explained<uint64_t>(const Volume&, const ClaimLimit&)>;

  // `all_addresses`: also listens on the host's other addresses.
  static Explained<std::unique_ptr<MapService>> start(const std::string& address, uint16_t port, bool all_addresses,
                                                      State state, LimitClaim limit_claim);
  ~MapService();

 private:
  struct Impl;
  explicit MapService(std::unique_ptr<Impl> impl);
  std::unique_ptr<Impl> impl_;
};

}  // namespace voldfs::mgmt
