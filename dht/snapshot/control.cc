#include "dht/snapshot/control.h"

#include <algorithm>

#include "brick/base/text/user_text.h"
#include "brick/wire/mirror.h"
#include "dht/snapshot/control_calls.h"

namespace voldfs::dht {
namespace {

// The timeout for connecting to the volume is longer than the election of a new primary.
constexpr uint32_t kControlOpenMs = 8'000;

// Sends `step` to the root's home, which decides it, and then synchronizes the lists of the other bricks.
Explained<void> decide_at_root_home(Volume& volume, wire::SnapshotStep step, uint32_t number) {
  const ControlCalls calls(volume);
  const Answer answer = calls.send_step_to(calls.root_home(), {.step = step, .snapshot = number});
  if (!answer.status) return explain(calls.describe_error(answer));
  // An error does not matter here. The step has taken effect, and the SnapshotAgent also synchronizes the lists.
  static_cast<void>(sync_snapshot_list(volume));
  return {};
}

}  // namespace

Explained<std::unique_ptr<Volume>> open_for_snapshots(VolumeMap map, client::ClientOptions options) {
  std::vector<uint8_t> secret = options.secret;
  VolumeOptions all;
  all.client = std::move(options);
  if (!wire::is_mirror_writer(all.client.client)) all.client.client = wire::client_without_cache();
  all.on_brick_down = client::OnBrickDown::kError;
  return Volume::open(std::move(map), std::move(secret), std::move(all), kControlOpenMs);
}

Explained<MergedSnapshotList> list_snapshots(Volume& volume) {
  const ControlCalls calls(volume);
  const std::vector<Answer> lists = calls.fetch_lists();
  MergedSnapshotList found = calls.merge_lists(lists);
  if (found.brick_errors.size() == lists.size()) return explain(joined(found.brick_errors, " "));
  return found;
}

Explained<MergedSnapshotList> sync_snapshot_list(Volume& volume) {
  const ControlCalls calls(volume);
  std::vector<Answer> lists = calls.fetch_lists();
  MergedSnapshotList found = calls.merge_lists(lists);
  if (found.brick_errors.size() == lists.size()) return explain(joined(found.brick_errors, " "));
  std::vector<Answer> newer = calls.push_list(found.list, lists);
  if (newer.empty() && found.is_authoritative) return found;

  for (Answer& answer : newer) *std::ranges::find(lists, answer.ordinal, &Answer::ordinal) = std::move(answer);
  found = calls.merge_lists(lists);
  if (found.is_authoritative) return found;
  return explain("This requires the brick that has the master copy of the snapshot list. " +
                 joined(found.brick_errors, " "));
}

Explained<void> delete_snapshot(Volume& volume, std::string_view name, const Id& id) {
  const auto found = sync_snapshot_list(volume);
  if (!found) return explain(found.error());
  const Snapshot* snapshot = found->list.find(name);
  if (snapshot == nullptr)
    return explain(fmt::format("Volume {} has no snapshot {}.", volume.map()->name, quote_for_message(name)));
  if (!id.is_none() && snapshot->id != id)
    return explain(fmt::format(
        "Snapshot {} was not deleted, because another snapshot with that name has replaced it in the meantime.", name));
  return decide_at_root_home(volume, wire::SnapshotStep::kDelete, snapshot->number);
}

Explained<std::set<uint32_t>> snapshots_in_use(Volume& volume, int64_t within_ms) {
  const ControlCalls calls(volume);
  std::set<uint32_t> numbers;
  for (const Answer& answer : calls.send_step(calls.bricks(), {.step = wire::SnapshotStep::kLastUses})) {
    // A brick of release 0.4.0 does not know this step.
    if (answer.status == fail(EINVAL)) continue;
    if (!answer.status) return explain(calls.describe_error(answer));
    const auto uses = wire::parse_array<wire::SnapshotUse>(answer.reply.data);
    if (!uses) return explain(fmt::format("Brick {} sent an invalid reply.", answer.ordinal));
    for (const wire::SnapshotUse& use : *uses)
      if (use.idle_ms < within_ms) numbers.insert(use.snapshot);
  }
  return numbers;
}

Explained<void> abort_snapshots(Volume& volume, uint32_t number) {
  const auto found = sync_snapshot_list(volume);
  if (!found) return explain(found.error());
  // Every brick must respond, because a former root's home may be the only one that knows that it has committed one of
  // these attempts.
  if (!found->brick_errors.empty()) return explain(joined(found->brick_errors, " "));
  return decide_at_root_home(volume, wire::SnapshotStep::kAbort, number);
}

}  // namespace voldfs::dht
