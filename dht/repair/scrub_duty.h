#pragma once

#include <atomic>
#include <optional>

#include "dht/repair/housework.h"
#include "dht/repair/maintained_brick.h"
#include "dht/repair/scrub_lead.h"

namespace voldfs::dht {

// Sees to it that one brick gets the scrub that it owes: asks for one in the brick's mailbox, leads it if no other
// brick does, and passes its news on to the brick (docs/design/repair.md). The maintenance's thread.
class ScrubDuty {
 public:
  // All outlive this.
  ScrubDuty(const MaintainedBrick& brick, const MaintenanceOptions& options, const std::atomic<bool>& stop)
      : brick_(brick), options_(options), stop_(stop) {}

  bool is_owed(const Chores& chores) const { return chores.unclean || misses_bricks_; }
  bool wants_look(const Chores& chores) const;
  // Takes as long as the scrub, if this brick leads it.
  void look(const Namespace& ns, const Chores& chores, Housework::Attendance attendance);
  // Whether the next looks are needed soon, for a scrub runs or is about to.
  bool is_under_way() const { return is_under_way_; }
  // Call last, so that no brick waits for this one.
  void leave();

 private:
  void volunteer();
  wire::ScrubMailbox::News heed_news();
  void lead_unless_led(const Namespace& ns);
  bool waits_for_others(const Namespace& ns, const ScrubWishes& wishes);
  void end(wire::ScrubMailbox::News news);

  const MaintainedBrick& brick_;
  const MaintenanceOptions& options_;
  const std::atomic<bool>& stop_;
  bool misses_bricks_ = false;  // the last scrub had to do without some
  bool is_volunteer_ = false, is_under_way_ = false;
  int64_t not_before_ms_ = 0;  // after a failure

  // While it is a volunteer.
  int64_t began_ms_ = 0, saved_ms_ = 0;
  std::optional<int64_t> gathers_since_ms_;
  wire::WalkCursor saved_;
  bool is_settled_ = false;
  std::optional<Pacer::Job> job_;  // while a scrub runs for this brick
};

}  // namespace voldfs::dht
