#include "mgmt/control/quota_watch.h"

#include <spdlog/spdlog.h>

namespace voldfs::mgmt {
namespace {

constexpr int64_t kQuotaLookMs = 2'000;
constexpr uint64_t kLooksPerRemovalSearch = 30;
constexpr size_t kQuotaEventsPerLookMax = 100;  // of one volume; the others follow, so no queue of events overflows
constexpr std::array kQuotaEvents{"quota.within-limits", "quota.soft-limit-exceeded", "quota.hard-limit-reached"};

}  // namespace

QuotaWatch::QuotaWatch(Node& node, Events& events) : node_(node), events_(events) {
  thread_.start("quota_watch", [this] {
    while (thread_.wait(kQuotaLookMs)) look();
  });
}

void QuotaWatch::look() {
  std::map<Id, Levels> before = std::exchange(levels_, {});
  if (!node_.leading()) return;
  const bool searches = ++looks_ % kLooksPerRemovalSearch == 0;
  const auto state = node_.state();
  for (const auto& [name, volume] : state->volumes) {
    const dht::VolumeMap& map = volume->map;
    if (!map.started || map.quotas.limits.empty() || thread_.stop_token().stop_requested()) continue;
    QuotaBricks bricks(*volume, kQuotaLookMs);
    QuotaSurvey survey = QuotaSurvey::of(bricks);
    // A brick that recounts may be getting lost directories back.
    if (searches && !survey.is_counting) forget(*state, map, survey.locate(bricks));
    levels_[map.volume] = report_crossings(bricks, std::move(survey), before[map.volume]);
  }
}

QuotaWatch::Levels QuotaWatch::report_crossings(QuotaBricks& bricks, QuotaSurvey survey, const Levels& before) {
  const auto former = [&](const Id& id) { return before.contains(id) ? before.at(id) : QuotaLevel::kWithin; };
  Levels levels;
  for (const QuotaStatus& quota : std::exchange(survey.quotas, {})) {
    QuotaLevel level = former(quota.directory);
    const bool is_whole = survey.silent.empty() && !quota.is_counting;
    if ((is_whole ? quota.level() != level : quota.level() > level) && survey.quotas.size() < kQuotaEventsPerLookMax)
      level = survey.quotas.emplace_back(quota).level();
    if (level != QuotaLevel::kWithin) levels[quota.directory] = level;
  }
  survey.locate(bricks);
  for (const QuotaStatus& quota : survey.quotas) {
    const Json data = {{"volume", bricks.map().name},
                       {"path", quota.path},
                       {"bytes", quota.bytes.used},
                       {"objects", quota.objects.used}};
    const auto tell = [&](QuotaLevel level) { events_.seen(kQuotaEvents.at(static_cast<size_t>(level)), data); };
    if (former(quota.directory) == QuotaLevel::kWithin) tell(QuotaLevel::kAboveSoft);
    if (quota.level() != QuotaLevel::kAboveSoft) tell(quota.level());
  }
  return levels;
}

// A failure is tried again at the next search.
void QuotaWatch::forget(const ClusterState& state, const dht::VolumeMap& map, const std::vector<Id>& removed) {
  if (removed.empty()) return;
  ChangeQuota command{change_of(state, map), QuotaAction::kForget};
  command.directories = removed;
  const Json result = node_.commit_here(new_command(command));
  if (!result.value("ok", false))
    spdlog::warn("quotas_not_dropped volume={} reason=\"{}\"", map.name, result.value("error", ""));
}

}  // namespace voldfs::mgmt
