#include "mgmt/api/secret_planner.h"

#include <algorithm>
#include <ctime>

#include "dht/map/secret.h"
#include "mgmt/host/access_status.h"
#include "mgmt/util/refusals.h"
#include "mgmt/util/secret.h"

namespace voldfs::mgmt {

namespace {

constexpr int64_t kRotationDefaultS = 86'400, kRotationMaxS = 365 * kRotationDefaultS;

// A brick learns the new secret from its own node. Until then it refuses the mounts that have changed over.
Explained<void> check_bricks_learn(const Node& node, const Volume& volume, const status::Bricks& bricks) {
  const std::vector<std::string> silent = node.peers().find_unreachable();
  for (const BrickInstance& brick : instances_of(volume.map)) {
    const bool is_unsure = volume.map.started && *bricks.of(brick.id).unsure;
    if (is_unsure || std::ranges::count(silent, brick.node) != 0)
      return explain("Nothing was changed: brick " + name_of(brick) +
                     " or its voldmgmt does not answer, so the brick would accept only the old secret. Bring it "
                     "back, or add `force`: the brick then follows when its voldmgmt is back.");
  }
  return {};
}

}  // namespace

Explained<Json> plan_secret_rotation(const Node& node, const BrickPlanner& planner, const Json& request) {
  const auto state = node.state();
  if (state->cluster.is_none()) return explain("Nothing was changed: " + node.why_nobody_leads());
  const std::string name = request.at("volume");
  const VolumePtr volume = state->volume(name);
  if (!volume) return explain(no_volume(name));
  if (auto known = planner.check_peers_know(*state, kFormatOfAccess); !known) return explain(known.error());
  Json command = {{"id", request.at("id")},
                  {"op", request.at("op")},
                  {"volume", name},
                  {"volume_id", request.value("volume_id", volume->map.volume.uuid())},
                  {"voters", state->voter_numbers()}};
  if (request.at("op") == "volume-rotate-secret-finish") return command;

  const int64_t period_s = request.value("period_s", kRotationDefaultS);
  if (period_s < 0 || period_s > kRotationMaxS) return explain("The period must be between 0 and 365 days.");
  const status::Bricks bricks = ask_volume(*volume);
  if (auto able = check_no_older_brick(*volume, bricks, "cannot change its secret"); !able)
    return explain(able.error());
  const bool force = request.value("force", false);
  if (!force) {
    if (auto reached = check_bricks_learn(node, *volume, bricks); !reached) return explain(reached.error());
  }
  const int64_t now = std::time(nullptr);
  command.update(
      {{"secret", to_hex(random_bytes(dht::kSecretSize))}, {"now", now}, {"until", now + period_s}, {"force", force}});
  return command;
}

}  // namespace voldfs::mgmt
