#pragma once

#include <utility>

namespace voldfs::dht {

// Marks the thread's lookups and opens as made ahead of the application. They recall no write grant, and fail with
// wire::kHeld instead. The kernel does not order them with this mount's renames, so their replies must not change the
// name of a known node. REQUIRES: Caller::fails_if_held.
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
