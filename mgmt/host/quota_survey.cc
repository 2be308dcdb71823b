#include "mgmt/host/quota_survey.h"

#include <future>

#include "brick/base/text/user_text.h"
#include "mgmt/host/quota_paths.h"

namespace voldfs::mgmt {
namespace {

constexpr size_t kVolumesSurveyedAtOnce = 16;

using QuotaRows = std::map<uint32_t, wire::QuotaRow>;

// Returns whether one of them is being counted.
bool add_quota_rows(const wire::Reply& reply, QuotaRows& sums) {
  bool is_counting = false;
  for (const auto& row : wire::parse_array<wire::QuotaRow>(reply.owned_data).value_or(std::vector<wire::QuotaRow>())) {
    sums[row.number].usage += row.usage;
    sums[row.number].counting |= row.counting;
    is_counting |= row.counting != 0;
  }
  return is_counting;
}

// A brick that has started since knows nothing of the silent one.
void add_last_heard(QuotaBricks& bricks, uint16_t silent, QuotaRows& sums) {
  const auto replies = bricks.ask({wire::QuotaQuery::kHeard, silent});
  const auto best =
      std::ranges::max_element(replies, {}, [](const auto& each) { return each.second.owned_data.size(); });
  if (best != replies.end()) add_quota_rows(best->second, sums);
}

Json quota_gauge_json(const QuotaGauge& gauge) {
  const auto if_limited = [&](uint64_t value) { return gauge.hard == 0 ? Json() : Json(value); };
  return {{"used", gauge.used},
          {"hard_limit", if_limited(gauge.hard)},
          {"soft_limit", if_limited(gauge.soft())},
          {"soft_percent", if_limited(gauge.soft_percent)},
          {"available", if_limited(gauge.available())},
          {"soft_exceeded", gauge.level() != QuotaLevel::kWithin},
          {"hard_exceeded", gauge.level() == QuotaLevel::kFull}};
}

}  // namespace

QuotaLevel QuotaGauge::level() const {
  if (hard == 0) return QuotaLevel::kWithin;
  if (used >= hard) return QuotaLevel::kFull;
  return used > soft() ? QuotaLevel::kAboveSoft : QuotaLevel::kWithin;
}

Json QuotaStatus::to_json() const {
  return {{"id", directory.uuid()},
          {"path", path},
          {"bytes", quota_gauge_json(bytes)},
          {"objects", quota_gauge_json(objects)},
          {"files", files},
          {"directories", objects.used - files},
          {"counting", is_counting}};
}

QuotaSurvey QuotaSurvey::of(QuotaBricks& bricks) {
  const dht::VolumeMap& map = bricks.map();
  QuotaSurvey survey;
  QuotaRows sums;
  bool is_recounting = false;
  uint64_t oldest_map = map.version;
  for (const auto& [ordinal, reply] : bricks.ask({wire::QuotaQuery::kUsage})) {
    const auto report = reply.body<wire::QuotaReport>().value_or(wire::QuotaReport());
    if (add_quota_rows(reply, sums) || report.counting != 0)
      survey.is_counting = true, survey.scanned += report.scanned;
    is_recounting |= report.counting != 0;
    oldest_map = std::min(oldest_map, report.map_version);
    if (report.map_version < map.version) survey.with_older_map.push_back(name_of(*map.brick(ordinal)));
    if (report.failures != 0) survey.with_failures.push_back(name_of(*map.brick(ordinal)));
  }
  for (const uint16_t ordinal : std::set(bricks.silent())) {
    survey.silent.push_back(name_of(*map.brick(ordinal)));
    add_last_heard(bricks, ordinal, sums);
  }
  const auto gauge = [&](uint64_t used, const QuotaLimit& limit) {
    return QuotaGauge{used, limit.hard, limit.soft_percent != 0 ? limit.soft_percent : map.quotas.soft_percent};
  };
  for (const Quota& quota : map.quotas.limits) {
    const wire::QuotaUsage usage = wire::kQuotaDirectory + sums[quota.number].usage;
    const bool is_counting = is_recounting || sums[quota.number].counting != 0 || oldest_map < quota.number;
    survey.quotas.push_back({quota.directory, "", gauge(usage.bytes(), quota.bytes),
                             gauge(usage.objects(), quota.objects), usage.files, is_counting});
  }
  return survey;
}

std::vector<Id> QuotaSurvey::locate(QuotaBricks& bricks) {
  std::vector<Id> ids(quotas.size());
  std::ranges::transform(quotas, ids.begin(), &QuotaStatus::directory);
  const auto places = locate_directories(bricks, ids);
  for (QuotaStatus& quota : quotas) quota.path = escape_invalid_utf8(places.at(quota.directory).path);
  std::erase_if(quotas, [&](const QuotaStatus& quota) { return places.at(quota.directory).is_removed; });
  std::erase_if(ids, [&](const Id& id) { return !places.at(id).is_removed; });
  return ids;
}

std::map<std::string, QuotaSurvey> survey_quotas(const ClusterState& state, uint32_t timeout_ms) {
  std::map<std::string, QuotaSurvey> surveys;
  std::deque<std::future<void>> running;
  for (const auto& [name, volume] : state.volumes) {
    if (!volume->map.started || !volume->map.quotas.enabled) continue;
    running.push_back(std::async([&survey = surveys[name], &asked = *volume, timeout_ms] {
      QuotaBricks bricks(asked, timeout_ms);
      survey = QuotaSurvey::of(bricks);
      survey.locate(bricks);
    }));
    for (; running.size() >= kVolumesSurveyedAtOnce; running.pop_front()) running.front().get();
  }
  for (std::future<void>& each : running) each.get();
  return surveys;
}

}  // namespace voldfs::mgmt
