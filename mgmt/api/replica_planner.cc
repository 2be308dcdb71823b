#include <fmt/format.h>

#include <chrono>
#include <thread>

#include "brick/base/clock.h"
#include "mgmt/api/brick_planner.h"
#include "mgmt/api/kept_port.h"
#include "mgmt/host/brick_room.h"
#include "mgmt/host/conversion.h"
#include "mgmt/host/set_status.h"
#include "mgmt/host/status_fields.h"
#include "mgmt/state/interim_replica.h"
#include "mgmt/util/address.h"

// Plans the commands of state/replica_commands.cc. It asks who is up, and who has a current copy.
namespace voldfs::mgmt {

namespace {

// umount(8) returns before the mount's daemon has ended its sessions.
constexpr int64_t kUnmountMs = 2'000;
constexpr std::chrono::milliseconds kUnmountPoll{100};
constexpr int kTryPortMs = 1'000;
constexpr const char* kKeepItsDisk =
    "Do not erase the disk of that brick. Its replica set has damaged files, and the disk may contain their "
    "only intact copies.";

// Renews `live` while it waits.
Explained<void> check_unmounted(Proposal& proposal) {
  for (const int64_t until = boottime_ms() + kUnmountMs;; proposal.ask_volume()) {
    const std::string mounts = list_mounts(proposal.volume->map, proposal.live);
    if (mounts.empty()) return {};
    if (boottime_ms() >= until)
      return explain(fmt::format(
          "Nothing was changed: volume {} is mounted on {}. Converting between plain and replicated bricks "
          "requires that you unmount it everywhere. Then run the command again. A mount that has crashed still "
          "counts for 20 s.",
          proposal.volume->map.name, mounts));
    std::this_thread::sleep_for(kUnmountPoll);
  }
}

Explained<void> check_current_primary(const Volume& volume, const dht::BrickEntry& brick, const SetStatus& set) {
  if (set.has_current_primary()) return {};
  return explain(fmt::format(
      "Nothing was changed: the replica set of {} has no primary with a quorum, so it is unknown which copy is "
      "current. Bring its replicas back online. If they are permanently lost, promote the remaining one: "
      "voldctl volume promote {} HOST:/PATH force.",
      name_of(brick), volume.map.name));
}

Explained<void> check_no_last_copy(const Volume& volume, const SetStatus& set, const BrickInstance& replica,
                                   const std::vector<Id>& leaving = {}) {
  if (set.may_have_only_sound_copy(replica.id, leaving))
    return explain(fmt::format(
        "Nothing was changed: brick {0} may have the only intact copy of a file, because the other copies are "
        "damaged or disagree. To list these files, run `voldctl volume quarantine {1}`. Wait until they are "
        "repaired, or choose the correct copy with `voldctl volume heal {1} verify source HOST:/PATH`.",
        name_of(replica), volume.map.name));
  if (const status::Replica own = set.report(replica.id); own.quarantine->last_copies == 0 || own.erased) return {};
  return explain(fmt::format(
      "Nothing was changed: the quarantine of brick {} may contain the only intact copy of a file. Restore the "
      "entries that you need, and discard the rest. To list them, run: voldctl volume quarantine {}.",
      name_of(replica), volume.map.name));
}

Id voter_in(const Json& directory) { return Id::parse(text_in(directory, "voter")).value_or(Id{}); }

// The rest of a sentence about a plain brick that cannot become a replica now. Empty: it can.
std::string conversion_obstacle(const Volume& volume, const status::Brick& live, const Json& directory) {
  if (directory.is_null())
    return "cannot be examined. Check that its disk is mounted and that voldmgmt is running on its server.";
  if (!voter_in(directory).is_none())
    return "is still a replica of its former replica set. Start it as a plain brick first.";
  if (member_of(directory, "is_full") == true)
    return "does not have enough free space or inodes to become a replica. Free some space on its disk first.";
  if (!volume.map.started) {
    if (member_of(directory, "has_sessions") != true) return "";
    return "was stopped while clients were connected. Start the volume, unmount it everywhere, and run the command "
           "again.";
  }
  if (!live.online) return "does not respond. Bring it online first.";
  if (*live.adopting) return "is still adopting its existing files. Try again later.";
  if (*live.pinned_files != 0)
    return "has files that a program on its server has open for writing, and these writes would not be replicated. "
           "Stop that program first.";
  return "";
}

Explained<void> check_conversion(Proposal& proposal) {
  std::vector<BrickInstance> plain = instances_of(proposal.volume->map);
  std::erase_if(plain, [](const BrickInstance& each) { return each.is_replica; });
  if (plain.empty()) return {};
  if (auto unmounted = check_unmounted(proposal); !unmounted) return unmounted;
  const auto directories = describe_instances(proposal, *proposal.volume, plain);
  for (const BrickInstance& brick : plain) {
    const std::string obstacle =
        conversion_obstacle(*proposal.volume, serving_entry(brick, proposal.live), directories.at(brick.id));
    if (!obstacle.empty()) return explain(fmt::format("Nothing was changed: brick {} {}", name_of(brick), obstacle));
  }
  return {};
}

// Whether the replica's directory still holds it. A node that does not answer must not pass for one with a new disk,
// because the administrator would then be told to empty the directory.
Explained<bool> is_still_replica(const Proposal& proposal, const BrickInstance& replica) {
  const Id& owner = proposal.volume->owners.at(replica.id);
  const auto answer = ask_nodes(proposal, {{owner, Json{{"describe", Json::array({replica.path})}}}}).at(owner);
  if (!answer)
    return explain(fmt::format(
        "Nothing was changed: server {} did not report the contents of {}. Start voldmgmt there, or try again. {}",
        replica.node, replica.path, answer.error()));
  return is_same_replica(voter_in(member_of(*answer, replica.path.c_str())), replica.id);
}

Explained<void> check_removal(Proposal& proposal, const std::vector<BrickInstance>& named,
                              const RemoveReplicas& command) {
  const auto after = proposal.dry_run(command);
  if (!after) return explain(after.error());
  for (const dht::BrickEntry& brick : (*after)->map.bricks) {
    if (is_gone(brick)) continue;
    const SetStatus set = SetStatus::of(brick, proposal.live);
    if (auto current = check_current_primary(*proposal.volume, brick, set); !current) return current;
    for (const ReplicaEntry& replica : brick.replicas) {
      if (replica.is_leaving || (set.primary.view->in_sync.contains(replica.id) && set.report(replica.id).answers()))
        continue;
      return explain(
          fmt::format("Nothing was changed: brick {} would remain, but it is offline or out of sync. Remove that brick "
                      "instead, or wait until it is healed. To check, run: voldctl volume heal {} info.",
                      name_of(replica), proposal.volume->map.name));
    }
  }
  for (const BrickInstance& replica : named) {
    const SetStatus set = SetStatus::of(*proposal.volume->map.brick(replica.brick_id), proposal.live);
    if (auto spare = check_no_last_copy(*proposal.volume, set, replica, command.leaving); !spare) return spare;
  }
  if (std::ranges::none_of((*after)->map.bricks, is_becoming_plain)) return {};
  return check_unmounted(proposal);
}

// Compares each new data replica with the copy that it will be healed from. What cannot be measured passes.
Explained<void> check_room_for_heals(const Proposal& proposal, const Volume& after) {
  std::vector<std::pair<BrickInstance, BrickInstance>> heals;
  std::map<Id, Json> questions;
  for (const BrickInstance& target : instances_of(after.map)) {
    if (target.is_witness || proposal.volume->owners.contains(target.id)) continue;
    const dht::BrickEntry& brick = *proposal.volume->map.brick(target.brick_id);
    const std::vector<BrickInstance> copies = instances_of(brick);
    const auto primary = std::ranges::find(copies, SetStatus::of(brick, proposal.live).primary.id, &BrickInstance::id);
    const BrickInstance& source = primary == copies.end() ? copies.front() : *primary;
    if (heals.empty() || heals.back().first.id != source.id)
      questions[proposal.volume->owners.at(source.id)]["measure"].push_back({{"path", source.path}, {"leaving", true}});
    questions[after.owners.at(target.id)]["measure"].push_back({{"path", target.path}, {"leaving", false}});
    heals.emplace_back(source, target);
  }
  const NodeAnswers answers = ask_nodes(proposal, questions);
  const auto measured = [&](const Volume& volume, const BrickInstance& each) {
    const auto& answer = answers.at(volume.owners.at(each.id));
    return answer ? room_in(*answer, each.host, each.path) : std::nullopt;
  };
  std::vector<PlannedCopy> planned;
  for (const auto& [source, target] : heals) {
    const auto from = measured(*proposal.volume, source), to = measured(after, target);
    if (from && to) planned.push_back({name_of(target), *from, *to});
  }
  return check_room_to_copy(planned);
}

Explained<void> validate_replicas(Proposal& proposal, auto& command) {
  const auto after = proposal.dry_run(command);
  if (!after) return explain(after.error());
  const auto valid = validate(proposal, **after, proposal.force(), &command);
  return valid ? check_room_for_heals(proposal, **after) : explain(valid.error());
}

// The first step of the plans whose bricks are replicas that the volume has.
Explained<std::vector<BrickInstance>> replicas_named(Proposal& proposal) {
  if (const auto known = proposal.check_peers_know(kFormatOfReplicas); !known) return explain(known.error());
  proposal.ask_volume();
  std::vector<BrickInstance> named;
  for (const std::string& text : *proposal.request.bricks) {
    auto instance = instance_named(*proposal.volume, text);
    if (!instance) return explain(instance.error());
    if (!instance->is_replica) return explain("Brick " + name_of(*instance) + " has no replicas.");
    named.push_back(std::move(*instance));
  }
  if (proposal.volume->map.started) return named;
  return explain(
      fmt::format("Volume {0} is not started, and only running replicas can report which copies are current. Start it "
                  "first: voldctl volume start {0}.",
                  proposal.volume->map.name));
}

}  // namespace

Explained<Json> AddReplicas::propose(Proposal& proposal) {
  if (const auto known = proposal.check_peers_know(kFormatOfReplicas); !known) return explain(known.error());
  proposal.ask_volume();
  const Request& request = proposal.request;
  AddReplicas command{{proposal.change(), {}, {}, request.replica, request.arbiter}, proposal.volume->map.version};
  if (auto named = plan_bricks(*proposal.state, *request.bricks, command); !named) return explain(named.error());
  if (auto valid = validate_replicas(proposal, command); !valid) return explain(valid.error());
  return check_conversion(proposal).map([&] { return proposal.commit(command); });
}

Explained<Json> RemoveReplicas::propose(Proposal& proposal) {
  const auto named = replicas_named(proposal);
  if (!named) return explain(named.error());
  const Request& request = proposal.request;
  RemoveReplicas command{proposal.change(), proposal.volume->map.version, {}, request.replica, request.arbiter};
  for (const BrickInstance& each : *named) command.leaving.push_back(each.id);
  return check_removal(proposal, *named, command).map([&] { return proposal.commit(command); });
}

Explained<Json> SetReplicaOffline::propose(Proposal& proposal) {
  const auto named = replicas_named(proposal);
  if (!named || named->size() != 1) return explain(named ? "Specify exactly one brick." : named.error());
  const Volume& before = *proposal.volume;
  const BrickInstance& replica = named->front();
  const SetReplicaOffline command{proposal.change(), before.map.version, replica.id, true};
  if (before.offline.contains(replica.id)) return proposal.commit(command);      // The command is being repeated.
  for (const Id& stopped : before.offline) proposal.live.erase(stopped.uuid());  // it may not have ended yet
  const SetStatus set = SetStatus::of(*before.map.brick(replica.brick_id), proposal.live);
  if (!set.can_spare(replica.id))
    return explain(fmt::format(
        "Nothing was changed: without brick {}, its replica set would become unavailable. Wait until the other "
        "replicas are online and in sync (see `voldctl volume heal {} info`) and can reach each other (see "
        "`voldctl status`).",
        name_of(replica), before.map.name));
  if (auto spare = check_no_last_copy(before, set, replica); !spare) {
    // Only a stopped replica can have its disk repaired.
    const status::Brick& live = proposal.live.of(replica.id);
    if (live.replica->quarantine->newest_unrepaired->state != status::EntryState::kNeedsFsck && !live.has_faulty_disk())
      return explain(spare.error());
    proposal.notes.emplace_back(kKeepItsDisk);
  }
  return proposal.commit(command);
}

Explained<Json> ReplaceReplica::propose(Proposal& proposal) {
  const auto named = replicas_named(proposal);
  if (!named || named->size() != 1) return explain(named ? "Specify exactly one brick." : named.error());
  const Volume& before = *proposal.volume;
  const BrickInstance& old = named->front();
  ReplaceReplica command{{proposal.change()}, before.map.version, old.id};
  if (auto placed = plan_bricks(*proposal.state, {*proposal.request.to}, command); !placed)
    return explain(placed.error());
  const Id& owner = before.owners.at(old.id);
  const bool is_in_place = command.bricks.front().path == old.path && command.bricks.front().peer == owner;
  const auto is_intact = is_in_place && before.offline.contains(old.id) ? is_still_replica(proposal, old) : false;
  if (!is_intact) return explain(is_intact.error());
  if (*is_intact) {
    proposal.notes.emplace_back(
        "The directory still contains the old replica, which will be restarted with its existing files.");
    return proposal.commit(SetReplicaOffline{proposal.change(), before.map.version, old.id, false});
  }
  // The command is being repeated. The replica of its first run may take the directory at any moment.
  if (is_in_place && !before.offline.contains(old.id) && !before.ready.contains(old.id) && !port_kept_by(old.id)) {
    proposal.notes.emplace_back("A new replica has already been assigned to this directory, but has not started yet.");
    return proposal.commit(SetReplicaOffline{proposal.change(), before.map.version, old.id, false});
  }
  const dht::BrickEntry& brick = *before.map.brick(old.brick_id);
  const SetStatus set = SetStatus::of(brick, proposal.live);
  if (auto current = check_current_primary(before, brick, set); !current) return explain(current.error());
  // One that cannot be reached from here may still serve its set.
  command.dead = !set.report(old.id).answers() && (is_in_place || !set.primary.peer(old.id).reachable);
  if (is_in_place && !command.dead)
    return explain(fmt::format(
        "Nothing was changed: brick {0} is running. Before you change its disk, stop it with: voldctl volume "
        "reset-brick {1} {0} start.",
        name_of(old), before.map.name));
  if (auto spare = check_no_last_copy(before, set, old); !spare) return explain(spare.error());
  if (command.dead && !old.is_witness && set.primary.quarantine->unrepaired != 0)
    proposal.notes.emplace_back(kKeepItsDisk);
  if (auto valid = validate_replicas(proposal, command); !valid) return explain(valid.error());
  if (!is_in_place) return proposal.commit(command);
  const uint16_t port = port_kept_by(old.id).value_or(old.port);
  // A process that hangs on its disk may keep it.
  if (can_connect(old.host, port, kTryPortMs)) command.busy.ensure()[owner.uuid()].push_back(port);
  return commit_keeping_port(proposal.node, command, *proposal.request.id, port);
}

}  // namespace voldfs::mgmt
