#include "mgmt/control/replica_watch.h"

#include <spdlog/spdlog.h>

#include <algorithm>

#include "brick/base/clock.h"
#include "mgmt/host/brick_questions.h"
#include "mgmt/host/conversion.h"

namespace voldfs::mgmt {

namespace {

constexpr uint32_t kAskReplicasMs = 700;  // all together; the watch has other things to look at
constexpr int64_t kPlainLookMs = 10'000;

}  // namespace

std::vector<std::pair<std::string, Json>> set_events(const dht::BrickEntry& brick, const status::Replica& before,
                                                     const status::Replica& now) {
  std::vector<std::pair<std::string, Json>> events;
  for (const ReplicaEntry& replica : brick.replicas) {
    const auto add = [&](const char* type, Json data = Json::object()) {
      data.update({{"brick", brick.id.uuid()}, {"replica", name_of(replica)}, {"in_sync", now.view->in_sync.size()}});
      events.emplace_back(type, std::move(data));
    };
    // Also at the first look, because the damage may be from a time without voldmgmt.
    if (const auto& held = *now.quarantine; replica.id == now.id && held.newest->id > before.quarantine->newest->id)
      add("replica.damage",
          {{"path", held.newest->path}, {"reason", held.newest->reason}, {"disputed", held.disputed}});
    if (!before.view.has_value() || now.view->primary != now.id) continue;
    const bool was_in_sync = before.view->in_sync.contains(replica.id),
               is_in_sync = now.view->in_sync.contains(replica.id);
    if (was_in_sync && !is_in_sync && !replica.is_leaving) add("replica.degraded");
    if (!was_in_sync && is_in_sync && replica.id != now.id) add("replica.healed");
    const std::string error = now.peer(replica.id).heal->error;
    if (!error.empty() && error != before.peer(replica.id).heal->error)
      add("replica.heal-failing", {{"reason", error}});
    if (replica.id != now.id) continue;
    if (before.view->primary != now.id)
      add("replica.failover", {{"forced", now.view->generation != before.view->generation}});
    if (!now.verification->differences.empty() && now.verification->finished_at != before.verification->finished_at)
      add("replica.differences",
          {{"differences", now.verification->differences.size()}, {"unrepaired", now.verification->unrepaired()}});
  }
  return events;
}

void ReplicaWatch::look_at_plain_bricks(const ClusterState& state) {
  std::vector<BrickContact> contacts;
  std::vector<std::string> volumes;  // of the contacts
  for (const auto& [name, volume] : state.volumes) {
    for (BrickContact& contact : contacts_of(*volume)) {
      if (!volume->map.started || contact.brick.is_replica || !volume->is_held_by(contact.brick, node_.identity().node))
        continue;
      contacts.push_back(std::move(contact));
      volumes.push_back(name);
    }
  }
  const status::Bricks answers = ask_bricks(contacts, kAskReplicasMs);
  auto before = std::exchange(unreadable_, {});
  for (size_t i = 0; i < contacts.size(); ++i) {
    const BrickInstance& brick = contacts[i].brick;
    const auto& paths = unreadable_[brick.id] = answers.of(brick.id).unreadable.held.value_or(before[brick.id]);
    if (paths.empty() || paths == before[brick.id]) continue;
    events_.seen("brick.damage",
                 {{"brick", brick.id.uuid()}, {"volume", volumes[i]}, {"path", brick.path}, {"unreadable", paths}});
  }
}

void ReplicaWatch::look(const ClusterState& state) {
  if (boottime_ms() >= plain_look_ms_) {
    look_at_plain_bricks(state);
    plain_look_ms_ = boottime_ms() + kPlainLookMs;
  }
  const Id me = node_.identity().node;
  std::vector<BrickContact> contacts;
  std::vector<const Volume*> volumes;  // of the contacts
  for (const auto& [name, volume] : state.volumes) {
    if (!volume->map.is_replicated()) continue;
    for (BrickContact& contact : contacts_of(*volume)) {
      if (!contact.brick.is_replica || contact.brick.is_witness || !volume->is_held_by(contact.brick, me)) continue;
      contacts.push_back(std::move(contact));
      volumes.push_back(volume.get());
    }
  }
  const status::Bricks answers = ask_bricks(contacts, kAskReplicasMs);
  std::map<Id, status::Replica> before = std::exchange(last_, {});
  const Volume* changed = nullptr;  // its other sets must confirm the new map first
  for (size_t i = 0; i < contacts.size(); ++i) {
    const Id& id = contacts[i].brick.id;
    const status::Replica& now = *answers.of(id).replica;
    const bool is_known = now.id == id && now.view.has_value();
    last_[id] = is_known ? now : before[id];
    if (!is_known) continue;
    const dht::BrickEntry& brick = *volumes[i]->map.brick(contacts[i].brick.brick_id);
    for (auto& [type, data] : set_events(brick, before[id], now)) {
      data["volume"] = volumes[i]->map.name;
      events_.seen(type, std::move(data));
    }
    // Only a primary that serves knows its mounts.
    if (is_becoming_plain(brick) && (!now.serves || is_brick_in_use(answers.of(id)))) continue;
    if (volumes[i] != changed && drop_released(state, *volumes[i], brick, answers.of(id))) changed = volumes[i];
  }
}

// Returns whether it has proposed a change. A failure is tried again at the next look.
bool ReplicaWatch::drop_released(const ClusterState& state, const Volume& volume, const dht::BrickEntry& brick,
                                 const status::Brick& report) {
  if (std::ranges::none_of(brick.replicas, &ReplicaEntry::is_leaving)) return false;
  if (!has_released(report, brick, volume.map.version) || !node_.knowledge().led) return false;
  const Json done = node_.commit(new_command(DropReplicas{change_of(state, volume.map), volume.map.version, brick.id}));
  if (!done.value("ok", false))
    spdlog::info("replicas_not_dropped volume={} reason=\"{}\"", volume.map.name, done.value("error", ""));
  return true;
}

}  // namespace voldfs::mgmt
