#include "mgmt/api/brick_planner.h"

#include <unistd.h>

#include <algorithm>
#include <ctime>
#include <future>

#include "brick/base/disk/former_use.h"
#include "brick/base/host.h"
#include "brick/base/text/user_text.h"
#include "dht/map/map_file.h"
#include "dht/map/replica_shape.h"
#include "mgmt/api/primary_order.h"
#include "mgmt/host/brick_path.h"
#include "mgmt/host/brick_questions.h"
#include "mgmt/host/brick_room.h"
#include "mgmt/host/hung_disks.h"
#include "mgmt/host/listened_ports.h"
#include "mgmt/host/replica_directory.h"
#include "mgmt/host/set_placement.h"
#include "mgmt/host/status_fields.h"
#include "mgmt/host/task_status.h"
#include "mgmt/state/added_weight.h"
#include "mgmt/util/refusals.h"
#include "mgmt/util/secret.h"

namespace voldfs::mgmt {

namespace {

constexpr int kValidateTimeoutMs = 3000;
constexpr size_t kSocketPathMax = 108;  // sun_path, unix(7)

// The status of the bricks, if it decides whether the volume's task is over.
status::Bricks ask_if_busy(const Volume& volume) {
  return volume.map.has_running_task() ? ask_volume(volume) : status::Bricks();
}

// What to ask each node that holds a brick of `volume`, by peer. `before`: the volume without the new bricks, or null.
std::map<Id, Json> questions_about(const Volume& volume, const Volume* before, bool force) {
  Json blank = {{"force", force}, {"bricks", Json::array()}};
  if (before) blank["beside"] = Json::array();
  std::map<Id, Json> questions;
  for (const BrickInstance& brick : instances_of(volume.map)) {
    const bool is_known = before && before->owners.contains(brick.id) &&
                          before->map.brick(brick.brick_id)->generation == brick.generation;
    Json& question = questions.try_emplace(volume.owners.at(brick.id), blank).first->second;
    if (!is_known)
      question["bricks"].push_back({{"path", brick.path}, {"port", brick.port}, {"witness", brick.is_witness}});
    else if (!brick.is_witness)
      question["beside"].push_back({{"path", brick.path}, {"made", before->ready.contains(brick.id)}});
  }
  return questions;
}

Id id_field(const Json& object, const char* key) { return Id::parse(text_in(object, key)).value_or(Id{}); }

// Fails if a node that is to hold a brick of `command` refuses or does not answer. Otherwise it adds their unix
// sockets, busy ports and mount points to `command`.
Explained<void> take_answers(const ClusterState& state, const std::map<Id, Explained<Json>>& answers, Json& command) {
  std::string refused;
  const auto refuse = [&](const std::string& why) { refused += (refused.empty() ? "" : "\n") + why; };
  for (const auto& [id, answer] : answers) {
    const auto is_its = [peer = id.uuid()](const Json& brick) { return brick.at("peer") == peer; };
    if (std::none_of(command.at("bricks").begin(), command.at("bricks").end(), is_its)) continue;
    const std::string& name = state.peer(id)->name;
    if (!answer) refuse("Peer " + name + ", which is to hold a brick, does not answer. Nothing was changed.");
    if (!answer) continue;
    if (answer->contains("error")) refuse("On " + name + ": " + answer->value("error", ""));
    for (const Json& refusal : answer->value("refusals", Json::array()))
      refuse("On " + name + ": " + refusal.get<std::string>());
    if (const Json busy = answer->value("busy", Json::array()); !busy.empty()) command["busy"][id.uuid()] = busy;
  }
  if (!refused.empty()) return explain(refused);
  for (Json& brick : command.at("bricks")) {
    const Json& answer = *answers.at(id_field(brick, "peer"));
    // For mounts on the brick's own host.
    const std::string socket =
        answer.value("run_dir", "/run/voldfs") + "/" + brick.at("id").get<std::string>() + ".socket";
    if (socket.size() < kSocketPathMax) brick["unix_socket"] = socket;
    const auto disks = answer.find("disks");  // an older release sends none
    const std::string path = brick.at("path");
    if (disks != answer.end() && disks->contains(path)) brick["disk"] = disks->at(path);
  }
  return {};
}

// Those of a volume's bricks on this node, [{path, made}], whose disks are there and answer.
std::vector<std::string> reachable_paths(const Json& bricks) {
  std::vector<std::string> paths, reachable;
  for (const Json& brick : bricks) paths.push_back(brick.at("path"));
  const std::set<std::string> hung = find_hung(paths);
  for (const Json& brick : bricks) {
    const std::string path = brick.at("path");
    if (hung.contains(path)) continue;
    if (!brick.at("made").get<bool>() || ::access((path + "/.voldfs").c_str(), F_OK) == 0) reachable.push_back(path);
  }
  return reachable;
}

// Of the layouts that these bricks know. 0: none can be read.
uint32_t newest_epoch_at(const std::vector<std::string>& bricks) {
  uint32_t epoch = 0;
  for (const std::string& path : bricks) {
    if (const auto map = dht::read_map_file(path + "/.voldfs/map.json"))
      epoch = std::max(epoch, map->newest_layout().epoch());
  }
  return epoch;
}

// Files on an added brick could have the names of the volume's own.
std::vector<std::string> check_empty(const std::vector<std::string>& paths) {
  std::vector<std::string> refusals;
  for (const std::string& path : paths) {
    if (::access(path.c_str(), F_OK) == 0 && holds_files(path))
      refusals.push_back("Brick " + path +
                         ": it is not empty. Add an empty directory, and copy the files in through a mount.");
  }
  return refusals;
}

// Cleaning cannot be undone, so that advice is withheld if the cleaned brick would be refused too. It is told by its
// text, which is all that nodes send.
bool advises_cleaning(const std::string& refusal) { return refusal.find("brick clean-glusterfs") != std::string::npos; }

}  // namespace

Explained<Json> plan_bricks(const ClusterState& state, const Json& texts) {
  Json bricks = Json::array();
  for (const Json& text : texts) {
    const auto spec = parse_brick(text.get<std::string>());
    if (!spec) return explain(spec.error());
    if (auto plain = check_new_brick_path(spec->path); !plain) return explain(plain.error());
    const Peer* peer = state.peer_named(spec->host);
    if (!peer) peer = state.peer_named(canonical_host(spec->host));
    if (!peer) {
      std::string names;
      for (const auto& [id, each] : state.peers) names += (names.empty() ? "" : ", ") + each.name;
      return explain("Host " + spec->host + " is not a peer of this cluster, which has " + names +
                     ". To take it in: voldctl peer probe " + spec->host + ".");
    }
    bricks.push_back({{"id", Id::random().uuid()}, {"peer", peer->id.uuid()}, {"path", spec->path}});
  }
  return bricks;
}

Explained<VolumePtr> dry_run(ClusterState trial, const Json& command) {
  if (const Json tried = trial.apply(command); !tried.value("ok", false)) return explain(tried.value("error", ""));
  if (auto within = check_limits(trial, command); !within) return explain(within.error());
  return trial.volume(command.at("volume").get<std::string>());
}

Explained<BrickInstance> instance_named(const Volume& volume, const std::string& text) {
  for (const BrickInstance& brick : instances_of(volume.map)) {
    if (names_brick(text, brick.node, brick.host, brick.path)) return brick;
  }
  return explain("Volume " + volume.map.name + " has no brick " + quote_for_message(text) +
                 ". To list its bricks: voldctl volume info " + volume.map.name + ".");
}

Explained<const dht::BrickEntry*> brick_named(const Volume& volume, const std::string& text) {
  const auto instance = instance_named(volume, text);
  if (!instance) return explain(instance.error());
  return volume.map.brick(instance->brick_id);
}

status::Bricks ask_volume(const Volume& volume) { return ask_bricks(contacts_of(volume), kValidateTimeoutMs); }

Json growth_command(const ClusterState& state, const Volume& volume, const Json& request, const status::Bricks& live) {
  Json command = {{"id", request.at("id")},
                  {"op", request.at("op")},
                  {"volume", volume.map.name},
                  {"volume_id", request.value("volume_id", volume.map.volume.uuid())},
                  {"voters", state.voter_numbers()}};
  if (volume.map.has_running_task() && TaskStatus::of(volume.map, volume.task_notes, live).is_complete())
    command["completed"] = volume.map.task->id.uuid();
  return command;
}

Explained<Json> BrickPlanner::plan_volume(const Json& request) const {
  const auto state = node_.state();
  if (state->cluster.is_none()) return explain("Nothing was changed: " + node_.why_nobody_leads());
  Json planned = {{"id", request.at("id")},
                  {"op", request.at("op")},
                  {"volume", request.at("volume")},
                  {"volume_id", Id::random().uuid()},
                  {"secret", to_hex(random_bytes(32))},
                  {"created", static_cast<int64_t>(::time(nullptr))}};
  if (request.at("op") == "volume-create-replicated") {
    if (const auto known = check_peers_know(*state, kFormatOfReplicas); !known) return explain(known.error());
    planned.update({{"replica", request.at("replica")},
                    {"arbiter", request.value("arbiter", Json(0))},
                    {"voters", state->voter_numbers()}});
  } else if (request.value("replica", Json(1)) != 1) {
    return explain("Nothing was changed: the command for a volume with replicas is volume-create-replicated.");
  }
  auto bricks = plan_bricks(*state, request.at("bricks"));
  if (!bricks) return bricks;
  planned["bricks"] = std::move(*bricks);
  const auto volume = dry_run(*state, planned);
  if (!volume) return explain(volume.error());
  const Answers answers = ask_nodes(*state, questions_about(**volume, nullptr, request.value("force", false)));
  if (const auto taken = take_answers(*state, answers, planned); !taken) {
    const auto fit =
        advises_cleaning(taken.error()) ? check_sets(*state, **volume, /*force=*/true, planned) : Explained<void>();
    if (fit) return explain(taken.error());
    return explain(
        fit.error() +
        " Only one GlusterFS brick of each set is cleaned and adopted. Name new, empty directories beside it, and keep the other GlusterFS bricks as they are until the heal has ended.");
  }
  if (auto fit = check_sets(*state, **volume, request.value("force", false), planned); !fit)
    return explain(fit.error());
  order_by_primaries(*state, (*volume)->map.name, dht::ReplicaShape::of((*volume)->map), planned.at("bricks"));
  // An older release sends no weights. Then all bricks weigh the same.
  if (!std::ranges::all_of(answers, [](const auto& each) { return each.second->contains("weights"); })) return planned;
  for (Json& brick : planned.at("bricks"))
    brick["weight"] = answers.at(id_field(brick, "peer"))->at("weights").value(text_in(brick, "path"), 0U);
  return planned;
}

Explained<Json> BrickPlanner::plan_added_bricks(const Json& request) const {
  const auto state = node_.state();
  if (state->cluster.is_none()) return explain("Nothing was changed: " + node_.why_nobody_leads());
  const VolumePtr before = state->volume(request.at("volume").get<std::string>());
  if (!before) return explain(no_volume(request.at("volume").get<std::string>()));
  Json planned = growth_command(*state, *before, request, ask_if_busy(*before));
  const dht::ReplicaShape shape = dht::ReplicaShape::of(before->map);
  planned.update({{"replica", shape.size()}, {"arbiter", shape.witnesses}});
  auto bricks = plan_bricks(*state, request.at("bricks"));
  if (!bricks) return bricks;
  planned["bricks"] = std::move(*bricks);
  const auto volume = dry_run(*state, planned);
  if (!volume) return explain(volume.error());
  if (const auto known = check_peers_know(*state, kFormatOfGrowth); !known) return explain(known.error());
  const auto answers = validate(*state, *before, **volume, request.value("force", false), planned);
  if (!answers) return explain(answers.error());
  order_by_primaries(*state, before->map.name, shape, planned.at("bricks"));
  std::map<Id, uint64_t> sizes;  // by brick; a set has that of its smallest data replica
  std::map<Id, Id> brick_ids;    // by instance
  for (const BrickInstance& brick : instances_of((*volume)->map)) {
    brick_ids[brick.id] = brick.brick_id;
    const auto& answer = answers->at((*volume)->owners.at(brick.id));
    const auto size = answer ? count_in(member_of(*answer, "sizes"), brick.path.c_str()) : std::nullopt;
    if (size && (!sizes.contains(brick.brick_id) || *size < sizes[brick.brick_id])) sizes[brick.brick_id] = *size;
  }
  for (Json& brick : planned.at("bricks"))
    brick["weight"] = added_weight(before->map, sizes, sizes[brick_ids.at(id_field(brick, "id"))]);
  return planned;
}

Explained<Json> BrickPlanner::plan_weights(const Json& request) const {
  const auto state = node_.state();
  if (state->cluster.is_none()) return explain("Nothing was changed: " + node_.why_nobody_leads());
  const VolumePtr volume = state->volume(request.at("volume").get<std::string>());
  if (!volume) return explain(no_volume(request.at("volume").get<std::string>()));
  Json weights = Json::object();
  for (const auto& [text, weight] : request.at("weights").items()) {
    const auto brick = brick_named(*volume, text);
    if (!brick) return explain(brick.error());
    if (!weights.emplace((*brick)->id.uuid(), weight).second) return explain("Brick " + text + " was named twice.");
  }
  Json planned = growth_command(*state, *volume, request, ask_if_busy(*volume));
  planned["weights"] = std::move(weights);
  const auto after = dry_run(*state, planned);
  if (!after) return explain(after.error());
  if (const auto known = check_peers_know(*state, kFormatOfGrowth); !known) return explain(known.error());
  if (const auto valid = validate(*state, *volume, **after, false, planned); !valid) return explain(valid.error());
  return planned;
}

Explained<BrickPlanner::Answers> BrickPlanner::validate(const ClusterState& state, const Volume& before,
                                                        const Volume& after, bool force, Json& command) const {
  Answers answers = ask_nodes(state, questions_about(after, &before, force));
  if (command.contains("bricks")) {
    if (const auto taken = take_answers(state, answers, command); !taken) return explain(taken.error());
    if (const auto fit = check_sets(state, after, force, command); !fit) return explain(fit.error());
  }
  for (const auto& [id, answer] : answers) {  // two layouts of one epoch would hide files
    if (answer && answer->value("epoch", 0U) > before.map.newest_layout().epoch())
      return explain(
          "Nothing was changed: a brick on " + state.peer(id)->name + " knows of bricks or weights of volume " +
          before.map.name +
          " that this node does not. If an older backup was restored, restore it again now; otherwise try again.");
  }
  return answers;
}

// Checks the sets that get the command's "bricks". Marks as the founder a new replica that has files to adopt.
Explained<void> BrickPlanner::check_sets(const ClusterState& state, const Volume& after, bool force,
                                         Json& command) const {
  std::map<Id, Json*> added;
  for (Json& brick : command.at("bricks")) added[id_field(brick, "id")] = &brick;
  std::vector<BrickInstance> replicas = instances_of(after.map);
  std::erase_if(replicas, [&](const BrickInstance& each) {
    return std::ranges::none_of(after.map.brick(each.brick_id)->replicas,
                                [&](const ReplicaEntry& replica) { return added.contains(replica.id); });
  });
  const std::map<Id, Json> directories = describe(state, after, replicas);
  std::map<uint16_t, std::vector<PlacedReplica>> sets;
  for (const BrickInstance& replica : replicas) {
    const Json& directory = directories.at(replica.id);
    const bool is_new = added.contains(replica.id);
    sets[replica.ordinal].push_back({replica, is_new, directory});
    if (is_new && member_of(directory, "holds_files") == true) (*added.at(replica.id))["founder"] = true;
  }
  for (const auto& [ordinal, set] : sets) {
    const auto warning = check_set_placement(set, force);
    if (!warning) return explain(warning.error());
    if (!warning->empty()) command["notes"].push_back(*warning);
  }
  return {};
}

std::map<Id, Json> BrickPlanner::describe(const ClusterState& state, const Volume& volume,
                                          const std::vector<BrickInstance>& instances) const {
  std::map<Id, Json> questions, directories;
  for (const BrickInstance& each : instances) questions[volume.owners.at(each.id)]["describe"].push_back(each.path);
  const Answers answers = ask_nodes(state, questions);
  for (const BrickInstance& each : instances) {
    const auto& answer = answers.at(volume.owners.at(each.id));
    const Json directory = answer ? member_of(*answer, each.path.c_str()) : Json();
    const bool is_unmounted = volume.ready.contains(each.id) && member_of(directory, "is_brick") != true;
    directories[each.id] = is_unmounted ? Json() : directory;
  }
  return directories;
}

// Once the log has such a command, no older node is admitted. From then on a peer may be down.
Explained<void> BrickPlanner::check_peers_know(const ClusterState& state, uint32_t format) const {
  const std::string older = state.commands_format < format ? node_.peers().find_older_than(format) : "";
  if (older.empty()) return {};
  return explain("Nothing was changed: peer " + older +
                 " runs an older voldmgmt, or does not answer. All peers must confirm that they know this change. "
                 "Update voldmgmt there, or start it.");
}

// In parallel.
BrickPlanner::Answers BrickPlanner::ask_nodes(const ClusterState& state, const std::map<Id, Json>& questions) const {
  std::map<Id, std::future<Explained<Json>>> asked;
  for (const auto& [id, question] : questions) {
    asked[id] =
        std::async(std::launch::async, [this, peer = state.peer(id), &question = question]() -> Explained<Json> {
          if (peer->id == node_.identity().node) return validate_here(question);
          return node_.peers().call(*peer, "POST", "/v1/local/validate", question, kValidateTimeoutMs);
        });
  }
  Answers answers;
  for (auto& [id, future] : asked) answers.emplace(id, future.get());
  return answers;
}

Json BrickPlanner::validate_here(const Json& request) const {
  if (request.contains("measure")) return measure_bricks(request.at("measure"));
  if (request.contains("describe")) return describe_directories(request.at("describe").get<std::vector<std::string>>());
  std::vector<std::string> paths, data_paths, witness_paths;
  std::vector<uint16_t> ports;
  for (const Json& brick : request.at("bricks")) {
    paths.push_back(brick.at("path"));
    (brick.value("witness", false) ? witness_paths : data_paths).push_back(paths.back());
    ports.push_back(brick.at("port"));
  }
  const bool are_added = request.contains("beside");
  std::vector<std::string> beside = are_added ? reachable_paths(request.at("beside")) : std::vector<std::string>();
  auto refusals = check_brick_paths(data_paths, request.value("force", false), beside);
  // A witness may share a disk, also the root file system.
  if (refusals.empty() && !witness_paths.empty()) refusals = check_brick_paths(paths, /*force=*/true, beside);
  if (are_added && (refusals.empty() || std::ranges::any_of(refusals, advises_cleaning))) {
    if (auto occupied = check_empty(paths); !occupied.empty()) refusals = std::move(occupied);
  }
  if (!refusals.empty()) return {{"ok", false}, {"refusals", refusals}};
  Json disks = Json::object();
  for (const std::string& path : paths) disks[path] = mount_point_of(path);
  const uint32_t epoch = newest_epoch_at(beside);
  beside.insert(beside.end(), data_paths.begin(), data_paths.end());
  return {{"ok", true},
          {"run_dir", node_.options().run_dir},
          {"busy", busy_ports(ports)},
          {"disks", std::move(disks)},
          {"epoch", epoch},
          {"sizes", brick_sizes(beside)},
          {"weights", brick_weights(data_paths)}};
}

// Returns nothing if all wanted ports are free. Otherwise it returns every port, from the lowest wanted one up, on
// which a process other than the cluster's bricks listens.
std::vector<uint16_t> BrickPlanner::busy_ports(const std::vector<uint16_t>& wanted) const {
  if (std::ranges::all_of(wanted, [&](uint16_t port) { return is_free_port(node_.options().address, port); }))
    return {};
  const std::set<uint16_t> listened = listened_ports(node_.options().address);
  if (std::ranges::none_of(wanted, [&](uint16_t port) { return listened.contains(port); })) return {};
  std::set<uint16_t> busy(listened.lower_bound(*std::ranges::min_element(wanted)), listened.end());
  const auto state = node_.state();
  for (const auto& [name, volume] : state->volumes) {
    for (const BrickInstance& brick : volume->instances_on(node_.identity().node)) busy.erase(brick.port);
  }
  return {busy.begin(), busy.end()};
}

}  // namespace voldfs::mgmt
