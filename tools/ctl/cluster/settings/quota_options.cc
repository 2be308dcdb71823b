#include "tools/ctl/cluster/settings/quota_options.h"

#include <fmt/format.h>

#include "brick/base/config/quota_table.h"
#include "mgmt/state/foreign_options.h"
#include "tools/ctl/cluster/client/change.h"
#include "tools/ctl/cluster/settings/quota_list.h"

namespace voldfs::ctl {
namespace {

Explained<Json> map_of_volume(const Place& place, const std::string& name) {
  auto reading = read_cluster(place, false, name);
  if (!reading) return explain(reading.error());
  return take_one_volume(*reading, name).map([&](const Json& volumes) { return volumes.at(name).at("map"); });
}

// Nothing: quotas are off.
std::optional<uint32_t> soft_limit_in_force(const Json& map) {
  const auto table = QuotaTable::of_map(map);
  return table && table->enabled ? std::optional(table->soft_percent) : std::nullopt;
}

bool has_stale_soft_limit(const Json& map, const OptionValues& stored) {
  const auto percent = soft_limit_in_force(map);
  const auto option = stored.find(mgmt::kSoftLimitKey);
  return percent && option != stored.end() && mgmt::parse_soft_limit(option->second) != percent;
}

}  // namespace

OptionValues options_with_quotas(const Json& map) {
  OptionValues options = map.value("options", OptionValues());
  const auto percent = soft_limit_in_force(map);
  if (percent && (percent != QuotaTable().soft_percent || options.contains(mgmt::kSoftLimitKey))) {
    std::string& shown = options[mgmt::kSoftLimitKey];
    if (shown != std::to_string(*percent)) shown = fmt::format("{}%", *percent);
  }
  for (const auto& [key, value] : quota_options(map)) options[key] = value;
  return options;
}

Explained<std::optional<uint32_t>> apply_soft_limit(const Place& place, const std::string& name,
                                                    const std::string& percent) {
  const auto map = map_of_volume(place, name);
  if (!map) return explain(map.error());
  const auto present = soft_limit_in_force(*map), wanted = mgmt::parse_soft_limit(percent);
  if (!present || !wanted || present == wanted) return std::nullopt;
  mgmt::Request fields{.action = OpenEnum(mgmt::QuotaAction::kDefaultSoftLimit)};
  fields.percent = *wanted;
  return change_volume(place, kRequestOp<mgmt::ChangeQuota>, name, std::move(fields)).map([&](const Json&) {
    return present;
  });
}

Explained<void> follow_quota_action(const Place& place, const std::string& name, const std::string& action) {
  if (action != "enable" && action != "disable" && action != "default-soft-limit") return {};
  const auto map = map_of_volume(place, name);
  if (!map) return explain(map.error());
  const OptionValues stored = map->value("options", OptionValues());
  Arguments outdated;
  if (has_stale_soft_limit(*map, stored)) {
    if (action == "enable") return apply_soft_limit(place, name, stored.at(mgmt::kSoftLimitKey)).map([](auto) {});
    outdated.emplace_back(mgmt::kSoftLimitKey);
  }
  for (const auto& [key, value] : stored)
    if (action == "disable" && key.starts_with("features.") && mgmt::find_checked_option(key)) outdated.push_back(key);
  if (outdated.empty()) return {};
  return change_cluster(place, mgmt::VolumeReset{name, outdated}).map([](const Json&) {});
}

}  // namespace voldfs::ctl
