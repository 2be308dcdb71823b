#include "mgmt/state/cluster_state.h"

#include <arpa/inet.h>
#include <netinet/in.h>

#include <algorithm>
#include <utility>

#include "brick/base/text/json_input.h"
#include "brick/base/text/user_text.h"
#include "mgmt/state/commands.h"

namespace voldfs::mgmt {

bool valid_name(std::string_view name) {
  if (name.empty() || name.size() > kNameMax || name == "all" || name == "help") return false;
  if (name.front() == '-' || name.front() == '.' || name.back() == '.') return false;
  return std::all_of(name.begin(), name.end(), [](unsigned char c) {
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '-' || c == '_' ||
           c == '.';
  });
}

std::string leaving_names(const dht::VolumeMap& map) {
  std::string names;
  for (const BrickInstance& brick : instances_of(map)) {
    if (is_leaving(brick)) names += (names.empty() ? "" : " ") + name_of(brick);
  }
  return names;
}

std::vector<BrickInstance> Volume::instances_on(const Id& peer) const {
  std::vector<BrickInstance> held = instances_of(map);
  std::erase_if(held, [&](const BrickInstance& each) { return !is_held_by(each, peer); });
  return held;
}

bool Volume::is_made(const dht::BrickEntry& brick) const {
  // While the founder is listed, the others may be blank.
  if (owners.contains(brick.id)) return ready.contains(brick.id);
  return !brick.replicas.empty();
}

bool Volume::has_snapshots() const {
  // Without named keys, only snapshots can have made the servers' key.
  return !servers_key.empty() && (!map.keys.was_ever_used() || kHasSnapshotsOption.in(map.options));
}

void Volume::forget(const Id& instance) {
  owners.erase(instance);
  for (std::set<Id>* instances : {&ready, &converting, &offline}) instances->erase(instance);
}

Json ClusterState::apply(const Json& command, Effects* effects) {
  // A refusal may cut a user's text inside a character. Results are part of the state, which must be written as JSON.
  const auto refused = [](std::string_view sentence) {
    return Json{{"ok", false}, {"error", escape_invalid_utf8(sentence)}};
  };
  if (!command.is_object()) return refused("A command must be a JSON object.");
  const auto id_text = command.find("id");
  const auto id = id_text != command.end() && id_text->is_string() ? Id::parse(id_text->get_ref<const std::string&>())
                                                                   : std::nullopt;
  if (!id || id->is_none()) return refused("A command must have an id (a UUID), so that it can be retried safely.");
  if (const Json* before = result_of(*id)) return *before;

  Explained<Json> outcome = run_command(*this, command, effects);
  Json result = outcome ? std::move(*outcome) : refused(outcome.error());
  if (outcome) {
    result["ok"] = true;
    result["version"] = ++version;
    if (effects && !effects->event.is_null()) effects->event["data"]["version"] = version;
  }
  remembered_.push_back({*id, std::make_shared<const Json>(result)});
  while (remembered_.size() > kRememberedMax) remembered_.pop_front();
  return result;
}

const Json* ClusterState::result_of(const Id& command) const {
  // Retries follow closely: from the newest back.
  const auto found = std::find_if(remembered_.rbegin(), remembered_.rend(),
                                  [&](const Remembered& entry) { return entry.command == command; });
  return found == remembered_.rend() ? nullptr : found->result.get();
}

const Peer* ClusterState::peer(const Id& id) const {
  const auto found = peers.find(id);
  return found == peers.end() ? nullptr : &found->second;
}

const Peer* ClusterState::peer_of_voter(uint64_t voter) const {
  for (const auto& [id, peer] : peers) {
    if (peer.voter == voter) return &peer;
  }
  return nullptr;
}

const Peer* ClusterState::peer_named(std::string_view text) const {
  for (const auto& [id, peer] : peers) {
    if (peer.name == text || peer.address == text || peer.id.uuid() == text) return &peer;
  }
  return nullptr;
}

VolumePtr ClusterState::volume(std::string_view name) const {
  const auto found = volumes.find(name);
  return found == volumes.end() ? nullptr : found->second;
}

std::vector<uint64_t> ClusterState::voter_numbers() const {
  std::vector<uint64_t> numbers;
  numbers.reserve(peers.size());
  for (const auto& [id, peer] : peers) numbers.push_back(peer.voter);
  return numbers;
}

Json peer_to_json(const Peer& peer) {
  return {{"id", peer.id.uuid()},        {"name", peer.name},
          {"address", peer.address},     {"api_port", peer.api_port},
          {"raft_port", peer.raft_port}, {"brick_port_first", peer.brick_port_first},
          {"voter", peer.voter},         {"role", to_string(peer.role)},
          {"witness", peer.witness}};
}

// Of IPv4 in the first four bytes.
static Explained<in6_addr> parse_address(const std::string& address) {
  in6_addr parsed{};
  if (::inet_pton(AF_INET, address.c_str(), &parsed) != 1 && ::inet_pton(AF_INET6, address.c_str(), &parsed) != 1)
    return explain("\"" + address + "\" is not an IP address, such as 192.0.2.1 or 2001:db8::1.");
  return parsed;
}

Explained<void> check_address(const std::string& address) {
  const auto parsed = parse_address(address);
  if (!parsed) return explain(parsed.error());
  if (IN6_IS_ADDR_UNSPECIFIED(&*parsed))
    return explain(address +
                   " is a wildcard address. Specify the address at which clients and other servers reach this server.");
  return {};
}

static Id id_of(const Json& json, const char* key) {
  const auto id = Id::parse(json.at(key).get_ref<const std::string&>());
  if (!id) throw BadField(std::string(key) + " is not a UUID");
  return *id;
}

static uint16_t port_of(const Json& json, const char* key) {
  const auto port = json.at(key).get<int64_t>();
  if (port < 1 || port > 65535) throw BadField(std::string(key) + " is not a port");
  return static_cast<uint16_t>(port);
}

Explained<Peer> peer_from_json(const Json& json) try {
  Peer peer;
  peer.id = id_of(json, "id");
  peer.name = json.at("name").get<std::string>();
  peer.address = json.at("address").get<std::string>();
  peer.api_port = port_of(json, "api_port");
  peer.raft_port = port_of(json, "raft_port");
  peer.brick_port_first = port_of(json, "brick_port_first");
  peer.voter = json.at("voter").get<uint64_t>();
  peer.role = json.at("role").get<std::string>() == "standby" ? PeerRole::kStandby : PeerRole::kVoter;
  peer.witness = json.at("witness").get<bool>();
  if (!valid_name(peer.name)) return explain("\"" + peer.name + "\" is not a valid server name.");
  // It gets into the maps of volumes, which take nothing else: a state with another one could not be read again.
  if (const auto parsed = parse_address(peer.address); !parsed) return explain(parsed.error());
  if (peer.voter == 0) return explain("A peer must have a voter number.");
  return peer;
} catch (const std::exception& error) {
  return explain("The description of the peer is invalid: " + cause_of(error) + ".");
}

static Json volume_to_json(const Volume& volume) {
  Json owners = Json::object();
  for (const auto& [brick, peer] : volume.owners) owners[brick.uuid()] = peer.uuid();
  Json ready = Json::array();
  for (const Id& brick : volume.ready) ready.push_back(brick.uuid());
  Json json = {{"map", Json::parse(volume.map.to_json())},
               {"started", volume.map.started},
               {"secret", volume.secret},
               {"owners", std::move(owners)},
               {"ready", std::move(ready)},
               {"created", volume.created}};
  for (const Id& founder : volume.converting) json["converting"].push_back(founder.uuid());
  for (const Id& replica : volume.offline) json["offline"].push_back(replica.uuid());
  if (volume.task_notes.completed) json["task_completed"] = true;
  if (volume.task_notes.auto_commit) json["task_auto_commit"] = true;
  if (!volume.migration.is_null()) json["migration"] = volume.migration;
  if (!volume.servers_key.empty()) json["servers_key"] = volume.servers_key;
  if (!volume.previous.secret.empty()) {
    json["secret_before"] = volume.previous.secret;
    json["rotation_ends"] = volume.previous.until;
  }
  return json;
}

static Explained<VolumePtr> volume_from_json(const Json& json) {
  auto volume = std::make_shared<Volume>();
  auto map = dht::VolumeMap::parse(json.at("map").dump());
  if (!map) return explain(map.error());
  volume->map = std::move(*map);
  volume->map.started = json.at("started").get<bool>();
  volume->secret = json.at("secret").get<std::string>();
  for (const auto& [brick, peer] : json.at("owners").items()) {
    const auto brick_id = Id::parse(brick);
    const auto peer_id = Id::parse(peer.get_ref<const std::string&>());
    if (!brick_id || !peer_id) return explain("A brick's owner is not a UUID.");
    volume->owners[*brick_id] = *peer_id;
  }
  for (const auto& [list, ids] : {std::pair(json.at("ready"), &volume->ready),
                                  std::pair(json.value("converting", Json()), &volume->converting),
                                  std::pair(json.value("offline", Json()), &volume->offline)}) {
    for (const Json& brick : list) {
      const auto id = Id::parse(brick.get_ref<const std::string&>());
      if (!id) return explain("A brick's id is not a UUID.");
      ids->insert(*id);
    }
  }
  volume->created = json.at("created").get<int64_t>();
  volume->task_notes = {json.value("task_completed", false), json.value("task_auto_commit", false)};
  volume->migration = json.value("migration", Json());
  volume->servers_key = json.value("servers_key", "");
  volume->previous = {json.value("secret_before", ""), json.value("rotation_ends", int64_t{0})};
  return VolumePtr(std::move(volume));
}

Json ClusterState::head() const {
  Json json = {{"format", kStateFormat},
               {"cluster", cluster.uuid()},
               {"incarnation", incarnation.uuid()},
               {"parent_incarnation", parent_incarnation.uuid()},
               {"version", version},
               {"peers", Json::array()},
               {"volumes", nullptr},
               {"retired", retired},
               {"webhooks", webhooks}};
  if (commands_format != 0) json["commands_format"] = commands_format;
  for (const auto& [id, peer] : peers) json["peers"].push_back(peer_to_json(peer));
  return json;
}

namespace {

const std::string& text_of(const Volume& volume) {
  return volume.text.get([&] { return volume_to_json(volume).dump(); });
}

// Its keys are sorted, so "secret", "secret_before" and "servers_key" stand between the map and "started". Inside a
// string a quote has a backslash before it.
std::string without_secret(std::string text) {
  const size_t at = text.rfind("\"secret\":\"");
  return text.erase(at, text.rfind("\"started\":") - at);
}

constexpr size_t kRoomAround = 256;  // for what the text is put into

// The document with its volumes' texts in the place of the null that stands for them. In one piece from the beginning:
// of thousands of volumes it has megabytes, and every copy would add to what a daemon needs at most.
std::string with_volumes(const Json& head, const ClusterState& state, const std::optional<std::string>& only,
                         bool with_secrets) {
  static constexpr char kPlace[] = "\"volumes\":null,\"webhooks\":[";
  const std::string around = head.dump();
  const size_t place = around.rfind(kPlace) + 10;
  size_t size = around.size() + kRoomAround;
  for (const auto& [name, volume] : state.volumes)
    if (!only || *only == name) size += name.size() + text_of(*volume).size() + 4;
  std::string text;
  text.reserve(size);
  text.append(around, 0, place);
  char before = '{';
  for (const auto& [name, volume] : state.volumes) {
    if (only && *only != name) continue;
    text += std::exchange(before, ',') + Json(name).dump() + ":";
    text += with_secrets ? text_of(*volume) : without_secret(text_of(*volume));
  }
  text.append(before == '{' ? "{}" : "}").append(around, place + 4);
  return text;  // and not what append() returns, which would be copied
}

}  // namespace

std::string ClusterState::snapshot() const {
  Json json = head();
  Json& results = json["remembered"] = Json::array();
  for (const Remembered& entry : remembered_)
    results.push_back({{"command", entry.command.uuid()}, {"result", *entry.result}});
  return with_volumes(json, *this, std::nullopt, true);
}

std::string ClusterState::public_text(const std::optional<std::string>& only) const {
  return with_volumes(head(), *this, only, false);
}

Json ClusterState::to_json() const { return Json::parse(snapshot()); }

Explained<ClusterState> ClusterState::from_json(const Json& json) try {
  const auto format = json.at("format").get<uint32_t>();
  if (format != kStateFormat) {
    return explain("The cluster state has format " + std::to_string(format) + ", but this release supports format " +
                   std::to_string(kStateFormat) + ". Use the release of voldfs that wrote it.");
  }
  ClusterState state;
  state.cluster = id_of(json, "cluster");
  state.incarnation = id_of(json, "incarnation");
  state.parent_incarnation = id_of(json, "parent_incarnation");
  state.version = json.at("version").get<uint64_t>();
  state.retired = json.at("retired").get<std::set<uint64_t>>();
  state.commands_format = json.value("commands_format", 0u);
  state.webhooks = json.value("webhooks", std::set<std::string>());
  for (const Json& entry : json.at("peers")) {
    auto peer = peer_from_json(entry);
    if (!peer) return explain(peer.error());
    state.peers[peer->id] = *peer;
  }
  for (const auto& [name, entry] : json.at("volumes").items()) {
    auto volume = volume_from_json(entry);
    if (!volume) return explain("Volume " + name + ": " + volume.error());
    state.volumes[name] = std::move(*volume);
  }
  for (const Json& entry : json.at("remembered")) {
    state.remembered_.push_back({id_of(entry, "command"), std::make_shared<const Json>(entry.at("result"))});
  }
  return state;
} catch (const std::exception& error) {
  return explain("This is not a cluster state: " + cause_of(error) + ".");
}

Explained<ClusterState> ClusterState::restore(std::string_view snapshot) {
  const Json json = Json::parse(snapshot, nullptr, false);
  if (json.is_discarded()) return explain("The snapshot of the cluster state is not valid JSON.");
  return from_json(json);
}

}  // namespace voldfs::mgmt
