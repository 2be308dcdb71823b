#include "tools/ctl/dashboard/overview.h"

#include <map>
#include <string>
#include <utility>

#include "mgmt/host/examine_damage.h"
#include "tools/ctl/cluster/instances.h"
#include "tools/ctl/cluster/task_text.h"
#include "tools/ctl/cluster/volume_text.h"

namespace voldfs::ctl {
namespace {

Json overview_of_nodes(const Reading& reading) {
  Json nodes = Json::array();
  if (reading.from_maps) {  // they name only the nodes that hold bricks
    for (const Json& name : reading.status.at("missing"))
      nodes.push_back({{"name", name}, {"address", ""}, {"role", ""}, {"state", "unknown"}});
    return nodes;
  }
  const Json& asked = reading.status.at("peers");
  for (const Json& peer : reading.state.at("peers")) {
    const std::string id = peer.at("id");
    const char* state = "unknown";
    if (asked.contains(id)) state = asked.at(id).value("connected", false) ? "up" : "down";
    nodes.push_back({{"name", peer.at("name")},
                     {"address", peer.at("address")},
                     {"role", peer.value("witness", false) ? Json("witness") : peer.at("role")},
                     {"state", state}});
  }
  return nodes;
}

const char* brick_state_word(const Json& live, bool is_started) {
  if (!is_started) return "stopped";
  if (live.value("online", false)) return live.value("disk", "ok") == "ok" ? "up" : "faulty";
  return live.empty() || is_unsure(live) ? "silent" : "down";
}

// `entry` is an instance of `whole`.
Json overview_of_brick(const std::string& volume, bool is_started, const Json& whole, const Json& entry,
                       const Json& live) {
  const auto damage = mgmt::DamageReport::of(live, volume);
  Json brick = {{"id", entry.at("id")},
                {"volume", volume},
                {"host", entry.at("node")},
                {"path", entry.at("path")},
                {"leaving", whole.value("state", "") == "leaving" || entry.value("leaving", false)},
                {"state", brick_state_word(live, is_started)},
                {"trouble", live.value("trouble", damage.what.empty() ? "" : "It " + damage.what + " " + damage.mend)},
                {"device", live.value("file_system", Json::object()).value("device", "")}};
  for (const char* key : {"total_bytes", "free_bytes", "total_inodes", "free_inodes"})
    brick[key] = live.value(key, uint64_t{0});
  return brick;
}

Json overview_of_replica(const Json& whole, const Json& replica, const Json& answers) {
  const mgmt::ReplicaReport primary = mgmt::SetStatus::of(instance_ids(whole), answers).primary;
  const bool is_arbiter = replica.value("witness", false);
  return {{"set", whole.at("id")},
          {"set_serves", primary.serves},
          {"arbiter", is_arbiter},
          {"joined", (is_arbiter ? primary.voters : primary.in_sync).contains(instance_id(replica))},
          {"role", role_text(whole, replica, answers)}};
}

// A client has a session with each brick. Its entry is from the first session that uses the network, if one does.
void merge_sessions(const std::string& volume, const Json& sessions, std::map<std::string, Json>& clients) {
  for (const Json& session : sessions) {
    if (session.value("internal", false)) continue;  // a brick's mover or maintenance
    Json& client = clients[session.at("client").get<std::string>()];
    if (!client.is_null() && client.at("encryption") != "local") continue;
    client = {{"id", session.at("client")},
              {"volume", volume},
              {"host", session.at("host")},
              {"encryption", encryption_word(session)}};
  }
}

Json overview_of_task(const std::string& volume, const mgmt::TaskStatus& status) {
  Json task = status.to_json();
  task.erase("bricks");  // with the names of thousands of files
  uint64_t waiting = 0, failures = 0, bricks_down = 0;
  for (const mgmt::MoverStatus& mover : status.movers) {
    waiting += mover.waiting_count;
    failures += mover.failures;
    bricks_down += mover.state == mgmt::TaskState::kDown ? 1 : 0;
  }
  task.update({{"volume", volume}, {"waiting", waiting}, {"failures", failures}, {"bricks_down", bricks_down}});
  return task;
}

}  // namespace

Json overview_of(const Reading& reading) {
  Json overview = {{"about", reading.about()}, {"note", reading.note()}, {"nodes", overview_of_nodes(reading)}};
  for (const char* list : {"volumes", "bricks", "clients", "tasks"}) overview[list] = Json::array();
  const Json& answers = reading.status.at("bricks");
  const Json& volumes = reading.state.at("volumes");
  for (const auto& [name, volume] : volumes.items()) {
    const bool is_started = volume.at("started");
    overview["volumes"].push_back({{"name", name}, {"started", is_started}});
    std::map<std::string, Json> clients;
    for (const Json& whole : volume.at("map").at("bricks")) {
      for (const Json& entry : instances_of(whole)) {
        const Json live = answers.value(entry.at("id").get<std::string>(), Json::object());
        Json& brick = overview["bricks"].emplace_back(overview_of_brick(name, is_started, whole, entry, live));
        if (is_started && whole.contains("replicas")) brick["replica"] = overview_of_replica(whole, entry, answers);
        if (live.contains("clients")) merge_sessions(name, live.at("clients"), clients);
      }
    }
    for (auto& [id, client] : clients) overview["clients"].push_back(std::move(client));
    if (const auto task = task_of(volume, answers)) overview["tasks"].push_back(overview_of_task(name, *task));
  }
  return overview;
}

}  // namespace voldfs::ctl
