#include "brick/server/ops/directory_status.h"

#include <sys/statvfs.h>
#include <unistd.h>

#include <algorithm>
#include <map>

#include "brick/base/disk/disk_health.h"
#include "brick/base/disk/mount_entry.h"
#include "brick/base/host.h"
#include "brick/base/release.h"

namespace voldfs::server {

status::Brick directory_status(store::BrickDirectory& directory, AccessControl& access) {
  const store::Identity& identity = directory.identity();
  const auto policy = access.policy();
  status::Brick out{.follows_moves = true,
                    .read_only = policy->is_read_only,
                    .disk = OpenEnum(disk_health(directory.dot())),
                    .encryption = std::string(policy->encryption_name()),
                    .secret_id = secret_id(policy->keyring.current),
                    .version = release_text(own_release()),
                    .pid = ::getpid(),
                    .since = directory.opened_at(),
                    .map_version = directory.map_version(),
                    .uptime_s = directory.uptime_s()};
  out.origin.unknown = {
      {"brick", identity.brick.uuid()}, {"volume", identity.volume.uuid()}, {"ordinal", identity.ordinal}};
  const WriteProtection::State protection = directory.write_protection();
  out.write_protected = protection.is_on;
  if (!protection.obstacle.empty()) out.write_protection_error = protection.obstacle;
  if (!policy->keyring.previous.empty()) out.rotation_ends = policy->keyring.previous_until_s;
  if (policy->keys.was_ever_used() && policy->is_guarded()) out.keys_digest = policy->keys.digest();
  for (const ReplicaEntry& entry : directory.replicas())
    if (is_same_replica(entry.id, identity.replica)) out.listen = endpoint_text(entry.host, entry.port);
  std::vector<status::Job>& jobs = out.jobs.held.emplace();
  for (const Pacer::Progress& job : directory.pacer().jobs()) {
    jobs.push_back({to_string(job.kind), job.done, job.seconds});
    jobs.back().seconds_left.held = job.seconds_left;
  }
  struct statvfs space {};
  if (::fstatvfs(directory.root(), &space) == 0) {
    out.total_bytes = uint64_t{space.f_blocks} * space.f_frsize;
    out.free_bytes = uint64_t{space.f_bavail} * space.f_frsize;
    out.total_inodes = uint64_t{space.f_files};
    out.free_inodes = uint64_t{space.f_favail};
    if (const auto mount = mount_entry_of(directory.root()))
      out.file_system = {{mount->type, mount->device, mount->options, space.f_bsize}};
  }
  return out;
}

void expose_jobs(Exposition& text, const std::vector<Pacer::Progress>& jobs) {
  std::map<JobKind, Pacer::Progress> kinds;
  for (const Pacer::Progress& job : jobs) {
    Pacer::Progress& slowest = kinds.try_emplace(job.kind, job).first->second;
    slowest.done = std::min(slowest.done, job.done);
    if (slowest.seconds_left && job.seconds_left)
      slowest.seconds_left = std::max(slowest.seconds_left, job.seconds_left);
    else slowest.seconds_left.reset();
  }
  for (const auto& [kind, job] : kinds) {
    const std::string labels = label("job_kind", to_string(kind));  // Prometheus sets `job` itself
    text.add("job_done_ratio", "How far a job that walks the brick has come, from 0 to 1.", job.done, labels);
    if (job.seconds_left)
      text.add("job_seconds_left", "Estimate of the time until it ends.", *job.seconds_left, labels);
  }
}

}  // namespace voldfs::server
