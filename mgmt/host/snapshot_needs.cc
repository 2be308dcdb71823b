#include "mgmt/host/snapshot_needs.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>

#include "brick/base/config/snapshot_list.h"
#include "brick/base/config/volume_options.h"
#include "brick/wire/access.h"
#include "brick/wire/snapshot.h"
#include "mgmt/host/brick_session.h"

namespace voldfs::mgmt {
namespace {

// voldctl 0.4.0 finds the names of the snapshots by these words, so they must not change.
constexpr std::string_view kBeforeNeedingSnapshots = "Nothing was changed: these snapshots need ";
constexpr std::string_view kAfterNeedingSnapshots = ". To delete them and commit: ";

Result<SnapshotList> snapshot_list_of(const Volume& volume, const dht::BrickEntry& brick) {
  const wire::Request request(wire::Op::kSnapshotRead, wire::SnapshotReadBody{wire::SnapshotQuery::kList});
  const auto session = open_brick_session(volume, brick);
  const auto reply = session ? (*session)->call(request, {}) : fail(session.error());
  if (!reply) return fail(reply.error());
  return SnapshotList::parse({reinterpret_cast<const char*>(reply->data.data()), reply->data.size()});
}

// In a directory of epoch 0, which has been adopted, any brick may have names.
std::vector<uint32_t> epochs_with_names_on(const dht::VolumeMap& map, uint16_t ordinal) {
  const auto gets_names = [ordinal](const dht::Target& target) {
    return target.ordinal == ordinal && target.weight != 0;
  };
  std::vector<uint32_t> epochs{0};
  for (const dht::Layout& layout : map.layouts)
    if (std::ranges::any_of(layout.targets(), gets_names)) epochs.push_back(layout.epoch());
  return epochs;
}

Result<bool> is_needed_by_snapshot(client::BrickClient& brick, uint32_t snapshot, std::span<const uint32_t> epochs) {
  const wire::SnapshotControlBody body{.step = wire::SnapshotStep::kHasPart, .snapshot = snapshot};
  const auto reply = brick.call(wire::Request(wire::Op::kSnapshotControl, body, {}, {}, std::as_bytes(epochs)), {});
  if (reply) return reply->body<wire::SnapshotPart>().map([](const auto& part) { return part.is_needed != 0; });
  switch (reply.error().code) {
    case ESTALE: return false;  // it has been deleted meanwhile
    case EINVAL:                // the brick does not know the step
    case EBADMSG:               // it cannot read a record
    case EIO: return true;
    default: return fail(reply.error());
  }
}

// Adds the numbers of the snapshots that need the brick.
Result<void> add_needing_snapshots(const Volume& volume, const dht::BrickEntry& brick, const SnapshotList& list,
                                   std::set<uint32_t>& needing) {
  const auto session = open_brick_session(volume, brick);
  if (!session) return fail(session.error());
  const std::vector<uint32_t> epochs = epochs_with_names_on(volume.map, brick.ordinal);
  for (const Snapshot& each : list.snapshots) {
    if (brick.ordinal > each.last_ordinal || list.is_broken(each.number) || needing.contains(each.number)) continue;
    const auto is_needed = is_needed_by_snapshot(**session, each.number, epochs);
    if (!is_needed) return fail(is_needed.error());
    if (*is_needed) needing.insert(each.number);
  }
  return {};
}

Explained<std::vector<std::string>> snapshots_on_leaving_bricks(const Volume& volume) {
  const auto unanswered = [](const dht::BrickEntry& brick, Error error) {
    return explain(fmt::format("Nothing was changed: the snapshots of brick {} cannot be listed: {}.", name_of(brick),
                               wire::connect_error_text(error)));
  };
  SnapshotList list;
  for (const dht::BrickEntry& brick : volume.map.bricks) {
    if (!is_leaving(brick) && brick.ordinal != volume.map.root_home) continue;
    const auto own = snapshot_list_of(volume, brick);
    if (!own) return unanswered(brick, own.error());
    list.merge(*own);
  }
  std::set<uint32_t> needing;
  for (const dht::BrickEntry& brick : volume.map.bricks) {
    if (!is_leaving(brick)) continue;
    if (const auto added = add_needing_snapshots(volume, brick, list, needing); !added)
      return unanswered(brick, added.error());
  }
  std::vector<std::string> names;
  names.reserve(needing.size());
  for (const uint32_t number : needing) names.push_back(list.find(number)->name);
  return names;
}

}  // namespace

Explained<std::vector<std::string>> snapshots_in_way_of_removal(const Volume& volume) {
  if (!kHasSnapshotsOption.in(volume.map.options)) return {};
  return snapshots_on_leaving_bricks(volume);
}

std::string snapshots_refusal(const Volume& volume, const std::vector<std::string>& snapshots) {
  return fmt::format("{0}{1}: {2}{3}voldctl volume remove-brick {4} {1} commit force.", kBeforeNeedingSnapshots,
                     leaving_names(volume.map), fmt::join(snapshots, ", "), kAfterNeedingSnapshots, volume.map.name);
}

std::vector<std::string> snapshots_in_refusal(std::string_view refusal) {
  const size_t end = refusal.find(kAfterNeedingSnapshots);
  if (refusal.find(kBeforeNeedingSnapshots) >= end || end == std::string_view::npos) return {};
  // A snapshot's name has no colon, comma or space.
  std::string_view rest = refusal.substr(0, end);
  rest.remove_prefix(rest.rfind(':'));
  std::vector<std::string> names;
  while (rest.size() > 2) {
    rest.remove_prefix(2);
    rest.remove_prefix(names.emplace_back(rest.substr(0, rest.find(','))).size());
  }
  return names;
}

}  // namespace voldfs::mgmt
