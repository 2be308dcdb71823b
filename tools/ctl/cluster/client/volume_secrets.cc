#include "tools/ctl/cluster/client/volume_secrets.h"

#include "brick/base/config/secret_text.h"
#include "dht/snapshot/control.h"
#include "mgmt/util/refusals.h"

namespace voldfs::ctl {

Explained<mgmt::VolumePtr> volume_with_secrets(const Reading& secrets, const std::string& name) {
  if (!secrets.state.at("volumes").contains(name)) return explain(mgmt::no_volume(name));
  const Json& entry = secrets.state.at("volumes").at(name);
  auto map = dht::VolumeMap::parse(entry.at("map").dump());
  if (!map) return explain(map.error());
  auto volume = std::make_shared<mgmt::Volume>();
  volume->map = std::move(*map);
  volume->secret = entry.value("secret", "");
  volume->servers_key = entry.value("servers_key", "");
  volume->previous = {entry.value("secret_before", ""), entry.value("rotation_ends", int64_t{0})};
  if (volume->secret.empty())
    return explain("This server does not have the volume's secret. Run the command on another server.");
  return volume;
}

Explained<mgmt::VolumePtr> read_volume_with_secrets(const Place& place, const std::string& name) {
  return read_secrets(place).and_then([&](const Reading& all) { return volume_with_secrets(all, name); });
}

Explained<std::unique_ptr<dht::Volume>> open_as_server(const mgmt::Volume& volume) {
  if (!volume.map.started) return explain("Volume " + volume.map.name + " is not started.");
  auto secret = parse_secret_text(volume.secret_for_changes(), "The key of volume " + volume.map.name);
  if (!secret) return explain(secret.error());
  client::ClientOptions options;
  options.secret = std::move(*secret);
  return dht::open_for_snapshots(volume.map, std::move(options));
}

}  // namespace voldfs::ctl
