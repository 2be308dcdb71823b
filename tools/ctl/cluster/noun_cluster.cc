#include <CLI/CLI.hpp>
#include <algorithm>
#include <chrono>
#include <cstring>
#include <ctime>
#include <iostream>
#include <memory>
#include <thread>

#include "brick/base/clock.h"
#include "mgmt/host/task_status.h"
#include "mgmt/member/backup.h"
#include "mgmt/host/examine.h"
#include "mgmt/util/files.h"
#include "tools/ctl/cluster/activity/live_top.h"
#include "tools/ctl/cluster/backup_output.h"
#include "tools/ctl/cluster/client/change.h"
#include "tools/ctl/cluster/client/state_source.h"
#include "tools/ctl/cluster/status/examination.h"
#include "tools/ctl/cluster/status/status_verb.h"
#include "tools/ctl/progress.h"
#include "tools/ctl/table.h"
#include "tools/ctl/verb.h"

// voldctl status, backup, restore, events, webhook and doctor: what concerns the cluster as a whole.
namespace voldfs::ctl {
namespace {

constexpr int kRestoreTimeoutMs = 40'000;
constexpr int kFollowWaitMs = 10'000;
constexpr int64_t kFollowRetryMs = 500;

// `bricks`: directories of this machine; none: of what the daemon knows.
Explained<Report> backup(const Place& place, const std::string& file, const std::vector<std::string>& bricks) {
  std::string source;  // of what is not from a daemon
  Explained<Json> document;
  if (!bricks.empty() && place.remote)
    return wrong_line("backup: --from-bricks reads local bricks, so it cannot be used with --remote-host.");
  if (!bricks.empty()) {
    const auto state = mgmt::state_from_bricks(bricks);
    if (!state) return explain("backup: failed: " + state.error());
    document = mgmt::backup_document("", state->to_json());
    (*document)["from_bricks"] = true;
  } else if (document = get(place, "/v1/backup", kReadTimeoutMs); !document) {
    // A daemon that knows nothing yet has files of a cluster at most that it has left.
    if (place.remote || daemon_answers(place)) return explain("backup: failed: " + document.error());
    const KeptState known = read_kept_state(place);
    if (known.document.is_null()) return explain("backup: failed: " + document.error());
    source = known.error == 0 ? "the saved cluster state" : known.path;
    document = mgmt::backup_document("", known.document.at("state"));
  }
  const auto output = write_backup(file, mgmt::document_text(*document));
  if (!output) return explain("backup: failed: " + output.error());
  const Json& state = document->at("state");
  const auto counted = [&](const char* what) {
    return std::to_string(state.at(what).size()) + " " +
           std::string(what, std::strlen(what) - (state.at(what).size() == 1));
  };
  Report report{"backup: success: " + file + " contains " + counted("volumes") + " and " + counted("peers") +
                    ", version " + std::to_string(state.at("version").get<uint64_t>()) +
                    ". Keep it secret, because it grants root access to the volumes.\n",
                {{"file", file},
                 {"version", state.at("version")},
                 {"volumes", state.at("volumes").size()},
                 {"peers", state.at("peers").size()}}};
  report.printed = *output == BackupOutput::kStandardOutput;  // which holds the backup and nothing else
  if (!source.empty()) {
    report.note = daemon_trouble(place) + ". The backup was created from " + source + ".";
    report.exit_code = kExitPartial;
  } else if (document->contains("known") && !document->at("known").value("quorum", false)) {
    report.note = "This server cannot reach a majority of the cluster, so the backup may be missing recent changes.";
    report.exit_code = kExitPartial;
  }
  return report;
}

// `again`: the id of an earlier one, of which it is not known whether it has happened.
Explained<Report> restore(const Place& place, const std::string& file, const std::string& as,
                          const std::string& again) {
  auto document = mgmt::read_backup(file);
  if (!document) return explain("restore: failed: " + document.error());
  std::string names;
  const Json& volumes = document->at("state").at("volumes");
  for (const auto& [name, volume] : volumes.items()) names += (names.empty() ? "" : ", ") + name;
  const std::string question =
      mgmt::is_from_bricks(*document)
          ? "The volumes " + names +
                " will be restored from the configuration that is stored on their bricks.\nDo you want to continue?"
          : "The cluster configuration will be restored to its state of " +
                time_text(document->value("made", int64_t{0})) + " UTC, with the volumes " +
                (names.empty() ? "(none)" : names) +
                ".\n"
                "Volumes created since then will be removed from the cluster, and their bricks stopped. Volumes "
                "deleted since then will be restored. Files on the bricks are not changed.\n"
                "Do you want to continue?";
  if (!confirm(place, question)) return declined("restore");
  const Progress progress(place.quiet(), [&] { return "restore: " + what_holds_up(place); });
  const std::string id = again.empty() ? Id::random().uuid() : again;
  const std::string which =
      "To find out whether the restore was done, run the command again with --again=" + id +
      ". Without that option, the backup is restored a second time, which undoes any changes made in between.";
  Json command = {{"as", as}, {"id", id}};
  command["backup"] = std::move(*document);
  uint64_t known = 0;
  if (!again.empty()) {
    command["again"] = true;
    if (const auto reading = read_peers(place, false)) known = reading->state.value("version", uint64_t{0});
  }
  auto result = change_by(place, "/v1/restore", std::move(command), kRestoreTimeoutMs, which.c_str());
  if (!result) return explain("restore: failed: " + result.error());
  if (result->value("version", UINT64_MAX) <= known) (*result)["already"] = true;
  Report report{"restore: " + success_text(*result) + "\n", {{"result", *result}}};
  for (const Json& brick : result->value("away", Json::array())) report.note += " " + brick.get<std::string>();
  if (!report.note.empty()) report.note = "These bricks are missing. Are their disks mounted?" + report.note;
  return report;
}

// One line for people.
std::string event_text(const Json& event) {
  std::string details;
  for (const auto& [key, value] : event.at("data").items()) {
    if (key == "command" || key == "version") continue;
    // One word alone stands without quotes.
    const bool word =
        value.is_string() && value.get_ref<const std::string&>().find_first_of(" \"=") == std::string::npos;
    details += " " + key + "=" + (word ? value.get<std::string>() : value.dump());
  }
  return event.at("time").get<std::string>() + " " + event.at("node").get<std::string>() + " " +
         coloured(event.at("type").get<std::string>(), Colour::kStrong) + mgmt::printable(details) + "\n";
}

// JSON lines if asked for; of what happened already, or on and on until Ctrl-C. A daemon that restarts is found again.
Explained<Report> events(const Place& place, bool follow) {
  std::string stream;
  uint64_t after = 0;
  bool connected = false, any = false;
  for (;;) {
    const std::string path = "/v1/events?stream=" + stream + "&after=" + std::to_string(after) +
                             (follow ? "&wait_ms=" + std::to_string(kFollowWaitMs) : "");
    const int64_t asked_ms = boottime_ms();
    const auto answer = get(place, path, (follow ? kFollowWaitMs : 0) + kReadTimeoutMs);
    if (!answer) {
      if (!follow || !connected) return explain("events: failed: " + answer.error());
      std::this_thread::sleep_for(std::chrono::milliseconds(kFollowRetryMs));
      continue;
    }
    connected = true;
    if (answer->value("missed", false))
      std::cerr << "voldctl: Some events were missed, because voldmgmt restarted or they arrived too quickly.\n";
    stream = answer->at("stream");
    after = answer->at("next");
    for (const Json& event : answer->at("events")) std::cout << (place.json ? event.dump() + "\n" : event_text(event));
    std::cout.flush();
    if (!std::cout) return explain("The output could not be written.");
    any |= !answer->at("events").empty();
    // A daemon that has many followers answers further ones without waiting for an event.
    if (follow && answer->at("events").empty() && boottime_ms() < asked_ms + kFollowRetryMs)
      std::this_thread::sleep_for(std::chrono::milliseconds(kFollowRetryMs));
    if (follow || !answer->at("events").empty()) continue;
    Report report{.text = "", .json = nullptr, .printed = true};
    if (!any && !place.json) report.note = "There have been no events since voldmgmt started on this server.";
    return report;
  }
}

Explained<Report> webhooks(const Place& place, const std::string& op, const std::string& url) {
  if (op != "list") {
    const auto result =
        op == "add" ? change_cluster(place, mgmt::WebhookAdd{url}) : change_cluster(place, mgmt::WebhookRemove{url});
    if (!result) return explain("webhook " + op + ": failed: " + result.error());
    return Report{"webhook " + op + ": " + success_text(*result) + "\n", {{"result", *result}}};
  }
  const auto reading = read_peers(place, false);
  if (!reading) return explain(reading.error());
  const Json all = reading->state.value("webhooks", Json::array());
  std::string text;
  for (const Json& each : all) text += each.get<std::string>() + "\n";
  return report_of(*reading, text.empty() ? "No webhooks\n" : text, {{"webhooks", all}});
}

Explained<Report> doctor(const Place& place) {
  const auto answer = [&] {
    const Progress progress(place.quiet(),
                            [] { return std::string("doctor: checking the servers and their bricks"); });
    return examination(place);
  }();
  if (!answer) return explain(answer.error());
  size_t errors = 0, warnings = 0;
  std::string text;
  const Json& findings = answer->at("findings");
  const Json unexamined = answer->value("unexamined", Json::array());
  for (const char* area : mgmt::kAreas) {
    std::string part;
    for (const Json& each : findings) {
      if (each.at("area") != area) continue;
      ++(each.at("severity") == "error" ? errors : warnings);
      part += concern_text(each.get<Concern>());
    }
    std::string head = area;
    if (part.empty()) head.resize(12, ' ');
    const bool looked = std::find(unexamined.begin(), unexamined.end(), area) == unexamined.end();
    text += head + (!part.empty() ? "\n" + part : looked ? coloured("ok", Colour::kGood) + "\n" : "not examined\n");
  }
  const Json advice = answer->value("advice", Json::array());
  if (!advice.empty()) text += "advice\n";
  for (const Json& each : advice)
    text += "  " + each.at("what").get<std::string>() + "\n  -> " + each.at("mend").get<std::string>() + "\n";
  const size_t nodes = answer->at("nodes").size();
  text += "\n" +
          (errors + warnings == 0 ? "Nothing is wrong"
                                  : std::to_string(errors) + (errors == 1 ? " error, " : " errors, ") +
                                        std::to_string(warnings) + (warnings == 1 ? " warning" : " warnings")) +
          "; " + std::to_string(nodes) + (nodes == 1 ? " node was examined.\n" : " nodes were examined.\n");
  Report report{text,
                {{"nodes", answer->at("nodes")},
                 {"findings", findings},
                 {"advice", advice},
                 {"errors", errors},
                 {"warnings", warnings},
                 {"unexamined", unexamined}}};
  report.exit_code = errors ? kExitFailed : kExitDone;
  return report;
}

}  // namespace

void add_cluster_commands(CLI::App& app, Chosen& chosen, const std::shared_ptr<Place>& place) {
  struct Flags {
    std::string as, again;
    std::vector<std::string> bricks;
    bool follow = false;
    TopOptions top;
  };
  const auto flags = std::make_shared<Flags>();
  const auto backup_flags = [=](CLI::App& verb) {
    verb.add_option("--from-bricks", flags->bricks, "Build the backup from local bricks, one for each volume")
        ->type_name("DIR...");
  };
  const auto restore_flags = [=](CLI::App& verb) {
    verb.add_option("--as", flags->as, "This server's name in the backup, if all servers have lost their state")
        ->type_name("NODE");
    verb.add_option("--again", flags->again, "Repeat the interrupted restore that printed this id")
        ->type_name("ID")
        ->check([](const std::string& id) {
          return Id::parse(id) ? "" : "specify the ID that the interrupted restore printed";
        });
  };
  const auto events_flags = [=](CLI::App& verb) {
    verb.add_flag("-f,--follow", flags->follow, "Keep printing new events until interrupted");
  };
  const auto top_flags = [=](CLI::App& verb) {
    verb.add_option("-d,--interval", flags->top.interval_s, "Seconds between updates (default: 2)")
        ->type_name("SECONDS");
    verb.add_option("-n,--count", flags->top.count, "Exit after this many updates")->type_name("N");
  };
  add_verbs(app, chosen, place, {
    {.name = "status", .summary = "Show a summary of the cluster's health",
     .run = [](const Place& p, const VerbLine&) { return show_cluster_status(p); },
     .note = "The exit status is 0 only if nothing needs attention."},
    {.name = "doctor", .summary = "Check the cluster for problems, and suggest how to fix them",
     .run = [](const Place& p, const VerbLine&) { return doctor(p); }},
    {.name = "events", .summary = "Print recent events; with --json, one JSON object per line",
     .example = "--follow", .run = [=](const Place& p, const VerbLine&) { return events(p, flags->follow); },
     .add_flags = events_flags},
    {.name = "top", .summary = "Watch operations, throughput and latency by brick and client",
     .forms = {"[NAME]"}, .example = "vol --interval=5",
     .run = [=](const Place& p, const VerbLine& line) {
       if (line.has("NAME")) flags->top.volume = line["NAME"];
       return live_top(p, flags->top);
     },
     .add_flags = top_flags},
  }, kWatchGroup);
  add_verbs(app, chosen, place, {
    {.name = "backup", .summary = "Save the cluster's state, including the volumes' secrets",
     .forms = {"FILE"}, .example = "/root/cluster.json",
     .run = [=](const Place& p, const VerbLine& line) { return backup(p, line["FILE"], flags->bricks); },
     .add_flags = backup_flags},
    {.name = "restore", .summary = "Restore the cluster's state from a backup",
     .forms = {"FILE"}, .example = "/root/cluster.json",
     .run = [=](const Place& p, const VerbLine& line) { return restore(p, line["FILE"], flags->as, flags->again); },
     .add_flags = restore_flags,
     .details = "This restores the configuration of the cluster, not the files in its volumes.\n"
                "Every volume map gets a new incarnation, which is the id of its history.\n"},
  }, kManageGroup);
  add_verbs(add_noun(app, "webhook", "Manage the URLs that events are posted to"), chosen, place, {
    {.name = "add", .summary = "Add a webhook, with an http:// or https:// URL",
     .forms = {"URL"}, .example = "https://example.org/hook",
     .run = [](const Place& p, const VerbLine& line) { return webhooks(p, "add", line["URL"]); },
     .new_names = {"URL"}},
    {.name = "remove", .summary = "Remove a webhook",
     .forms = {"URL"}, .example = "https://example.org/hook",
     .run = [](const Place& p, const VerbLine& line) { return webhooks(p, "remove", line["URL"]); }},
    {.name = "list", .summary = "List all webhooks",
     .run = [](const Place& p, const VerbLine&) { return webhooks(p, "list", ""); }},
  });
}

}  // namespace voldfs::ctl
