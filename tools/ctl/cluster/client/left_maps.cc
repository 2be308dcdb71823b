#include "tools/ctl/cluster/client/left_maps.h"

#include <filesystem>
#include <optional>

#include "brick/base/clock.h"
#include "brick/base/config/secret_text.h"
#include "brick/base/config/servers_key.h"
#include "mgmt/host/brick_link.h"
#include "mgmt/state/brick_instance.h"
#include "mgmt/util/files.h"
#include "tools/ctl/brick_conf.h"

namespace voldfs::ctl {

namespace {

namespace fs = std::filesystem;

constexpr int64_t kAskMapsMs = 100;  // all bricks together: over unix sockets, where an answer takes no time

// Empty: the map has no such instance.
std::string path_of_instance(const dht::VolumeMap& map, const Id& id) {
  for (const mgmt::BrickInstance& instance : mgmt::instances_of(map)) {
    if (instance.id == id) return instance.path;
  }
  return "";
}

struct Gathering {
  // A map that cannot be read is as one that is not there: another copy may be whole.
  void take(const std::string& map_text, const std::string& secret_file) {
    auto map = dht::VolumeMap::parse(map_text);
    if (!map) return;
    std::string secret = secret_digits(read_secret_text(secret_file).value_or(std::vector<uint8_t>()));
    const auto [at, is_new] = volumes.try_emplace(map->name, LeftVolume{*map, secret});
    LeftVolume& known = at->second;
    if (known.map.volume != map->volume) return;
    for (const std::string& file : {servers_key_path(secret_file, map->volume),
                                    fs::path(secret_file).replace_filename(kServersKeyFile).string()}) {
      if (known.servers_key.empty()) known.servers_key = secret_digits(read_secret_text(file).value_or(Secret()));
    }
    if (is_new) return;
    if (known.secret.empty()) known.secret = std::move(secret);
    if (dht::compare_maps(known.map, *map) == MapOrder::kNewer) known.map = std::move(*map);
  }

  void take_brick(const std::string& directory) {
    take(mgmt::read_file(directory + "/.voldfs/map.json").value_or(""), directory + "/.voldfs/secret");
  }

  bool knows_brick(const Id& id) const {
    for (const auto& [name, volume] : volumes) {
      if (!path_of_instance(volume.map, id).empty()) return true;
    }
    return false;
  }

  std::map<std::string, LeftVolume> volumes;
};

void ask_running(Gathering& gathering, const std::string& run_dir) {
  const int64_t until = boottime_ms() + kAskMapsMs;
  std::error_code ignored;
  for (const auto& entry : fs::directory_iterator(run_dir, ignored)) {
    const auto id = Id::parse(entry.path().stem().string());
    const int64_t left_ms = until - boottime_ms();
    if (entry.path().extension() != ".socket" || !id || left_ms <= 0 || gathering.knows_brick(*id)) continue;
    mgmt::BrickContact contact;  // over its unix socket root needs no secret
    contact.brick.unix_socket = entry.path();
    const std::string text = mgmt::call_brick(contact, left_ms, wire::Op::kMapGet).value_or("");
    const auto map = dht::VolumeMap::parse(text);
    const std::string path = map ? path_of_instance(*map, *id) : "";
    if (!path.empty()) gathering.take(text, path + "/.voldfs/secret");
  }
}

}  // namespace

std::map<std::string, LeftVolume> left_volumes(const Place& place) {
  Gathering gathering;
  std::error_code ignored;
  for (const auto& entry : fs::directory_iterator(place.state_dir + "/maps", ignored)) {
    if (entry.path().extension() == ".json")
      gathering.take(mgmt::read_file(entry.path()).value_or(""), entry.path().string() + ".secret");
  }
  for (const BrickConf& conf : brick_confs(place.conf_dir)) gathering.take_brick(conf.path());
  ask_running(gathering, place.run_dir);
  return std::move(gathering.volumes);
}

}  // namespace voldfs::ctl
