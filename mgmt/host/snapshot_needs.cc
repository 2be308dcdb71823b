#include "mgmt/host/snapshot_needs.h"

#include <fmt/format.h>

#include <algorithm>

#include "brick/base/config/keyring.h"
#include "brick/base/config/secret_text.h"
#include "brick/base/config/volume_options.h"
#include "brick/client/brick_client.h"
#include "brick/wire/access.h"
#include "brick/wire/snapshot.h"
#include "dht/map/brick_address.h"

namespace voldfs::mgmt {
namespace {

Result<SnapshotList> snapshot_list_of(const Volume& volume, const dht::BrickEntry& brick) {
  const auto options = std::make_shared<client::ClientOptions>();
  options->volume = volume.map.volume;
  options->client = wire::client_without_cache();
  options->secret = parse_secret_text(volume.secret_for_changes(), "").value_or(Secret());
  options->on_brick_down = client::OnBrickDown::kError;
  client::BrickClient session(dht::address_of(brick), options, {});
  if (const auto connected = session.connect(options->connect_timeout_ms); !connected) return fail(connected.error());
  const auto reply = session.call({wire::Op::kSnapshotRead, wire::SnapshotReadBody{wire::SnapshotQuery::kList}}, {});
  if (!reply) return fail(reply.error());
  return SnapshotList::parse({reinterpret_cast<const char*>(reply->data.data()), reply->data.size()});
}

}  // namespace

Explained<std::vector<std::string>> snapshots_on_leaving_bricks(const Volume& volume) {
  std::vector<std::string> names;
  const auto first = std::ranges::find_if(volume.map.bricks, is_leaving);
  if (!kHasSnapshotsOption.in(volume.map.options) || first == volume.map.bricks.end()) return names;
  SnapshotList list;
  for (const dht::BrickEntry& brick : volume.map.bricks) {
    if (!is_leaving(brick) && brick.ordinal != volume.map.root_home) continue;
    const auto own = snapshot_list_of(volume, brick);
    if (!own)
      return explain(fmt::format("Nothing was changed: brick {} does not list its snapshots: {}.", name_of(brick),
                                 wire::connect_error_text(own.error())));
    list.merge(*own);
  }
  for (const Snapshot& snapshot : list.snapshots) {
    if (first->ordinal <= snapshot.last_ordinal && !list.is_broken(snapshot.number)) names.push_back(snapshot.name);
  }
  return names;
}

std::string removal_needs_force(const dht::VolumeMap& map, const std::vector<std::string>& snapshots) {
  return fmt::format(
      "Nothing was changed: these snapshots need {0}: {1}. To delete them and commit: voldctl volume remove-brick {2} "
      "{0} commit force.",
      leaving_names(map), fmt::join(snapshots, ", "), map.name);
}

Explained<void> check_snapshots_allow_removal(const Volume& volume) {
  const auto snapshots = snapshots_on_leaving_bricks(volume);
  if (!snapshots) return explain(snapshots.error());
  if (!snapshots->empty()) return explain(removal_needs_force(volume.map, *snapshots));
  return {};
}

}  // namespace voldfs::mgmt
