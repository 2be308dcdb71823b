#pragma once

#include <atomic>
#include <optional>
#include <vector>

#include "dht/repair/housework.h"
#include "dht/repair/maintained_brick.h"

namespace voldfs::dht {

// Has one brick searched for orphans after a client's death, and those parked. The brick stores that a search is owed,
// and how far it has come. The maintenance's thread.
class OrphanDuty {
 public:
  // All outlive this.
  OrphanDuty(const MaintainedBrick& brick, const MaintenanceOptions& options, const std::atomic<bool>& stop)
      : brick_(brick), options_(options), stop_(stop) {}

  void load();  // first
  void note_deaths(uint64_t clients_died);
  bool is_due() const;
  Result<void> work(Housework& housework);

 private:
  Result<void> search(Housework& housework);
  void end_search();
  void save();

  const MaintainedBrick& brick_;
  const MaintenanceOptions& options_;
  const std::atomic<bool>& stop_;
  uint64_t deaths_seen_ = 0;
  // Of the search that is owed. It stays before the first orphan until that is parked. Its pass is 1 if another search
  // has to follow.
  std::optional<wire::WalkCursor> cursor_;
  bool has_begun_ = false;
  std::vector<Housework::Orphan> orphans_;  // found, to be looked at again
  int64_t park_at_ms_ = 0, find_at_ms_ = 0, saved_ms_ = 0;
};

}  // namespace voldfs::dht
