#include "brick/replica/role/walk_slice.h"

#include <algorithm>
#include <ctime>
#include <utility>

#include "brick/base/clock.h"
#include "brick/replica/role/limits.h"

namespace voldfs::replica {

WalkSlice::WalkSlice(ComparisonGroup& group, SweepSchedule& schedule, VerifyProgress& progress, Plan plan)
    : group_(group),
      schedule_(schedule),
      progress_(progress),
      plan_(std::move(plan)),
      began_ms_(boottime_ms()),
      stored_ms_(began_ms_),
      swept_(plan_.from.key),
      at_(plan_.from) {
  group.set_pacing({&plan_.job, [this] { return !plan_.is_interrupted(); }});
  plan_.job.set_progress(plan_.done_at(at_.key));
  plan_.job.resume();
}

VerifyScope WalkSlice::scope() {
  return {.depth = plan_.depth,
          .from = at_.key,
          .limit = plan_.limit,
          .from_offset = at_.offset,
          .skips_busy = plan_.depth != Depth::kAll,
          .pace = [this](const WalkCursor& cursor) { return pace(cursor); }};
}

VerifyScope::Pace WalkSlice::pace(const WalkCursor& cursor) {
  at_ = std::max(at_, cursor);
  plan_.job.set_progress(plan_.done_at(at_.key));
  if (stored_ && boottime_ms() - stored_ms_ >= kCursorEveryMs) stored_ = store_pass();
  const bool ends_now = !stored_ || plan_.is_interrupted();
  is_over_ |= ends_now || boottime_ms() - began_ms_ >= plan_.length_ms;
  if (ends_now) return VerifyScope::Pace::kEndNow;
  return is_over_ ? VerifyScope::Pace::kEndAfterInode : VerifyScope::Pace::kGoOn;
}

Result<void> WalkSlice::advance(const InodeKey& end) {
  at_ = std::max(at_, WalkCursor{end});
  return stored_.and_then([&] { return group_.note_swept(plan_.depth, std::exchange(swept_, end), end); })
      .and_then([&] { return store_pass(); });
}

Result<void> WalkSlice::store_pass() {
  stored_ms_ = boottime_ms();
  if (plan_.pass == nullptr) return {};
  Passes passes = schedule_.passes();
  Pass& pass = passes.*plan_.pass;
  pass.next = at_;
  pass.inodes = progress_.inodes;
  pass.bytes = progress_.bytes;
  pass.copies = group_.voters().size();
  if (!pass.is_running()) pass.ended_at = std::time(nullptr);
  return group_.exchange_passes(passes).map([](uint64_t) {});
}

}  // namespace voldfs::replica
