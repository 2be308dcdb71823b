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
#include "tools/ctl/cluster/migration/adoption_check.h"
#include "tools/ctl/cluster/migration/migration_verbs.h"
#include "tools/ctl/cluster/replicas/ok_to_stop.h"
#include "tools/ctl/cluster/replicas/quarantine_verbs.h"
#include "tools/ctl/cluster/replicas/replica_changes.h"
#include "tools/ctl/cluster/replicas/replica_verbs.h"
#include "tools/ctl/cluster/settings/key_verbs.h"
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
  if (bricks.empty()) return wrong_line("volume create: specify at least one brick, as in HOST:/PATH.");
  name_peers(place, bricks);
  const dht::ReplicaShape sets = shape->value_or(dht::ReplicaShape());
  const auto duplicates = check_adopted_names(place, bricks, sets.size(), force);
  if (!duplicates) return changed("create", name, explain(duplicates.error()));
  const mgmt::Request request{.bricks = bricks, .force = force};
  auto report = sets.is_plain()
                    ? changed("create", name, change_volume(place, kRequestOp<mgmt::VolumeCreate>, name, request),
                              ": please start the volume to access data")
                    : create_replicated(place, name, sets, bricks, force);
  if (report && !duplicates->empty()) add_note(*report, *duplicates);
  return report;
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
  if (bricks.empty()) return wrong_line("volume add-brick: specify at least one brick, as in HOST:/PATH.");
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
      return wrong_line("volume set-weight: the brick " + quote_for_message(bricks[i]) + " was specified twice.");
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
    report.note = "These servers do not respond, so the logs of their bricks were not rotated: " + missing + ".";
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
    {"statedump",
     "voldfs does not write state dumps. Use `voldctl get-state`, `voldctl volume status NAME clients`, or /metrics as "
     "described in voldmgmt(8)"},
    {"sync", "this command is not needed, because the servers synchronize the cluster state automatically"},
    {"clear-locks",
     "locks are released when the mount that holds them goes away. To list the mounts, run `voldctl volume status "
     "NAME clients`"},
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
  if (text.empty())
    return explain("volume secret: this server does not have the secret of volume " + name +
                   ". Run the command on another server.");
  return report_of(*reading, text + "\n", {{"volume", name}, {"secret", text}});
}

constexpr const char* kNewBricks = "NAME [replica COPIES [arbiter 1]] HOST:/PATH... [force]";
constexpr const char* kNewBricksInAnyOrder =
    "NAME [[replica COPIES] [arbiter N] [transport tcp]]... [HOST:/PATH...] [force]";
constexpr const char* kForceOfNewBricks =
    "allows a brick to be on the root file system, to be a mount point, or to share a file system with another brick. "
    "It also allows several replicas of a set on the same server. In `volume create`, it accepts directories that have "
    "different files of the same name.";

void add_watch_flag(CLI::App& verb) {
  verb.add_flag_callback("--watch", [] {}, "With status: wait until the task has finished");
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
     .force = "makes the command succeed if the volume is already started.", .condition = ", for a single volume"},
    {.name = "stop", .summary = "Stop a volume's bricks",
     .forms = {"NAME [force]"}, .example = "vol",
     .run = [](const Place& p, const VerbLine& line) { return serve(p, line, false); },
     .force = "makes the command succeed if the volume is already stopped.", .condition = ", for a single volume"},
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
     .force = "is accepted for compatibility with gluster, and has no effect."},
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
     .note = "For memory use, requests and the other details that gluster shows, run `curl --unix-socket "
             "/run/voldfs/voldmgmt.socket http://localhost/metrics`.",
     .tolerated = {"NAME HOST:/PATH detail|clients|tasks|EMPTY"}},
    {.name = "profile", .summary = "Show the calls and latencies of each brick",
     .forms = {"NAME start|stop", "NAME info [incremental] [peek]", "NAME info cumulative|clear"},
     .example = "vol info", .run = profile, .splits_keywords = true},
    {.name = "top", .summary = "List the busiest bricks and clients",
     .forms = {"NAME open|read|write|opendir|readdir|read-perf|write-perf [brick HOST:/PATH] [list-cnt N]"},
     .example = "vol read list-cnt 5", .run = volume_top,
     .tolerated = {"NAME clear [WORD...]",
                   "NAME open|read|write|opendir|readdir|read-perf|write-perf [[brick HOST:/PATH] [list-cnt N]]..."}},
    {.name = "log", .summary = "Rotate the log files of the bricks",
     .forms = {"rotate NAME [HOST:/PATH]"}, .example = "rotate vol", .run = log_rotate,
     .tolerated = {"NAME rotate [HOST:/PATH]"}},
  };
}

std::vector<Verb> brick_verbs() {
  return {
    {.name = "add-brick", .summary = "Add bricks or replicas",
     .forms = {kNewBricks}, .example = "vol server4:/data/vol", .run = add_bricks, .force = kForceOfNewBricks,
     .tolerated = {kNewBricksInAnyOrder}, .new_names = {kBrickTerm}},
    {.name = "set-weight", .summary = "Set the share of files that each brick receives",
     .forms = {"NAME HOST:/PATH WEIGHT [HOST:/PATH WEIGHT]..."},
     .example = "vol server1:/data/vol 2 server2:/data/vol 1", .run = set_weights},
    {.name = "rebalance", .summary = "Spread the files over all bricks",
     .forms = {"NAME [fix-layout] start [force]", "NAME stop", "NAME status [--watch]"}, .example = "vol start",
     .run = rebalance, .add_flags = add_watch_flag,
     .force = "also moves files that are not on the brick that their name hashes to, because they were renamed or that "
              "brick was full. This takes longer, but is safe."},
    {.name = "remove-brick", .summary = "Remove bricks or replicas",
     .forms = {"NAME HOST:/PATH... start|stop|commit",
               "NAME HOST:/PATH... commit force",
               "NAME HOST:/PATH... status [--watch]",
               "NAME [replica COPIES] HOST:/PATH... force"},
     .example = "vol server4:/data/vol start", .run = remove_bricks, .add_flags = add_watch_flag,
     .force = "removes failed bricks, and the files on them are lost. It refuses a brick that is online. With a lower "
              "COPIES, it removes the specified replicas, and no files are lost. `commit force` deletes the snapshots "
              "that depend on the bricks.",
     .details = "`start` moves the files to the other bricks. When the status is completed,\n"
                "`commit` removes the bricks from the volume. Nothing on them is erased.\n"
                "Snapshots are not moved, so delete those that depend on the bricks before you\n"
                "commit. Snapshots taken after the status is completed can be kept.\n",
     .tolerated = {"NAME [[replica COPIES] [arbiter N] [transport tcp]]... [HOST:/PATH...] status [--watch]",
                   "NAME [[replica COPIES] [arbiter N] [transport tcp]]... [HOST:/PATH...] commit force",
                   "NAME [[replica COPIES] [arbiter N] [transport tcp]]... [HOST:/PATH...] [start|stop|commit|force]"}},
    {.name = "replace-brick", .summary = "Replace a brick",
     .forms = {"NAME OLD NEW start|commit [force]", "NAME OLD NEW status [--watch]", "NAME OLD NEW stop"},
     .example = "vol server1:/data/vol server4:/data/vol start", .run = replace_brick,
     .add_flags = add_watch_flag,
     .force = "skips the checks of NEW, as in `volume create`. If the disk of NEW is not mounted, the files then fill "
              "the root file system. `commit force` performs all steps at once, but a brick without replicas still "
              "needs a final `commit` if the volume has snapshots. If a brick without replicas has failed, its "
              "files are lost.",
     .note = "OLD and NEW are HOST:/PATH. A replica needs only `start`. A brick without replicas also needs `commit` "
             "after its files have been moved."},
    {.name = "reset-brick", .summary = "Replace the disk of a replica, keeping its path",
     .forms = {"NAME BRICK start", "NAME BRICK BRICK commit [force]"}, .example = "vol server1:/data/vol start",
     .run = reset_brick, .force = kForceOfNewBricks,
     .note = "To move the replica to a different path, use replace-brick.",
     .details = "  start   Stop the replica, so that you can repair or replace its disk\n"
                "  commit  Start the replica again, and heal it in the background\n",
     .condition = ", where each BRICK is the same HOST:/PATH"},
  };
}

std::vector<Verb> client_verbs() {
  return {
    {.name = "rotate-secret", .summary = "Replace the secret while the volume is in use",
     .forms = {"NAME [--period=TIME] [force]", "NAME status|finish"}, .example = "vol --period=7d",
     .run = rotate_secret, .add_flags = add_period_flag,
     .force = "expires the old secret of an earlier rotation, and skips the check that every brick can receive the new "
              "secret immediately."},
    {.name = "secret", .summary = "Print the secret that clients need in /etc/voldfs/secrets/NAME",
     .forms = {"NAME"}, .example = "vol",
     .run = [](const Place& p, const VerbLine& line) { return secret(p, line["NAME"]); }},
    {.name = "map", .summary = "Print the volume map (its configuration, as JSON)",
     .forms = {"NAME"}, .example = "vol",
     .run = [](const Place& p, const VerbLine& line) { return map(p, line["NAME"]); }},
  };
}

std::vector<Verb> replica_verbs() {
  return {
    {.name = "heal", .summary = "Show or retry heals, or compare the replicas",
     .forms = {"NAME [full]", "NAME info [summary|split-brain]", "NAME verify [source HOST:/PATH]"},
     .example = "vol info summary", .run = heal_volume,
     .details = "Replicas heal automatically.\n"
                "  (no keyword)      Retry failed heals immediately\n"
                "  full              Retry failed heals, and then verify\n"
                "  info              Show each replica's state, backlog and heal progress\n"
                "  info summary      Show one line for each replica set\n"
                "  info split-brain  For scripts written for gluster; never lists a file\n"
                "  verify            Compare all copies, and repair them to match the majority\n"
                "  verify source     Verify; if there is no majority, use that replica's copy\n",
     .splits_keywords = true},
    {.name = "quarantine", .summary = "List damaged files, and restore or discard saved copies",
     .forms = {"NAME [list]", "NAME restore ID FILE", "NAME discard ID...|all [force]"}, .example = "vol list",
     .run = manage_quarantine,
     .force = "abandons a repair that has not finished. The replica's copy is then accepted, although it may be wrong "
              "or incomplete. It also deletes a saved copy that may be the only intact one."},
    {.name = "ok-to-stop", .summary = "Check whether all volumes stay available if a server stops",
     .forms = {"NODE"}, .example = "server2",
     .run = [](const Place& p, const VerbLine& line) { return ok_to_stop(p, line["NODE"]); }},
    {.name = "hand-over", .summary = "Make another replica the primary of its set",
     .forms = {"NAME FROM [TO]"}, .example = "vol server1:/data/vol", .run = hand_over,
     .note = "FROM and TO are HOST:/PATH."},
    {.name = "min-in-sync", .summary = "Keep serving from one replica until the others return",
     .forms = {"NAME 1"}, .example = "vol 1", .run = lower_min_in_sync,
     .note = "For other values, set the option cluster.min-in-sync."},
    {.name = "promote", .summary = "Recover a replica set from one replica; this can lose data",
     .forms = {"NAME BRICK force"}, .example = "vol server1:/data/vol force", .run = promote_replica,
     .add_flags = add_force_flag,
     .force = "discards every change that this replica is missing, even if fsync had succeeded.",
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
  add_verbs(volume, chosen, place, replica_verbs(), "Manage replicas");
  for (const auto verbs : {client_verbs, key_verbs}) add_verbs(volume, chosen, place, verbs(), "Manage client access");
  add_verbs(volume, chosen, place, migration_verbs(), "Move from and to GlusterFS");
  for (const Elsewhere& elsewhere : kElsewhere) {
    const auto refuse = [elsewhere](const VerbLine&) -> Explained<Report> {
      return explain(std::string("volume ") + elsewhere.verb + ": " + elsewhere.sentence + ".");
    };
    add_verbs(volume, chosen, place, {{.name = elsewhere.verb, .forms = {"[ARGUMENTS...]"}, .run_locally = refuse}});
  }
}

}  // namespace voldfs::ctl
