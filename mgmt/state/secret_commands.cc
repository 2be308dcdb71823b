#include "brick/base/config/keyring.h"
#include "brick/base/config/secret_text.h"
#include "brick/base/text/user_text.h"
#include "mgmt/state/commands.h"
#include "mgmt/state/options.h"
#include "mgmt/state/volume_edits.h"

namespace voldfs::mgmt {

// Bricks accept two secrets at most, so a second rotation cuts the period of the first one short. That takes `force`.
Explained<Json> RotateSecret::apply(ClusterState& state) const {
  auto target = volume_to_change(state, *this, kFormatOfAccess);
  if (!target) return explain(target.error());
  const auto parsed = parse_secret_text(secret, "The new secret");
  if (!parsed) return explain(parsed.error());
  if (target->previous.until > now && !*force)
    return explain(
        "The secret was rotated recently, and the previous secret is still valid. Finish that rotation first: "
        "voldctl volume rotate-secret " +
        target->map.name + " finish.");
  target->previous = until > now ? PreviousSecret{target->secret, until} : PreviousSecret{};
  target->secret = secret_digits(*parsed);
  publish(state, std::move(*target));
  Json result = {{"secret_id", secret_id(*parsed)}};
  if (until > now) result["rotation_ends"] = until;
  return result;
}

Explained<Json> RotateSecretFinish::apply(ClusterState& state) const {
  auto target = volume_to_change(state, *this, kFormatOfAccess);
  if (!target) return explain(target.error());
  const auto secret = parse_secret_text(target->secret, "The volume's secret");
  if (!secret) return explain(secret.error());
  Json result = done(target->previous.secret.empty());
  result["secret_id"] = secret_id(*secret);
  target->previous = {};
  publish(state, std::move(*target));
  return result;
}

Explained<Json> EnableSnapshots::apply(ClusterState& state) const {
  auto target = volume_to_change(state, *this, kFormatOfSnapshots);
  if (!target) return explain(target.error());
  if (target->has_snapshots()) return done(true);
  const auto parsed = parse_secret_text(servers_key, "The servers' key");
  if (!parsed) return explain(parsed.error());
  if (target->servers_key.empty()) target->servers_key = secret_digits(*parsed);
  OptionValues& options = target->map.options;
  options[kSnapshotsOption] = "on";
  // Earlier releases have stored it as it was typed, and mounts read only "on" and "off".
  if (parse_switch(ascii_lower(option_value(options, kUssOption.key))) == false) options[kUssOption.key] = "off";
  publish(state, std::move(*target));
  return done(false);
}

}  // namespace voldfs::mgmt
