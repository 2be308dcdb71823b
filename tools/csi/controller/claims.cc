#include "tools/csi/controller/claims.h"

#include <spdlog/spdlog.h>

#include "brick/base/config/volume_options.h"
#include "brick/base/text/user_text.h"
#include "tools/csi/controller/remove_tree.h"

namespace voldfs::csi {
namespace {

// Any user of a pod may write to its claim. The directory above keeps out the users of a mount of the whole volume.
constexpr uint32_t kClaimMode = 0777, kClaimsDirectoryMode = 0700, kAncestorMode = 0755;

// Without its first slash.
Answer<std::string> claims_directory(const dht::VolumeMap& map) {
  const std::string path = kClaimsDirectoryOption.in(map.options);
  if (path.size() > 1 && path.starts_with('/')) return path.substr(1);
  return refuse(
      Code::FAILED_PRECONDITION,
      fmt::format("Volume {0} is not configured for claims. On a server, run: voldctl volume set {0} {1} /claims",
                  map.name, kClaimsDirectoryOption.key));
}

Answer<void> check_quotas_are_on(const dht::VolumeMap& map) {
  if (map.quotas.enabled) return {};
  return refuse(
      Code::FAILED_PRECONDITION,
      fmt::format("Claims require quotas, which are disabled. On a server, run: voldctl volume quota {} enable",
                  map.name));
}

// Its name in the claims' directory. The driver changes no other directory.
Answer<std::string> name_of_claim(const dht::VolumeMap& map, const ClaimId& id) {
  const auto directory = claims_directory(map);
  if (!directory) return refuse(directory.error());
  if (id.path.starts_with(*directory + "/") && id.path.rfind('/') == directory->size())
    return id.path.substr(directory->size() + 1);
  return refuse(
      Code::INVALID_ARGUMENT,
      fmt::format(
          "{} is not a claim: it is not located directly in /{}, the {} of volume {}. Change or remove it manually.",
          quote_for_message("/" + id.path), *directory, kClaimsDirectoryOption.key, map.name));
}

Answer<dht::NodePtr> ensure_directory(dht::Volume& volume, const dht::NodePtr& parent, const std::string& name,
                                      uint32_t mode) {
  auto entry = volume.lookup(parent, name, {});
  if (!entry && entry.error().code == ENOENT) entry = volume.mkdir(parent, name, mode, {});
  if (!entry && entry.error().code == EEXIST) entry = volume.lookup(parent, name, {});
  if (entry && !entry->node->is_directory()) entry = fail(ENOTDIR);
  if (!entry) return refuse(failure("create the directory " + quote_for_message(name), entry.error()));
  return entry->node;
}

Answer<dht::NodePtr> make_claim_directory(dht::Volume& volume, const std::string& path) {
  const std::vector<std::string> names = names_of(path);
  dht::NodePtr node = volume.root();
  for (size_t at = 0; at < names.size(); ++at) {
    const size_t below = names.size() - at - 1;
    const uint32_t mode = below == 0 ? kClaimMode : below == 1 ? kClaimsDirectoryMode : kAncestorMode;
    auto next = ensure_directory(volume, node, names[at], mode);
    if (!next) return next;
    node = std::move(*next);
  }
  if (auto synced = volume.fsync_directory(node, {}); !synced)  // and its whole path
    return refuse(failure("sync the claim's directory", synced.error()));
  return node;
}

// Before a directory is made that could get no limit.
Answer<void> check_room_for_quota(VolumeSession& session, const ClaimId& id) {
  if (session.volume().map()->quotas.limits.size() < kQuotasMax || session.find(id)) return {};
  return refuse(Code::RESOURCE_EXHAUSTED,
                fmt::format("A volume can have at most {} quotas. Delete claims, or use another volume.", kQuotasMax));
}

}  // namespace

Answer<Capacity> Capacity::parse(int64_t required, int64_t limit) {
  if (required < 0 || limit < 0) return refuse(Code::INVALID_ARGUMENT, "A size in capacity_range is negative.");
  if (limit != 0 && limit < required)
    return refuse(Code::INVALID_ARGUMENT, "In capacity_range, limit_bytes is less than required_bytes.");
  if (static_cast<uint64_t>(required) > kQuotaLimitMax)
    return refuse(Code::OUT_OF_RANGE, fmt::format("A claim cannot be larger than {} bytes.", kQuotaLimitMax));
  return Capacity{static_cast<uint64_t>(required), limit == 0 ? UINT64_MAX : static_cast<uint64_t>(limit)};
}

Answer<Claim> Claims::create(VolumeSession& session, const std::string& name, const Capacity& capacity) {
  auto map = session.current_map();
  if (!map) return refuse(map.error());
  const auto parent = claims_directory(**map);
  if (!parent) return refuse(parent.error());
  if (auto on = check_quotas_are_on(**map); !on) return refuse(on.error());
  const ClaimId id{(*map)->volume.uuid(), *parent + "/" + name};
  const auto held = lock(session, id.path);
  if (!held) return refuse(held.error());
  if (auto room = check_room_for_quota(session, id); !room) return refuse(room.error());
  const auto directory = make_claim_directory(session.volume(), id.path);
  if (!directory) return refuse(directory.error());

  if (map = session.current_map(); !map) return refuse(map.error());  // with what the lock's last holder has done
  const Quota* const known = find_limit(**map, (*directory)->id());
  const uint64_t wanted = capacity.least != 0 ? capacity.least : std::min(kDefaultClaimBytes, capacity.most);
  const auto quota = known != nullptr ? *known : set_limit(session, name, (*directory)->id(), wanted);
  if (!quota) return refuse(quota.error());
  if (!capacity.admits(quota->bytes.hard))
    return refuse(Code::ALREADY_EXISTS,
                  fmt::format("This claim already exists with a size of {} bytes.", quota->bytes.hard));
  if (auto counted = await_count(session, session.volume().map()->version, quota->number); !counted)
    return refuse(counted.error());
  spdlog::info("claim_made claim={} bytes={}", id.text(), quota->bytes.hard);
  return Claim{id, quota->bytes.hard};
}

Answer<uint64_t> Claims::expand(VolumeSession& session, const ClaimId& id, uint64_t bytes) {
  const auto held = lock(session, id.path);
  if (!held) return refuse(held.error());
  const auto directory = session.find(id);
  if (!directory) return refuse(directory.error());
  const auto map = session.current_map();
  if (!map) return refuse(map.error());
  const auto name = name_of_claim(**map, id);
  if (!name) return refuse(name.error());
  if (auto on = check_quotas_are_on(**map); !on) return refuse(on.error());
  if (const Quota* known = find_limit(**map, (*directory)->id()); known != nullptr && known->bytes.hard >= bytes)
    return await_map(session, (*map)->version).map([&] { return known->bytes.hard; });
  return set_limit(session, *name, (*directory)->id(), bytes).map([&](const Quota& quota) {
    spdlog::info("claim_expanded claim={} bytes={}", quote_for_message(id.text()), quota.bytes.hard);
    return quota.bytes.hard;
  });
}

Answer<void> Claims::remove(VolumeSession& session, const ClaimId& id) {
  const auto map = session.current_map();
  if (!map) return refuse(map.error());
  // Not "gone": the Secret may be the wrong one.
  if (auto ours = id.check_is_in(**map); !ours) return refuse(Code::FAILED_PRECONDITION, ours.error().message);
  const auto name = name_of_claim(**map, id);
  if (!name) {  // the administrator may have removed it by hand since
    const auto found = session.find(id);
    return !found && found.error().code == Code::NOT_FOUND ? Answer<void>() : refuse(name.error());
  }
  const auto only = removals_.take((*map)->volume.hex() + id.path, Deadline::in_ms(0));
  if (!only) return refuse(Code::ABORTED, "The claim is still being deleted.");
  const auto held = lock(session, id.path);
  if (!held) return refuse(held.error());

  const auto parent = session.find({id.volume, id.path.substr(0, id.path.rfind('/'))});
  if (!parent) return parent.error().code == Code::NOT_FOUND ? Answer<void>() : refuse(parent.error());
  const auto directory = session.find(id);
  if (!directory && directory.error().code != Code::NOT_FOUND) return refuse(directory.error());
  if (directory) {
    if (auto removed = remove_tree(session, *parent, *name, *directory); !removed) return removed;
  }
  if (auto synced = session.volume().fsync_directory(*parent, {}); !synced)
    return refuse(failure("sync the directory that contains the claims", synced.error()));
  spdlog::info("claim_deleted claim={}", quote_for_message(id.text()));
  return {};
}

Answer<ClaimLocks::Lock> Claims::lock(VolumeSession& session, const std::string& path) {
  return locks_.take(session.volume().map()->volume.hex() + path, session.deadline());
}

// Returns once the bricks have the limit.
Answer<Quota> Claims::set_limit(VolumeSession& session, const std::string& name, const Id& directory, uint64_t bytes) {
  const auto version = limit_requests_.request(session, name, bytes);
  const auto map = version.and_then([&](uint64_t with_limit) { return await_map(session, with_limit); }).and_then([&] {
    return session.current_map();
  });
  if (!map) return refuse(map.error());
  const Quota* const quota = find_limit(**map, directory);
  if (quota == nullptr || quota->bytes.hard < bytes)
    return refuse(Code::ABORTED, "The claim or its limit was changed while this request was in progress.");
  return *quota;
}

}  // namespace voldfs::csi
