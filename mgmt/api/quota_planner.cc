#include "mgmt/api/quota_planner.h"

#include "brick/base/text/user_text.h"
#include "mgmt/host/quota_paths.h"
#include "mgmt/state/quota_commands.h"
#include "mgmt/util/refusals.h"

namespace voldfs::mgmt {
namespace {

constexpr uint32_t kQuotaPlanMs = 3'000;

// `way`: from the root to the directory that is to have a limit.
Explained<void> check_not_nested(QuotaBricks& bricks, const std::string& path, const std::vector<Id>& way) {
  const Id& directory = way.back();
  std::vector<Id> others;
  for (const Quota& quota : bricks.map().quotas.limits)
    if (quota.directory != kRootId) others.push_back(quota.directory);
  if (directory == kRootId || std::ranges::count(others, directory) != 0) return {};
  const auto refuse = [&](const char* relation, const std::string& other) {
    return explain(fmt::format("{} {} the quota of {}. Quotas do not nest, except in one on \"/\".",
                               quote_for_message(path), relation, quote_for_message(other)));
  };
  if (const auto above = std::ranges::find_first_of(way, others); above != way.end())
    return refuse("lies in", locate_directories(bricks, {*above}).at(*above).path);
  if (locate_directories(bricks, {directory}).at(directory).subdirectories == 0 && bricks.silent().empty()) return {};
  for (const auto& [id, place] : locate_directories(bricks, others)) {
    if (place.is_removed) continue;
    if (std::ranges::count(place.ancestors, directory) != 0) return refuse("contains", place.path);
    if (!place.path.starts_with('/') && !bricks.silent().empty())
      return explain(quote_for_message(path) + " may contain another quota. " + bricks.silence());
  }
  return {};
}

// Asks the bricks what the action needs, and adds that to the command.
Explained<void> consult_bricks(const Volume& volume, const std::string& action, Json& command) {
  const bool sets = action == "limit-usage" || action == "limit-objects";
  const bool enables = action == "enable" && !volume.map.quotas.enabled;
  if (!sets && !enables && action != "remove" && action != "remove-objects") return {};
  if (!volume.map.started) return explain("Volume " + volume.map.name + " is not started.");
  QuotaBricks bricks(volume, kQuotaPlanMs);
  if (enables) return bricks.check_all_know_quotas();
  const std::string path = command.value("path", "");
  const auto way = resolve_quota_path(bricks, path);
  if (!way) return explain(way.error());
  command["directory"] = way->back().uuid();
  return sets ? check_not_nested(bricks, path, *way) : Explained<void>();
}

}  // namespace

Explained<Json> plan_quota_change(const Node& node, const BrickPlanner& planner, const Json& request) {
  const auto state = node.state();
  if (state->cluster.is_none()) return explain("Nothing was changed: " + node.why_nobody_leads());
  const std::string name = request.at("volume"), action = request.at("action");
  const VolumePtr volume = state->volume(name);
  if (!volume) return explain(no_volume(name));
  // Only `enable` may lock older programs out.
  if (action != "enable" && !volume->map.quotas.enabled) return explain(quotas_are_off(name));
  if (auto known = planner.check_peers_know(*state, kFormatOfQuotas); !known) return explain(known.error());
  Json command = {{"volume_id", volume->map.volume.uuid()}, {"voters", state->voter_numbers()}};
  for (const char* key : {"id", "op", "volume", "volume_id", "action", "path", "limit", "percent"})
    if (request.contains(key)) command[key] = request.at(key);
  return consult_bricks(*volume, action, command).map([&] { return command; });
}

}  // namespace voldfs::mgmt
