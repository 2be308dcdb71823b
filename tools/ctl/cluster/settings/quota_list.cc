#include "tools/ctl/cluster/settings/quota_list.h"

#include "brick/base/text/user_text.h"
#include "mgmt/host/quota_paths.h"
#include "mgmt/host/quota_survey.h"
#include "mgmt/host/task_status.h"
#include "mgmt/util/refusals.h"
#include "tools/ctl/cluster/client/volume_change.h"
#include "tools/ctl/cluster/client/volume_secrets.h"
#include "tools/ctl/table.h"

namespace voldfs::ctl {
namespace {

using GaugeOfQuota = mgmt::QuotaGauge mgmt::QuotaStatus::*;

Table::Cell quota_state_cell(const mgmt::QuotaGauge& gauge, bool is_counting) {
  if (is_counting) return "counting";
  if (gauge.level() == mgmt::QuotaLevel::kFull) return {"full", Colour::kBad};
  if (gauge.level() == mgmt::QuotaLevel::kAboveSoft) return {"above soft limit", Colour::kWarning};
  return {"ok", Colour::kGood};
}

std::string quota_table_text(const std::vector<mgmt::QuotaStatus>& quotas, GaugeOfQuota kind) {
  const auto amount = [&](uint64_t value) {
    return kind == &mgmt::QuotaStatus::bytes ? bytes_text(value) : std::to_string(value);
  };
  Table table({"Path", "Hard limit", "Soft limit", "Used", "Available", "State"});
  for (const mgmt::QuotaStatus& quota : quotas) {
    const mgmt::QuotaGauge& gauge = quota.*kind;
    table.add({mgmt::printable(quota.path), amount(gauge.hard),
               fmt::format("{} ({}%)", amount(gauge.soft()), gauge.soft_percent), amount(gauge.used),
               amount(gauge.available()), quota_state_cell(gauge, quota.is_counting)});
  }
  return table.text();
}

// The other paths go into the report as "unlisted".
std::vector<mgmt::QuotaStatus> quotas_at(mgmt::QuotaBricks& bricks, const std::vector<mgmt::QuotaStatus>& all,
                                         const Arguments& paths, Report& report) {
  std::vector<mgmt::QuotaStatus> chosen;
  for (const std::string& path : paths) {
    const auto way = mgmt::resolve_quota_path(bricks, path);
    const auto quota = way ? std::ranges::find(all, way->back(), &mgmt::QuotaStatus::directory) : all.end();
    if (quota != all.end()) {
      chosen.push_back(*quota);
      continue;
    }
    const std::string reason = way ? quote_for_message(path) + " has no such limit." : way.error();
    report.json["unlisted"].push_back(
        {{"path", escape_invalid_utf8(path)}, {"found", way.has_value()}, {"reason", reason}});
    add_note(report, reason);
    report.exit_code = kExitPartial;
  }
  return chosen;
}

void add_quota_doubts(const mgmt::QuotaSurvey& survey, Report& report) {
  report.json.update({{"counting", survey.is_counting}, {"scanned", survey.scanned}, {"silent", survey.silent}});
  if (survey.is_counting)
    add_note(report,
             fmt::format("The bricks are still counting usage, and have scanned {} entries so far.", survey.scanned));
  const auto doubt = [&](const std::vector<std::string>& bricks, const char* what) {
    if (bricks.empty()) return;
    add_note(report, fmt::format("These bricks {}: {}.", what, joined(bricks)));
    report.exit_code = kExitPartial;
  };
  doubt(survey.silent, "do not respond, so their last known usage is included");
  doubt(survey.with_failures, "could not count some files, which are listed in their logs");
}

}  // namespace

Explained<Report> list_quotas(const Place& place, const std::string& name, bool of_objects, const Arguments& paths) {
  const auto reading = read_secrets(place);
  const auto volume = reading ? volume_with_secrets(*reading, name) : explain(reading.error());
  if (!volume) return explain(volume.error());
  if (!(*volume)->map.quotas.enabled) return explain(mgmt::quotas_are_off(name));
  if (!(*volume)->map.started) return explain("Volume " + name + " is not started.");
  const GaugeOfQuota kind = of_objects ? &mgmt::QuotaStatus::objects : &mgmt::QuotaStatus::bytes;
  Report report = report_of(*reading, "", {{"volume", name}, {"quotas", Json::array()}, {"unlisted", Json::array()}});
  mgmt::QuotaBricks bricks(**volume, kAskQuotasMs);
  auto survey = mgmt::QuotaSurvey::of(bricks);
  std::erase_if(survey.quotas, [&](const mgmt::QuotaStatus& quota) { return (quota.*kind).hard == 0; });
  if (!paths.empty()) survey.quotas = quotas_at(bricks, survey.quotas, paths, report);
  survey.locate(bricks);
  for (const mgmt::QuotaStatus& quota : survey.quotas) report.json["quotas"].push_back(quota.to_json());
  if (!survey.quotas.empty()) report.text = quota_table_text(survey.quotas, kind);
  else if (paths.empty())
    report.text = fmt::format("Volume {} has no limit on {}.\n", name, of_objects ? "objects" : "usage");
  add_quota_doubts(survey, report);
  return report;
}

std::map<std::string, std::string> quota_options(const Json& map) {
  if (!map.contains("quotas")) return {};
  if (map.at("quotas").at("enabled") == false) return {{"features.quota", "off"}, {"features.inode-quota", "off"}};
  return {{"features.quota", "on"}, {"features.inode-quota", "on"}, {"features.quota-deem-statfs", "on"}};
}

Explained<Json> all_quotas(const Place& place) {
  const auto reading = read_secrets(place);
  if (!reading) return explain(reading.error());
  mgmt::ClusterState state;
  for (const auto& [name, entry] : reading->state.at("volumes").items()) {
    if (!entry.at("map").contains("quotas")) continue;
    const auto volume = volume_with_secrets(*reading, name);
    if (!volume) return explain(volume.error());
    state.volumes[name] = *volume;
  }
  Json quotas = Json::array();
  for (const auto& [name, survey] : mgmt::survey_quotas(state, kAskQuotasMs))
    for (const mgmt::QuotaStatus& quota : survey.quotas) quotas.emplace_back(quota.to_json())["volume"] = name;
  return quotas;
}

}  // namespace voldfs::ctl
