#include <atomic>
#include <ctime>
#include <optional>

#include "brick/base/config/snapshot_schedule.h"
#include "brick/base/text/user_text.h"
#include "dht/restore/diff.h"
#include "dht/restore/restore.h"
#include "dht/snapshot/control.h"
#include "mgmt/host/task_status.h"
#include "tools/ctl/cluster/client/change.h"
#include "tools/ctl/cluster/client/volume_change.h"
#include "tools/ctl/cluster/client/volume_secrets.h"
#include "tools/ctl/cluster/settings/quota_verbs.h"
#include "tools/ctl/cluster/snapshots/catalog.h"
#include "tools/ctl/cluster/snapshots/snapshot_verbs.h"
#include "tools/ctl/cluster/snapshots/watched_restore.h"
#include "tools/ctl/progress.h"
#include "tools/ctl/table.h"

namespace voldfs::ctl {
namespace {

Explained<std::unique_ptr<dht::Volume>> open_to_read_chosen(const VolumeSnapshots& from) {
  for (const Snapshot& each : from.chosen) {
    if (from.found.list.is_broken(each.number))
      return explain("Snapshot " + each.name +
                     " is broken and cannot be read. Choose a later one from `voldctl snapshot list`.");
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
  std::string name = kUndoSnapshotName + timestamp;
  for (int n = 2; list.find(name) != nullptr; ++n) name = fmt::format("{}-{}{}", kUndoSnapshotName, n, timestamp);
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
                 {"changed", !done.preview.is_equal},
                 {"undo", done.undo ? from.json_of(*done.undo) : Json()},
                 {"names_restored", done.names_restored},
                 {"names_removed", done.names_removed},
                 {"files_revived", done.files_revived},
                 {"copied_bytes", done.copied_bytes},
                 {"ended_quotas", Json::array()},
                 {"restored_quotas", Json::array()}}};
  if (done.preview.is_equal) {
    report.text += done.missing_quotas.empty() ? ": nothing differed\n" : ": only quotas differed\n";
    return report;
  }
  report.text += fmt::format("\nMissing paths restored: {}. Newer paths removed: {}. Data copied: {}.\n",
                             done.names_restored, done.names_removed, bytes_text(done.copied_bytes));
  const std::string& resolved = done.preview.path;
  if (done.undo) {
    report.note = fmt::format(
        "To undo the restore, run: voldctl snapshot restore {}@{}{}\nThat snapshot remains until you delete it.",
        from.name(), done.undo->name, resolved == "/" ? "" : " " + quoted_for_shell(resolved));
  } else {
    report.note = "This restore cannot be undone. To save space, no snapshot of the previous state was kept.";
  }
  if (done.preview.is_path_new)
    add_note(report, fmt::format("{} was removed, because it does not exist in snapshot {}.",
                                 quote_for_message(resolved), from.chosen[0].name));
  for (const std::string& each : done.ended_quotas) {
    report.json["ended_quotas"].push_back(escape_invalid_utf8(each));
    add_note(report, "The quota of " + quote_for_message(each) + " was removed together with that directory.");
  }
  return report;
}

// Returns the version of the map that has the quota.
Explained<uint64_t> set_missing_quota(const Place& place, const std::string& volume, const dht::MissingQuota& quota) {
  if (escape_invalid_utf8(quota.path) != quota.path) return explain("Its path is not valid UTF-8.");
  uint64_t map_version = 0;
  for (const auto& [action, limit] : {std::pair(mgmt::QuotaAction::kLimitUsage, quota.bytes),
                                      std::pair(mgmt::QuotaAction::kLimitObjects, quota.objects)}) {
    if (limit.hard == 0) continue;
    mgmt::Request request;
    request.action = OpenEnum<mgmt::QuotaAction>(action), request.path = quota.path, request.limit = limit.hard;
    if (limit.soft_percent != 0) request.percent = uint64_t{limit.soft_percent};
    const auto result = change_volume(place, kRequestOp<mgmt::ChangeQuota>, volume, std::move(request));
    if (!result) return explain(result.error());
    map_version = result->value("map_version", map_version);
  }
  return map_version;
}

// The files are back in any case, so a failure makes the report partial.
void set_missing_quotas(const Place& place, const std::string& volume, const std::vector<dht::MissingQuota>& quotas,
                        Report& report) {
  uint64_t map_version = 0;
  for (const dht::MissingQuota& quota : quotas) {
    const auto set = set_missing_quota(place, volume, quota);
    report.json[set ? "restored_quotas" : "ended_quotas"].push_back(escape_invalid_utf8(quota.path));
    if (set) {
      map_version = *set;
      continue;
    }
    add_note(report,
             fmt::format("The quota of {} could not be set. {} Run the restore again, or set the limit yourself.",
                         quote_for_message(quota.path), set.error()));
    report.exit_code = kExitPartial;
  }
  if (map_version == 0) return;
  report.text += fmt::format("Quotas restored: {}.\n", report.json["restored_quotas"].size());
  if (const auto asked = await_quota_change(place, volume, map_version, report); !asked) {
    add_note(report, "It is not known whether the bricks enforce the quotas yet. " + asked.error());
    report.exit_code = kExitPartial;
  }
}

std::string question_of_restore(const VolumeSnapshots& from, const dht::RestorePreview& preview) {
  const Snapshot& snapshot = from.chosen[0];
  const std::string what = preview.path == "/" ? "all" : quote_for_message(preview.path);
  std::string text = preview.is_path_new
                         ? fmt::format("This REMOVES {} from volume {}, because it does not exist in snapshot {}.",
                                       what, from.name(), snapshot.name)
                         : fmt::format("This restores {} of volume {} to its state at {} UTC.", what, from.name(),
                                       time_text(snapshot.created_s));
  const auto add = [&](const char* heading, uint64_t count, const std::vector<std::string>& paths) {
    text += fmt::format(" {}: {}", heading, count);
    for (size_t i = 0; i < paths.size(); ++i) text += (i == 0 ? " (" : ", ") + quote_for_message(paths[i]);
    text += paths.empty() ? "." : count > paths.size() ? ", ...)." : ").";
  };
  add("Paths to restore", preview.names_restored, preview.some_restored);
  add("Paths to remove", preview.names_removed, preview.some_removed);
  add("Paths whose data or attributes will be reverted", preview.objects_reverted, preview.some_reverted);
  return text + (preview.keeps_undo ? " The current state will be saved as a snapshot." : " This CANNOT be undone.") +
         " Do you want to continue?";
}

}  // namespace

Explained<Report> show_snapshot_diff(const Place& place, const VerbLine& line) {
  const auto catalog = SnapshotCatalog::of_names(place, {line["OLDER"], line["NEWER"]});
  if (!catalog) return explain(catalog.error());
  const VolumeSnapshots& from = catalog->volumes[0];
  const Snapshot &older = from.chosen[0], &newer = from.chosen[1];
  if (older.number > newer.number) return explain("Specify the older snapshot first, which is " + newer.name + ".");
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
    return wrong_line("snapshot restore: PATH must start with a slash, which is the root of the volume.");
  const auto catalog = SnapshotCatalog::of_names(place, line.all("SNAPSHOT"));
  if (!catalog) return explain(catalog.error());
  const VolumeSnapshots& from = catalog->volumes[0];
  if (from.found.list.mirroring.is_read_only)
    return explain(fmt::format(
        "Volume {0} is a read-only mirror, so it cannot be restored. Copy the files from .snaps to another place, or "
        "first make the volume writable with `voldctl mirror promote {0}`.",
        from.name()));
  const auto volume = catalog->check_complete().and_then([&] { return open_to_read_chosen(from); });
  if (!volume) return explain(volume.error());
  dht::RestoreOptions options{
      .path = path, .undo_name = unused_undo_name(from.found.list), .keeps_undo = !line.has("--no-undo")};
  std::optional<WatchedRestore> watch;
  // The question may wait for hours, so the restore looks again afterwards.
  if (!place.script) {
    const auto preview = dht::preview_restore(**volume, from.chosen[0], watch.emplace(place).watching(options));
    if (!preview) return watch->failure(preview.error());
    watch.reset();
    if (!preview->is_equal && !confirm(place, question_of_restore(from, *preview))) return declined("snapshot restore");
    options.agreed = *preview;
    options.undo_name = unused_undo_name(from.found.list);
  }
  const auto done = dht::restore_snapshot(**volume, from.chosen[0], watch.emplace(place).watching(options));
  if (!done) return watch->failure(done.error());
  watch.reset();
  Report report = report_of_restore(from, path, *done);
  set_missing_quotas(place, from.name(), done->missing_quotas, report);
  return report;
}

}  // namespace voldfs::ctl
