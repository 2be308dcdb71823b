#include <algorithm>
#include <ctime>

#include "brick/base/release.h"
#include "dht/map/secret.h"
#include "mgmt/api/proposal.h"
#include "mgmt/host/access_status.h"
#include "mgmt/host/brick_link.h"
#include "mgmt/util/secret.h"

namespace voldfs::mgmt {

namespace {

constexpr int64_t kRotationDefaultS = 86'400, kRotationMaxS = 365 * kRotationDefaultS;
constexpr int64_t kSnapshotProbeMs = 3'000;
constexpr uint32_t kFirstReleaseWithKeys = 0x000500;

// A brick learns the new secret from its own node. Until then it refuses the mounts that have changed over.
Explained<void> check_bricks_learn(const Node& node, const Volume& volume, const status::Bricks& bricks) {
  const std::vector<std::string> silent = node.peers().find_unreachable();
  for (const BrickInstance& brick : instances_of(volume.map)) {
    const bool is_unsure = volume.map.started && *bricks.of(brick.id).unsure;
    if (is_unsure || std::ranges::count(silent, brick.node) != 0)
      return explain(
          "Nothing was changed: brick " + name_of(brick) +
          " or its voldmgmt does not respond, so the brick would accept only the old secret. Bring it online, or "
          "add `force`. With `force`, the brick gets the new secret when its voldmgmt is back.");
  }
  return {};
}

// A replica without the servers' key could not link to the others, and it gets the key only from its own node.
Explained<void> check_ready_for_snapshots(const Node& node, const Volume& volume) {
  if (!volume.map.started) return explain("Volume " + volume.map.name + " is not started.");
  const std::vector<std::string> silent = node.peers().find_unreachable();
  for (const BrickInstance& brick : instances_of(volume.map)) {
    // A brick that knows the operation refuses this one for its lack of a body or of a session.
    const auto probe = call_brick({volume.map.volume, volume.secret, brick}, kSnapshotProbeMs, wire::Op::kSnapshotRead);
    const int refusal = probe ? 0 : probe.error().code;
    if (refusal == ENOSYS)
      return explain(
          "Nothing was changed: brick " + name_of(brick) +
          " runs a release older than 0.4.0, which does not support snapshots. Update voldfs on its server, and "
          "restart the brick.");
    if ((refusal != EPROTO && refusal != EPERM) || std::ranges::count(silent, brick.node) != 0)
      return explain(
          "Nothing was changed: brick " + name_of(brick) +
          " or its voldmgmt does not respond. Both must be running for every brick when you enable snapshots.");
  }
  return {};
}

// The first key needs the servers' key on every brick, as the first snapshot does.
Explained<void> check_ready_for_keys(Proposal& proposal) {
  const dht::VolumeMap& map = proposal.volume->map;
  if (!map.started)
    return explain("Start volume " + map.name + " before you add its first key: voldctl volume start " + map.name +
                   ".");
  const std::vector<std::string> silent = proposal.node.peers().find_unreachable();
  proposal.ask_volume();
  for (const BrickInstance& brick : instances_of(map)) {
    const status::Brick& live = proposal.live.of(brick.id);
    if (!live.online || std::ranges::count(silent, brick.node) != 0)
      return explain(
          "Nothing was changed: brick " + name_of(brick) +
          " or its voldmgmt does not respond. Both must be running for every brick when you add a volume's first key.");
    if (parse_release(*live.version) < kFirstReleaseWithKeys)
      return explain("Nothing was changed: brick " + name_of(brick) +
                     " runs a release older than 0.5.0, which does not support keys. Update voldfs on its server, and "
                     "restart the brick.");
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

Explained<Json> EnableSnapshots::propose(Proposal& proposal) {
  if (auto known = proposal.check_peers_know(kFormatOfSnapshots); !known) return explain(known.error());
  if (auto ready = check_ready_for_snapshots(proposal.node, *proposal.volume); !ready) return explain(ready.error());
  if (proposal.runs_older_programs())
    proposal.notes.emplace_back("Bricks running a release older than 0.4.0 can no longer serve this volume.");
  const EnableSnapshots command{proposal.change(), to_hex(random_bytes(dht::kSecretSize))};
  return proposal.commit_within_limits(proposal.entry(command));
}

Explained<Json> AddKey::propose(Proposal& proposal) {
  if (auto known = proposal.check_peers_know(kFormatOfKeys); !known) return explain(known.error());
  const AddKey command{proposal.change(), proposal.request.key_name.value_or(""),
                       proposal.request.right.value_or(KeyRight::kFull), Id::random(),
                       to_hex(random_bytes(dht::kSecretSize))};
  if (!proposal.volume->map.keys.was_ever_used()) {
    if (auto ready = check_ready_for_keys(proposal); !ready) return explain(ready.error());
    if (proposal.runs_older_programs())
      proposal.notes.emplace_back("Bricks running a release older than 0.5.0 can no longer serve this volume.");
  }
  return proposal.commit_within_limits(proposal.entry(command));
}

// A brick that does not respond is no obstacle, because shutting a client out must not wait for it.
Explained<Json> RevokeKey::propose(Proposal& proposal) {
  if (auto known = proposal.check_peers_know(kFormatOfKeys); !known) return explain(known.error());
  return proposal.commit(RevokeKey{proposal.change(), proposal.request.key_name.value_or("")});
}

}  // namespace voldfs::mgmt
