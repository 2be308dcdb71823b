#include "tools/ctl/dashboard/collector.h"

#include <chrono>
#include <utility>

#include "brick/base/clock.h"
#include "tools/ctl/cluster/activity/activity.h"
#include "tools/ctl/cluster/settings/quota_list.h"
#include "tools/ctl/cluster/status/examination.h"
#include "tools/ctl/dashboard/overview.h"

namespace voldfs::ctl {
namespace {

constexpr std::chrono::seconds kPollPause{2};
constexpr std::chrono::seconds kDoctorPause{60};  // every node asks every other; a change of health cuts it short
constexpr std::chrono::seconds kQuotasPause{10};
constexpr size_t kEventsShownMax = 100;

}  // namespace

Collector::Collector(Place place)
    : place_(std::move(place)),
      doctor_(kDoctorPause, [this] { return examination(place_); }),
      quotas_(kQuotasPause, [this] { return has_quotas_ ? all_quotas(place_) : Json::array(); }),
      overview_(kPollPause, [this] { return poll_overview(); }),
      activity_(kPollPause, [this] { return poll_activity(); }),
      events_(kPollPause, [this] { return poll_events(); }) {}

Json Collector::status(const std::string& volume) const {
  return {{"overview", overview_.latest()}, {"activity", activity_.latest()},
          {"doctor", doctor_.latest()},     {"events", events_.latest()},
          {"quotas", quotas_.latest()},     {"history", history_.of(volume, boottime_ms())}};
}

Explained<Json> Collector::poll_overview() {
  const auto reading = read_status_patiently(place_);
  if (!reading) return explain(reading.error());
  Json overview = overview_of(*reading);
  Json health = Json::array({reading->quorum, overview.at("nodes")});
  for (const Json& brick : overview.at("bricks")) {
    health.push_back(brick.at("state"));
    if (brick.contains("replica")) health.push_back(brick.at("replica").at("joined"));
  }
  for (const Json& task : overview.at("tasks")) health.push_back(task.at("state"));
  for (const auto& [id, brick] : reading->status->bricks) {
    for (const status::MountReport& mount : *brick.troubled_mounts) health.push_back(mount.client);
  }
  if (!health_.is_null() && health != health_) doctor_.refresh();
  health_ = std::move(health);
  const Json& volumes = reading->state.at("volumes");
  const bool has_quotas =
      std::any_of(volumes.begin(), volumes.end(), [](const Json& each) { return each.at("map").contains("quotas"); });
  if (has_quotas_.exchange(has_quotas) != has_quotas) quotas_.refresh();
  return overview;
}

Explained<Json> Collector::poll_activity() {
  const int64_t now_ms = boottime_ms();  // bricks that are up answer at the start of a read, however long it takes
  auto counters = read_counters(place_, std::nullopt);
  if (!counters) return explain(counters.error());
  const auto before = std::exchange(counters_, *counters);
  const int64_t elapsed_ms = now_ms - std::exchange(counters_ms_, now_ms);
  if (!before) return Json();
  Json activity = activity_between(*before, *counters, static_cast<double>(elapsed_ms) / 1000);
  history_.add(now_ms, activity.at("bricks"));
  return activity;
}

Explained<Json> Collector::poll_events() {
  for (bool more = true; more;) {
    const auto page =
        get(place_, "/v1/events?stream=" + stream_ + "&after=" + std::to_string(last_event_), kReadTimeoutMs);
    if (!page) return explain(page.error());
    stream_ = page->at("stream");
    last_event_ = page->at("next");
    for (const Json& event : page->at("events")) recent_events_.push_front(event);
    if (recent_events_.size() > kEventsShownMax) recent_events_.resize(kEventsShownMax);
    more = page->at("events").size() > kEventsShownMax;  // a page holds more than that unless it is the last
  }
  return Json(recent_events_);
}

}  // namespace voldfs::ctl
