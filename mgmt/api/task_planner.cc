#include <algorithm>
#include <set>

#include "mgmt/api/brick_planner.h"
#include "mgmt/host/brick_questions.h"
#include "mgmt/host/brick_room.h"
#include "mgmt/host/set_status.h"
#include "mgmt/host/snapshot_needs.h"
#include "mgmt/host/task_status.h"
#include "mgmt/state/options.h"
#include "mgmt/util/refusals.h"

// Plans the commands of state/task_commands.cc. It asks who is up, what is left to move, and whether that fits.
namespace voldfs::mgmt {

namespace {

constexpr int kAskOwnerMs = 2000;
constexpr int64_t kSearchSliceMs = 8000;  // well below the time for which voldctl waits

bool answers(const status::Bricks& live, const dht::BrickEntry& brick) { return serving_entry(brick, live).online; }

// Fails unless the bricks of the volume, but for `lost`, are up and have a mover.
Explained<void> check_movers(const Volume& volume, const status::Bricks& live, const std::vector<Id>& lost) {
  for (const dht::BrickEntry& brick : volume.map.bricks) {
    if (is_gone(brick) || std::ranges::count(lost, brick.id) != 0) continue;
    if (!answers(live, brick) && !brick.replicas.empty())
      return explain("Nothing was changed: the replica set of " + name_of(brick) +
                     " is unavailable. Bring its replicas online first.");
    if (!answers(live, brick))
      return explain("Nothing was changed: brick " + name_of(brick) +
                     " does not respond. Bring it online first. If its disk is " +
                     "lost, run: voldctl volume replace-brick " + volume.map.name + " " + name_of(brick) +
                     " HOST:/PATH commit force.");
    if (!*serving_entry(brick, live).follows_moves)
      return explain(
          "Nothing was changed: brick " + name_of(brick) +
          " runs an older release, which cannot move files. Update voldfs on its server, and restart the brick.");
  }
  return {};
}

// An earlier release may have stored "5.0".
unsigned min_free_of(const dht::VolumeMap& map) {
  const char* const key = kMinFreeOption.key;
  return kMinFreeOption.parse(plain_option_value(key, option_value(map.options, key))).value_or(0);
}

// The stand-in for `lost`, in a directory beside the brick `host`.
NewBrick stand_in_beside(const Volume& volume, const BrickInstance& host, const dht::BrickEntry& lost) {
  const std::string suffix = ".stand-in-" + std::to_string(lost.ordinal) + "-" + std::to_string(lost.generation + 1);
  return {lost.id, volume.owners.at(host.id), host.path + suffix, lost.generation};
}

Explained<void> plan_successor(const Proposal& proposal, Placement& command) {
  if (proposal.request.bricks->size() != 1) return explain("Specify exactly one old brick and one new brick.");
  return plan_bricks(*proposal.state, {*proposal.request.to}, command);
}

// The first step of each plan. Returns the bricks that `texts` name. A replicated one is named by all of its replicas.
Explained<std::vector<Id>> begin_task_plan(Proposal& proposal, const std::vector<std::string>& texts) {
  proposal.ask_volume();
  const Volume& volume = *proposal.volume;
  std::vector<Id> bricks;
  std::set<Id> instances;
  for (const std::string& text : texts) {
    const auto instance = instance_named(volume, text);
    if (!instance) return explain(instance.error());
    instances.insert(instance->id);
    const Id& brick = instance->brick_id;
    if (!instance->is_replica || std::ranges::count(bricks, brick) == 0) bricks.push_back(brick);
  }
  for (const Id& brick : bricks) {
    for (const ReplicaEntry& replica : volume.map.brick(brick)->replicas) {
      if (!replica.is_leaving && !instances.contains(replica.id))
        return explain("Nothing was changed: you must specify all bricks of a replica set, and " + name_of(replica) +
                       " is missing. " + "To reduce the number of replicas instead, run: voldctl volume remove-brick " +
                       volume.map.name + " replica N BRICK... force.");
    }
  }
  return proposal.check_peers_know(kFormatOfGrowth).map([&] { return bricks; });
}

// A brick that cannot be reached from here may still serve others, so its own node is asked too.
Explained<void> check_dead(const Proposal& proposal, const std::vector<Id>& named, const std::string& instead) {
  if (!proposal.volume->map.started) return {};  // the state machine refuses that
  for (const BrickInstance& brick : instances_of(proposal.volume->map)) {
    if (brick.is_witness || std::ranges::count(named, brick.brick_id) == 0) continue;
    const status::Replica report = *serving_entry(brick, proposal.live).replica;
    if (report.answers() && !report.view.has_value()) continue;  // a blank replica has no files
    if (answers(proposal.live, brick))
      return explain("Nothing was changed: brick " + name_of(brick) +
                     " is online. `force` abandons a brick's files, so it is only for bricks that are lost. " +
                     instead);
    const Peer* owner = proposal.state->peer(proposal.volume->owners.at(brick.id));
    const auto said = proposal.node.peers().call(*owner, "GET", "/v1/local/bricks?volume=" + proposal.volume->map.name,
                                                 nullptr, kAskOwnerMs);
    const Json entry = said ? said->value("bricks", Json::object()).value(brick.id.uuid(), Json()) : Json();
    if (entry.contains("pid"))
      return explain("Nothing was changed: process " + entry.at("pid").dump() + " on " + owner->name +
                     " is still serving brick " + name_of(brick) +
                     ", but does not respond to this server. If the brick is lost, unmount its disk and terminate that "
                     "process first.");
  }
  return {};
}

// A node that does not answer is represented by the status of its bricks, each as if it had a disk of its own.
// A replica set is represented by its primary.
Explained<void> check_room_for_moves(const Proposal& proposal, const Volume& after) {
  std::vector<BrickInstance> counted = instances_of(after.map);
  std::erase_if(counted, [&](const BrickInstance& brick) {
    if (!is_leaving(brick) && brick.weight == 0) return true;
    return brick.is_replica && SetStatus::of(*after.map.brick(brick.brick_id), proposal.live).primary.id != brick.id;
  });
  std::map<Id, Json> questions;
  for (const BrickInstance& brick : counted)
    questions[after.owners.at(brick.id)]["measure"].push_back({{"path", brick.path}, {"leaving", is_leaving(brick)}});
  const NodeAnswers answered = ask_nodes(proposal, questions);
  std::vector<BrickRoom> rooms;
  for (const BrickInstance& brick : counted) {
    const auto& answer = answered.at(after.owners.at(brick.id));
    if (const auto room = answer ? room_in(*answer, brick.host, brick.path) : std::nullopt) {
      rooms.emplace_back(*room).leaving = is_leaving(brick);
      continue;
    }
    const uint64_t total = *proposal.live.of(brick.id).total_bytes, free = *proposal.live.of(brick.id).free_bytes;
    rooms.push_back({brick.id.uuid(), is_leaving(brick), total, free, total - std::min(total, free)});
  }
  return check_room_to_leave(rooms, min_free_of(after.map));
}

Explained<Json> commit_after_dry_run(const Proposal& proposal, const auto& command) {
  return proposal.dry_run(command).map([&](const VolumePtr&) { return proposal.commit(command); });
}

Explained<Json> start_task(Proposal& proposal, auto& command, Placement* placement = nullptr) {
  const auto after = proposal.dry_run(command);
  if (!after) return explain(after.error());
  if (auto able = check_movers(*proposal.volume, proposal.live, {}); !able) return explain(able.error());
  if (auto valid = validate(proposal, **after, proposal.force(), placement); !valid) return explain(valid.error());
  if constexpr (requires { command.leaving; }) {
    if (auto fits = check_room_for_moves(proposal, **after); !fits) return explain(fits.error());
  }
  return commit_after_dry_run(proposal, command);
}

}  // namespace

Explained<Json> RebalanceStart::propose(Proposal& proposal) {
  if (const auto begun = begin_task_plan(proposal, {}); !begun) return explain(begun.error());
  RebalanceStart command{proposal.change(), Id::random(), proposal.request.fix_layout.value_or(false),
                         proposal.force()};
  return start_task(proposal, command);
}

Explained<Json> RebalanceStop::propose(Proposal& proposal) {
  if (const auto begun = begin_task_plan(proposal, {}); !begun) return explain(begun.error());
  return commit_after_dry_run(proposal, RebalanceStop{proposal.change()});
}

Explained<Json> RemoveBrickStart::propose(Proposal& proposal) {
  const auto named = begin_task_plan(proposal, *proposal.request.bricks);
  if (!named) return explain(named.error());
  RemoveBrickStart command{proposal.change(), Id::random(), *named};
  return start_task(proposal, command);
}

Explained<Json> RemoveBrickStop::propose(Proposal& proposal) {
  const auto named = begin_task_plan(proposal, *proposal.request.bricks);
  return named ? commit_after_dry_run(proposal, RemoveBrickStop{proposal.change(), *named}) : explain(named.error());
}

Explained<Json> RemoveBrickCommit::propose(Proposal& proposal) {
  const auto named = begin_task_plan(proposal, *proposal.request.bricks);
  if (!named) return explain(named.error());
  const RemoveBrickCommit command{proposal.change(), *named};
  const dht::VolumeMap& map = proposal.volume->map;
  if (!command.completed.has_value() && map.started && map.task && std::ranges::any_of(map.bricks, is_leaving))
    return explain("Nothing was changed: the removal is not complete." +
                   TaskStatus::of(map, proposal.volume->task_notes, proposal.live).what_is_left());
  if (const auto after = proposal.dry_run(command); !after) return explain(after.error());
  // The snapshots are asked first: if none needs the bricks, no restore can bring a file back behind the search. Their
  // refusal comes last, because voldctl deletes snapshots only if nothing else is in the way.
  const auto snapshots = snapshots_in_way_of_removal(*proposal.volume);
  LeftFileSearch& search = proposal.node.left_files();
  if (auto empty = search.run(*proposal.volume, kSearchSliceMs); !empty) {
    if (search.is_unfinished(*proposal.volume)) proposal.refusal["code"] = kSearchUnfinished;
    return explain(empty.error());
  }
  if (!snapshots) return explain(snapshots.error());
  if (snapshots->empty()) return proposal.commit(command);
  proposal.refusal = {{"code", kNeededBySnapshots}, {"snapshots", *snapshots}};
  return explain(snapshots_refusal(*proposal.volume, *snapshots));
}

// The stand-ins hold only directories and stubs. They go beside the first brick that has a place for them.
Explained<Json> RemoveBrickForce::propose(Proposal& proposal) {
  const auto named = begin_task_plan(proposal, *proposal.request.bricks);
  if (!named) return explain(named.error());
  const Volume& before = *proposal.volume;
  const std::string instead = "To move its files to the other bricks, use `start` instead of `force`.";
  if (auto dead = check_dead(proposal, *named, instead); !dead) return explain(dead.error());
  std::string refusal =
      "The last brick of volume " + before.map.name + " cannot be removed. Delete the volume instead.";
  for (const BrickInstance& host : instances_of(before.map)) {
    if (is_leaving(host) || host.is_witness || std::ranges::count(*named, host.brick_id) != 0) continue;
    RemoveBrickForce command{{proposal.change()}, Id::random(), *named};
    for (const Id& lost : *named) command.bricks.push_back(stand_in_beside(before, host, *before.map.brick(lost)));
    const auto after = proposal.dry_run(command);
    if (!after) return explain(after.error());
    if (auto able = check_movers(before, proposal.live, *named); !able) return explain(able.error());
    const auto valid = validate(proposal, **after, /*force=*/true, &command);
    if (valid) return commit_after_dry_run(proposal, command);
    refusal =
        "The removal requires an empty stand-in for the lost brick, but no server can create it. " + valid.error();
  }
  return explain(refusal);
}

Explained<Json> ReplaceBrickStart::propose(Proposal& proposal) {
  const auto named = begin_task_plan(proposal, *proposal.request.bricks);
  if (!named) return explain(named.error());
  ReplaceBrickStart command{{proposal.change()}, Id::random(), *named, proposal.request.auto_commit.value_or(false)};
  return plan_successor(proposal, command).and_then([&] { return start_task(proposal, command, &command); });
}

Explained<Json> ReplaceBrickForce::propose(Proposal& proposal) {
  const auto named = begin_task_plan(proposal, *proposal.request.bricks);
  if (!named) return explain(named.error());
  ReplaceBrickForce command{{proposal.change()}, Id::random()};
  if (auto planned = plan_successor(proposal, command); !planned) return explain(planned.error());
  command.bricks.front().id = named->front();
  command.bricks.front().generation = proposal.volume->map.brick(named->front())->generation;
  const auto after = proposal.dry_run(command);
  if (!after) return explain(after.error());
  if (auto dead = check_dead(proposal, *named, "To move its files to the new brick, use `start` instead."); !dead)
    return explain(dead.error());
  const auto valid = validate(proposal, **after, proposal.force(), &command);
  return valid ? commit_after_dry_run(proposal, command) : explain(valid.error());
}

}  // namespace voldfs::mgmt
