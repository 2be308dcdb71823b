#include <fmt/format.h>

#include <utility>

#include "mgmt/host/task_status.h"
#include "tools/ctl/abbreviation.h"
#include "tools/ctl/gluster/handlers.h"
#include "tools/ctl/gluster/volume_view.h"
#include "tools/ctl/table.h"

namespace voldfs::ctl::gluster {
namespace {

constexpr size_t kProcessWidth = 43;
constexpr const char* kLongRule = "------------------------------------------------------------------------------\n";
constexpr const char* kShortRule = "----------------------------------------------\n";
constexpr const char* kUnknown = "N/A";

struct StatusQuery {
  std::string volume = "all";
  std::string brick;  // empty: all
  std::string kind;   // empty, "detail", "clients" or "tasks"
};

// A brick, and what it reports. One that does not answer, or whose disk has failed, counts as offline.
struct LiveBrick {
  BrickView view;
  const status::Brick& live;

  bool is_online() const { return live.online && !live.has_faulty_disk(); }

  std::string if_online(const std::string& value) const { return is_online() ? value : kUnknown; }
  std::string port() const { return if_online(std::to_string(view.port)); }
  std::string count(const auto& field) const { return if_online(std::to_string(*field)); }
};

Explained<StatusQuery> parse_status_query(Context& context, const Arguments& arguments) {
  StatusQuery query;
  auto word = arguments.begin();
  if (word != arguments.end()) query.volume = *word++;
  if (word != arguments.end() && word->find(":/") != std::string::npos) query.brick = *word++;
  if (word == arguments.end()) return query;
  const std::set<std::string> kinds = {"clients", "detail", "tasks"};
  query.kind = expand_abbreviation(*word++, kinds);
  if (!kinds.contains(query.kind))
    return explain("voldfs has no status of " + query.kind + "; there are: detail, clients, tasks.");
  if (word != arguments.end()) return context.misused();
  return query;
}

std::string status_field(const char* name, const std::string& value) {
  return fmt::format("{:<20} : {:<20}\n", name, value);
}

std::string process_row(const LiveBrick& brick) {
  std::string row;
  size_t column = 0;
  for (const char byte : "Brick " + brick.view.name()) {
    if (begins_character(byte) && column++ == kProcessWidth) {
      row += '\n';
      column = 1;
    }
    row += byte;
  }
  row.append(kProcessWidth + 1 - column, ' ');
  return row + fmt::format("{:<10}{:<11}{:<8}{:<5}\n", brick.port(), brick.if_online("0"),
                           brick.is_online() ? "Y" : "N", brick.count(brick.live.pid));
}

// GlusterFS omits the bricks of a dead node, so parsers expect a number for each port.
XmlElement& append_process(XmlElement& volume, const LiveBrick& brick) {
  const int port = brick.is_online() ? brick.view.port : 0;
  XmlElement& node = volume.open("node").add("hostname", brick.view.host).add("path", brick.view.path);
  node.add("peerid", brick.view.peer_id).add("status", brick.is_online()).add("port", port);
  node.open("ports").add("tcp", port).add("rdma", kUnknown);
  return node.add("pid", brick.is_online() ? brick.count(brick.live.pid) : "-1");
}

// The XML has all elements even for a brick that is down, because parsers convert them without looking at its status.
void show_detail(const LiveBrick& brick, std::string& text, XmlElement& node) {
  const auto mount = brick.live.file_system.held.value_or(
      status::FileSystem{kUnknown, kUnknown, kUnknown});  // an older brick has none
  const std::string &type = mount.type, &device = mount.device, &options = mount.options;
  text += kLongRule + status_field("Brick", "Brick " + brick.view.name());
  text += status_field("TCP Port", brick.port()) + status_field("RDMA Port", brick.if_online("0"));
  text += status_field("Online", brick.is_online() ? "Y" : "N") + status_field("Pid", brick.count(brick.live.pid));
  text += status_field("File System", type) + status_field("Device", device);
  text += status_field("Mount Options", options) + status_field("Inode Size", kUnknown);
  text += status_field("Disk Space Free", brick.if_online(bytes_text(*brick.live.free_bytes)));
  text += status_field("Total Disk Space", brick.if_online(bytes_text(*brick.live.total_bytes)));
  text += status_field("Inode Count", brick.count(brick.live.total_inodes));
  text += status_field("Free Inodes", brick.count(brick.live.free_inodes));
  node.add("sizeTotal", *brick.live.total_bytes).add("sizeFree", *brick.live.free_bytes).add("device", device);
  node.add("blockSize", mount.block_size).add("mntOptions", options).add("fsName", type);
  node.add("inodesTotal", *brick.live.total_inodes).add("inodesFree", *brick.live.free_inodes);
}

// "Read" is what the brick has read from the connection.
void show_clients(const LiveBrick& brick, std::string& text, XmlElement& node) {
  static constexpr std::string_view kRow = "{:<48} {:>15} {:>15} {:>15}\n";
  text += fmt::format("{}Brick : {}\n", kShortRule, brick.view.name());
  if (!brick.is_online()) {
    text += "Brick is offline\n";
    node.open("clientsStatus").add("clientCount", 0);
    return;
  }
  const std::vector<status::Client>& clients = *brick.live.clients;
  text += fmt::format("Clients connected : {}\n", clients.size());
  XmlElement& list = node.open("clientsStatus").add("clientCount", clients.size());
  if (clients.empty()) return;
  text += fmt::format(kRow, "Hostname", "BytesRead", "BytesWritten", "OpVersion");
  text += fmt::format(kRow, "--------", "---------", "------------", "---------");
  for (const status::Client& client : clients) {
    // Parsers split off a port. A mount has several connections, or a unix socket.
    const std::string host = mgmt::printable(client.host) + ":0";
    const uint64_t read = client.bytes_in, written = client.bytes_out;
    text += fmt::format(kRow, host, read, written, kOpVersion);
    XmlElement& entry = list.open("client").add("hostname", host);
    entry.add("bytesRead", read).add("bytesWrite", written).add("opVersion", kOpVersion);
  }
}

void show_tasks(const std::string& name, const Json& tasks, std::string& text, XmlElement& list) {
  text += fmt::format("Task Status of Volume {}\n{}", name, kLongRule);
  std::vector<mgmt::TaskSummary> summaries;
  status::read_value(tasks, summaries);
  for (const mgmt::TaskSummary& task : summaries) {
    const bool is_removal = task.kind == dht::TaskKind::kRemoveBrick;
    // GlusterFS forgets a task that was stopped or committed.
    if (!task.running && (is_removal || task.state == mgmt::TaskState::kStopped)) continue;
    const std::string type = is_removal ? "Remove brick" : "Rebalance", id = task.id;
    const TaskPhase phase = task_phase(task.state, false);
    text += status_field("Task", type) + status_field("ID", id);
    XmlElement& entry = list.open("task").add("type", type).add("id", id);
    entry.add("status", phase.code).add("statusStr", phase.text);
    if (is_removal) {
      text += fmt::format("{:<20}\n", "Removed bricks:");
      XmlElement& params = entry.open("params");
      for (const mgmt::MoverStatus& brick : task.bricks) {
        if (!brick.leaving) continue;
        text += fmt::format("{:<20}\n", brick.name());
        params.add("brick", brick.name());
      }
    }
    text += status_field("Status", phase.text);
  }
  text += list.children.empty() ? "There are no active volume tasks\n \n" : " \n";
}

void show_bricks(const std::string& name, const Json& state, const status::Bricks& bricks, const StatusQuery& query,
                 std::string& text, XmlElement& volume) {
  const std::string& kind = query.kind;
  text += (kind == "clients" ? "Client connections for volume " : "Status of volume: ") + name + "\n";
  if (kind.empty())
    text += fmt::format("{:<{}} TCP Port  RDMA Port  Online  Pid\n{}", "Gluster process", kProcessWidth, kLongRule);
  const std::vector<BrickView> views = brick_views(state, query.brick);
  volume.add("nodeCount", views.size());
  for (const BrickView& view : views) {
    const LiveBrick brick{view, bricks.of(view.id)};
    XmlElement& node = append_process(volume, brick);
    if (kind == "detail") show_detail(brick, text, node);
    else if (kind == "clients") show_clients(brick, text, node);
    else text += process_row(brick);
  }
  text.append(kind == "clients" ? kShortRule : " ").append("\n");
}

}  // namespace

Explained<Answer> volume_status(Context& context, const Arguments& arguments) {
  auto query = parse_status_query(context, arguments);
  if (!query) return explain(query.error());
  Arguments selection{query->volume};
  if (!query->brick.empty()) selection.push_back(query->brick);
  const auto status = context.run("volume", "status", selection);
  if (!status) return explain(status.error());
  const Json& volumes = status->at("volumes");
  const status::Bricks bricks = status->at("bricks");
  // voldctl has read `status detail` as `status all detail`.
  if (query->volume != "all" && !volumes.contains(query->volume)) query->kind = std::exchange(query->volume, "all");
  Answer answer;
  XmlElement& list = answer.xml.open("volStatus").open("volumes");
  for (const auto& [name, volume] : volumes.items()) {
    if (!volume.value("started", false)) {
      const std::string refusal = fmt::format("Volume {} is not started", name);
      if (query->volume != "all") return explain(refusal);
      answer.error_text += refusal + "\n";
      answer.text += " \n";
      continue;
    }
    XmlElement& element = list.open("volume").add("volName", name);
    if (query->kind != "tasks") show_bricks(name, volume, bricks, *query, answer.text, element);
    if (query->kind == "tasks" || (query->kind.empty() && query->brick.empty()))
      show_tasks(name, status->at("tasks").at(name), answer.text, element.open("tasks"));
  }
  for (const auto& [id, brick] : bricks) context.note(*brick.trouble);
  if (volumes.empty()) answer.error_text = "No volumes present\n";
  return answer;
}

}  // namespace voldfs::ctl::gluster
