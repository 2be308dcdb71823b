#include "tools/ctl/dashboard/overview.h"

#include <map>
#include <string>
#include <utility>

#include "mgmt/host/examine_damage.h"
#include "tools/ctl/cluster/client/instances.h"
#include "tools/ctl/cluster/status/summary.h"
#include "tools/ctl/cluster/status/volume_text.h"
#include "tools/ctl/cluster/tasks/task_text.h"

namespace voldfs::ctl {
namespace {

const char* brick_state_word(const status::Brick& live, bool is_started) {
  if (!is_started) return "stopped";
  if (live.online) return live.has_faulty_disk() ? "faulty" : "up";
  return *live.unsure ? "silent" : "down";
}

// `entry` is an instance of `whole`.
Json overview_of_brick(const std::string& volume, bool is_started, const Json& whole, const Json& entry,
                       const status::Brick& live) {
  const auto damage = mgmt::DamageReport::of(live, volume);
  return {{"id", entry.at("id")},
          {"volume", volume},
          {"host", entry.at("node")},
          {"path", entry.at("path")},
          {"leaving", state_in(whole) == dht::BrickState::kLeaving || entry.value("leaving", false)},
          {"state", brick_state_word(live, is_started)},
          {"trouble", live.trouble.held.value_or(damage.what.empty() ? "" : "It " + damage.what + " " + damage.mend)},
          {"device", live.file_system->device},
          {"total_bytes", *live.total_bytes},
          {"free_bytes", *live.free_bytes},
          {"total_inodes", *live.total_inodes},
          {"free_inodes", *live.free_inodes}};
}

Json overview_of_replica(const Json& whole, const Json& replica, const status::Bricks& answers) {
  const status::Replica primary = mgmt::SetStatus::of(instance_ids(whole), answers).primary;
  const bool is_arbiter = replica.value("witness", false);
  return {{"set", whole.at("id")},
          {"set_serves", primary.serves},
          {"arbiter", is_arbiter},
          {"joined", (is_arbiter ? primary.view->voters : primary.view->in_sync).contains(instance_id(replica))},
          {"role", role_text(whole, replica, answers)}};
}

// A client has a session with each brick. Its entry is from the first session that uses the network, if one does.
void merge_sessions(const std::string& volume, const std::vector<status::Client>& sessions,
                    std::map<std::string, Json>& clients) {
  for (const status::Client& session : sessions) {
    if (session.internal) continue;  // a brick's mover or maintenance
    Json& client = clients[session.client];
    if (!client.is_null() && client.at("encryption") != "local") continue;
    client = {
        {"id", session.client}, {"volume", volume}, {"host", session.host}, {"encryption", encryption_word(session)}};
  }
}

Json overview_of_task(const std::string& volume, const mgmt::TaskStatus& status) {
  Json task = status.to_json();
  task.erase("bricks");  // with the names of thousands of files
  task.update({{"volume", volume},
               {"waiting", status.sum(&status::Moves::waiting_count)},
               {"failures", status.sum(&status::Moves::failures)},
               {"bricks_down", std::ranges::count(status.movers, mgmt::TaskState::kDown, &status::Moves::state)}});
  return task;
}

}  // namespace

Json overview_of(const Reading& reading) {
  Json overview = {
      {"about", reading.about()}, {"note", reading.note()}, {"nodes", status::written(summarize_nodes(reading))}};
  for (const char* list : {"volumes", "bricks", "clients", "tasks", "jobs"}) overview[list] = Json::array();
  const status::Bricks& answers = reading.status->bricks;
  const Json& volumes = reading.state.at("volumes");
  for (const auto& [name, volume] : volumes.items()) {
    const bool is_started = volume.at("started");
    overview["volumes"].push_back({{"name", name}, {"started", is_started}});
    if (const auto health = snapshot_health_of(volume, answers))
      overview["volumes"].back()["snapshots"] = status::written(*health);
    if (const auto health = mirror_health_of(volume, answers))
      overview["volumes"].back()["mirroring"] = status::written(*health);
    std::map<std::string, Json> clients;
    for (const Json& whole : volume.at("map").at("bricks")) {
      for (const Json& entry : instances_of(whole)) {
        const status::Brick& live = live_in(answers, entry);
        Json& brick = overview["bricks"].emplace_back(overview_of_brick(name, is_started, whole, entry, live));
        if (is_started && whole.contains("replicas")) brick["replica"] = overview_of_replica(whole, entry, answers);
        merge_sessions(name, *live.clients, clients);
      }
    }
    for (auto& [id, client] : clients) overview["clients"].push_back(std::move(client));
    if (const auto task = task_of(volume, answers)) overview["tasks"].push_back(overview_of_task(name, *task));
    if (!is_started) continue;
    for (const RunningWork& job : running_jobs(name, volume, answers)) overview["jobs"].push_back(status::written(job));
  }
  return overview;
}

}  // namespace voldfs::ctl
