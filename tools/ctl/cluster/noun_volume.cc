#include <CLI/CLI.hpp>
#include <algorithm>
#include <charconv>
#include <map>
#include <memory>
#include <utility>

#include "brick/base/text/user_text.h"
#include "dht/map/volume_map.h"
#include "tools/ctl/cluster/activity/profile_verbs.h"
#include "tools/ctl/cluster/client/change.h"
#include "tools/ctl/cluster/client/instances.h"
#include "tools/ctl/cluster/client/state_source.h"
#include "tools/ctl/cluster/client/volume_change.h"
#include "tools/ctl/cluster/replicas/ok_to_stop.h"
#include "tools/ctl/cluster/replicas/quarantine_verbs.h"
#include "tools/ctl/cluster/replicas/replica_changes.h"
#include "tools/ctl/cluster/replicas/replica_verbs.h"
#include "tools/ctl/cluster/settings/option_verbs.h"
#include "tools/ctl/cluster/settings/quota_verbs.h"
#include "tools/ctl/cluster/settings/secret_verbs.h"
#include "tools/ctl/cluster/snapshots/stored_snapshots.h"
#include "tools/ctl/cluster/status/summary.h"
#include "tools/ctl/cluster/status/volume_text.h"
#include "tools/ctl/cluster/tasks/task_text.h"
#include "tools/ctl/cluster/tasks/task_verbs.h"

// voldctl volume: verbs, order of arguments and output are those of `gluster volume`.
namespace voldfs::ctl {
namespace {

Explained<Report> create(const Place& place, const VerbLine& line) {
  const std::string name = line["NAME"];
  Arguments bricks = line.all(kBrickTerm);
  const bool force = line.has("force");
  const auto shape = shape_on_line("create", line);
  if (!shape) return explain(shape.error());
  if (bricks.empty()) return wrong_line("volume create: name at least one brick, as in HOST:/PATH.");
  name_peers(place, bricks);
  if (*shape && !(*shape)->is_plain()) return create_replicated(place, name, **shape, bricks, force);
  return changed("create", name,
                 change_volume(place, kRequestOp<mgmt::VolumeCreate>, name, {.bricks = bricks, .force = force}),
                 ": please start the volume to access data");
}

// `volume start` and `volume stop`.
Explained<Report> serve(const Place& place, const VerbLine& line, bool online) {
  const std::string verb = online ? "start" : "stop", name = line["NAME"];
  const bool force = line.has("force");
  if (!online && !confirm(place, "Stopping volume will make its data inaccessible. Do you want to continue?"))
    return declined("volume stop");
  auto report = changed(verb, name,
                        online ? change_cluster(place, mgmt::VolumeStart{name, force})
                               : change_cluster(place, mgmt::VolumeStop{name, force}));
  if (!report) return report;
  report = with_pending(std::move(*report), await_bricks(place, verb, name, online), online);
  return online ? await_sets(place, name, std::move(*report)) : report;
}

Explained<Report> add_bricks(const Place& place, const VerbLine& line) {
  const std::string name = line["NAME"];
  Arguments bricks = line.all(kBrickTerm);
  const bool force = line.has("force");
  const auto shape = shape_on_line("add-brick", line);
  if (!shape) return explain(shape.error());
  if (bricks.empty()) return wrong_line("volume add-brick: name at least one brick, as in HOST:/PATH.");
  name_peers(place, bricks);
  auto before = read_cluster(place, false, name);
  const Json volume = before ? before->state.at("volumes").value(name, Json()) : Json();
  if (*shape && volume.is_null())
    return changed("add-brick", name, before ? take_one_volume(*before, name) : explain(before.error()));
  if (*shape && *shape != shape_in(volume.at("map"))) return add_replicas(place, volume, **shape, bricks, force);
  auto report = changed("add-brick", name,
                        change_volume(place, kRequestOp<mgmt::AddBrick>, name, {.bricks = bricks, .force = force}));
  if (!report) return report;
  if (volume.is_null() || !volume.value("started", false)) return with_pending(std::move(*report), Json::array(), true);
  const size_t first = volume.at("map").at("bricks").back().at("ordinal").get<size_t>() + 1;
  report = with_pending(std::move(*report), await_bricks(place, "add-brick", name, true, first), true);
  return await_sets(place, name, std::move(*report), first);
}

Explained<Report> set_weights(const Place& place, const VerbLine& line) {
  Arguments bricks = line.all(kBrickTerm);
  name_peers(place, bricks);
  mgmt::Request request;
  for (size_t i = 0; i < bricks.size(); ++i) {
    const std::string& text = line.all("WEIGHT")[i];
    uint32_t weight = 0;
    const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), weight);
    if (error != std::errc() || end != text.data() + text.size())
      return wrong_line("volume set-weight: " + quote_for_message(text) + " is not a whole number from 0 to " +
                        std::to_string(UINT32_MAX) + ".");
    if (!request.weights.ensure().emplace(bricks[i], weight).second)
      return wrong_line("volume set-weight: the brick " + quote_for_message(bricks[i]) + " was named twice.");
  }
  return changed("set-weight", line["NAME"], change_volume(place, kRequestOp<mgmt::SetWeight>, line["NAME"], request));
}

Explained<Report> remove(const Place& place, const std::string& name) {
  // The volume that was asked about is deleted, and none that was made under its name meanwhile.
  const auto reading = read_cluster(place, false, name);
  if (!reading) return explain(reading.error());
  mgmt::VolumeDelete command{name};
  std::string snapshots;
  if (reading->state["volumes"].contains(name)) {
    const Json& map = reading->state["volumes"][name].at("map");
    command.volume_id = map.at("volume").at("id").get<std::string>();
    snapshots = snapshots_of_deleted_volume(place, map);
  }
  if (!confirm(place, "Deleting volume will erase all information about the volume. The files stay on its bricks. " +
                          snapshots + (snapshots.empty() ? "" : " ") + "Do you want to continue?"))
    return declined("volume delete");
  auto report = changed("delete", name, change_cluster(place, command));
  if (report && place.script && !snapshots.empty()) add_note(*report, snapshots);
  return report;
}

Explained<Report> rename(const Place& place, const std::string& name, const std::string& to) {
  return changed("rename", name, change_cluster(place, mgmt::VolumeRename{name, to}));
}

// Of a volume's name on the command line: all volumes, or this one.
std::optional<std::string> only(const std::string& name) {
  return name.empty() || name == "all" ? std::nullopt : std::optional(name);
}

Explained<Report> info(const Place& place, const std::string& name) {
  auto reading = read_cluster(place, false, only(name));
  if (!reading) return explain(reading.error());
  auto volumes = take_volumes(*reading, name);
  if (!volumes) return explain(volumes.error());
  std::string text;
  Json options = Json::object();
  for (const auto& [each, volume] : volumes->items()) {
    text += volume_info_text(each, volume);
    options.update(volume.at("map").value("options", Json::object()));
  }
  if (text.empty()) text = "No volumes present\n";
  Report report = report_of(*reading, text, {{"volumes", std::move(*volumes)}});
  note_options_without_effect(options, report);
  return report;
}

Explained<Report> list(const Place& place) {
  const auto reading = read_volume_names(place);
  if (!reading) return explain(reading.error());
  std::string text;
  Json names = Json::array();
  for (const auto& [name, volume] : reading->state.at("volumes").items()) {
    text += name + "\n";
    names.push_back(name);
  }
  if (text.empty()) text = "No volumes present in cluster\n";
  return report_of(*reading, text, {{"volumes", std::move(names)}});
}

// One question: a second is all the time there is.
Explained<Report> status(const Place& place, const VerbLine& line) {
  std::string name = line["NAME"], kind = line["detail"] + line["clients"] + line["tasks"];
  const std::string brick = line[kBrickTerm];
  // An empty last word is a script's unset variable.
  const bool names_brick = line.has(kBrickTerm) && (!brick.empty() || !kind.empty() || line.has("EMPTY"));
  if (!line["EMPTY"].empty()) return line.misused();
  if (names_brick && (name == "all" || brick.find(":/") == std::string::npos)) return line.misused();
  const bool may_be_name = !kind.empty() && !line.has("NAME") && !line.has("all");
  auto reading = read_cluster(place, true, only(name));
  if (!reading) return explain(reading.error());
  if (may_be_name && reading->state.at("volumes").contains(kind)) name = std::exchange(kind, "");
  Report report = report_of(*reading, "", Json::object());  // while the volumes are in it
  auto volumes = take_volumes(*reading, name);
  if (!volumes) return explain(volumes.error());
  const status::Bricks& bricks = reading->status->bricks;
  std::map<std::string, std::optional<mgmt::TaskStatus>> task_by_volume;  // while the maps are whole
  std::map<std::string, std::string> health;
  for (const auto& [each, volume] : volumes->items()) {
    task_by_volume[each] = task_of(volume, bricks);
    health[each] = to_string(health_of(volume, bricks));
  }
  if (!brick.empty())
    if (auto kept = keep_brick(*volumes, name, brick); !kept) return explain(kept.error());
  std::string& text = report.text;
  Json shown = Json::object(), tasks = Json::object();
  for (const auto& [name, volume] : volumes->items()) {
    const std::optional<mgmt::TaskStatus>& task = task_by_volume.at(name);
    const std::string summary = task ? task_summary_text(*task) : "";
    if (kind == "tasks") {
      text += volume_tasks_text(name, summary);
    } else if (!volume.value("started", false)) {
      text += "Volume " + name + " is not started\n \n";
    } else {
      text += kind == "clients" ? volume_clients_text(name, volume, bricks)
                                : volume_status_text(name, volume, bricks, kind == "detail", summary);
      if (kind.empty()) text += "Health of volume " + name + ": " + health.at(name) + "\n \n";
    }
    tasks[name] = Json::array();
    if (task) tasks[name].push_back(task->to_json());
    for (const Json& brick : instances_in(volume.at("map"))) {
      const std::string id = brick.at("id");
      if (bricks.contains(id)) shown[id] = bricks.at(id);
    }
  }
  if (text.empty()) text = "No volumes present\n";
  report.json["volumes"] = std::move(*volumes);
  report.json["bricks"] = std::move(shown);
  report.json["health"] = health;
  report.json["tasks"] = std::move(tasks);
  return report;
}

Explained<Report> log_rotate(const Place& place, const VerbLine& line) {
  const std::string name = line["NAME"];
  Json request = {{"volume", name}};
  if (line.has(kBrickTerm)) request["brick"] = line[kBrickTerm];
  const auto result = post(place, "/v1/logs/rotate", request, kReadTimeoutMs);
  if (!result) return explain("volume log rotate: " + name + ": failed: " + result.error());
  const std::string missing = joined(result->at("missing")), failed = joined(result->at("failed"), "\n");
  if (!failed.empty()) return explain("volume log rotate: " + name + ": failed: " + failed);
  Report report{"volume log rotate: " + name + ": success\n", {{"volume", name}, {"result", *result}}};
  std::map<std::string, std::string> names;  // of bricks, as people know them
  const auto reading = read_cluster(place, false, name);
  if (reading && reading->state["volumes"].contains(name)) {
    for (const Json& brick : instances_in(reading->state["volumes"][name].at("map")))
      names[brick.at("id")] = brick.at("node").get<std::string>() + ":" + brick.at("path").get<std::string>();
  }
  for (const auto& [brick, where] : result->at("rotated").items())
    report.text +=
        "  " + (names.contains(brick) ? names[brick] : brick) + ": the old log is " + where.get<std::string>() + "\n";
  if (!missing.empty()) {
    report.note = "These peers do not answer, and their bricks' logs were not rotated: " + missing + ".";
    report.exit_code = kExitPartial;
  }
  return report;
}

// What administrators of GlusterFS look for and will not find: where it is, or why it is not needed.
struct Elsewhere {
  const char* verb;
  const char* sentence;
};
constexpr Elsewhere kElsewhere[] = {
    {"statedump", "see `voldctl get-state`, `voldctl volume status NAME clients` and /metrics, voldmgmt(8)"},
    {"sync", "there is nothing to synchronize: all nodes have the same log, and a node that has lost it gets it back"},
    {"clear-locks", "locks end with the mount that holds them: see `voldctl volume status NAME clients`"},
};

Explained<Report> map(const Place& place, const std::string& name) {
  auto reading = read_cluster(place, false, name);
  if (!reading) return explain(reading.error());
  const auto volumes = take_one_volume(*reading, name);
  if (!volumes) return explain(volumes.error());
  const auto parsed = dht::VolumeMap::parse(volumes->at(name).at("map").dump());
  if (!parsed) return explain(parsed.error());
  Report report = report_of(*reading, parsed->to_json(), Json::object());
  report.json = volumes->at(name).at("map");  // the map itself, to be mounted
  return report;
}

// What a client needs beside the volume's name. Only root can read it here, and who has it is root on the volume.
Explained<Report> secret(const Place& place, const std::string& name) {
  auto reading = read_secrets(place);
  if (!reading) return explain("volume secret: " + reading.error());
  const auto volumes = take_one_volume(*reading, name);
  if (!volumes) return explain(volumes.error());
  const std::string text = volumes->value(name, Json::object()).value("secret", "");
  if (text.empty()) return explain("volume secret: this node does not have the one of " + name + ": ask another node.");
  return report_of(*reading, text + "\n", {{"volume", name}, {"secret", text}});
}

constexpr const char* kNewBricks = "NAME [replica COPIES [arbiter 1]] HOST:/PATH... [force]";
constexpr const char* kNewBricksInAnyOrder =
    "NAME [[replica COPIES] [arbiter N] [transport tcp]]... [HOST:/PATH...] [force]";
constexpr const char* kForceOfNewBricks =
    "allows a brick to be on the root file system, be a mount point, or share a file system with another brick. "
    "Replicas of one set may then share a server.";

void add_watch_flag(CLI::App& verb) {
  verb.add_flag_callback("--watch", [] {}, "With status: wait until the task has ended");
}

void add_period_flag(CLI::App& verb) {
  verb.add_option("--period", "How long the old secret stays valid, as in 30m or 7d (default: 24h)")->type_name("TIME");
}

void add_force_flag(CLI::App& verb) { verb.add_flag_callback("--force", [] {}, "The same as `force`"); }

std::vector<Verb> basic_verbs() {
  return {
    {.name = "create", .summary = "Create a volume",
     .forms = {kNewBricks}, .example = "vol replica 3 server1:/data/vol server2:/data/vol server3:/data/vol",
     .run = create, .force = kForceOfNewBricks, .tolerated = {kNewBricksInAnyOrder},
     .new_names = {"NAME", kBrickTerm}},
    {.name = "start", .summary = "Start a volume's bricks",
     .forms = {"NAME [force]"}, .example = "vol",
     .run = [](const Place& p, const VerbLine& line) { return serve(p, line, true); },
     .force = "makes it succeed if the volume is already started.", .condition = ", of one volume"},
    {.name = "stop", .summary = "Stop a volume's bricks",
     .forms = {"NAME [force]"}, .example = "vol",
     .run = [](const Place& p, const VerbLine& line) { return serve(p, line, false); },
     .force = "makes it succeed if the volume is already stopped.", .condition = ", of one volume"},
    {.name = "delete", .summary = "Delete a volume; its files stay on the bricks",
     .forms = {"NAME"}, .example = "vol",
     .run = [](const Place& p, const VerbLine& line) { return remove(p, line["NAME"]); }},
    {.name = "rename", .summary = "Rename a volume; its mounts keep working",
     .forms = {"NAME NEWNAME"}, .example = "vol archive",
     .run = [](const Place& p, const VerbLine& line) { return rename(p, line["NAME"], line["NEWNAME"]); }},
  };
}

std::vector<Verb> option_verbs() {
  return {
    {.name = "set", .summary = "Set options; `set help` lists them",
     .forms = {"NAME KEY VALUE [KEY VALUE]...", "help"}, .example = "vol brick.min-free 5", .run = set_options},
    {.name = "get", .summary = "Print the options in effect",
     .forms = {"NAME KEY|all"}, .example = "vol all", .run = get_options},
    {.name = "reset", .summary = "Reset options to their defaults",
     .forms = {"NAME [KEY...|all] [force]"}, .example = "vol brick.min-free", .run = reset_options,
     .force = "is accepted as in gluster, and has no effect."},
  };
}

std::vector<Verb> inspection_verbs() {
  return {
    {.name = "info", .summary = "Show the bricks and options of volumes",
     .forms = {"[NAME|all]"}, .example = "vol",
     .run = [](const Place& p, const VerbLine& line) { return info(p, line["NAME"]); }},
    {.name = "list", .summary = "List all volumes",
     .run = [](const Place& p, const VerbLine&) { return list(p); }},
    {.name = "status", .summary = "Show the state of bricks",
     .forms = {"[NAME|all] [detail|clients|tasks]", "NAME HOST:/PATH [detail|clients|tasks]"},
     .example = "vol clients", .run = [](const Place& p, const VerbLine& line) { return status(p, line); },
     .note = "For memory, requests and gluster's other details, run `curl --unix-socket "
             "/run/voldfs/voldmgmt.socket http://localhost/metrics`.",
     .tolerated = {"NAME HOST:/PATH detail|clients|tasks|EMPTY"}},
    {.name = "profile", .summary = "Show the calls and latencies of each brick",
     .forms = {"NAME start|stop", "NAME info [incremental] [peek]", "NAME info cumulative|clear"},
     .example = "vol info", .run = profile, .splits_keywords = true},
    {.name = "top", .summary = "Rank the bricks and their clients",
     .forms = {"NAME open|read|write|opendir|readdir|read-perf|write-perf [brick HOST:/PATH] [list-cnt N]"},
     .example = "vol read list-cnt 5", .run = volume_top,
     .tolerated = {"NAME clear [WORD...]",
                   "NAME open|read|write|opendir|readdir|read-perf|write-perf [[brick HOST:/PATH] [list-cnt N]]..."}},
    {.name = "log", .summary = "Make the bricks start new log files",
     .forms = {"rotate NAME [HOST:/PATH]"}, .example = "rotate vol", .run = log_rotate,
     .tolerated = {"NAME rotate [HOST:/PATH]"}},
  };
}

std::vector<Verb> brick_verbs() {
  return {
    {.name = "add-brick", .summary = "Add bricks or replicas",
     .forms = {kNewBricks}, .example = "vol server4:/data/vol", .run = add_bricks, .force = kForceOfNewBricks,
     .tolerated = {kNewBricksInAnyOrder}, .new_names = {kBrickTerm}},
    {.name = "set-weight", .summary = "Set the bricks' shares of the files",
     .forms = {"NAME HOST:/PATH WEIGHT [HOST:/PATH WEIGHT]..."},
     .example = "vol server1:/data/vol 2 server2:/data/vol 1", .run = set_weights},
    {.name = "rebalance", .summary = "Spread the files over all bricks",
     .forms = {"NAME [fix-layout] start [force]", "NAME stop", "NAME status [--watch]"}, .example = "vol start",
     .run = rebalance, .add_flags = add_watch_flag,
     .force = "also moves files that a rename or a full brick has misplaced, to the brick that their name hashes "
              "to. It costs only time."},
    {.name = "remove-brick", .summary = "Remove bricks or replicas",
     .forms = {"NAME HOST:/PATH... start|stop|commit",
               "NAME HOST:/PATH... commit force",
               "NAME HOST:/PATH... status [--watch]",
               "NAME [replica COPIES] HOST:/PATH... force"},
     .example = "vol server4:/data/vol start", .run = remove_bricks, .add_flags = add_watch_flag,
     .force = "removes dead bricks, whose files are lost, and refuses a brick that is up. With fewer COPIES it removes "
              "the named replicas, and loses no file. `commit force` deletes the snapshots that need the bricks.",
     .tolerated = {"NAME [[replica COPIES] [arbiter N] [transport tcp]]... [HOST:/PATH...] status [--watch]",
                   "NAME [[replica COPIES] [arbiter N] [transport tcp]]... [HOST:/PATH...] commit force",
                   "NAME [[replica COPIES] [arbiter N] [transport tcp]]... [HOST:/PATH...] [start|stop|commit|force]"}},
    {.name = "replace-brick", .summary = "Replace a brick",
     .forms = {"NAME OLD NEW start|commit [force]", "NAME OLD NEW status [--watch]", "NAME OLD NEW stop"},
     .example = "vol server1:/data/vol server4:/data/vol start", .run = replace_brick,
     .add_flags = add_watch_flag,
     .force = "skips the checks of NEW, as in `volume create`: if its disk is not mounted, the files fill the root "
              "file system. `commit force` does all steps at once, but with snapshots a plain brick still needs "
              "`commit`. The files of a dead plain brick are lost.",
     .note = "OLD and NEW are HOST:/PATH. A replica needs only `start`; a plain brick also needs `commit` when its "
             "files have moved."},
    {.name = "reset-brick", .summary = "Change the disk of a replica",
     .forms = {"NAME BRICK start", "NAME BRICK BRICK commit [force]"}, .example = "vol server1:/data/vol start",
     .run = reset_brick, .force = kForceOfNewBricks, .note = "For another path, use replace-brick.",
     .condition = ", with the same HOST:/PATH"},
  };
}

std::vector<Verb> client_verbs() {
  return {
    {.name = "rotate-secret", .summary = "Replace the secret while the volume is in use",
     .forms = {"NAME [--period=TIME] [force]", "NAME status|finish"}, .example = "vol --period=7d",
     .run = rotate_secret, .add_flags = add_period_flag,
     .force = "ends the period of an earlier rotation, and skips the check that every brick can get the new "
              "secret now."},
    {.name = "secret", .summary = "Print the secret that a client keeps in /etc/voldfs/secrets/NAME",
     .forms = {"NAME"}, .example = "vol",
     .run = [](const Place& p, const VerbLine& line) { return secret(p, line["NAME"]); }},
    {.name = "map", .summary = "Print the volume map",
     .forms = {"NAME"}, .example = "vol",
     .run = [](const Place& p, const VerbLine& line) { return map(p, line["NAME"]); }},
  };
}

std::vector<Verb> replica_verbs() {
  return {
    {.name = "heal", .summary = "Show or retry heals, or compare the replicas",
     .forms = {"NAME [full]", "NAME info [summary|split-brain]", "NAME verify [source HOST:/PATH]"},
     .example = "vol info summary", .run = heal_volume,
     .details = "Replicas heal by themselves.\n"
                "  NAME              Retry the heals that have failed, now\n"
                "  full              The same, and then verify\n"
                "  info              Show each replica's state, backlog and heal\n"
                "  info summary      Show one line for each set\n"
                "  info split-brain  For gluster's scripts; it never lists a file\n"
                "  verify            Compare all copies, and repair those that a majority outvotes\n"
                "  verify source     The same; without a majority, that replica's copy wins\n",
     .splits_keywords = true},
    {.name = "quarantine", .summary = "Show damage, and restore or discard kept copies",
     .forms = {"NAME [list]", "NAME restore ID FILE", "NAME discard ID...|all [force]"}, .example = "vol list",
     .run = manage_quarantine,
     .force = "abandons the repair of an entry that is not settled. The replica's copy is then accepted, "
              "although it may be wrong or incomplete. It also deletes a kept copy that may be the only sound one."},
    {.name = "ok-to-stop", .summary = "Tell whether all volumes stay available without a node",
     .forms = {"NODE"}, .example = "server2",
     .run = [](const Place& p, const VerbLine& line) { return ok_to_stop(p, line["NODE"]); }},
    {.name = "hand-over", .summary = "Make another replica the primary of its set",
     .forms = {"NAME FROM [TO]"}, .example = "vol server1:/data/vol", .run = hand_over,
     .note = "FROM and TO are HOST:/PATH."},
    {.name = "min-in-sync", .summary = "Serve with one copy until the other replicas are back",
     .forms = {"NAME 1"}, .example = "vol 1", .run = lower_min_in_sync,
     .note = "The option cluster.min-in-sync sets other values."},
    {.name = "promote", .summary = "Revive a set from one replica, which can lose data",
     .forms = {"NAME BRICK force"}, .example = "vol server1:/data/vol force", .run = promote_replica,
     .add_flags = add_force_flag,
     .force = "discards every change that this replica lacks, even if fsync had succeeded.",
     .tolerated = {"NAME BRICK [force] --force"}},
  };
}

}  // namespace

void add_volume_commands(CLI::App& app, Chosen& chosen, const std::shared_ptr<Place>& place) {
  CLI::App& volume = add_noun(app, "volume", "Manage the volumes of the cluster");
  add_verbs(volume, chosen, place, basic_verbs(), "Create and remove");
  add_verbs(volume, chosen, place, inspection_verbs(), "Inspect");
  for (const auto verbs : {option_verbs, quota_verbs}) add_verbs(volume, chosen, place, verbs(), "Configure");
  add_verbs(volume, chosen, place, brick_verbs(), "Grow, shrink and replace");
  add_verbs(volume, chosen, place, replica_verbs(), "Look after replicas");
  add_verbs(volume, chosen, place, client_verbs(), "Admit clients");
  for (const Elsewhere& elsewhere : kElsewhere) {
    const auto refuse = [elsewhere](const VerbLine&) -> Explained<Report> {
      return explain(std::string("volume ") + elsewhere.verb + ": " + elsewhere.sentence + ".");
    };
    add_verbs(volume, chosen, place, {{.name = elsewhere.verb, .forms = {"[ARGUMENTS...]"}, .run_locally = refuse}});
  }
}

}  // namespace voldfs::ctl
