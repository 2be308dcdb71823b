#include "mgmt/state/quota_commands.h"

#include "brick/base/text/user_text.h"
#include "mgmt/state/cluster_commands.h"
#include "mgmt/state/volume_edits.h"

namespace voldfs::mgmt {
namespace {

constexpr size_t kMapWithQuotasSizeMax = size_t{896} << 10;  // the rest of 1 MiB is for bricks that are added later

Explained<uint64_t> quota_number_at(const Json& command, const char* key, uint64_t max) {
  const Json value = command.value(key, Json());
  if (value.is_number_integer() && value.get<uint64_t>() != 0 && value.get<uint64_t>() <= max)
    return value.get<uint64_t>();
  return explain(fmt::format("The {} must be a whole number from 1 to {}.", key, max));
}

Explained<void> set_quota_limit(QuotaTable& table, uint64_t version, QuotaLimit Quota::*kind, const Json& command) {
  const Id directory = Id::parse(command.at("directory").get<std::string>()).value_or(Id{});
  const auto hard = quota_number_at(command, "limit", kQuotaLimitMax);
  const auto percent = command.contains("percent") ? quota_number_at(command, "percent", 100) : 0;
  if (!hard || !percent) return explain(hard ? percent.error() : hard.error());
  auto quota = std::ranges::find(table.limits, directory, &Quota::directory);
  if (quota == table.limits.end()) {
    if (table.limits.size() >= kQuotasMax)
      return explain(fmt::format("A volume has at most {} quotas. Remove one, or use another volume.", kQuotasMax));
    quota = directory == kRootId ? table.limits.insert(table.limits.begin(), {kWholeVolume, kRootId})
                                 : table.limits.insert(quota, {static_cast<uint32_t>(version), directory});
  }
  QuotaLimit& limit = *quota.*kind;
  limit.hard = *hard;
  if (*percent != 0) limit.soft_percent = static_cast<uint32_t>(*percent);
  return {};
}

Explained<void> remove_quota_limit(QuotaTable& table, QuotaLimit Quota::*kind, const Json& command) {
  const Id directory = Id::parse(command.at("directory").get<std::string>()).value_or(Id{});
  const auto quota = std::ranges::find(table.limits, directory, &Quota::directory);
  if (quota == table.limits.end() || (*quota.*kind).hard == 0)
    return explain(quote_for_message(command.at("path").get<std::string>()) + " has no such limit.");
  *quota.*kind = {};
  if (quota->bytes.hard == 0 && quota->objects.hard == 0) table.limits.erase(quota);
  return {};
}

Explained<void> edit_quotas(dht::VolumeMap& map, const Json& command) {
  QuotaTable& table = map.quotas;
  const uint64_t version = map.version + 1;
  const std::string action = command.at("action");
  if (action == "enable" || action == "disable") {
    if (table.enabled != (action == "enable")) table = {!table.enabled, version};
    return {};
  }
  if (!table.enabled) return explain(quotas_are_off(map.name));
  if (action == "limit-usage") return set_quota_limit(table, version, &Quota::bytes, command);
  if (action == "limit-objects") return set_quota_limit(table, version, &Quota::objects, command);
  if (action == "remove") return remove_quota_limit(table, &Quota::bytes, command);
  if (action == "remove-objects") return remove_quota_limit(table, &Quota::objects, command);
  if (action == "default-soft-limit")
    return quota_number_at(command, "percent", 100).map([&](uint64_t percent) { table.soft_percent = percent; });
  if (action == "recount") {
    table.generation = version;
    return {};
  }
  if (action != "forget") return explain("There is no action " + quote_for_message(action) + " on quotas.");
  const auto removed = command.at("directories").get<std::set<std::string>>();
  std::erase_if(table.limits, [&](const Quota& quota) { return removed.contains(quota.directory.uuid()); });
  return {};
}

}  // namespace

std::string quotas_are_off(const std::string& volume) {
  return fmt::format("Quotas are off for volume {0}. Turn them on: voldctl volume quota {0} enable.", volume);
}

Explained<Json> change_quotas(ClusterState& state, const Json& command) {
  auto volume = volume_to_change(state, command, kFormatOfQuotas);
  if (!volume) return explain(volume.error());
  if (auto edited = edit_quotas(volume->map, command); !edited) return explain(edited.error());
  const bool already = volume->map.quotas == state.volume(volume->map.name)->map.quotas;
  Json result = done(already);
  result["map_version"] = volume->map.version + (already ? 0 : 1);
  if (!already) publish(state, std::move(*volume));
  return result;
}

Explained<void> check_room_for_quotas(const ClusterState& after, const Json& command) {
  const VolumePtr volume = after.volume(command.at("volume").get<std::string>());
  if (!volume || !command.contains("limit") || volume->map.to_json().size() <= kMapWithQuotasSizeMax) return {};
  return explain(fmt::format("The map of volume {} has no room for this limit: with its quotas it may take {} KiB.",
                             volume->map.name, kMapWithQuotasSizeMax >> 10));
}

}  // namespace voldfs::mgmt
