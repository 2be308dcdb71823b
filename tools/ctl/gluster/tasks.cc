#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <set>

#include "mgmt/host/task_status.h"
#include "tools/ctl/gluster/handlers.h"
#include "tools/ctl/gluster/volume_view.h"
#include "tools/ctl/table.h"

namespace voldfs::ctl::gluster {
namespace {

// GlusterFS's gf_cli_defrag_type.
constexpr int kOpStart = 1, kOpStop = 2, kOpStatus = 3, kOpFixLayout = 4, kOpStartForce = 5;

// The sum of some bricks' work. GlusterFS has a row for each node.
struct TaskRow {
  std::string name, peer_id;
  uint64_t files = 0, bytes = 0, scanned = 0, failures = 0, skipped = 0, run_time_s = 0;
  bool is_complete = true;
  TaskPhase phase;

  void add(const mgmt::MoverStatus& brick) {
    files += brick.files;
    bytes += brick.bytes;
    scanned += brick.scanned;
    failures += brick.failures;
    skipped += brick.skipped;
    run_time_s = std::max(run_time_s, brick.run_time_s);
    is_complete = is_complete && brick.state == mgmt::TaskState::kCompleted && !brick.unclean;
  }
};

struct TaskTable {
  std::string id;
  bool fix_layout = false;
  std::optional<uint64_t> seconds_left;
  size_t node_count = 0;      // of the volume
  std::vector<TaskRow> rows;  // with this node last; of a removal, the nodes that bricks leave
  TaskRow total;
};

TaskTable make_task_table(const mgmt::TaskSummary& task, const Reading& cluster) {
  TaskTable table;
  table.id = task.id;
  table.fix_layout = task.kind == dht::TaskKind::kFixLayout;
  table.seconds_left = task.seconds_left.held;
  table.total.phase = task_phase(task.state, table.fix_layout);
  std::map<std::string, TaskRow> nodes;
  std::set<std::string> leaving;
  for (const mgmt::MoverStatus& brick : task.bricks) {
    const std::string node = brick.node;
    nodes[node].add(brick);
    table.total.add(brick);
    if (brick.leaving) leaving.insert(node);
  }
  for (const Json& peer : cluster.state.value("peers", Json::array())) {
    if (const auto node = nodes.find(peer.value("name", "")); node != nodes.end()) node->second.peer_id = peer.at("id");
  }
  table.node_count = nodes.size();
  for (auto& [name, row] : nodes) {
    if (!leaving.empty() && !leaving.contains(name)) continue;
    row.name = !cluster.self.empty() && row.peer_id == cluster.self ? "localhost" : name;
    // Tools commit a removal as soon as any row says "completed".
    row.phase = row.is_complete && leaving.empty() ? task_phase(mgmt::TaskState::kCompleted, table.fix_layout)
                                                   : table.total.phase;
    table.rows.push_back(row);
  }
  std::stable_partition(table.rows.begin(), table.rows.end(),
                        [](const TaskRow& row) { return row.name != "localhost"; });
  return table;
}

// Runs `status` or `stop`, which is the last argument. A stopped removal does not tell which bricks were leaving, so
// the status is read first.
Explained<TaskTable> read_or_stop_task(Context& context, const std::string& verb, const Arguments& arguments) {
  const auto cluster = read_cluster(context.place, false, "");
  if (!cluster) return explain(cluster.error());
  Arguments query = arguments;
  query.back() = "status";
  auto status = context.run("volume", verb, query);
  if (!status) return explain(status.error());
  mgmt::TaskSummary task;
  status::read_value(status->at("task"), task);
  const bool is_running = task.running;
  if (verb == "remove-brick" && !is_running)
    return explain("remove-brick not started for volume " + arguments[0] + ".");
  if (arguments.back() == "stop" && is_running) {
    const auto stopped = context.run("volume", verb, arguments);
    if (!stopped) return explain(stopped.error());
    if (task.state != mgmt::TaskState::kCompleted) task.state = mgmt::TaskState::kStopped;
    task.seconds_left = {};
  }
  return make_task_table(task, *cluster);
}

std::string clock_text(uint64_t seconds) {
  return fmt::format("{:>8}:{:02}:{:02}", seconds / 3600, seconds / 60 % 60, seconds % 60);
}

std::string fix_layout_text(const TaskTable& table) {
  static constexpr std::string_view kHead = "{:>35} {:>41} {:>27}\n";
  std::string text = fmt::format(kHead, "Node", "status", "run time in h:m:s");
  text += fmt::format(kHead, "---------", "-----------", "------------");
  for (const TaskRow& row : table.rows)
    text += fmt::format("{:>35} {:>50} {}\n", row.name, row.phase.text, clock_text(row.run_time_s));
  return text;
}

std::string task_table_text(const TaskTable& table) {
  if (table.fix_layout) return fix_layout_text(table);
  static constexpr std::string_view kRow = "{:>40} {:>16} {:>13} {:>13} {:>13} {:>13} {:>20} {}\n";
  const char* const rule = "-----------";
  std::string text = fmt::format(kRow, "Node", "Rebalanced-files", "size", "scanned", "failures", "skipped", "status",
                                 " run time in h:m:s");
  text += fmt::format(kRow, "---------", rule, rule, rule, rule, rule, "------------", "    --------------");
  for (const TaskRow& row : table.rows)
    text += fmt::format(kRow, row.name, row.files, bytes_text(row.bytes), row.scanned, row.failures, row.skipped,
                        row.phase.text, clock_text(row.run_time_s));
  if (table.seconds_left)
    text += "Estimated time left for rebalance to complete : " + clock_text(*table.seconds_left) + "\n";
  return text;
}

void append_task_row(XmlElement& element, const TaskRow& row) {
  element.add("files", row.files).add("size", row.bytes).add("lookups", row.scanned).add("failures", row.failures);
  element.add("skipped", row.skipped).add("status", row.phase.code).add("statusStr", row.phase.text);
  element.add("runtime", fmt::format("{}.00", row.run_time_s));
}

void append_task_table(XmlElement& element, const TaskTable& table) {
  element.add("nodeCount", table.node_count);
  for (const TaskRow& row : table.rows)
    append_task_row(element.open("node").add("nodeName", row.name).add("id", row.peer_id), row);
  append_task_row(element.open("aggregate"), table.total);
}

std::string stop_advice(const char* verb) {
  return fmt::format(
      " process may be in the middle of a file migration.\n"
      "The process will be fully stopped once the migration of the file is complete.\n"
      "Please check {} process for completion before doing any further brick related tasks on the volume.\n",
      verb);
}

bool has_mount_too_old_for_moves(const Place& place, const std::string& volume) {
  const auto reading = read_cluster(place, true, volume);
  if (!reading) return false;  // the verb reports that
  for (const auto& [id, brick] : reading->status->bricks)
    if (!std::ranges::all_of(*brick.clients, &status::Client::follows_moves)) return true;
  return false;
}

Explained<Answer> start_rebalance(Context& context, const Arguments& arguments) {
  // GlusterFS asks nothing here, so scripts have no answer. They get voldctl's warning as a note,
  // unless a mount would be locked out.
  if (::isatty(STDIN_FILENO) == 0 && !has_mount_too_old_for_moves(context.place, arguments[0]))
    context.place.script = true;
  const auto started = context.run("volume", "rebalance", arguments);
  if (!started) return explain(started.error());
  const std::string id = started->at("result").value("task", "");
  Answer answer{
      fmt::format("volume rebalance: {0}: success: Rebalance on {0} has been started successfully. "
                  "Use rebalance status command to check status of the rebalance process.\nID: {1}\n",
                  arguments[0], id)};
  const int op = arguments[1] == "fix-layout" ? kOpFixLayout : arguments.back() == "force" ? kOpStartForce : kOpStart;
  answer.xml.open("volRebalance").add("task-id", id).add("op", op);
  return answer;
}

// `start`, `commit` and `force`.
Explained<Answer> change_removal(Context& context, const Arguments& arguments) {
  const auto done = context.run("volume", "remove-brick", arguments);
  if (!done) return explain(done.error());
  const std::string& action = arguments.back();
  const std::string id = done->at("result").value("task", ""), title = action == "force" ? "commit force" : action;
  Answer answer{"volume remove-brick " + title + ": success\n",
                cli_output(0, 0, "Remove Brick " + title + " successful")};
  XmlElement& element = answer.xml.open("volRemoveBrick");
  if (action != "force") element.add("task-id", id);
  if (action == "start") answer.text += "ID: " + id + "\n";
  if (action == "commit")
    answer.text +=
        "Check the removed bricks to ensure all files are migrated.\nIf files with data are found on the brick path, "
        "copy them via a gluster mount point before re-purposing the removed brick. \n";
  return answer;
}

}  // namespace

Explained<Answer> volume_rebalance(Context& context, const Arguments& arguments) {
  const bool stops = arguments.back() == "stop";
  if (!stops && arguments.back() != "status") return start_rebalance(context, arguments);
  const auto table = read_or_stop_task(context, "rebalance", arguments);
  if (!table) return explain(table.error());
  Answer answer{fmt::format("{}volume rebalance: {}: success{}\n", task_table_text(*table), arguments[0],
                            stops ? ": rebalance" + stop_advice("rebalance") : "")};
  XmlElement& element = answer.xml.open("volRebalance").add("task-id", table->id);
  append_task_table(element.add("op", stops ? kOpStop : kOpStatus), *table);
  return answer;
}

Explained<Answer> remove_brick(Context& context, const Arguments& arguments) {
  const bool stops = arguments.back() == "stop";
  if (!stops && arguments.back() != "status") return change_removal(context, arguments);
  const auto table = read_or_stop_task(context, "remove-brick", arguments);
  if (!table) return explain(table.error());
  Answer answer{task_table_text(*table) + (stops ? "'remove-brick'" + stop_advice("remove-brick") : "")};
  append_task_table(answer.xml.open("volRemoveBrick").add("task-id", table->id), *table);
  return answer;
}

}  // namespace voldfs::ctl::gluster
