#include "mgmt/state/commands.h"

#include <span>

namespace voldfs::mgmt {
namespace {

// Of a map's text, which ends at wire::kDataMax. The rest is for longer names and addresses of nodes, and for further
// incarnations.
constexpr size_t kNewMapSizeMax = 640 << 10, kOptionsSizeMax = 256 << 10;

// Returns what `use` makes of the entry's struct.
template <class T>
Explained<T> with_command(const Json& entry, const auto& use) {
  const std::string op = entry.at("op");
  Explained<T> result = explain("There is no command \"" + op + "\".");
  const auto try_row = [&]<class Command>(const CommandRow<Command>& row) {
    if (op == row.info.op) result = use(decode<Command>(entry));
  };
  std::apply([&](const auto&... rows) { (try_row(rows), ...); }, kCommands);
  return result;
}

// A map that its own reader refuses never gets into the state: a node that is started again could not read any of it.
Explained<void> check_maps(const ClusterState& before, const ClusterState& after) {
  for (const auto& [name, volume] : after.volumes) {
    if (before.volume(name) == volume) continue;
    if (const auto read = dht::VolumeMap::parse(volume->map.to_json()); !read)
      return explain("Volume " + name + ": " + read.error());
  }
  return {};
}

Explained<void> check_map_size(const VolumePtr& volume, Grows grows) {
  if (!volume) return {};  // the command was done long ago, and is only tried again
  dht::VolumeMap counted = volume->map;
  counted.quotas = {};
  if (grows == Grows::kLayouts) {
    counted.options.clear();
    if (counted.to_json().size() <= kNewMapSizeMax) return {};
    return explain("The configuration of volume " + counted.name +
                   " would become too large. Its bricks and layouts may use at most " +
                   std::to_string(kNewMapSizeMax >> 10) +
                   " KiB, and every change of bricks or weights adds a layout that lists all bricks.");
  }
  if (grows == Grows::kBricks && counted.to_json().size() > kNewMapSizeMax)
    return explain("The volume configuration would become too large. Use fewer bricks or shorter brick paths.");
  if (Json(counted.options).dump().size() > kOptionsSizeMax)
    return explain("The options of a volume may use at most " + std::to_string(kOptionsSizeMax >> 10) +
                   " KiB in total. Reset some of them first: voldctl volume reset " + counted.name + " KEY.");
  return {};
}

// Only the fields that are listed here are shown, because a command may carry secrets.
Json event_for(const char* type, const ClusterState& before, const Json& entry, const Json& result,
               std::span<const NewBrick> bricks) {
  const auto peer_name = [&](const std::string& text) {
    const Peer* peer = before.peer_named(text);
    return peer ? peer->name : text;
  };
  Json data = {{"command", entry.at("id")}};
  for (const char* key :
       {"volume", "to", "options", "keys", "address", "role", "force", "action", "path", "limit", "percent"}) {
    if (entry.contains(key)) data[key] = entry.at(key);
  }
  for (const NewBrick& brick : bricks) data["bricks"].push_back(peer_name(brick.peer.uuid()) + ":" + brick.path);
  for (const char* key : {"task", "kind", "leaving", "lost", "rotation_ends"}) {
    if (result.contains(key)) data[key] = result.at(key);
  }
  if (entry.contains("volumes")) {
    for (const auto& [name, volume] : entry.at("volumes").items()) data["volumes"].push_back(name);
  }
  for (const char* key : {"peer", "lost", "standby"}) {
    const Json peer = entry.value(key, Json());
    if (peer.is_object()) data[key] = peer.value("name", Json(""));
    if (peer.is_string()) data[key] = peer_name(peer);
  }
  return {{"type", type}, {"data", std::move(data)}};
}

// Must not throw, for all nodes have to accept the command alike.
template <class Command>
void note_effects(const Command& command, const ClusterState& before, const Json& entry, const Json& result,
                  Effects& effects) {
  if constexpr (std::derived_from<Command, Placement>) effects.new_bricks = command.bricks;
  if (kInfoOf<Command>.event == nullptr || result.value("already", false)) return;
  const size_t shown = std::is_same_v<Command, VolumeCreate> ? 0 : effects.new_bricks.size();
  effects.event = event_for(kInfoOf<Command>.event, before, entry, result, {effects.new_bricks.data(), shown});
  if constexpr (requires { &Command::describe; }) command.describe(before, effects.event);
}

}  // namespace

Explained<Json> run_command(ClusterState& state, const Json& entry, Effects* effects) try {
  ClusterState changed = state;
  Effects caused;
  auto result = with_command<Json>(entry, [&]<class Command>(const Command& command) -> Explained<Json> {
    if (state.cluster.is_none() && !std::is_same_v<Command, ClusterInit> && !std::is_same_v<Command, ClusterReplace>)
      return explain("The cluster has not been set up yet.");
    auto applied = command.apply(changed);
    if (applied && effects) note_effects(command, state, entry, *applied, caused);
    return applied;
  });
  if (!result) return result;
  if (auto readable = check_maps(state, changed); !readable) return explain(readable.error());
  state = std::move(changed);
  if (effects) *effects = std::move(caused);
  return result;
} catch (const Refusal& refusal) {
  return explain(refusal.what());
} catch (const std::exception& error) {
  return explain("The command is malformed: " + cause_of(error) + ".");
}

Explained<void> check_limits(const ClusterState& after, const Json& entry) {
  return with_command<void>(entry, [&]<class Command>([[maybe_unused]] const Command& command) -> Explained<void> {
    constexpr Grows kGrows = kInfoOf<Command>.grows;
    if constexpr (requires { &Command::check_limits; }) return command.check_limits(after);
    else if constexpr (kGrows != Grows::kNothing) return check_map_size(after.volume(command.volume), kGrows);
    else return {};
  });
}

}  // namespace voldfs::mgmt
