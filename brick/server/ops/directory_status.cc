#include "brick/server/ops/directory_status.h"

#include <sys/statvfs.h>
#include <unistd.h>

#include "brick/base/disk/disk_health.h"
#include "brick/base/disk/mount_entry.h"
#include "brick/base/host.h"

namespace voldfs::server {

nlohmann::ordered_json directory_status(store::BrickDirectory& directory, AccessControl& access) {
  const store::Identity& identity = directory.identity();
  const auto policy = access.policy();
  nlohmann::ordered_json out = {{"brick", identity.brick.uuid()},
                                {"volume", identity.volume.uuid()},
                                {"ordinal", identity.ordinal},
                                {"pid", ::getpid()},
                                {"started", directory.opened_at()},
                                {"uptime_s", directory.uptime_s()},
                                {"map_version", directory.map_version()},
                                {"disk", to_string(disk_health(directory.dot()))},
                                {"follows_moves", true},
                                {"encryption", policy->encryption_name()},
                                {"read_only", policy->is_read_only},
                                {"secret_id", secret_id(policy->keyring.current)}};
  if (!policy->keyring.previous.empty()) out["previous_secret_until"] = policy->keyring.previous_until_s;
  for (const ReplicaEntry& entry : directory.replicas())
    if (is_same_replica(entry.id, identity.replica)) out["listen"] = endpoint_text(entry.host, entry.port);
  struct statvfs space {};
  if (::fstatvfs(directory.root(), &space) == 0) {
    out["bytes_total"] = uint64_t{space.f_blocks} * space.f_frsize;
    out["bytes_available"] = uint64_t{space.f_bavail} * space.f_frsize;
    out["inodes_total"] = uint64_t{space.f_files};
    out["inodes_free"] = uint64_t{space.f_favail};
    if (const auto mount = mount_entry_of(directory.root()))
      out["file_system"] = {
          {"type", mount->type}, {"device", mount->device}, {"options", mount->options}, {"block_size", space.f_bsize}};
  }
  return out;
}

}  // namespace voldfs::server
