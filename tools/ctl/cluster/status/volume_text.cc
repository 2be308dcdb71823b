#include "tools/ctl/cluster/status/volume_text.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstdio>

#include "mgmt/host/access_status.h"
#include "mgmt/host/task_status.h"
#include "mgmt/state/options.h"
#include "tools/ctl/cluster/client/instances.h"
#include "tools/ctl/table.h"

namespace voldfs::ctl {

namespace {

constexpr size_t kNameColumn = 44, kPidColumn = 8;
constexpr char kLine[] = "------------------------------------------------------------------------------\n";

std::string field(const char* name, const std::string& value) {
  std::string text = name;
  text.resize(std::max<size_t>(text.size(), 20), ' ');
  return text + " : " + value + "\n";
}

std::string pid_of(const status::Brick& live) { return live.pid.has_value() ? std::to_string(*live.pid) : "N/A"; }

std::string online_word(const status::Brick& live) { return *live.unsure ? "?" : live.online ? "Y" : "N"; }

std::string brick_row(const Json& brick, const status::Brick& live, const std::string& role, size_t name_column) {
  const std::string name = "Brick " + host_and_path(brick);
  const std::string online = online_word(live);
  std::string rest = pid_of(live);
  if (!role.empty()) rest.resize(kPidColumn, ' ');
  char port[32];
  std::snprintf(port, sizeof port, "%-9d ", brick.at("port").get<int>());
  const std::string text = port +
                           coloured(online, online == "?"   ? Colour::kWarning
                                            : online == "Y" ? Colour::kGood
                                                            : Colour::kBad) +
                           "       " + rest + role + "\n";
  return name + std::string(name_column + 1 - text_width(name), ' ') + text;
}

std::string brick_detail(const Json& brick, const status::Brick& live, const std::string& role, const Json& weight) {
  std::string text = field("Brick", "Brick " + host_and_path(brick));
  text += field("TCP Port", std::to_string(brick.at("port").get<int>()));
  text += field("Online", online_word(live));
  text += field("Pid", pid_of(live));
  if (!role.empty()) text += field("Role", role);
  if (live.write_protected.has_value()) text += field("Write Protection", *live.write_protected ? "on" : "off");
  if (live.since.has_value()) text += field("Up Since", time_text(*live.since) + " UTC");
  if (live.total_bytes.has_value()) {
    text += field("Disk Space Free", bytes_text(*live.free_bytes));
    text += field("Total Disk Space", bytes_text(*live.total_bytes));
    text += field("Inode Count", std::to_string(*live.total_inodes));
    text += field("Free Inodes", std::to_string(*live.free_inodes));
  }
  if (!weight.is_null()) text += field("Weight", weight.dump());
  return text;
}

// A volume whose bricks have been made has been started before. A map alone does not tell.
std::string status_word(const Json& volume) {
  if (volume.value("started", false)) return "Started";
  return volume.contains("ready") && volume.at("ready").empty() ? "Created" : "Stopped";
}

std::string ignored_rules_text(const Json& volume, const status::Brick& live) {
  std::string text;
  if (!mgmt::is_older_brick(live)) return text;
  for (const std::string& key : mgmt::access_rules(volume.at("map").value("options", OptionValues())))
    text += "  ! It runs an older voldbrick, which ignores " + key + ".\n";
  return text;
}

}  // namespace

bool wants_write_protection(const Json& map) {
  const Id volume = Id::parse(map.value(Json::json_pointer("/volume/id"), "")).value_or(Id{});
  return voldfs::wants_write_protection(volume, map.value("options", OptionValues()));
}

std::string missing_protection_text(const Json& map, const status::Brick& live) {
  if (!live.online || *live.write_protected || !wants_write_protection(map)) return "";
  if (!live.write_protected.has_value()) return "It is not write-protected, because it runs an older voldbrick.";
  if (!live.write_protection_error.has_value()) return "";  // It has not got the option yet.
  return "It is not write-protected, because " + mgmt::printable(*live.write_protection_error) + ".";
}

std::string volume_info_text(const std::string& name, const Json& volume) {
  const Json& map = volume.at("map");
  std::vector<std::string> bricks;
  for (const Json& brick : map.at("bricks")) {
    for (const Json& instance : instances_of(brick)) {
      const bool is_leaving = state_in(brick) == dht::BrickState::kLeaving || instance.value("leaving", false);
      bricks.push_back(host_and_path(instance) + (instance.value("witness", false) ? " (arbiter)" : "") +
                       (is_leaving ? " (leaving)" : ""));
    }
  }
  std::string text = " \nVolume Name: " + name + "\nType: " + type_text(map) +
                     "\nVolume ID: " + map.at("volume").at("id").get<std::string>() +
                     "\nStatus: " + status_word(volume) + "\nNumber of Bricks: " + brick_count_text(map) +
                     "\nTransport-type: tcp\nBricks:\n";
  size_t n = 0;
  for (const std::string& brick : bricks) text += "Brick" + std::to_string(++n) + ": " + brick + "\n";
  const Json options = map.value("options", Json::object());
  if (!options.empty()) text += "Options Reconfigured:\n";
  for (const auto& [key, value] : options.items()) text += key + ": " + value.get<std::string>() + "\n";
  return text;
}

std::string volume_status_text(const std::string& name, const Json& volume, const status::Bricks& bricks, bool detail,
                               const std::string& task) {
  std::string text = "Status of volume: " + name + "\n";
  size_t name_column = kNameColumn;
  for (const Json& instance : instances_in(volume.at("map")))
    name_column = std::max(name_column, text_width("Brick " + host_and_path(instance)));
  if (!detail) text += fmt::format("{:{}} TCP Port  Online  Pid", "Voldfs process", name_column);
  if (!detail) text += shape_in(volume.at("map")).is_plain() ? "\n" : "     Role\n";
  if (!detail) text += kLine;
  for (const Json& brick : volume.at("map").at("bricks")) {
    for (const Json& instance : instances_of(brick)) {
      const status::Brick& live = live_in(bricks, instance);
      const std::string role = brick.contains("replicas") ? role_text(brick, instance, bricks) : "";
      text += detail ? kLine + brick_detail(instance, live, role, brick.value("weight", Json()))
                     : brick_row(instance, live, role, name_column);
      if (live.trouble.has_value()) text += "  ! " + *live.trouble + "\n";
      text += ignored_rules_text(volume, live);
      if (const std::string why = missing_protection_text(volume.at("map"), live); !why.empty())
        text += "  ! " + why + "\n";
    }
  }
  if (!detail) text += " \n" + volume_tasks_text(name, task);
  return text;
}

std::string volume_tasks_text(const std::string& name, const std::string& task) {
  return "Task Status of Volume " + name + "\n" + kLine + (task.empty() ? "There are no active volume tasks\n" : task) +
         " \n";
}

std::string encryption_word(const status::Client& client) {
  const std::string transport = client.transport.held.value_or("tcp");  // an older brick does not say
  return transport == "tls" ? "yes" : transport == "unix" ? "local" : transport.empty() ? "?" : "no";
}

std::string volume_clients_text(const std::string& name, const Json& volume, const status::Bricks& bricks) {
  std::string text = "Client connections for volume " + name + "\n";
  for (const Json& brick : instances_in(volume.at("map"))) {
    const status::Brick& live = live_in(bricks, brick);
    text += std::string(kLine) + "Brick : " + host_and_path(brick) + "\n";
    if (!live.clients.has_value() && !live.replica.has_value()) {
      text += coloured("The brick is offline or does not respond.", Colour::kBad) + "\n";
      continue;
    }
    const std::vector<status::Client>& clients = *live.clients;  // only a primary has any
    text += "Clients connected : " + std::to_string(clients.size()) + "\n";
    Table table({"Hostname", "BytesRead", "BytesWritten", "Requests", "Since", "Client", "Encrypted"});
    for (const status::Client& client : clients) {
      table.add({client.host, std::to_string(client.bytes_out), std::to_string(client.bytes_in),
                 std::to_string(client.requests), time_text(client.since), client.client.substr(0, 8),
                 encryption_word(client)});
    }
    if (!clients.empty()) text += table.text();
  }
  return text + " \n";
}

std::string option_help_text() {
  std::string text;
  for (const OptionInfo& option : kVolumeOptions) {
    text += "Option: " + std::string(option.key) + "\nDefault Value: " + option.default_value +
            "\nRange: " + mgmt::range_of(option) + "\nDescription: " + option.meaning + "\n\n";
  }
  return text;
}

}  // namespace voldfs::ctl
