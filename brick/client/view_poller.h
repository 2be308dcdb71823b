#pragma once

#include <functional>
#include <thread>
#include <vector>

#include "brick/client/brick_client.h"
#include "brick/client/path_probe.h"
#include "brick/wire/view.h"

namespace voldfs::client {

// Asks every replica of a set for its view again and again, for as long as it lives. Each has a thread, so a silent
// one delays neither the others nor the destructor.
class ViewPoller {
 public:
  struct Answer {
    wire::ViewBody view;
    uint64_t map_version;
  };
  // Called on those threads. `index` is within the set. EOPNOTSUPP: the brick is there, but is not replicated.
  using Report = std::function<void(size_t index, const Result<Answer>&)>;

  ViewPoller(const BrickAddress& set, const ClientOptions& options, const PathProbe& paths, Report report);

  bool has_all_threads() const;

 private:
  void poll(size_t index, const Id& id, const BrickAddress& replica, const std::stop_token& stop) const;

  const ClientOptions& options_;
  const PathProbe& paths_;
  const Report report_;
  std::vector<std::jthread> threads_;
};

}  // namespace voldfs::client
