#include "dht/util/later_pool.h"

#include <algorithm>
#include <utility>

namespace voldfs::dht {

void LaterPool::run(uint16_t brick, std::function<void()> task) {
  const std::lock_guard lock(mutex_);
  if (is_stopped_) return;
  auto& lanes = lanes_[brick];
  Lane& lane = *std::min_element(lanes.begin(), lanes.end(),
                                 [](const Lane& one, const Lane& other) { return one.tasks < other.tasks; });
  ++lane.tasks;
  lane.later.run({}, [&lane, task = std::move(task)]() mutable {
    std::exchange(task, nullptr)();
    --lane.tasks;
  });
}

void LaterPool::see_to_threads(uint16_t brick) {
  const std::lock_guard lock(mutex_);
  if (is_stopped_) return;
  for (Lane& lane : lanes_[brick]) lane.later.see_to_thread();
}

void LaterPool::stop() {
  {
    const std::lock_guard lock(mutex_);
    is_stopped_ = true;
  }
  for (auto& [brick, lanes] : lanes_)
    for (Lane& lane : lanes) lane.later.stop();
}

}  // namespace voldfs::dht
