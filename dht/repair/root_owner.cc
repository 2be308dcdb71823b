#include "dht/repair/root_owner.h"

#include <spdlog/spdlog.h>

#include <utility>

#include "brick/base/config/volume_options.h"

namespace voldfs::dht {

void RootOwner::heed(const std::string& map_text) {
  const size_t hash = std::hash<std::string>()(map_text);
  if (std::exchange(map_hash_, hash) == hash) return;
  const auto map = VolumeMap::parse(map_text);
  const auto wanted = [&](const VolumeOption<uint32_t>& option) {
    return map && map->root_home == ordinal_ ? option.stored(map->options).value_or(kUnchanged) : kUnchanged;
  };
  const uint32_t uid = wanted(kOwnerUidOption), gid = wanted(kOwnerGidOption);
  if (uid == uid_ && gid == gid_) return;
  uid_ = uid;
  gid_ = gid;
  is_due_ = uid != kUnchanged || gid != kUnchanged;
}

Result<void> RootOwner::apply(Volume& volume) {
  const auto root = volume.getattr(volume.root(), nullptr, {});
  if (!root) return fail(root.error());
  wire::Attr attr = root->attr;
  uint32_t valid = 0;
  if (uid_ != kUnchanged && std::exchange(attr.uid, uid_) != uid_) valid |= wire::kSetUid;
  if (gid_ != kUnchanged && std::exchange(attr.gid, gid_) != gid_) valid |= wire::kSetGid;
  if (valid != 0) {
    if (const auto set = volume.setattr(volume.root(), nullptr, attr, valid, {}); !set) return fail(set.error());
    spdlog::info("root_owner_set uid={} gid={}", attr.uid, attr.gid);
  }
  is_due_ = false;
  return {};
}

}  // namespace voldfs::dht
