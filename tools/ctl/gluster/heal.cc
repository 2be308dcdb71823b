#include <fmt/format.h>

#include <algorithm>

#include "tools/ctl/cluster/client/instances.h"
#include "tools/ctl/cluster/replicas/heal_report.h"
#include "tools/ctl/gluster/failure.h"
#include "tools/ctl/gluster/handlers.h"
#include "tools/ctl/gluster/volume_view.h"

namespace voldfs::ctl::gluster {
namespace {

constexpr int kExitHealInfoOfStopped = 251;

struct HealRow {
  std::string name, peer_id;
  bool is_connected = false;
  uint64_t entries = 0;
};

// GlusterFS counts entries at the brick that has the good copy. Scripts wait for 0 everywhere before they restart the
// next server, so a set counts at least 1 while it is down, or has replicas that run and have not joined.
uint64_t entries_to_heal(const HealSet& set) {
  const bool all_run = std::ranges::all_of(set.replicas, &HealReplica::online);
  const auto has = [&](CopyState state) { return std::ranges::count(set.replicas, state, &HealReplica::state) != 0; };
  const bool is_busy = set.state == Health::kDown || has(CopyState::kHealing) || has(CopyState::kCatchingUp) ||
                       (all_run && set.state != Health::kHealthy);
  return std::max<uint64_t>(*set.items_pending, is_busy ? 1 : 0);
}

Explained<std::vector<HealRow>> read_heal_rows(Context& context, const std::string& name) {
  const auto info = context.run("volume", "heal", {name, "info"});
  if (!info) return explain(info.error());
  const auto volume = context.volume(name);
  if (!volume) return explain(volume.error());
  std::map<std::string, std::string> peer_ids;
  for (const BrickView& view : brick_views(*volume)) peer_ids[view.id] = view.peer_id;
  std::vector<HealRow> rows;
  std::vector<HealSet> sets;
  status::read_value(info->at("sets"), sets);
  for (const HealSet& set : sets) {
    for (const HealReplica& replica : set.replicas) {
      const bool is_source = replica.state == CopyState::kPrimary || set.primary->empty();
      rows.push_back(
          {replica.brick, peer_ids[replica.id.uuid()], replica.online, is_source ? entries_to_heal(set) : 0});
    }
  }
  return rows;
}

Answer heal_info_answer(const std::vector<HealRow>& rows, const std::string& kind) {
  Answer answer;
  XmlElement info("healInfo");
  XmlElement& list = info.open("bricks");
  for (const HealRow& row : rows) {
    const char* const status = row.is_connected ? "Connected" : "Transport endpoint is not connected";
    answer.text += fmt::format("Brick {}\nStatus: {}\n", row.name, status);
    XmlElement& brick = list.open("brick").add("name", row.name).add("status", status);
    brick.attributes.emplace_back("hostUuid", row.is_connected ? row.peer_id : "-");
    const auto show = [&](const char* title, const char* tag, uint64_t count) {
      const std::string value = row.is_connected ? std::to_string(count) : "-";
      answer.text += fmt::format("{}: {}\n", title, value);
      brick.add(tag, value);
    };
    if (kind == "summary") {
      show("Total Number of entries", "totalNumberOfEntries", row.entries);
      show("Number of entries in heal pending", "numberOfEntriesInHealPending", row.entries);
      show("Number of entries in split-brain", "numberOfEntriesInSplitBrain", 0);
      show("Number of entries possibly healing", "numberOfEntriesPossiblyHealing", 0);
    } else if (kind == "split-brain") {
      show("Number of entries in split-brain", "numberOfEntries", 0);
    } else {
      show("Number of entries", "numberOfEntries", row.entries);
    }
    answer.text += '\n';
  }
  answer.xml.children.insert(answer.xml.children.begin(), std::move(info));
  return answer;
}

Answer heal_sentence(const std::string& text) { return plain_answer(text, "volHeal", text); }

Answer heal_count_answer(const std::vector<HealRow>& rows, const std::string& name) {
  std::string text = fmt::format("Gathering count of entries to be healed on volume {} has been successful \n", name);
  for (const HealRow& row : rows) {
    text += "\nBrick " + row.name + "\n";
    text += row.is_connected ? fmt::format("Number of entries: {}\n", row.entries)
                             : "Status: Brick is not connected\nNo gathered input for this brick\n";
  }
  return heal_sentence(text);
}

// `action` is what follows the volume's name.
Explained<Answer> heal_action(Context& context, const Arguments& arguments, const std::string& action) {
  const std::string& name = arguments[0];
  if (action.empty() || action == "full") {
    if (const auto begun = context.run("volume", "heal", arguments); !begun) return explain(begun.error());
    return heal_sentence(
        fmt::format("Launching heal operation to perform {} self heal on volume {} has been successful \n"
                    "Use heal info commands to check status.\n",
                    action.empty() ? "index" : "full", name));
  }
  const auto rows = read_heal_rows(context, name);
  if (!rows) return explain(rows.error());
  if (action == "info" || action == "info summary" || action == "info split-brain")
    return heal_info_answer(*rows, arguments.back());
  if (action == "statistics heal-count") return heal_count_answer(*rows, name);
  if (action == "enable") return heal_sentence("Enable heal on volume " + name + " has been successful \n");
  if (action == "granular-entry-heal enable")
    return heal_sentence("Enable granular entry heal on volume " + name + " has been successful \n");
  if (arguments.back() == "disable") return explain("voldfs always heals, and only what has changed.");
  if (arguments[1] == "split-brain") return explain("No file is in split brain. See voldctl volume heal NAME verify.");
  return context.misused();
}

}  // namespace

Explained<Answer> volume_heal(Context& context, const Arguments& arguments) {
  const std::string action = fmt::format("{}", fmt::join(arguments.begin() + 1, arguments.end(), " "));
  auto answer = heal_action(context, arguments, action);
  if (answer || context.is_misused) return answer;
  const auto volume = context.volume(arguments[0]);
  if (volume && shape_in(volume->at("map")).is_plain()) return answer;
  Answer failed = failure("volume heal", arguments, answer.error());
  if (!action.starts_with("info")) failed.exit_code = failed.xml_exit_code = kExitFailed;
  else if (volume && !volume->value("started", false)) failed.exit_code = failed.xml_exit_code = kExitHealInfoOfStopped;
  return failed;
}

}  // namespace voldfs::ctl::gluster
