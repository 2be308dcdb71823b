#include <algorithm>
#include <charconv>
#include <map>
#include <memory>
#include <utility>

#include "brick/base/user_text.h"
#include "dht/map/volume_map.h"
#include "tools/ctl/cluster/change.h"
#include "tools/ctl/cluster/instances.h"
#include "tools/ctl/cluster/ok_to_stop.h"
#include "tools/ctl/cluster/option_verbs.h"
#include "tools/ctl/cluster/profile_verbs.h"
#include "tools/ctl/cluster/quarantine_verbs.h"
#include "tools/ctl/cluster/replica_changes.h"
#include "tools/ctl/cluster/replica_verbs.h"
#include "tools/ctl/cluster/secret_verbs.h"
#include "tools/ctl/cluster/state_source.h"
#include "tools/ctl/cluster/task_text.h"
#include "tools/ctl/cluster/task_verbs.h"
#include "tools/ctl/cluster/volume_change.h"
#include "tools/ctl/cluster/volume_text.h"

// voldctl volume: verbs, order of arguments and output are those of `gluster volume`.
namespace voldfs::ctl {
namespace {

Explained<Report> create(const Place& place, const std::string& name, Arguments bricks) {
  const bool force = take_last(bricks, "force");
  const auto shape = take_shape("create", name, bricks);
  if (!shape) return explain(shape.error());
  if (bricks.empty()) return wrong_line("volume create: name at least one brick, as in HOST:/PATH.");
  name_peers(place, bricks);
  if (*shape && !(*shape)->is_plain()) return create_replicated(place, name, **shape, bricks, force);
  return changed("create", name,
                 change_cluster(place, "volume-create", {{"volume", name}, {"bricks", bricks}, {"force", force}}),
                 ": please start the volume to access data");
}

// `volume start` and `volume stop`.
Explained<Report> serve(const Place& place, const std::string& name, Arguments rest, bool online) {
  const std::string verb = online ? "start" : "stop";
  const bool force = take_last(rest, "force");
  if (!rest.empty()) return wrong_line("volume " + verb + ": the arguments are NAME [force], of one volume.");
  if (!online && !confirm(place, "Stopping volume will make its data inaccessible. Do you want to continue?"))
    return declined("volume stop");
  auto report = changed(verb, name, change_cluster(place, "volume-" + verb, {{"volume", name}, {"force", force}}));
  if (!report) return report;
  report = with_pending(std::move(*report), await_bricks(place, verb, name, online), online);
  return online ? await_sets(place, name, std::move(*report)) : report;
}

Explained<Report> grow(const Place& place, const std::string& verb, const std::string& name, Json fields) {
  return changed(verb, name, change_volume(place, verb, name, std::move(fields)));
}

Explained<Report> add_bricks(const Place& place, const std::string& name, Arguments bricks) {
  const bool force = take_last(bricks, "force");
  const auto shape = take_shape("add-brick", name, bricks);
  if (!shape) return explain(shape.error());
  if (bricks.empty()) return wrong_line("volume add-brick: name at least one brick, as in HOST:/PATH.");
  name_peers(place, bricks);
  auto before = read_cluster(place, false, name);
  const Json volume = before ? before->state.at("volumes").value(name, Json()) : Json();
  if (*shape && volume.is_null())
    return changed("add-brick", name, before ? take_one_volume(*before, name) : explain(before.error()));
  if (*shape && *shape != shape_in(volume.at("map"))) return add_replicas(place, volume, **shape, bricks, force);
  auto report = grow(place, "add-brick", name, {{"bricks", bricks}, {"force", force}});
  if (!report) return report;
  if (volume.is_null() || !volume.value("started", false)) return with_pending(std::move(*report), Json::array(), true);
  const size_t first = volume.at("map").at("bricks").back().at("ordinal").get<size_t>() + 1;
  report = with_pending(std::move(*report), await_bricks(place, "add-brick", name, true, first), true);
  return await_sets(place, name, std::move(*report), first);
}

Explained<Report> set_weights(const Place& place, const std::string& name, const Arguments& words) {
  if (words.empty() || words.size() % 2 != 0)
    return wrong_line("volume set-weight: the arguments are NAME HOST:/PATH WEIGHT [HOST:/PATH WEIGHT]...");
  Arguments bricks;
  for (size_t i = 0; i < words.size(); i += 2) bricks.push_back(words[i]);
  name_peers(place, bricks);
  Json weights = Json::object();
  for (size_t i = 0; i < bricks.size(); ++i) {
    const std::string& text = words[2 * i + 1];
    uint32_t weight = 0;
    const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), weight);
    if (error != std::errc() || end != text.data() + text.size())
      return wrong_line("volume set-weight: " + quote_for_message(text) + " is no whole number from 0 to " +
                        std::to_string(UINT32_MAX) + ".");
    if (!weights.emplace(bricks[i], weight).second)
      return wrong_line("volume set-weight: the brick " + quote_for_message(bricks[i]) + " was named twice.");
  }
  return grow(place, "set-weight", name, {{"weights", std::move(weights)}});
}

Explained<Report> remove(const Place& place, const std::string& name) {
  // The volume that was asked about is deleted, and none that was made under its name meanwhile.
  const auto reading = read_cluster(place, false, name);
  if (!reading) return explain(reading.error());
  Json fields = {{"volume", name}};
  if (reading->state["volumes"].contains(name))
    fields["volume_id"] = reading->state["volumes"][name].at("map").at("volume").at("id");
  if (!confirm(
          place,
          "Deleting volume will erase all information about the volume. The files stay on its bricks. Do you want to continue?"))
    return declined("volume delete");
  return changed("delete", name, change_cluster(place, "volume-delete", std::move(fields)));
}

Explained<Report> rename(const Place& place, const std::string& name, const std::string& to) {
  return changed("rename", name, change_cluster(place, "volume-rename", {{"volume", name}, {"to", to}}));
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

// What follows [NAME|all].
bool is_kind_of_status(const std::string& word) { return word == "detail" || word == "clients" || word == "tasks"; }

// One question: a second is all the time there is.
Explained<Report> status(const Place& place, Arguments words) {
  std::string brick;
  if (words.size() > 1 && words[0] != "all" && words[1].find(":/") != std::string::npos) {
    brick = words[1];
    words.erase(words.begin() + 1);
  }
  std::string name = words.empty() ? "" : words[0], kind = words.size() > 1 ? words[1] : "";
  if (words.size() > 2 || (!kind.empty() && !is_kind_of_status(kind)))
    return wrong_line(
        "volume status: the arguments are [NAME|all] [HOST:/PATH] [detail|clients|tasks]. Memory, requests and what else gluster lists here: the metrics of `curl --unix-socket /run/voldfs/voldmgmt.socket http://localhost/metrics`.");
  const bool may_be_kind = words.size() == 1 && is_kind_of_status(name);
  auto reading = read_cluster(place, true, may_be_kind ? std::nullopt : only(name));
  if (!reading) return explain(reading.error());
  // Unless a volume has that name.
  if (may_be_kind && !reading->state.at("volumes").contains(name)) kind = std::exchange(name, "");
  Report report = report_of(*reading, "", Json::object());  // while the volumes are in it
  auto volumes = take_volumes(*reading, name);
  if (!volumes) return explain(volumes.error());
  const Json& bricks = reading->status.at("bricks");
  std::map<std::string, std::optional<mgmt::TaskStatus>> task_by_volume;  // while the maps are whole
  for (const auto& [each, volume] : volumes->items()) task_by_volume[each] = task_of(volume, bricks);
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
  report.json["tasks"] = std::move(tasks);
  return report;
}

// gluster has both orders: log rotate NAME [BRICK], log NAME rotate [BRICK].
Explained<Report> log_rotate(const Place& place, Arguments words) {
  if (words.size() >= 2 && words[1] == "rotate" && words[0] != "rotate") std::swap(words[0], words[1]);
  if (words.size() < 2 || words.size() > 3 || words[0] != "rotate")
    return wrong_line("volume log: the arguments are rotate NAME [HOST:/PATH].");
  Json request = {{"volume", words[1]}};
  if (words.size() == 3) request["brick"] = words[2];
  const auto result = post(place, "/v1/logs/rotate", request, kReadTimeoutMs);
  if (!result) return explain("volume log rotate: " + words[1] + ": failed: " + result.error());
  std::string missing;
  for (const Json& name : result->at("missing")) missing += (missing.empty() ? "" : ", ") + name.get<std::string>();
  std::string failed;
  for (const Json& sentence : result->at("failed"))
    failed += (failed.empty() ? "" : "\n") + sentence.get<std::string>();
  if (!failed.empty()) return explain("volume log rotate: " + words[1] + ": failed: " + failed);
  Report report{"volume log rotate: " + words[1] + ": success\n", {{"volume", words[1]}, {"result", *result}}};
  std::map<std::string, std::string> names;  // of bricks, as people know them
  const auto reading = read_cluster(place, false, words[1]);
  if (reading && reading->state["volumes"].contains(words[1])) {
    for (const Json& brick : instances_in(reading->state["volumes"][words[1]].at("map")))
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
    {"quota", "voldfs has no quotas of its own; those of the file systems below the bricks count"},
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

struct Words {
  std::string name, word;
  Arguments rest;
};

// `verb` is that of add_volume_commands().
void add_replica_verbs(CLI::App& volume, const auto& verb) {
  verb("heal", "NAME [info [summary]|full|verify]: show or retry heals, or compare the replicas", "!", "", "ARGUMENTS",
       [](const Place& p, const Words& w) { return heal_volume(p, w.name, w.rest); });
  verb("quarantine", "NAME [list|restore ID FILE|discard ID...|all [force]]: damage, and the copies kept", "!", "",
       "ARGUMENTS", [](const Place& p, const Words& w) { return manage_quarantine(p, w.name, w.rest); });
  verb("ok-to-stop", "NODE: tell whether all volumes stay available without that node", "", "NODE", "",
       [](const Place& p, const Words& w) { return ok_to_stop(p, w.word); });
  verb("hand-over", "NAME FROM [TO]: make another replica the primary of its set", "!", "", "BRICK",
       [](const Place& p, const Words& w) { return hand_over(p, w.name, w.rest); });
  verb("min-in-sync", "NAME 1: serve with one copy until the other replicas are back", "!", "COUNT", "",
       [](const Place& p, const Words& w) { return lower_min_in_sync(p, w.name, w.word); });
  const auto force = std::make_shared<bool>(false);
  verb("promote", "NAME BRICK --force: revive a set from one replica, which can lose data", "!", "BRICK", "",
       [force](const Place& p, const Words& w) { return promote_replica(p, w.name, w.word, *force); });
  volume.get_subcommand("promote")->add_flag("--force", *force, "Accept the loss of all that this replica lacks");
}

}  // namespace

void add_volume_commands(CLI::App& app, Chosen& chosen, const std::shared_ptr<Place>& place) {
  CLI::App* volume = app.add_subcommand("volume", "Manage the volumes of the cluster");
  volume->require_subcommand(1);
  // A verb with NAME (required or not), one more word, and what follows.
  const auto verb = [&](const char* name, const char* help, const char* volume_name, const char* word, const char* rest,
                        auto action) {
    CLI::App* command = volume->add_subcommand(name, help);
    const auto words = std::make_shared<Words>();
    if (*volume_name) {
      auto* option = command->add_option("NAME", words->name, "The volume")->type_name("");
      if (*volume_name == '!') option->required();
    }
    if (*word) command->add_option(word, words->word)->required()->type_name("");
    if (*rest) command->add_option(rest, words->rest)->type_name("");
    command->callback(
        [&chosen, place, words, action] { chosen.action = [place, words, action] { return action(*place, *words); }; });
  };
  verb("create", "NAME [replica N [arbiter 1]] HOST:/PATH... [force]: create a volume", "!", "", "BRICK",
       [](const Place& p, const Words& w) { return create(p, w.name, w.rest); });
  verb("start", "NAME [force]: start a volume's bricks", "!", "", "force",
       [](const Place& p, const Words& w) { return serve(p, w.name, w.rest, true); });
  verb("stop", "NAME [force]: stop a volume's bricks", "!", "", "force",
       [](const Place& p, const Words& w) { return serve(p, w.name, w.rest, false); });
  verb("delete", "NAME: delete a volume; its files stay on the bricks", "!", "", "",
       [](const Place& p, const Words& w) { return remove(p, w.name); });
  verb("rename", "NAME NEWNAME: rename a volume; its mounts keep working", "!", "NEWNAME", "",
       [](const Place& p, const Words& w) { return rename(p, w.name, w.word); });
  verb("set", "NAME KEY VALUE...: set options; `set help` lists them", "", "", "ARGUMENTS",
       [](const Place& p, const Words& w) { return set_options(p, w.rest); });
  verb("get", "NAME KEY|all: print the options in effect", "!", "KEY", "",
       [](const Place& p, const Words& w) { return get_options(p, w.name, w.word); });
  verb("reset", "NAME [KEY...|all]: reset options to their defaults", "!", "", "KEY",
       [](const Place& p, const Words& w) { return reset_options(p, w.name, w.rest); });
  verb("info", "[NAME|all]: show the bricks and options of volumes", "?", "", "",
       [](const Place& p, const Words& w) { return info(p, w.name); });
  verb("list", "List all volumes", "", "", "", [](const Place& p, const Words&) { return list(p); });
  verb("status", "[NAME|all] [HOST:/PATH] [detail|clients|tasks]: show the state of bricks", "", "", "ARGUMENTS",
       [](const Place& p, const Words& w) { return status(p, w.rest); });
  verb("log", "rotate NAME [BRICK]: make the bricks start new log files", "", "", "ARGUMENTS",
       [](const Place& p, const Words& w) { return log_rotate(p, w.rest); });
  verb("add-brick", "NAME [replica N [arbiter 1]] HOST:/PATH... [force]: add bricks or replicas", "!", "", "BRICK",
       [](const Place& p, const Words& w) { return add_bricks(p, w.name, w.rest); });
  verb("set-weight", "NAME HOST:/PATH WEIGHT...: set the bricks' shares of the files", "!", "", "ARGUMENTS",
       [](const Place& p, const Words& w) { return set_weights(p, w.name, w.rest); });
  const auto task_verb = [&](const char* name, const char* help, auto action) {
    const auto watch = std::make_shared<bool>(false);
    verb(name, help, "!", "", "ARGUMENTS",
         [watch, action](const Place& p, const Words& w) { return action(p, w.name, w.rest, *watch); });
    volume->get_subcommand(name)->add_flag("--watch", *watch, "With status: wait until the task has ended");
  };
  task_verb("rebalance", "NAME [fix-layout] start [force]|stop|status: spread the files over all bricks", rebalance);
  task_verb("remove-brick", "NAME [replica N] HOST:/PATH... start|status|stop|commit|force: remove bricks",
            remove_bricks);
  task_verb("replace-brick", "NAME OLD NEW commit force|start|status|stop|commit: replace a brick", replace_brick);
  verb("reset-brick", "NAME BRICK start|BRICK commit [force]: change the disk of a replica", "!", "", "ARGUMENTS",
       [](const Place& p, const Words& w) { return reset_brick(p, w.name, w.rest); });
  verb("profile", "NAME start|info|stop: show the calls and latencies of each brick", "!", "", "ARGUMENTS",
       [](const Place& p, const Words& w) { return profile(p, w.name, w.rest); });
  verb("top", "NAME open|read|write|opendir|readdir: rank the bricks and their clients", "!", "", "ARGUMENTS",
       [](const Place& p, const Words& w) { return volume_top(p, w.name, w.rest); });
  const auto period = std::make_shared<std::optional<std::string>>();
  verb("rotate-secret", "NAME [force|status|finish]: replace the secret while the volume is in use", "!", "", "STEP",
       [period](const Place& p, const Words& w) { return rotate_secret(p, w.name, w.rest, *period); });
  volume->get_subcommand("rotate-secret")
      ->add_option_function<std::string>("--period", [period](const std::string& text) { *period = text; },
                                         "How long both secrets count, as in 30m or 7d (default: 24h)")
      ->type_name("TIME");
  for (const Elsewhere& elsewhere : kElsewhere) {
    verb(elsewhere.verb, "Not in voldfs", "", "", "ARGUMENTS", [elsewhere](const Place&, const Words&) {
      return Explained<Report>(explain(std::string("volume ") + elsewhere.verb + ": " + elsewhere.sentence + "."));
    });
    volume->get_subcommand(elsewhere.verb)->group("");  // not among the verbs that --help lists
  }
  verb("secret", "NAME: print the secret that a client keeps in /etc/voldfs/secrets/NAME", "!", "", "",
       [](const Place& p, const Words& w) { return secret(p, w.name); });
  verb("map", "NAME: print the map", "!", "", "", [](const Place& p, const Words& w) { return map(p, w.name); });
  add_replica_verbs(*volume, verb);
}

}  // namespace voldfs::ctl
