#include "mgmt/api/replica_planner.h"

#include <fmt/format.h>

#include <chrono>
#include <thread>

#include "brick/base/clock.h"
#include "mgmt/host/brick_room.h"
#include "mgmt/host/conversion.h"
#include "mgmt/host/set_status.h"
#include "mgmt/host/status_fields.h"
#include "mgmt/state/interim_replica.h"
#include "mgmt/util/address.h"
#include "mgmt/util/refusals.h"

namespace voldfs::mgmt {

namespace {

// umount(8) returns before the mount's daemon has ended its sessions.
constexpr int64_t kUnmountMs = 2'000;
constexpr std::chrono::milliseconds kUnmountPoll{100};
constexpr int kTryPortMs = 1'000;
constexpr const char* kKeepItsDisk =
    "Keep the files on that brick's disk. Its set has damage, and they may be the only sound copies.";

// Renews `live` while it waits.
Explained<void> check_unmounted(const Volume& volume, status::Bricks& live) {
  for (const int64_t until = boottime_ms() + kUnmountMs;; live = ask_volume(volume)) {
    const std::string mounts = list_mounts(volume.map, live);
    if (mounts.empty()) return {};
    if (boottime_ms() >= until)
      return explain(fmt::format(
          "Nothing was changed: volume {} is mounted on {}. Unmount it everywhere for the switch between plain and "
          "replicated bricks, and give the command again. A mount that has died counts for 20 s.",
          volume.map.name, mounts));
    std::this_thread::sleep_for(kUnmountPoll);
  }
}

Explained<void> check_current_primary(const Volume& volume, const dht::BrickEntry& brick, const SetStatus& set) {
  if (set.has_current_primary()) return {};
  return explain(fmt::format(
      "Nothing was changed: the replica set of {} has no primary with a majority, so nobody knows which copy is "
      "current. Bring its replicas back. If they are lost, promote the one that is left: voldctl volume promote {} "
      "HOST:/PATH force.",
      name_of(brick), volume.map.name));
}

Explained<void> check_no_last_copy(const Volume& volume, const SetStatus& set, const BrickInstance& replica,
                                   const std::vector<Id>& leaving = {}) {
  if (set.may_have_only_sound_copy(replica.id, leaving))
    return explain(fmt::format(
        "Nothing was changed: brick {0} may have the only sound copy of a file, because the other copies are tied or "
        "damaged. This lists them: voldctl volume quarantine {1}. Wait for their repair, or settle a tie: voldctl "
        "volume heal {1} verify source HOST:/PATH.",
        name_of(replica), volume.map.name));
  if (const status::Replica own = set.report(replica.id); own.quarantine->last_copies == 0 || own.erased) return {};
  return explain(
      fmt::format("Nothing was changed: the quarantine of brick {} may hold the only sound copy of a file. Restore "
                  "what is needed, and discard those entries: voldctl volume quarantine {}.",
                  name_of(replica), volume.map.name));
}

Id voter_in(const Json& directory) { return Id::parse(text_in(directory, "voter")).value_or(Id{}); }

// The rest of a sentence about a plain brick that cannot become a replica now. Empty: it can.
std::string conversion_obstacle(const Volume& volume, const status::Brick& live, const Json& directory) {
  if (directory.is_null()) return "cannot be examined. Is its disk mounted, and does voldmgmt run there?";
  if (!voter_in(directory).is_none())
    return "is still a replica of its former set. Let it start as a plain brick first.";
  if (!volume.map.started) {
    if (member_of(directory, "has_sessions") != true) return "";
    return "was stopped while it had clients. Start the volume, unmount it everywhere, and give the command again.";
  }
  if (!live.online) return "does not answer. Bring it up.";
  if (*live.adopting) return "is still adopting its files. Try again later.";
  if (*live.pinned_files != 0)
    return "has files that a program on its server still has open for writing, past any replica. End that program.";
  return "";
}

}  // namespace

Explained<Json> ReplicaPlanner::plan(const Json& request) const {
  const auto state = node_.state();
  if (state->cluster.is_none()) return explain("Nothing was changed: " + node_.why_nobody_leads());
  const VolumePtr volume = state->volume(request.at("volume").get<std::string>());
  if (!volume) return explain(no_volume(request.at("volume").get<std::string>()));
  if (const auto known = bricks_.check_peers_know(*state, kFormatOfReplicas); !known) return explain(known.error());
  Draft draft{*state, *volume, request, ask_volume(*volume), {}};
  draft.command = growth_command(*state, *volume, request, draft.live);
  draft.command["map_version"] = volume->map.version;
  for (const char* key : {"replica", "arbiter"}) {
    if (request.contains(key)) draft.command[key] = request.at(key);
  }
  const auto planned = request.at("op") == "volume-add-replicas" ? plan_addition(draft) : plan_of_named(draft);
  if (!planned) return explain(planned.error());
  return draft.command;
}

Explained<void> ReplicaPlanner::plan_addition(Draft& draft) const {
  auto places = plan_bricks(draft.state, draft.request.at("bricks"));
  if (!places) return explain(places.error());
  draft.command["bricks"] = std::move(*places);
  if (auto valid = validate(draft); !valid) return valid;
  return check_conversion(draft);
}

Explained<void> ReplicaPlanner::check_conversion(Draft& draft) const {
  std::vector<BrickInstance> plain = instances_of(draft.volume.map);
  std::erase_if(plain, [](const BrickInstance& each) { return each.is_replica; });
  if (plain.empty()) return {};
  if (auto unmounted = check_unmounted(draft.volume, draft.live); !unmounted) return unmounted;
  const auto directories = bricks_.describe(draft.state, draft.volume, plain);
  for (const BrickInstance& brick : plain) {
    const std::string obstacle =
        conversion_obstacle(draft.volume, serving_entry(brick, draft.live), directories.at(brick.id));
    if (!obstacle.empty()) return explain(fmt::format("Nothing was changed: brick {} {}", name_of(brick), obstacle));
  }
  return {};
}

// The commands whose "bricks" are replicas that the volume has.
Explained<void> ReplicaPlanner::plan_of_named(Draft& draft) const {
  std::vector<BrickInstance> named;
  for (const Json& text : draft.request.at("bricks")) {
    auto instance = instance_named(draft.volume, text.get<std::string>());
    if (!instance) return explain(instance.error());
    if (!instance->is_replica) return explain("Brick " + name_of(*instance) + " has no replicas.");
    named.push_back(std::move(*instance));
  }
  if (!draft.volume.map.started)
    return explain(
        fmt::format("Volume {0} is not started, and only its replicas know which copies are current: "
                    "voldctl volume start {0}.",
                    draft.volume.map.name));
  if (draft.request.at("op") == "volume-remove-replicas") return plan_removal(draft, named);
  if (named.size() != 1) return explain("Name one brick.");
  draft.command["old"] = named.front().id.uuid();
  if (draft.request.at("op") == "volume-stop-replica") return plan_stop(draft, named.front());
  return plan_replacement(draft, named.front());
}

Explained<void> ReplicaPlanner::plan_removal(Draft& draft, const std::vector<BrickInstance>& named) {
  draft.command["leaving"] = Json::array();
  for (const BrickInstance& replica : named) draft.command["leaving"].push_back(replica.id.uuid());
  const auto after = dry_run(draft.state, draft.command);
  if (!after) return explain(after.error());
  for (const dht::BrickEntry& brick : (*after)->map.bricks) {
    if (is_gone(brick)) continue;
    const SetStatus set = SetStatus::of(brick, draft.live);
    if (auto current = check_current_primary(draft.volume, brick, set); !current) return current;
    for (const ReplicaEntry& replica : brick.replicas) {
      if (replica.is_leaving || (set.primary.view->in_sync.contains(replica.id) && set.report(replica.id).answers()))
        continue;
      return explain(
          fmt::format("Nothing was changed: brick {} would stay, but is down or not in sync. Wait for its "
                      "heal, or remove that one: voldctl volume heal {} info.",
                      name_of(replica), draft.volume.map.name));
    }
  }
  std::vector<Id> leaving(named.size());
  std::ranges::transform(named, leaving.begin(), &BrickInstance::id);
  for (const BrickInstance& replica : named) {
    const SetStatus set = SetStatus::of(*draft.volume.map.brick(replica.brick_id), draft.live);
    if (auto spare = check_no_last_copy(draft.volume, set, replica, leaving); !spare) return spare;
  }
  if (std::ranges::none_of((*after)->map.bricks, is_becoming_plain)) return {};
  return check_unmounted(draft.volume, draft.live);
}

Explained<void> ReplicaPlanner::plan_stop(Draft& draft, const BrickInstance& replica) {
  for (const Id& stopped : draft.volume.offline) draft.live.erase(stopped.uuid());  // it may not have ended yet
  const SetStatus set = SetStatus::of(*draft.volume.map.brick(replica.brick_id), draft.live);
  if (!set.can_spare(replica.id))
    return explain(
        fmt::format("Nothing was changed: without brick {}, its set would stop serving. Wait until the "
                    "others are up and in sync: voldctl volume heal {} info.",
                    name_of(replica), draft.volume.map.name));
  if (auto spare = check_no_last_copy(draft.volume, set, replica); !spare) {
    // Only a stopped replica can have its disk repaired.
    const status::Brick& live = draft.live.of(replica.id);
    if (live.replica->quarantine->newest_unrepaired->state != "needs-fsck" && !live.has_faulty_disk()) return spare;
    draft.command["notes"].push_back(kKeepItsDisk);
  }
  draft.command.update({{"op", "volume-set-replica-offline"}, {"offline", true}});
  return {};
}

Explained<void> ReplicaPlanner::plan_replacement(Draft& draft, const BrickInstance& old) const {
  auto places = plan_bricks(draft.state, Json::array({draft.request.at("to")}));
  if (!places) return explain(places.error());
  const bool is_in_place =
      places->front().at("path") == old.path && places->front().at("peer") == draft.volume.owners.at(old.id).uuid();
  if (is_in_place && draft.volume.offline.contains(old.id) &&
      is_same_replica(voter_in(bricks_.describe(draft.state, draft.volume, {old}).at(old.id)), old.id)) {
    draft.command.update({{"op", "volume-set-replica-offline"}, {"offline", false}});
    draft.command["notes"].push_back("The directory is still the old replica, which starts again with its files.");
    return {};
  }
  const dht::BrickEntry& brick = *draft.volume.map.brick(old.brick_id);
  const SetStatus set = SetStatus::of(brick, draft.live);
  if (auto current = check_current_primary(draft.volume, brick, set); !current) return current;
  // One that cannot be reached from here may still serve its set.
  const bool is_dead = !set.report(old.id).answers() && (is_in_place || !set.primary.peer(old.id).reachable);
  if (is_in_place && !is_dead)
    return explain(
        fmt::format("Nothing was changed: brick {0} is running. Stop it, and then change its disk: voldctl "
                    "volume reset-brick {1} {0} start.",
                    name_of(old), draft.volume.map.name));
  if (auto spare = check_no_last_copy(draft.volume, set, old); !spare) return spare;
  if (is_dead && !old.is_witness && set.primary.quarantine->unrepaired != 0)
    draft.command["notes"].push_back(kKeepItsDisk);
  draft.command.update({{"bricks", std::move(*places)}, {"dead", is_dead}});
  if (auto valid = validate(draft); !valid || !is_in_place) return valid;
  const uint16_t port = port_kept_by(old.id).value_or(old.port);
  draft.command["wanted_port"] = port;
  if (can_connect(old.host, port, kTryPortMs))  // a process that hangs on its disk may keep it
    draft.command["busy"][draft.volume.owners.at(old.id).uuid()].push_back(port);
  return {};
}

// Compares each new data replica with the copy that it will be healed from. What cannot be measured passes.
Explained<void> ReplicaPlanner::check_room(const Draft& draft, const Volume& after) const {
  std::vector<std::pair<BrickInstance, BrickInstance>> heals;
  std::map<Id, Json> questions;
  for (const BrickInstance& target : instances_of(after.map)) {
    if (target.is_witness || draft.volume.owners.contains(target.id)) continue;
    const dht::BrickEntry& brick = *draft.volume.map.brick(target.brick_id);
    const std::vector<BrickInstance> copies = instances_of(brick);
    const auto primary = std::ranges::find(copies, SetStatus::of(brick, draft.live).primary.id, &BrickInstance::id);
    const BrickInstance& source = primary == copies.end() ? copies.front() : *primary;
    if (heals.empty() || heals.back().first.id != source.id)
      questions[draft.volume.owners.at(source.id)]["measure"].push_back({{"path", source.path}, {"leaving", true}});
    questions[after.owners.at(target.id)]["measure"].push_back({{"path", target.path}, {"leaving", false}});
    heals.emplace_back(source, target);
  }
  const BrickPlanner::Answers answers = bricks_.ask_nodes(draft.state, questions);
  const auto measured = [&](const Volume& volume, const BrickInstance& each) {
    const auto& answer = answers.at(volume.owners.at(each.id));
    return answer ? room_in(*answer, each.host, each.path) : std::nullopt;
  };
  std::vector<PlannedCopy> planned;
  for (const auto& [source, target] : heals) {
    const auto from = measured(draft.volume, source), to = measured(after, target);
    if (from && to) planned.push_back({name_of(target), *from, *to});
  }
  return check_room_to_copy(planned);
}

Explained<void> ReplicaPlanner::validate(Draft& draft) const {
  const auto after = dry_run(draft.state, draft.command);
  if (!after) return explain(after.error());
  const auto valid =
      bricks_.validate(draft.state, draft.volume, **after, draft.request.value("force", false), draft.command);
  return valid ? check_room(draft, **after) : explain(valid.error());
}

}  // namespace voldfs::mgmt
