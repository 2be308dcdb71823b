#include <algorithm>
#include <ctime>

#include "dht/map/secret.h"
#include "mgmt/api/proposal.h"
#include "mgmt/host/access_status.h"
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

Explained<Json> RotateSecret::propose(Proposal& proposal) {
  if (auto known = proposal.check_peers_know(kFormatOfAccess); !known) return explain(known.error());
  const auto period_s = static_cast<int64_t>(proposal.request.period_s.value_or(kRotationDefaultS));
  if (period_s < 0 || period_s > kRotationMaxS) return explain("The period must be between 0 and 365 days.");
  RotateSecret command{proposal.change(), to_hex(random_bytes(dht::kSecretSize)), 0, 0, proposal.force()};
  proposal.ask_volume();
  auto able = check_no_older_brick(*proposal.volume, proposal.live, "cannot change its secret");
  if (able && !proposal.force()) able = check_bricks_learn(proposal.node, *proposal.volume, proposal.live);
  if (!able) return explain(able.error());
  command.now = std::time(nullptr);
  command.until = command.now + period_s;
  return proposal.commit_within_limits(proposal.entry(command));
}

Explained<Json> RotateSecretFinish::propose(Proposal& proposal) {
  if (auto known = proposal.check_peers_know(kFormatOfAccess); !known) return explain(known.error());
  return proposal.commit_within_limits(proposal.entry(RotateSecretFinish{proposal.change()}));
}

}  // namespace voldfs::mgmt
