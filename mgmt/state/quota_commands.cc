#include <fmt/format.h>

#include "brick/base/text/user_text.h"
#include "mgmt/state/commands.h"
#include "mgmt/state/volume_edits.h"
#include "mgmt/util/refusals.h"

namespace voldfs::mgmt {
namespace {

constexpr size_t kMapWithQuotasSizeMax = size_t{896} << 10;  // the rest of 1 MiB is for bricks that are added later

Explained<uint64_t> quota_number(const Maybe<uint64_t>& number, uint64_t max) {
  if (number.value_or(0) != 0 && *number <= max) return *number;
  return explain(fmt::format("The {} must be a whole number from 1 to {}.", number.key, max));
}

Explained<void> set_quota_limit(QuotaTable& table, uint64_t version, QuotaLimit Quota::*kind,
                                const ChangeQuota& command) {
  const Id directory = *command.directory;
  const auto hard = quota_number(command.limit, kQuotaLimitMax);
  const auto percent = command.percent.has_value() ? quota_number(command.percent, 100) : 0;
  if (!hard || !percent) return explain(hard ? percent.error() : hard.error());
  auto quota = std::ranges::find(table.limits, directory, &Quota::directory);
  if (quota == table.limits.end()) {
    if (table.limits.size() >= kQuotasMax)
      return explain(
          fmt::format("A volume can have at most {} quotas. Remove one, or use another volume.", kQuotasMax));
    quota = directory == kRootId ? table.limits.insert(table.limits.begin(), {kWholeVolume, kRootId})
                                 : table.limits.insert(quota, {static_cast<uint32_t>(version), directory});
  }
  QuotaLimit& limit = *quota.*kind;
  limit.hard = table.nests && command.only_raise.value_or(false) ? std::max(limit.hard, *hard) : *hard;
  if (*percent != 0) limit.soft_percent = static_cast<uint32_t>(*percent);
  return {};
}

Explained<void> remove_quota_limit(QuotaTable& table, QuotaLimit Quota::*kind, const ChangeQuota& command) {
  const Id directory = *command.directory;
  const auto quota = std::ranges::find(table.limits, directory, &Quota::directory);
  if (quota == table.limits.end() || (*quota.*kind).hard == 0)
    return explain(quote_for_message(*command.path) + " has no such limit.");
  *quota.*kind = {};
  if (quota->bytes.hard == 0 && quota->objects.hard == 0) table.limits.erase(quota);
  return {};
}

Explained<void> edit_quotas(dht::VolumeMap& map, const ChangeQuota& command) {
  QuotaTable& table = map.quotas;
  const uint64_t version = map.version + 1;
  const OpenEnum<QuotaAction>& action = command.action;
  if (action == QuotaAction::kEnable || action == QuotaAction::kDisable) {
    if (table.enabled != (action == QuotaAction::kEnable))
      table = {.enabled = !table.enabled, .generation = version, .nests = table.nests || command.nests.value_or(false)};
    return {};
  }
  if (!table.enabled) return explain(quotas_are_off(map.name));
  if (action == QuotaAction::kUpgrade && command.nests.value_or(false)) {
    if (!std::exchange(table.nests, true)) table.generation = version;
    return {};
  }
  if (action == QuotaAction::kLimitUsage) return set_quota_limit(table, version, &Quota::bytes, command);
  if (action == QuotaAction::kLimitObjects) return set_quota_limit(table, version, &Quota::objects, command);
  if (action == QuotaAction::kRemove) return remove_quota_limit(table, &Quota::bytes, command);
  if (action == QuotaAction::kRemoveObjects) return remove_quota_limit(table, &Quota::objects, command);
  if (action == QuotaAction::kDefaultSoftLimit)
    return quota_number(command.percent, 100).map([&](uint64_t percent) { table.soft_percent = percent; });
  if (action == QuotaAction::kRecount) {
    table.generation = version;
    return {};
  }
  if (action != QuotaAction::kForget)
    return explain("There is no quota action " + quote_for_message(action.word) + ".");
  const std::set<Id> removed(command.directories->begin(), command.directories->end());
  std::erase_if(table.limits, [&](const Quota& quota) { return removed.contains(quota.directory); });
  return {};
}

}  // namespace

Explained<Json> ChangeQuota::apply(ClusterState& state) const {
  auto target = volume_to_change(state, *this, nests.value_or(false) ? kFormatOfNesting : kFormatOfQuotas);
  if (!target) return explain(target.error());
  if (auto edited = edit_quotas(target->map, *this); !edited) return explain(edited.error());
  const bool already = target->map.quotas == state.volume(target->map.name)->map.quotas;
  Json result = done(already);
  result["map_version"] = target->map.version + (already ? 0 : 1);
  if (!already) publish(state, std::move(*target));
  return result;
}

Explained<void> ChangeQuota::check_limits(const ClusterState& after) const {
  const VolumePtr target = after.volume(volume);
  if (!target || !limit.has_value() || target->map.to_json().size() <= kMapWithQuotasSizeMax) return {};
  return explain(
      fmt::format("The configuration of volume {} would become too large with this limit. It may use at most {} KiB, "
                  "including its quotas.",
                  volume, kMapWithQuotasSizeMax >> 10));
}

}  // namespace voldfs::mgmt
