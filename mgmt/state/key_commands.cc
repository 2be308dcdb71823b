#include <fmt/format.h>

#include "brick/base/config/secret_text.h"
#include "brick/base/text/user_text.h"
#include "mgmt/state/commands.h"
#include "mgmt/state/volume_edits.h"
#include "mgmt/util/refusals.h"

namespace voldfs::mgmt {
namespace {

Explained<void> check_room_for_key(const ClusterState& state, const dht::VolumeMap& map) {
  size_t in_cluster = 0;
  for (const auto& [name, volume] : state.volumes) in_cluster += volume->map.keys.valid.size();
  if (map.keys.valid.size() < kKeysPerVolumeMax && in_cluster < kKeysPerClusterMax) return {};
  return explain(
      fmt::format("A volume can have {} keys, and a cluster {}. Revoke one first: voldctl volume key {} revoke NAME.",
                  kKeysPerVolumeMax, kKeysPerClusterMax, map.name));
}

Json publish_keys(ClusterState& state, Volume changed, uint32_t number) {
  publish(state, std::move(changed));
  return {{"key_number", number}};
}

}  // namespace

Explained<Json> AddKey::apply(ClusterState& state) const {
  auto target = volume_to_change(state, *this, kFormatOfKeys);
  if (!target) return explain(target.error());
  KeyList& keys = target->map.keys;
  if (!valid_name(key_name))
    return explain(fmt::format("{} is not a valid name for a key. Use up to {} letters, digits, '-', '_' and '.'.",
                               quote_for_message(key_name), kNameMax));
  if (right != KeyRight::kFull && right != KeyRight::kSnapshots)
    return explain("The right of a key must be \"full\" or \"snapshots\".");
  if (keys.find(key_name) != nullptr)
    return explain(
        fmt::format("Volume {0} already has a key named {1}. Choose another name, or print that key: "
                    "voldctl volume key {0} show {1}.",
                    volume, key_name));
  if (auto room = check_room_for_key(state, target->map); !room) return explain(room.error());
  if (target->servers_key.empty()) {
    const auto parsed = parse_secret_text(servers_key, "The servers' key");
    if (!parsed) return explain(parsed.error());
    target->servers_key = secret_digits(*parsed);
  }
  const uint32_t number = keys.next++;
  keys.valid.push_back({number, key_name, salt, right});
  return publish_keys(state, std::move(*target), number);
}

void AddKey::describe(const ClusterState& /*before*/, Json& event) const {
  event["data"].update({{"key_name", key_name}, {"right", right.word}});
}

Explained<Json> RevokeKey::apply(ClusterState& state) const {
  auto target = volume_to_change(state, *this, kFormatOfKeys);
  if (!target) return explain(target.error());
  const NamedKey* const key = target->map.keys.find(key_name);
  if (key == nullptr) return explain(no_key(volume, key_name));
  const uint32_t number = key->number;
  std::erase_if(target->map.keys.valid, [number](const NamedKey& each) { return each.number == number; });
  return publish_keys(state, std::move(*target), number);
}

void RevokeKey::describe(const ClusterState& /*before*/, Json& event) const { event["data"]["key_name"] = key_name; }

}  // namespace voldfs::mgmt
