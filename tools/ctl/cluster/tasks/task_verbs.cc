#include "tools/ctl/cluster/tasks/task_verbs.h"

#include <algorithm>
#include <chrono>
#include <map>
#include <thread>

#include "brick/base/mutex.h"
#include "brick/base/text/user_text.h"
#include "dht/snapshot/control.h"
#include "mgmt/host/older_programs.h"
#include "mgmt/util/refusals.h"
#include "tools/ctl/cluster/client/change.h"
#include "tools/ctl/cluster/client/instances.h"
#include "tools/ctl/cluster/client/volume_secrets.h"
#include "tools/ctl/cluster/replicas/replica_changes.h"
#include "tools/ctl/cluster/tasks/task_text.h"
#include "tools/ctl/progress.h"

namespace voldfs::ctl {
namespace {

constexpr std::chrono::milliseconds kWatchPeriod{500};

// One volume, and what its bricks say now.
struct LiveVolume {
  Json volume;
  status::Bricks bricks;
  Report report;  // says how complete the reading is

  bool is_started() const { return volume.value("started", false); }
  bool has_snapshots() const {
    return std::ranges::any_of(bricks, [](const auto& brick) {
      return std::ranges::count(brick.second.snapshots->list, false, &status::Snapshot::broken) != 0;
    });
  }
  bool is_up(const Json& brick) const { return live_in(bricks, brick).online; }
  // The latest brick of that name, which may be gone. Null: there is none.
  const Json* brick_named(const std::string& text) const {
    const Json* found = nullptr;
    const auto has_name = [&](const Json& instance) { return is_named(instance, text); };
    for (const Json& brick : volume.at("map").at("bricks")) {
      if (has_name(brick) || std::ranges::any_of(instances_of(brick), has_name)) found = &brick;
    }
    return found;
  }
};

// A verb at work. `title` begins its messages, as in "remove-brick start".
struct TaskVerb {
  const Place& place;
  std::string title, name;

  tl::unexpected<std::string> failed(const std::string& sentence) const {
    return explain("volume " + title + ": " + name + ": failed: " + sentence);
  }
  tl::unexpected<std::string> no_brick(const std::string& text) const {
    return failed("Volume " + name + " has no brick " + quote_for_message(text) +
                  ". To list its bricks, run `voldctl volume info " + name + "`.");
  }
  Explained<LiveVolume> read() const {
    auto reading = read_cluster(place, true, name);
    if (!reading) return failed(reading.error());
    Report report = report_of(*reading, "", Json::object());
    auto volumes = take_one_volume(*reading, name);
    if (!volumes) return failed(volumes.error());
    return LiveVolume{std::move(volumes->at(name)), reading->status->bricks, std::move(report)};
  }
  Explained<Report> change(const char* op, mgmt::Request fields, RefusalCause* cause = nullptr) const {
    return changed(title, name, change_volume(place, op, name, std::move(fields), cause));
  }
};

std::string loss_warning(const LiveVolume& live, const Arguments& bricks) {
  return "The files that are stored on " + joined(bricks, " ") +
         " will be LOST. The volume's directories and all files on other bricks are kept. The old disk cannot rejoin "
         "the volume. If it becomes readable again, copy its files in through a mount." +
         (live.has_snapshots() ? " Snapshots that depend on that disk will be permanently BROKEN." : "");
}

// Makes the change, after the user has agreed to `warning`. In a script the warning becomes the note.
Explained<Report> change_if_agreed(const TaskVerb& verb, const LiveVolume& live, const char* op, mgmt::Request fields,
                                   const std::string& warning) {
  const bool asks = !warning.empty() && live.is_started();  // the daemon refuses a stopped volume
  if (asks && !confirm(verb.place, warning + "\nDo you want to continue?")) return declined("volume " + verb.title);
  // What was agreed to is about this volume, and none that has got its name meanwhile.
  fields.volume_id = live.volume.at("map").at("volume").at("id").get<std::string>();
  auto report = verb.change(op, std::move(fields));
  if (report && asks && verb.place.script) report->note = warning;
  return report;
}

Explained<Report> start_task(const TaskVerb& verb, const LiveVolume& live, const char* op, mgmt::Request fields,
                             const std::string& loss = "") {
  const std::string lockout = lockout_warning(live.volume, live.bricks);
  const bool finishes = fields.auto_commit.value_or(false) || !loss.empty();
  auto report = change_if_agreed(verb, live, op, std::move(fields),
                                 loss + (loss.empty() || lockout.empty() ? "" : "\n") + lockout);
  if (!report) return report;
  const Json& result = report->json.at("result");
  report->text += "ID: " + result.value("task", "") + "\nTo watch the progress, run: voldctl volume rebalance " +
                  verb.name + " status --watch\n";
  if (!result.contains("leaving")) return report;
  const std::string leaving = joined(result.at("leaving"), " ");
  if (!loss.empty())
    report->text +=
        "A temporary empty brick rebuilds the directories and moves them to the other bricks: " + leaving + "\n";
  const bool has_others = result.contains("lost") && result.at("lost").size() < result.at("leaving").size();
  report->text += finishes && !has_others ? "The removal is committed automatically when it has completed.\n"
                                          : "When it has completed, run: voldctl volume remove-brick " + verb.name +
                                                " " + leaving + " commit\n";
  if (loss.empty() && live.has_snapshots())
    add_note(*report,
             "Snapshots are not moved. Those that depend on " + leaving + " must be deleted before the commit.");
  return report;
}

bool is_under_way(const mgmt::TaskStatus& status, const LiveVolume& live) {
  return status.task.running && ((status.notes.auto_commit && !live.has_snapshots()) || !status.is_complete());
}

// A lost brick's name has gone over to its stand-in, so any name may have been one's.
Explained<void> check_removal(const TaskVerb& verb, const LiveVolume& live, const Arguments& bricks) {
  const Json& map = live.volume.at("map");
  if (map.value("task", Json::object()).value("kind", "") != to_string(dht::TaskKind::kRemoveBrick))
    return verb.failed("remove-brick is not started for volume " + verb.name + ".");
  const Json& all = map.at("bricks");
  if (std::any_of(all.begin(), all.end(), [](const Json& brick) { return brick.contains("generation"); })) return {};
  for (const std::string& text : bricks) {
    const Json* brick = live.brick_named(text);
    if (!brick) return verb.no_brick(text);
    if (map.at("task").value("running", false) && state_in(*brick) != dht::BrickState::kLeaving)
      return verb.failed("Brick " + text +
                         " is not being removed. To see the current task, run `voldctl volume status " + verb.name +
                         " tasks`.");
  }
  return {};
}

// `leaving`: the bricks that the task must be removing. Empty: any task will do.
Explained<Report> show_task(const TaskVerb& verb, const Arguments& leaving, bool watch) {
  Mutex<LockLevel::kUnordered> mutex;
  std::string bar;  // guarded by mutex
  const Progress progress(!watch || verb.place.quiet(), [&] {
    const MutexLock lock(mutex);
    return bar;
  });
  for (;; std::this_thread::sleep_for(kWatchPeriod)) {
    auto live = verb.read();
    if (!live) return explain(live.error());
    if (!leaving.empty()) {
      if (auto named = check_removal(verb, *live, leaving); !named) return explain(named.error());
    }
    const auto status = task_of(live->volume, live->bricks);
    if (!status) return verb.failed("Rebalance not started for volume " + verb.name + ".");
    if (watch && is_under_way(*status, *live) && live->is_started()) {
      const MutexLock lock(mutex);
      bar = task_progress_text(*status);
      continue;
    }
    Report report = std::move(live->report);
    report.text = task_status_text(*status) + "volume " + verb.title + ": " + verb.name + ": success\n";
    report.json.update({{"volume", verb.name}, {"task", status->to_json()}});
    const bool is_paused = status->task.running && !live->is_started();
    if (is_paused || (watch && status->state() == mgmt::TaskState::kStopped)) {
      report.note += (report.note.empty() ? "" : " ") +
                     std::string(is_paused ? "The volume is stopped. The task resumes when the volume is started."
                                           : "The task was stopped before it had completed.");
      report.exit_code = kExitPartial;
    }
    return report;
  }
}

Explained<Report> commit_removal(const TaskVerb& verb, const Arguments& bricks,
                                 Arguments* needing_snapshots = nullptr) {
  RefusalCause cause;
  const auto commit = [&] { return verb.change(kRequestOp<mgmt::RemoveBrickCommit>, {.bricks = bricks}, &cause); };
  auto report = commit();
  while (cause.code == mgmt::kSearchUnfinished) report = commit();
  if (needing_snapshots != nullptr) *needing_snapshots = cause.snapshots;
  if (report)
    report->text += "The removed brick directories no longer contain files of the volume. They were not erased.\n";
  return report;
}

// Deletes the snapshots that need the bricks, if nothing else is in the way of the commit.
Explained<Report> commit_despite_snapshots(const TaskVerb& verb, const Arguments& bricks) {
  Arguments doomed;
  auto report = commit_removal(verb, bricks, &doomed);
  if (doomed.empty()) return report;
  const auto opened = read_volume_with_secrets(verb.place, verb.name).and_then([](const auto& volume) {
    return open_as_server(*volume);
  });
  if (!opened) return verb.failed(opened.error());
  const std::string names = joined(doomed, ", ");
  if (!confirm(verb.place, "These snapshots will be DELETED: " + names + ".\nDo you want to continue?"))
    return declined("volume " + verb.title);
  for (const std::string& name : doomed) {
    if (const auto deleted = dht::delete_snapshot(**opened, name); !deleted)
      return verb.failed("Snapshot " + name + " could not be deleted. " + deleted.error());
  }
  report = commit_removal(verb, bricks);
  if (!report) return explain(report.error() + " However, these snapshots have been deleted: " + names + ".");
  report->text += "Deleted snapshots: " + names + "\n";
  report->json["deleted_snapshots"] = doomed;
  return report;
}

Explained<Report> force_removal(const TaskVerb& verb, const LiveVolume& live, const Arguments& bricks) {
  for (const std::string& text : bricks) {
    const Json* brick = live.brick_named(text);
    if (!brick || is_gone(*brick)) return verb.no_brick(text);
    if (live.is_up(*brick))
      return verb.failed(
          "Nothing was changed: brick " + text +
          " is online, and `force` is for failed bricks, whose files are lost. To move its files to the other bricks, "
          "run `voldctl volume remove-brick " +
          verb.name + " " + joined(bricks, " ") + " start`.");
  }
  return start_task(verb, live, kRequestOp<mgmt::RemoveBrickForce>, {.bricks = bricks}, loss_warning(live, bricks));
}

// gluster's `commit force`: the files of a brick that is up are moved, and those of a dead one are given up.
Explained<Report> replace_at_once(const TaskVerb& verb, const LiveVolume& live, const Arguments& pair) {
  const Json* old = live.brick_named(pair[0]);
  if (!old || is_gone(*old)) return verb.no_brick(pair[0]);
  mgmt::Request fields = {.bricks = Arguments{pair[0]}, .to = pair[1], .force = true};
  if (live.is_up(*old) && state_in(*old) == dht::BrickState::kLeaving && live.brick_named(pair[1]))
    return commit_removal(verb, {pair[0]});
  if (live.is_up(*old)) {
    fields.auto_commit = !live.has_snapshots();
    return start_task(verb, live, kRequestOp<mgmt::ReplaceBrickStart>, std::move(fields));
  }
  auto report = change_if_agreed(verb, live, kRequestOp<mgmt::ReplaceBrickForce>, std::move(fields),
                                 loss_warning(live, {pair[0]}));
  if (!report) return report;
  report->text += pair[1] + " will recover the directories and names of " + pair[0] +
                  " from the other bricks, as far as possible.\n";
  const size_t ordinal = old->at("ordinal");
  return with_pending(std::move(*report), await_bricks(verb.place, verb.title, verb.name, true, ordinal, ordinal),
                      true);
}

}  // namespace

std::string lockout_warning(const Json& volume, const status::Bricks& bricks) {
  if (volume.at("map").contains("requires")) return "";
  std::map<std::string, std::string> hosts;  // of the older mounts, by their ids
  for (const Json& brick : volume.at("map").at("bricks")) {
    for (const status::Client& client : *live_in(bricks, brick).clients)
      if (!client.follows_moves) hosts[client.client] = client.host;
  }
  if (hosts.empty() && !mgmt::has_older_programs(bricks)) return "";
  std::string text =
      "Once files can move between bricks, clients running the first 0.1.0 release can no longer use this volume. "
      "Their mounts hang or fail with EIO. This cannot be undone.\n";
  text += hosts.empty() ? "None of the connected mounts is too old." : "These mounts are too old; update them first:";
  for (const auto& [id, host] : hosts) text += "\n  " + mgmt::printable(host + " (client " + id.substr(0, 8) + ")");
  return text;
}

Explained<Report> rebalance(const Place& place, const VerbLine& line) {
  const TaskVerb verb{place, "rebalance", line["NAME"]};
  if (line.has("status")) return show_task(verb, {}, line.has("--watch"));
  if (line.has("stop")) return verb.change(kRequestOp<mgmt::RebalanceStop>, {});
  const bool force = line.has("force"), fix_layout = line.has("fix-layout");
  const auto live = verb.read();
  if (!live) return explain(live.error());
  return start_task(verb, *live, kRequestOp<mgmt::RebalanceStart>,
                    {.force = force && !fix_layout, .fix_layout = fix_layout});
}

Explained<Report> remove_bricks(const Place& place, const VerbLine& line) {
  const auto shape = shape_on_line("remove-brick", line);
  if (!shape) return explain(shape.error());
  const std::string action =
      line.has("commit") ? "commit" : line["start"] + line["status"] + line["stop"] + line["force"];
  Arguments bricks = line.all(kBrickTerm);
  if (action.empty() || bricks.empty()) return line.misused();
  name_peers(place, bricks);
  const TaskVerb verb{place, "remove-brick " + action, line["NAME"]};
  if (*shape) {
    const auto live = verb.read();
    if (!live) return explain(live.error());
    // Nobody who says `replica 1` means to give up files, as a repeated command would.
    const bool keeps_count = (*shape)->size() == shape_in(live->volume.at("map")).size() && !(*shape)->is_plain();
    if (!keeps_count && action == "force") return remove_replicas(place, live->volume, **shape, bricks);
    if (!keeps_count)
      return verb.failed("Removing replicas does not move any files. Use `force` instead of `" + action + "`.");
  }
  if (action == "status") return show_task(verb, bricks, line.has("--watch"));
  if (action == "stop") return verb.change(kRequestOp<mgmt::RemoveBrickStop>, {.bricks = bricks});
  if (action == "commit" && line.has("force")) return commit_despite_snapshots(verb, bricks);
  if (action == "commit") return commit_removal(verb, bricks);
  const auto live = verb.read();
  if (!live) return explain(live.error());
  if (action == "force") return force_removal(verb, *live, bricks);
  return start_task(verb, *live, kRequestOp<mgmt::RemoveBrickStart>, {.bricks = bricks});
}

Explained<Report> replace_brick(const Place& place, const VerbLine& line) {
  const std::string name = line["NAME"], action = line.keywords[0];
  const bool force = line.has("force");
  Arguments bricks = {line["OLD"], line["NEW"]};
  name_peers(place, bricks);
  const TaskVerb verb{place, "replace-brick", name};
  const Arguments old = {bricks[0]};
  const auto live = verb.read();
  if (live && !shape_in(live->volume.at("map")).is_plain()) {
    if (action == "start" || force) return replace_replica(place, verb.title, name, bricks, force);
    return verb.failed(
        "A replica is replaced in one step, with `start`. To watch the progress, run `voldctl volume heal " + name +
        " info`.");
  }
  if (action == "status") return show_task(verb, old, line.has("--watch"));
  if (action == "commit" && !force) return commit_removal(verb, old);
  if (action == "stop") {
    auto report = verb.change(kRequestOp<mgmt::RemoveBrickStop>, {.bricks = old});
    if (report) report->text += "Both bricks stay in the volume. To remove one of them, use remove-brick.\n";
    return report;
  }
  if (!live) return explain(live.error());
  if (action == "commit") return replace_at_once(verb, *live, bricks);
  return start_task(verb, *live, kRequestOp<mgmt::ReplaceBrickStart>, {.bricks = old, .to = bricks[1], .force = force});
}

}  // namespace voldfs::ctl
