#include "brick/base/config/keyring.h"
#include "brick/base/config/secret_text.h"
#include "mgmt/state/cluster_commands.h"
#include "mgmt/state/volume_edits.h"

namespace voldfs::mgmt {

// {volume, volume_id, voters, secret, now, until, force}: the times are seconds since 1970, by the proposer's clock.
// Bricks accept two secrets at most, so a second rotation cuts the period of the first one short. That takes `force`.
Explained<Json> SecretCommands::rotate(ClusterState& state, const Json& command) {
  auto volume = volume_to_change(state, command, kFormatOfAccess);
  if (!volume) return explain(volume.error());
  const auto secret = parse_secret_text(command.at("secret").get<std::string>(), "The new secret");
  if (!secret) return explain(secret.error());
  const int64_t now = command.at("now"), until = command.at("until");
  if (volume->previous.until > now && !command.at("force").get<bool>())
    return explain(
        "The secret has been rotated already, and the previous one still counts. End that period first: "
        "voldctl volume rotate-secret " +
        volume->map.name + " finish.");
  volume->previous = until > now ? PreviousSecret{volume->secret, until} : PreviousSecret{};
  volume->secret = secret_digits(*secret);
  publish(state, std::move(*volume));
  Json result = {{"secret_id", secret_id(*secret)}};
  if (until > now) result["rotation_ends"] = until;
  return result;
}

// {volume, volume_id, voters}
Explained<Json> SecretCommands::finish(ClusterState& state, const Json& command) {
  auto volume = volume_to_change(state, command, kFormatOfAccess);
  if (!volume) return explain(volume.error());
  const auto secret = parse_secret_text(volume->secret, "The volume's secret");
  if (!secret) return explain(secret.error());
  Json result = done(volume->previous.secret.empty());
  result["secret_id"] = secret_id(*secret);
  volume->previous = {};
  publish(state, std::move(*volume));
  return result;
}

}  // namespace voldfs::mgmt
