#include <atomic>
#include <csignal>
#include <ctime>
#include <mutex>

#include "brick/base/config/snapshot_schedule.h"
#include "brick/base/text/user_text.h"
#include "dht/restore/diff.h"
#include "dht/restore/restore.h"
#include "dht/snapshot/control.h"
#include "mgmt/host/task_status.h"
#include "tools/ctl/cluster/client/change.h"
#include "tools/ctl/cluster/client/volume_change.h"
#include "tools/ctl/cluster/client/volume_secrets.h"
#include "tools/ctl/cluster/snapshots/catalog.h"
#include "tools/ctl/cluster/snapshots/snapshot_verbs.h"
#include "tools/ctl/progress.h"
#include "tools/ctl/table.h"

namespace voldfs::ctl {
namespace {

// While it lives, the first Ctrl-C is only noted. A second one ends the program.
class NotedInterrupt {
 public:
  NotedInterrupt() {
    has_come_ = false;
    struct sigaction action {};
    action.sa_handler = [](int) { has_come_ = true; };
    action.sa_flags = SA_RESETHAND | SA_RESTART;
    ::sigaction(SIGINT, &action, &before_);
  }
  ~NotedInterrupt() { ::sigaction(SIGINT, &before_, nullptr); }
  NotedInterrupt(const NotedInterrupt&) = delete;
  NotedInterrupt& operator=(const NotedInterrupt&) = delete;

  bool has_come() const { return has_come_; }

 private:
  static inline std::atomic<bool> has_come_ = false;
  struct sigaction before_ {};
};

Explained<std::unique_ptr<dht::Volume>> open_to_read_chosen(const VolumeSnapshots& from) {
  for (const Snapshot& each : from.chosen) {
    if (from.found.list.is_broken(each.number))
      return explain("Snapshot " + each.name + " is broken. Choose a later one: voldctl snapshot list.");
  }
  return open_as_server(*from.volume);
}

// The sign is that of zfs-diff(8).
std::pair<char, const char*> sign_and_word(dht::DifferenceKind kind) {
  if (kind == dht::DifferenceKind::kAdded) return {'+', "added"};
  if (kind == dht::DifferenceKind::kRemoved) return {'-', "removed"};
  if (kind == dht::DifferenceKind::kRenamed) return {'R', "renamed"};
  return {'M', "modified"};
}

const char* object_type_word(wire::ObjectType type) {
  if (type == wire::ObjectType::kFile) return "file";
  if (type == wire::ObjectType::kDirectory) return "directory";
  return type == wire::ObjectType::kSymlink ? "symlink" : "special";
}

std::string difference_line(const dht::Difference& change) {
  const auto shown = [&](const std::string& path) {
    return mgmt::printable(path) + (change.type == wire::ObjectType::kDirectory && path != "/" ? "/" : "");
  };
  return fmt::format("{} {}{}\n", sign_and_word(change.kind).first,
                     change.old_path.empty() ? "" : shown(change.old_path) + " -> ", shown(change.path));
}

Json difference_json(const dht::Difference& change) {
  Json json = {{"change", sign_and_word(change.kind).second},
               {"type", object_type_word(change.type)},
               {"path", escape_invalid_utf8(change.path)}};
  if (!change.old_path.empty()) json["old_path"] = escape_invalid_utf8(change.old_path);
  return json;
}

std::string unused_undo_name(const SnapshotList& list) {
  const std::string timestamp = snapshot_timestamp(std::time(nullptr));
  std::string name = dht::kUndoSnapshotName + timestamp;
  for (int n = 2; list.find(name) != nullptr; ++n) name = fmt::format("{}-{}{}", dht::kUndoSnapshotName, n, timestamp);
  return name;
}

std::string quoted_for_shell(const std::string& word) {
  std::string quoted = "'";
  for (const char c : word) quoted += c == '\'' ? std::string("'\\''") : std::string(1, c);
  return quoted + "'";
}

Report report_of_restore(const VolumeSnapshots& from, const std::string& path, const dht::RestoreReport& done) {
  Report report{"snapshot restore: " + from.chosen[0].name + ": success",
                {{"snapshot", from.json_of(from.chosen[0])},
                 {"volume_id", from.volume->map.volume.uuid()},
                 {"path", escape_invalid_utf8(path)},
                 {"undo", done.undo ? from.json_of(*done.undo) : Json()},
                 {"names_restored", done.names_restored},
                 {"names_removed", done.names_removed},
                 {"files_revived", done.files_revived},
                 {"copied_bytes", done.copied_bytes},
                 {"ended_quotas", done.ended_quotas}}};
  if (!done.undo) {
    report.text += ": nothing differed\n";
    return report;
  }
  report.text += fmt::format("\nNames brought back: {}. Names removed: {}. Data copied: {}.\n", done.names_restored,
                             done.names_removed, bytes_text(done.copied_bytes));
  report.note = fmt::format("To undo it: voldctl snapshot restore {}@{}{}\nThat snapshot stays until you delete it.",
                            from.name(), done.undo->name, path == "/" ? "" : " " + quoted_for_shell(path));
  if (done.is_path_new)
    add_note(report, fmt::format("{} was removed, because snapshot {} does not have it.", quote_for_message(path),
                                 from.chosen[0].name));
  for (const std::string& each : done.ended_quotas)
    add_note(report, "The quota of " + quote_for_message(each) + " has ended with its directory. Set the limit again.");
  return report;
}

Explained<Report> run_restore(const Place& place, dht::Volume& volume, const VolumeSnapshots& from,
                              const std::string& path) {
  std::mutex mutex;
  dht::RestoreProgress latest;  // guarded by mutex
  const Progress progress(place.quiet(), [&] {
    const std::lock_guard lock(mutex);
    if (latest.phase == dht::RestorePhase::kComparing)
      return fmt::format("snapshot restore: compared {} of {}", latest.done, latest.total);
    return fmt::format("snapshot restore: step {} of {}, {} copied", latest.done, latest.total,
                       bytes_text(latest.copied_bytes));
  });
  const NotedInterrupt interrupt;
  const auto goes_on = [&](const dht::RestoreProgress& now) {
    const std::lock_guard lock(mutex);
    latest = now;
    return !interrupt.has_come();
  };
  const auto done = dht::restore_snapshot(
      volume, from.chosen[0], {.path = path, .undo_name = unused_undo_name(from.found.list), .progress = goes_on});
  if (done) return report_of_restore(from, path, *done);
  if (interrupt.has_come()) return Report{"", {{"error", done.error()}}, done.error(), kExitInterrupted};
  return explain(done.error());
}

}  // namespace

Explained<Report> show_snapshot_diff(const Place& place, const VerbLine& line) {
  const auto catalog = SnapshotCatalog::of_names(place, {line["OLDER"], line["NEWER"]});
  if (!catalog) return explain(catalog.error());
  const VolumeSnapshots& from = catalog->volumes[0];
  const Snapshot &older = from.chosen[0], &newer = from.chosen[1];
  if (older.number > newer.number) return explain("Name the older snapshot first, which is " + newer.name + ".");
  const auto volume = open_to_read_chosen(from);
  if (!volume) return explain(volume.error());

  std::atomic<uint64_t> done = 0, total = 0;
  const Progress progress(place.quiet(),
                          [&] { return fmt::format("snapshot diff: compared {} of {}", done.load(), total.load()); });
  const auto changes = dht::diff_snapshots(**volume, older, newer, [&](uint64_t done_now, uint64_t total_now) {
    done = done_now;
    total = total_now;
  });
  if (!changes) return explain(changes.error());
  Report report = catalog->report();
  Json& listed_changes = report.json["changes"] = Json::array();
  for (const dht::Difference& change : *changes) {  // there may be millions, so only one form is made
    if (place.json) listed_changes.push_back(difference_json(change));
    else report.text += difference_line(change);
  }
  return report;
}

Explained<Report> restore_from_snapshot(const Place& place, const VerbLine& line) {
  const std::string path = line.has("PATH") ? line["PATH"] : "/";
  if (!path.starts_with('/'))
    return wrong_line("snapshot restore: PATH begins with a slash, at the root of the volume.");
  const auto catalog = SnapshotCatalog::of_names(place, line.all("SNAPSHOT"));
  if (!catalog) return explain(catalog.error());
  const VolumeSnapshots& from = catalog->volumes[0];
  const auto volume = catalog->check_complete().and_then([&] { return open_to_read_chosen(from); });
  if (!volume) return explain(volume.error());
  const std::string question = fmt::format(
      "This takes {} of volume {} back to {} UTC, and removes what was made there since. The present state is kept as "
      "a snapshot. Stop the programs that write there first. Do you want to continue?",
      path == "/" ? "all" : quote_for_message(path), from.name(), time_text(from.chosen[0].created_s));
  if (!confirm(place, question)) return declined("snapshot restore");
  return run_restore(place, **volume, from, path);
}

}  // namespace voldfs::ctl
