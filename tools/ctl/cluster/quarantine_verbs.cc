#include "tools/ctl/cluster/quarantine_verbs.h"

#include <fmt/format.h>

#include "brick/base/user_text.h"
#include "mgmt/host/status_fields.h"
#include "mgmt/host/task_status.h"
#include "tools/ctl/cluster/change.h"
#include "tools/ctl/cluster/replicated_volume.h"
#include "tools/ctl/table.h"

namespace voldfs::ctl {
namespace {

struct ReplicaQuarantine {
  mgmt::BrickInstance replica;
  Json entries = Json::array();
  std::string error{};  // why they may be incomplete

  std::string brick() const { return replica.node + ":" + replica.path; }
};

ReplicaQuarantine read_quarantine(ReplicatedVolume& volume, const mgmt::BrickInstance& replica) {
  ReplicaQuarantine read{replica};
  for (std::string after;;) {
    const auto answer = volume.ask(replica, {{"command", "list-quarantine"}, {"id", after}});
    if (!answer) read.error = answer.error();
    const Json page = answer ? mgmt::member_of(*answer, "entries") : Json();
    if (page.empty() || mgmt::text_in(page.back(), "id") <= after) return read;
    for (const Json& entry : page) read.entries.push_back(entry);
    after = mgmt::text_in(page.back(), "id");
  }
}

std::vector<ReplicaQuarantine> read_quarantines(ReplicatedVolume& volume) {
  std::vector<ReplicaQuarantine> all;
  for (const dht::BrickEntry& set : volume.sets()) {
    const mgmt::SetStatus status = volume.status_of(set.id);
    for (const mgmt::BrickInstance& replica : mgmt::instances_of(set)) {
      if (replica.is_witness) continue;
      if (status.report(replica.id).answers()) all.push_back(read_quarantine(volume, replica));
      else all.push_back({replica, Json::array(), "It does not answer."});
    }
  }
  return all;
}

std::string quarantine_entry_text(const Json& entry) {
  const auto text = [&](const char* key) { return mgmt::printable(mgmt::text_in(entry, key)); };
  const std::string size = bytes_text(mgmt::count_in(entry, "bytes").value_or(0));
  const std::string kept = text("content") == "whole"    ? "the whole file, " + size
                           : text("content") == "ranges" ? "the replaced ranges, " + size
                                                         : "nothing";
  return fmt::format("  {}  {} UTC  {}\n    {} Kept: {}.{}\n", text("id"),
                     time_text(static_cast<int64_t>(mgmt::count_in(entry, "time").value_or(0))), text("path"),
                     text("reason"), kept, mgmt::member_of(entry, "healing") == true ? " Its heal has not ended." : "");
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
    const auto held = volume.status_of(each.replica.brick_id).report(each.replica.id).quarantine;
    const std::string folder = each.replica.path + "/.voldfs/quarantine";
    report.json["bricks"].push_back({{"brick", each.brick()},
                                     {"folder", folder},
                                     {"bytes", held.bytes},
                                     {"disputed_bytes_max", held.disputed_bytes_max},
                                     {"entries", each.entries},
                                     {"error", each.error.empty() ? Json() : Json(each.error)}});
    if (each.entries.empty()) continue;
    report.text += fmt::format("{}:{} holds {}, and takes disputed copies up to {}:\n", each.replica.node, folder,
                               bytes_text(held.bytes), bytes_text(held.disputed_bytes_max));
    for (const Json& entry : each.entries) report.text += quarantine_entry_text(entry);
  }
  if (report.text.empty()) report.text = "No replica that answers has anything in its quarantine.\n";
  note_missing_answers(report, all);
  return report;
}

Explained<Report> discard_entries(ReplicatedVolume& volume, const std::vector<ReplicaQuarantine>& all,
                                  const Arguments& ids) {
  std::vector<std::pair<const ReplicaQuarantine*, std::string>> chosen;
  for (const ReplicaQuarantine& each : all) {
    for (const Json& entry : each.entries) {
      const std::string id = mgmt::text_in(entry, "id");
      if (ids == Arguments{"all"} || std::ranges::count(ids, id) != 0) chosen.emplace_back(&each, id);
    }
  }
  for (const std::string& id : ids) {
    if (ids != Arguments{"all"} && std::ranges::none_of(chosen, [&](const auto& each) { return each.second == id; }))
      return explain("Nothing was changed: no replica that answers has the entry " + quote_for_message(id) + ".");
  }
  Report report{"", {{"discarded", Json::array()}}};
  for (const auto& [holder, id] : chosen) {
    if (const auto done = volume.command(holder->replica, {{"command", "discard"}, {"id", id}}); !done) {
      add_note(report, fmt::format("{} on {}: {}", id, holder->brick(), done.error()));
      report.exit_code = kExitPartial;
    } else {
      report.json["discarded"].push_back(id);
    }
  }
  if (report.json["discarded"].empty() && !chosen.empty()) return explain(report.note);
  if (ids == Arguments{"all"}) note_missing_answers(report, all);
  report.text = fmt::format("Entries discarded: {}\n", report.json["discarded"].size());
  return report;
}

}  // namespace

Explained<Report> manage_quarantine(const Place& place, const std::string& name, const Arguments& words) {
  const bool discards = words.size() >= 2 && words[0] == "discard";
  if (!discards && !words.empty() && words != Arguments{"list"})
    return wrong_line("volume quarantine: the arguments are NAME [list | discard ID... | discard all].");
  if (discards && !confirm(place, "A discarded copy may be the only sound one of its file. Do you want to continue?"))
    return declined("volume quarantine");
  auto volume = ReplicatedVolume::read(place, name);
  auto report = volume.and_then([&](ReplicatedVolume& each) -> Explained<Report> {
    const std::vector<ReplicaQuarantine> all = read_quarantines(each);
    return discards ? discard_entries(each, all, {words.begin() + 1, words.end()}) : list_quarantines(each, all);
  });
  if (!report) return explain(fmt::format("volume quarantine: {}: failed: {}", name, report.error()));
  report->json["volume"] = name;
  return report;
}

}  // namespace voldfs::ctl
