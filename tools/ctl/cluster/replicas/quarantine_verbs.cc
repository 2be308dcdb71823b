#include "tools/ctl/cluster/replicas/quarantine_verbs.h"

#include <fmt/format.h>

#include <filesystem>

#include "brick/base/text/user_text.h"
#include "mgmt/host/task_status.h"
#include "tools/ctl/cluster/client/change.h"
#include "tools/ctl/cluster/replicas/kept_copy.h"
#include "tools/ctl/cluster/replicas/replicated_volume.h"
#include "tools/ctl/table.h"

namespace voldfs::ctl {
namespace {

struct ReplicaQuarantine {
  mgmt::BrickInstance replica;
  std::vector<status::QuarantineEntry> entries{};
  std::string error{};  // why they may be incomplete

  std::string brick() const { return replica.node + ":" + replica.path; }
  std::string folder() const { return replica.path + "/.voldfs/quarantine"; }
};

ReplicaQuarantine read_quarantine(ReplicatedVolume& volume, const mgmt::BrickInstance& replica) {
  ReplicaQuarantine read{replica};
  for (std::string after;;) {
    const auto answer = volume.ask(replica, {{"command", "list-quarantine"}, {"id", after}});
    if (!answer) read.error = answer.error();
    const auto page = answer.value_or(Json::object()).value("entries", std::vector<status::QuarantineEntry>());
    if (page.empty() || page.back().id <= after) return read;
    for (const status::QuarantineEntry& entry : page) read.entries.push_back(entry);
    after = page.back().id;
  }
}

std::vector<ReplicaQuarantine> read_quarantines(ReplicatedVolume& volume) {
  std::vector<ReplicaQuarantine> all;
  for (const dht::BrickEntry& set : volume.sets()) {
    const mgmt::SetStatus status = volume.status_of(set.id);
    for (const mgmt::BrickInstance& replica : mgmt::instances_of(set)) {
      if (replica.is_witness) continue;
      if (status.report(replica.id).answers()) all.push_back(read_quarantine(volume, replica));
      else all.push_back({replica, {}, "The brick is offline or does not respond."});
    }
  }
  return all;
}

std::string quarantine_entry_text(const status::QuarantineEntry& entry) {
  const std::string size = bytes_text(entry.bytes);
  const std::string kept = entry.content == status::EntryContent::kWhole    ? "the whole file, " + size
                           : entry.content == status::EntryContent::kRanges ? "the replaced ranges, " + size
                           : entry.content == status::EntryContent::kTree   ? "a directory with all its contents"
                                                                            : "nothing";
  return fmt::format(
      "  {}  {} UTC  {}\n    {} Kept: {}.{}\n", mgmt::printable(entry.id), time_text(entry.time),
      mgmt::printable(entry.path), mgmt::printable(entry.reason), kept,
      entry.state == status::EntryState::kSettled ? "" : " Not repaired: " + mgmt::printable(entry.state.word) + ".");
}

void note_missing_answers(Report& report, const std::vector<ReplicaQuarantine>& all) {
  for (const ReplicaQuarantine& each : all) {
    if (each.error.empty()) continue;
    add_note(report, "The quarantine of " + each.brick() + " cannot be read. " + each.error);
    report.exit_code = kExitPartial;
  }
}

Report list_quarantines(const ReplicatedVolume& volume, const std::vector<ReplicaQuarantine>& all) {
  Report report{"", {{"bricks", Json::array()}}};
  for (const ReplicaQuarantine& each : all) {
    const auto held = *volume.status_of(each.replica.brick_id).report(each.replica.id).quarantine;
    const std::string folder = each.folder();
    report.json["bricks"].push_back({{"brick", each.brick()},
                                     {"folder", folder},
                                     {"bytes", held.bytes},
                                     {"disputed_bytes_max", held.disputed_bytes_max},
                                     {"entries", each.entries},
                                     {"error", each.error.empty() ? Json() : Json(each.error)}});
    if (each.entries.empty()) continue;
    const auto is_tree = [](const auto& entry) { return entry.content == status::EntryContent::kTree; };
    report.text += fmt::format("{}:{} contains {}{} (the limit for disputed copies is {}):\n", each.replica.node,
                               folder, bytes_text(held.bytes),
                               std::ranges::any_of(each.entries, is_tree) ? ", not counting directories" : "",
                               bytes_text(held.disputed_bytes_max));
    for (const status::QuarantineEntry& entry : each.entries) report.text += quarantine_entry_text(entry);
  }
  if (report.text.empty()) report.text = "The quarantine is empty on every replica that responds.\n";
  note_missing_answers(report, all);
  return report;
}

Explained<Report> restore_entry(const ReplicaQuarantine& holder, const status::QuarantineEntry& entry,
                                const std::string& to) {
  const std::string id = entry.id;
  const OpenEnum<status::EntryContent>& content = entry.content;
  const std::string copy = holder.folder() + "/" + id;
  std::error_code error;
  if (content == status::EntryContent::kNone)
    return explain("Nothing was changed: the entry only records damage, and contains no copy to restore.");
  if (!std::filesystem::exists(std::filesystem::symlink_status(copy, error)))
    return explain("Nothing was changed: the copy is on " + holder.replica.node + ". Run this command there, as root.");
  if (content == status::EntryContent::kRanges && !std::filesystem::exists(to, error))
    return explain(
        "Nothing was changed: the entry contains only the byte ranges that were replaced. Specify the current file, or "
        "a copy of it, as the destination.");
  const auto restored = content == status::EntryContent::kTree
                            ? restore_kept_tree(copy, to)
                            : restore_kept_copy(copy, to, content == status::EntryContent::kWhole);
  if (!restored) {
    return explain(fmt::format("Cannot write {}: {}. The entry is still in the quarantine, so you can try again.",
                               quote_for_message(to), std::generic_category().message(restored.error().code)));
  }
  return Report{"Restored. The entry stays in the quarantine until you discard it.\n", {{"restored", id}, {"to", to}}};
}

Explained<Report> restore_entry(const std::vector<ReplicaQuarantine>& all, const std::string& id,
                                const std::string& to) {
  for (const ReplicaQuarantine& each : all) {
    for (const status::QuarantineEntry& entry : each.entries)
      if (entry.id == id) return restore_entry(each, entry, to);
  }
  return explain("Nothing was changed: none of the replicas that respond has the entry " + quote_for_message(id) + ".");
}

Explained<Report> discard_entries(ReplicatedVolume& volume, const std::vector<ReplicaQuarantine>& all,
                                  const VerbLine& line) {
  const Arguments& ids = line.all("ID");
  const bool is_forced = line.has("force");
  std::vector<std::pair<const ReplicaQuarantine*, std::string>> chosen;
  for (const ReplicaQuarantine& each : all) {
    for (const status::QuarantineEntry& entry : each.entries) {
      const std::string id = entry.id;
      if (line.has("all") || std::ranges::count(ids, id) != 0) chosen.emplace_back(&each, id);
    }
  }
  for (const std::string& id : ids) {
    if (std::ranges::none_of(chosen, [&](const auto& each) { return each.second == id; }))
      return explain("Nothing was changed: none of the replicas that respond has the entry " + quote_for_message(id) +
                     ".");
  }
  Report report{"", {{"discarded", Json::array()}}};
  for (const auto& [holder, id] : chosen) {
    if (const auto done = volume.command(holder->replica, {{"command", "discard"}, {"id", id}, {"force", is_forced}});
        !done) {
      add_note(report, fmt::format("{} on {}: {}", id, holder->brick(), done.error()));
      report.exit_code = kExitPartial;
    } else {
      report.json["discarded"].push_back(id);
    }
  }
  if (report.json["discarded"].empty() && !chosen.empty()) return explain(report.note);
  if (line.has("all")) note_missing_answers(report, all);
  report.text = fmt::format("Entries discarded: {}\n", report.json["discarded"].size());
  return report;
}

}  // namespace

Explained<Report> manage_quarantine(const Place& place, const VerbLine& line) {
  const std::string name = line["NAME"], file = line["FILE"];
  const bool discards = line.has("discard"), restores = line.has("restore");
  if (std::error_code error; restores && std::filesystem::exists(file, error) &&
                             !confirm(place, "This overwrites " + file + ". Do you want to continue?"))
    return declined("volume quarantine");
  if (discards && !confirm(place,
                           "A quarantined copy may be the only intact copy of its file, and discarding it cannot be "
                           "undone. Do you want to continue?"))
    return declined("volume quarantine");
  auto volume = ReplicatedVolume::read(
      place, name, discards || restores ? ReplicatedVolume::Use::kChange : ReplicatedVolume::Use::kReport);
  auto report = volume.and_then([&](ReplicatedVolume& each) -> Explained<Report> {
    const std::vector<ReplicaQuarantine> all = read_quarantines(each);
    if (restores) return restore_entry(all, line["ID"], file);
    return discards ? discard_entries(each, all, line) : list_quarantines(each, all);
  });
  if (!report) return explain(fmt::format("volume quarantine: {}: failed: {}", name, report.error()));
  report->json["volume"] = name;
  return report;
}

}  // namespace voldfs::ctl
