#pragma once

#include <utility>

namespace voldfs::dht {

// Marks the thread's lookups as made ahead of the application. The kernel does not order those with this mount's
// renames, so their replies must not change the name of a known node.
class SpeculationScope {
 public:
  SpeculationScope() : was_active_(std::exchange(flag(), true)) {}
  ~SpeculationScope() { flag() = was_active_; }
  SpeculationScope(const SpeculationScope&) = delete;
  SpeculationScope& operator=(const SpeculationScope&) = delete;

  static bool is_active() { return flag(); }

 private:
  static bool& flag() {
    thread_local bool active = false;
    return active;
  }

  const bool was_active_;
};

}  // namespace voldfs::dht
