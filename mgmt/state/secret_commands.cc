#include "brick/base/config/keyring.h"
#include "brick/base/config/secret_text.h"
#include "mgmt/state/commands.h"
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
        "The secret has been rotated already, and the previous one still counts. End that period first: "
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

}  // namespace voldfs::mgmt
