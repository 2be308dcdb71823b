#include "mgmt/host/brick_session.h"

#include <utility>

#include "brick/base/config/keyring.h"
#include "brick/base/config/secret_text.h"
#include "dht/map/brick_address.h"

namespace voldfs::mgmt {

Result<std::unique_ptr<client::BrickClient>> open_brick_session(const Volume& volume, const dht::BrickEntry& brick) {
  const auto options = std::make_shared<client::ClientOptions>();
  options->volume = volume.map.volume;
  options->client = wire::client_without_cache();
  options->secret = parse_secret_text(volume.secret_for_changes(), "").value_or(Secret());
  options->on_brick_down = client::OnBrickDown::kError;
  auto session = std::make_unique<client::BrickClient>(dht::address_of(brick), options, client::Notifications{});
  if (const auto connected = session->connect(options->connect_timeout_ms); !connected) return fail(connected.error());
  return session;
}

}  // namespace voldfs::mgmt
