#include "mgmt/api/task_planner.h"

#include <algorithm>
#include <set>

#include "mgmt/host/brick_questions.h"
#include "mgmt/host/brick_room.h"
#include "mgmt/host/set_status.h"
#include "mgmt/host/task_status.h"
#include "mgmt/state/options.h"
#include "mgmt/util/refusals.h"

namespace voldfs::mgmt {

namespace {

constexpr int kAskOwnerMs = 2000;

bool answers(const status::Bricks& live, const dht::BrickEntry& brick) { return serving_entry(brick, live).online; }

// Fails unless the bricks of the volume, but for `lost`, are up and have a mover.
Explained<void> check_movers(const Volume& volume, const status::Bricks& live,
                             const std::vector<const dht::BrickEntry*>& lost) {
  for (const dht::BrickEntry& brick : volume.map.bricks) {
    if (is_gone(brick) || std::ranges::find(lost, &brick) != lost.end()) continue;
    if (!answers(live, brick) && !brick.replicas.empty())
      return explain("Nothing was changed: the replica set of " + name_of(brick) + " does not serve. Bring it up.");
    if (!answers(live, brick))
      return explain("Nothing was changed: brick " + name_of(brick) + " does not answer. Bring it up. If its disk is " +
                     "lost: voldctl volume replace-brick " + volume.map.name + " " + name_of(brick) +
                     " HOST:/PATH commit force.");
    if (!*serving_entry(brick, live).follows_moves)
      return explain("Nothing was changed: brick " + name_of(brick) +
                     " runs an older voldbrick, which cannot move files. Update voldfs there, and restart the brick.");
  }
  return {};
}

// An earlier release may have stored "5.0".
unsigned min_free_of(const dht::VolumeMap& map) {
  const char* const key = kMinFreeOption.key;
  return kMinFreeOption.parse(plain_option_value(key, option_value(map.options, key))).value_or(0);
}

// The stand-in for `lost`, in a directory beside the brick `host`.
Json stand_in_beside(const Volume& volume, const BrickInstance& host, const dht::BrickEntry& lost) {
  const std::string suffix = ".stand-in-" + std::to_string(lost.ordinal) + "-" + std::to_string(lost.generation + 1);
  return {{"id", lost.id.uuid()},
          {"generation", lost.generation},
          {"peer", volume.owners.at(host.id).uuid()},
          {"path", host.path + suffix}};
}

// The field "to" of a request, as the bricks of a command.
Explained<Json> successor_of(const ClusterState& state, const Json& request) {
  if (request.at("bricks").size() != 1) return explain("One brick is replaced by one.");
  return plan_bricks(state, Json::array({request.at("to")}));
}

// The bricks that `texts` name. A replicated brick is named by all of its replicas.
Explained<std::vector<const dht::BrickEntry*>> whole_bricks_named(const Volume& volume, const Json& texts) {
  std::vector<const dht::BrickEntry*> bricks;
  std::set<Id> instances;
  for (const Json& text : texts) {
    const auto instance = instance_named(volume, text.get<std::string>());
    if (!instance) return explain(instance.error());
    instances.insert(instance->id);
    const dht::BrickEntry* brick = volume.map.brick(instance->brick_id);
    if (!instance->is_replica || std::ranges::count(bricks, brick) == 0) bricks.push_back(brick);
  }
  for (const dht::BrickEntry* brick : bricks) {
    for (const ReplicaEntry& replica : brick->replicas) {
      if (!replica.is_leaving && !instances.contains(replica.id))
        return explain("Nothing was changed: name whole replica sets; " + name_of(replica) + " is missing. " +
                       "For fewer copies: voldctl volume remove-brick " + volume.map.name +
                       " replica N BRICK... force.");
    }
  }
  return bricks;
}

}  // namespace

Explained<Json> TaskPlanner::plan(const Json& request) const {
  const auto state = node_.state();
  if (state->cluster.is_none()) return explain("Nothing was changed: " + node_.why_nobody_leads());
  const VolumePtr volume = state->volume(request.at("volume").get<std::string>());
  if (!volume) return explain(no_volume(request.at("volume").get<std::string>()));
  const std::string op = request.at("op");
  Draft draft{*state, *volume, request, ask_volume(*volume), {}, {}};
  draft.command = growth_command(*state, *volume, request, draft.live);
  if (op.ends_with("-start") || op.ends_with("-force")) draft.command["task"] = Id::random().uuid();
  if (op == "volume-rebalance-start") {
    draft.command["fix_layout"] = request.value("fix_layout", false);
    draft.command["force"] = request.value("force", false);
  } else if (op != "volume-rebalance-stop") {
    draft.command["leaving"] = Json::array();
    auto named = whole_bricks_named(*volume, request.at("bricks"));
    if (!named) return explain(named.error());
    draft.named = std::move(*named);
    for (const dht::BrickEntry* brick : draft.named) draft.command["leaving"].push_back(brick->id.uuid());
  }
  if (const auto known = bricks_.check_peers_know(*state, kFormatOfGrowth); !known) return explain(known.error());

  Explained<void> planned;
  if (op.ends_with("-start")) planned = plan_start(draft);
  if (op == "volume-remove-brick-force") planned = plan_forced_removal(draft);
  if (op == "volume-replace-brick-force") planned = plan_forced_replacement(draft);
  if (!planned) return explain(planned.error());
  const bool is_early = op == "volume-remove-brick-commit" && !draft.command.contains("completed");
  if (is_early && volume->map.started && volume->map.task && std::ranges::any_of(volume->map.bricks, is_leaving))
    return explain("Nothing was changed: the removal is not complete." +
                   TaskStatus::of(volume->map, volume->task_notes, draft.live).what_is_left());
  if (const auto tried = dry_run(*state, draft.command); !tried) return explain(tried.error());
  return draft.command;
}

Explained<void> TaskPlanner::plan_start(Draft& draft) const {
  if (draft.request.at("op") == "volume-replace-brick-start") {
    auto successor = successor_of(draft.state, draft.request);
    if (!successor) return explain(successor.error());
    draft.command["bricks"] = std::move(*successor);
    draft.command["auto_commit"] = draft.request.value("auto_commit", false);
  }
  const auto after = dry_run(draft.state, draft.command);
  if (!after) return explain(after.error());
  if (auto able = check_movers(draft.volume, draft.live, {}); !able) return able;
  const bool force = draft.request.value("force", false);
  if (auto valid = bricks_.validate(draft.state, draft.volume, **after, force, draft.command); !valid)
    return explain(valid.error());
  return draft.named.empty() ? Explained<void>() : check_room(draft, **after);
}

// The stand-ins hold only directories and stubs. They go beside the first brick that has a place for them.
Explained<void> TaskPlanner::plan_forced_removal(Draft& draft) const {
  const Volume& volume = draft.volume;
  const std::string instead = "To move its files to the other bricks, say `start` in the place of `force`.";
  if (auto dead = check_dead(draft, instead); !dead) return dead;
  std::string refusal = "The last brick of volume " + volume.map.name + " cannot be removed. Delete the volume.";
  for (const BrickInstance& host : instances_of(volume.map)) {
    if (is_leaving(host) || host.is_witness || std::ranges::count(draft.named, volume.map.brick(host.brick_id)) != 0)
      continue;
    Json command = draft.command;
    command["bricks"] = Json::array();
    for (const dht::BrickEntry* lost : draft.named) command["bricks"].push_back(stand_in_beside(volume, host, *lost));
    const auto after = dry_run(draft.state, command);
    if (!after) return explain(after.error());
    if (auto able = check_movers(volume, draft.live, draft.named); !able) return able;
    const auto valid = bricks_.validate(draft.state, volume, **after, /*force=*/true, command);
    if (valid) {
      draft.command = std::move(command);
      return {};
    }
    refusal = "No node has a place for the empty stand-in. " + valid.error();
  }
  return explain(refusal);
}

Explained<void> TaskPlanner::plan_forced_replacement(Draft& draft) const {
  auto stand_in = successor_of(draft.state, draft.request);
  if (!stand_in) return explain(stand_in.error());
  const dht::BrickEntry& lost = *draft.named.front();
  stand_in->front().update({{"id", lost.id.uuid()}, {"generation", lost.generation}});
  draft.command["bricks"] = std::move(*stand_in);
  draft.command.erase("leaving");
  const auto after = dry_run(draft.state, draft.command);
  if (!after) return explain(after.error());
  if (auto dead = check_dead(draft, "Its files can be moved: say `start`."); !dead) return dead;
  const auto valid =
      bricks_.validate(draft.state, draft.volume, **after, draft.request.value("force", false), draft.command);
  return valid ? Explained<void>() : explain(valid.error());
}

// A brick that cannot be reached from here may still serve others, so its own node is asked too.
Explained<void> TaskPlanner::check_dead(const Draft& draft, const std::string& instead) const {
  if (!draft.volume.map.started) return {};  // the state machine refuses that
  for (const BrickInstance& brick : instances_of(draft.volume.map)) {
    if (brick.is_witness || std::ranges::count(draft.named, draft.volume.map.brick(brick.brick_id)) == 0) continue;
    const status::Replica report = *serving_entry(brick, draft.live).replica;
    if (report.answers() && !report.view.has_value()) continue;  // a blank replica has no files
    if (answers(draft.live, brick))
      return explain("Nothing was changed: brick " + name_of(brick) +
                     " is up, and `force` gives up the files of a dead one. " + instead);
    const Peer* owner = draft.state.peer(draft.volume.owners.at(brick.id));
    const auto said =
        node_.peers().call(*owner, "GET", "/v1/local/bricks?volume=" + draft.volume.map.name, nullptr, kAskOwnerMs);
    const Json entry = said ? said->value("bricks", Json::object()).value(brick.id.uuid(), Json()) : Json();
    if (entry.contains("pid"))
      return explain("Nothing was changed: process " + entry.at("pid").dump() + " on " + owner->name +
                     " still serves brick " + name_of(brick) +
                     ", and does not answer here. If the brick is lost, unmount its disk and end that process first.");
  }
  return {};
}

// A node that does not answer is represented by the status of its bricks, each as if it had a disk of its own.
// A replica set is represented by its primary.
Explained<void> TaskPlanner::check_room(const Draft& draft, const Volume& after) const {
  std::vector<BrickInstance> counted = instances_of(after.map);
  std::erase_if(counted, [&](const BrickInstance& brick) {
    if (!is_leaving(brick) && brick.weight == 0) return true;
    return brick.is_replica && SetStatus::of(*after.map.brick(brick.brick_id), draft.live).primary.id != brick.id;
  });
  std::map<Id, Json> questions;
  for (const BrickInstance& brick : counted)
    questions[after.owners.at(brick.id)]["measure"].push_back({{"path", brick.path}, {"leaving", is_leaving(brick)}});
  const BrickPlanner::Answers answered = bricks_.ask_nodes(draft.state, questions);
  std::vector<BrickRoom> rooms;
  for (const BrickInstance& brick : counted) {
    const auto& answer = answered.at(after.owners.at(brick.id));
    if (const auto room = answer ? room_in(*answer, brick.host, brick.path) : std::nullopt) {
      rooms.emplace_back(*room).leaving = is_leaving(brick);
      continue;
    }
    const uint64_t total = *draft.live.of(brick.id).total_bytes, free = *draft.live.of(brick.id).free_bytes;
    rooms.push_back({brick.id.uuid(), is_leaving(brick), total, free, total - std::min(total, free)});
  }
  return check_room_to_leave(rooms, min_free_of(after.map));
}

}  // namespace voldfs::mgmt
