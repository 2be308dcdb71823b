#include "dht/repair/orphan_duty.h"

#include <algorithm>
#include <utility>

#include "brick/base/clock.h"

namespace voldfs::dht {

void OrphanDuty::load() {
  cursor_ = brick_.load_cursor(wire::StoredWalk::kOrphanSearch);
  has_begun_ = cursor_ && !cursor_->after.is_none();
}

void OrphanDuty::save() {
  brick_.save_cursor(wire::StoredWalk::kOrphanSearch, cursor_);
  saved_ms_ = boottime_ms();
}

void OrphanDuty::note_deaths(uint64_t clients_died) {
  if (std::exchange(deaths_seen_, clients_died) == clients_died) return;
  wire::WalkCursor owed = cursor_.value_or(wire::WalkCursor{});
  if (has_begun_) owed.pass = 1;
  if (std::exchange(cursor_, owed) != owed) save();
}

bool OrphanDuty::is_due() const { return !orphans_.empty() || (cursor_ && boottime_ms() >= find_at_ms_); }

// Twice, so far apart that whoever had a hand in what was found first has ended his work or is dead.
Result<void> OrphanDuty::work(Housework& housework) {
  if (orphans_.empty()) return is_due() ? search(housework) : Result<void>();
  if (boottime_ms() < park_at_ms_) return {};
  Pacer::Job job(*brick_.pacer, JobKind::kOrphanSearch);
  const auto parked = housework.park_orphans(orphans_, [&] { return job.pace([this] { return !stop_; }); });
  if (!parked) return fail(parked.error());
  orphans_.clear();
  end_search();
  return {};
}

Result<void> OrphanDuty::search(Housework& housework) {
  const int64_t begin_ms = saved_ms_ = boottime_ms();
  const Id after = cursor_.value_or(wire::WalkCursor{}).after;
  has_begun_ = true;
  Pacer::Job job(*brick_.pacer, JobKind::kOrphanSearch);
  auto found = housework.find_orphans(after, [&](const Housework::Step& step) {
    job.set_progress(share_before(step.position));
    if (cursor_ && !step.has_found) cursor_->after = step.position;
    if (boottime_ms() - saved_ms_ >= options_.cursor_ms) {
      note_deaths(brick_.chores().clients_died);
      save();
    }
    return job.pace([this] { return !stop_; });
  });
  if (!found) return fail(found.error());
  orphans_ = std::move(*found);
  const int64_t end_ms = boottime_ms();
  park_at_ms_ = end_ms + 2 * int64_t{options_.settle_after_ms};
  find_at_ms_ = end_ms + std::max<int64_t>(end_ms - begin_ms, options_.orphans_ms);
  if (orphans_.empty()) end_search();
  return {};
}

void OrphanDuty::end_search() {
  note_deaths(brick_.chores().clients_died);
  cursor_ = cursor_ && cursor_->pass != 0 ? std::optional(wire::WalkCursor{}) : std::nullopt;
  has_begun_ = false;
  save();
}

}  // namespace voldfs::dht
