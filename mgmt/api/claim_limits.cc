#include "mgmt/api/claim_limits.h"

#include "brick/base/config/volume_options.h"
#include "brick/base/text/json_input.h"
#include "brick/base/text/user_text.h"
#include "brick/wire/message.h"
#include "mgmt/state/commands.h"

namespace voldfs::mgmt {
namespace {

// As the bricks decide for a mount.
bool admits_client(const dht::VolumeMap& map, const std::string& address) {
  const auto lists = [&](const Explained<AddressList>& list) { return list && list->contains(address); };
  const auto rejected = kRejectOption.in(map.options);
  if (!rejected || lists(rejected)) return false;
  return lists(kAllowOption.in(map.options)) || std::ranges::any_of(instances_of(map), [&](const BrickInstance& brick) {
           return lists(AddressList::parse(brick.host));
         });
}

}  // namespace

Explained<uint64_t> ClaimLimits::raise(const Volume& volume, const MapService::ClaimLimit& limit) try {
  const dht::VolumeMap& map = volume.map;
  const std::string directory = kClaimsDirectoryOption.in(map.options);
  if (!admits_client(map, limit.client))
    return explain("The address " + limit.client + " is not allowed by auth.allow and auth.reject.");
  if (directory.empty())
    return explain("Volume " + map.name + " does not have the option " + kClaimsDirectoryOption.key + " set.");
  if (!wire::check_name(limit.name) || !is_utf8(limit.name))
    return explain(quote_for_message(limit.name) + " is not the name of a directory in " + directory + ".");
  if (!slots_.try_acquire()) return explain("The quotas of other claims are being set. Try again in a moment.");
  struct Slot {
    decltype(slots_)& slots;
    ~Slot() { slots.release(); }
  } const slot{slots_};
  ChangeQuota command{
      {map.name, map.volume.uuid()}, QuotaAction::kLimitUsage, directory + "/" + limit.name, limit.bytes};
  command.only_raise = true;  // the driver may have given up on this request, and a later one may have overtaken it
  const Json result = commands_.execute(new_command(command));
  if (!result.value("ok", false)) return explain(result.value("error", "The limit was refused."));
  return result.value("map_version", uint64_t{0});
} catch (const std::exception& error) {
  return explain("The request failed: " + cause_of(error) + ".");
}

}  // namespace voldfs::mgmt
