#include "brick/base/text/user_text.h"
#include "mgmt/api/proposal.h"
#include "mgmt/host/examine_quotas.h"
#include "mgmt/host/quota_paths.h"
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
    return explain(fmt::format("{} {} {}, which has a quota. To allow nested quotas on this volume, run: {}",
                               quote_for_message(path), relation, quote_for_message(other),
                               quota_upgrade_command(bricks.map().name)));
  };
  if (const auto above = std::ranges::find_first_of(way, others); above != way.end())
    return refuse("is inside", locate_directories(bricks, {*above}).at(*above).path);
  if (locate_directories(bricks, {directory}).at(directory).subdirectories == 0 && bricks.silent().empty()) return {};
  for (const auto& [id, place] : locate_directories(bricks, others)) {
    if (place.is_removed) continue;
    if (std::ranges::count(place.ancestors, directory) != 0) return refuse("contains", place.path);
    if (!place.path.starts_with('/') && !bricks.silent().empty())
      return explain(quote_for_message(path) + " may contain a directory that has a quota. " + bricks.silence());
  }
  return {};
}

// Asks the bricks what the action needs, and adds that to the command.
Explained<void> consult_bricks(const Volume& volume, ChangeQuota& command) {
  const OpenEnum<QuotaAction>& action = command.action;
  const bool sets = action == QuotaAction::kLimitUsage || action == QuotaAction::kLimitObjects;
  const bool enables = action == QuotaAction::kEnable && !volume.map.quotas.enabled;
  if (!sets && !enables && action != QuotaAction::kRemove && action != QuotaAction::kRemoveObjects) return {};
  if (!volume.map.started) return explain("Volume " + volume.map.name + " is not started.");
  QuotaBricks bricks(volume, kQuotaPlanMs);
  if (enables) return bricks.check_all_know_quotas();
  const std::string path = command.path.value_or("");
  const auto way = resolve_quota_path(bricks, path);
  if (!way) return explain(way.error());
  command.directory = way->back();
  return sets && !volume.map.quotas.nests ? check_not_nested(bricks, path, *way) : Explained<void>();
}

// A brick of 0.3.0 has no version in its status.
Explained<void> check_all_know_nesting(Proposal& proposal) {
  const dht::VolumeMap& map = proposal.volume->map;
  if (auto known = proposal.check_peers_know(kFormatOfNesting); !known) return known;
  if (!map.started) return explain("Volume " + map.name + " is not started.");
  proposal.ask_volume();
  for (const BrickInstance& brick : instances_of(map)) {
    const status::Brick& live = proposal.live.of(brick.id);
    if (live.online && live.version.has_value()) continue;
    return explain(
        fmt::format("Nothing was changed: brick {} {}", name_of(brick),
                    live.online ? "runs a release older than 0.4.0. Update voldfs on its server, and restart the brick."
                                : "does not respond, so its release cannot be checked. Bring it online first."));
  }
  return {};
}

// `enable` also works beside servers of 0.3.0, and then leaves the volume with their rules.
Explained<void> choose_quota_rules(Proposal& proposal, ChangeQuota& command) {
  const QuotaTable& table = proposal.volume->map.quotas;
  const bool upgrades = command.action == QuotaAction::kUpgrade;
  if (!upgrades && (command.action != QuotaAction::kEnable || table.enabled)) return {};
  auto known = table.nests ? Explained<void>() : check_all_know_nesting(proposal);
  if (known) command.nests = true;
  if (known || upgrades) return known;
  proposal.notes.push_back(
      "A server does not respond or runs a release older than 0.4.0, so quotas cannot be nested, and holes in "
      "sparse files count as used space. When all servers are updated and online, run: " +
      quota_upgrade_command(command.volume));
  return {};
}

}  // namespace

// The user names a path, and the command the directory's id.
Explained<Json> ChangeQuota::propose(Proposal& proposal) {
  const Request& request = proposal.request;
  ChangeQuota command{proposal.change(), *request.action, request.path, request.limit, request.percent};
  if (proposal.volume->map.quotas.nests) command.only_raise = request.only_raise;
  const bool enables = command.action == QuotaAction::kEnable;
  if (!enables && !proposal.volume->map.quotas.enabled) return explain(quotas_are_off(command.volume));
  if (auto known = proposal.check_peers_know(kFormatOfQuotas); !known) return explain(known.error());
  if (auto asked = consult_bricks(*proposal.volume, command); !asked) return explain(asked.error());
  if (auto chosen = choose_quota_rules(proposal, command); !chosen) return explain(chosen.error());
  // Only these two may lock older programs out.
  if ((enables || command.action == QuotaAction::kUpgrade) && proposal.runs_older_programs())
    proposal.notes.push_back(
        fmt::format("Bricks running a release older than {} can no longer serve this volume.",
                    command.nests.value_or(false) || proposal.volume->map.quotas.nests ? "0.4.0" : "0.3.0"));
  return proposal.commit_within_limits(proposal.entry(command));
}

}  // namespace voldfs::mgmt
