#include "tools/csi/node/node_claims.h"

#include <fcntl.h>
#include <spdlog/spdlog.h>
#include <sys/file.h>

#include <filesystem>

#include "brick/base/disk/listing.h"
#include "fuse/daemon/mount_table.h"
#include "tools/csi/node/health.h"

namespace voldfs::csi {

Explained<unique_fd> NodeClaims::lock_state(const std::string& state_dir) {
  std::error_code error;
  std::filesystem::create_directories(state_dir + "/claims", error);
  unique_fd lock(error ? -1 : ::open(state_dir.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (lock && ::flock(lock.get(), LOCK_EX | LOCK_NB) == 0) return lock;
  if (lock) spdlog::info("awaiting_other_plugin state_dir={}", state_dir);
  if (lock && ::flock(lock.get(), LOCK_EX) == 0) return lock;
  if (!error) error.assign(errno, std::generic_category());
  return explain("Cannot use the state directory " + state_dir + ": " + error.message() + ".");
}

NodeClaims::NodeClaims(const NodeOptions& options)
    : directory_(options.state_dir + "/claims/"),
      context_{{options.voldfs, options.cgroup, options.state_dir + "/maps"}, options.is_for_kubelet} {}

Explained<std::unique_ptr<NodeClaims>> NodeClaims::open(const NodeOptions& options) {
  if (options.is_for_kubelet && propagates_mounts(options.state_dir) != true)
    return explain(
        "kubelet would not see the mounts. Mount kubelet's directory into the plugin's container with "
        "mountPropagation: Bidirectional.");
  std::unique_ptr<NodeClaims> claims(new NodeClaims(options));
  if (auto can_run = check_daemons_can_run(claims->context_.daemon); !can_run) return explain(can_run.error());
  if (auto listed = claims->each_folder(std::bind_front(&NodeClaims::take_over, claims.get())); !listed)
    return explain(failure("list " + claims->directory_, listed.error()).message);
  claims->sweeper_.start("sweeper", [&self = *claims] {
    int sweeps = 0;
    do {
      sweeps = (sweeps + 1) % kSweepsPerStaleProbe;
      // If the directory has gone, the next call makes it anew.
      static_cast<void>(self.each_folder(std::bind_front(&NodeClaims::sweep, &self, sweeps == 0)));
    } while (self.sweeper_.wait(kSweepMs));
  });
  return claims;
}

Answer<void> NodeClaims::with_claim(const ClaimId& id, const Deadline& deadline,
                                    const std::function<Answer<void>(StagedClaim&)>& work) {
  const auto held = locks_.take(id.text(), deadline);
  if (!held) return refuse(held.error());
  ClaimFolder folder(directory_ + id.digest());
  auto record = folder.read();
  if (!record) return refuse(Code::UNAVAILABLE, record.error().message);
  StagedClaim claim(context_, id, std::move(folder), std::move(*record), deadline);
  return work(claim);
}

// A claim that fails is logged, and holds up no other.
Result<void> NodeClaims::each_folder(const std::function<Answer<void>(const ClaimFolder&)>& visit) const {
  return names_in(AT_FDCWD, directory_.c_str()).map([&](const std::vector<std::string>& names) {
    for (const std::string& name : names)
      if (auto done = visit(ClaimFolder(directory_ + name)); !done)
        spdlog::warn("claim_skipped folder={} reason=\"{}\"", name, done.error().message);
  });
}

Answer<void> NodeClaims::take_over(const ClaimFolder& folder) {
  const auto record = folder.read();
  if (!record) return refuse(record.error());
  // After a reboot kubelet stages anew, or has forgotten the claim. Its secret must not stay for ever.
  const std::string boot = this_boot();
  if (!*record || (!boot.empty() && !(*record)->boot.empty() && (*record)->boot != boot)) return folder.remove();
  context_.logs.follow(folder.log_file(), (*record)->id);
  return {};
}

// A kubelet that has restarted makes the staging directory before it calls, and fails for ever on a dead or stale mount
// there.
Answer<void> NodeClaims::sweep(bool probes_root, const ClaimFolder& folder) {
  const bool is_running = has_daemon(folder);
  if (is_running && !probes_root) return {};
  const auto record = folder.read();
  if (!record) return refuse(record.error());
  if (!*record || !fuse::mount_on((*record)->staging.c_str())) return {};
  if (is_running && !is_stale((*record)->staging, Deadline::in_ms(kProbeMs))) return {};
  return ClaimId::parse((*record)->id).and_then([&](const ClaimId& id) {
    return with_claim(id, Deadline::in_ms(kProbeMs),
                      [](StagedClaim& claim) { return claim.clear_dead_staging().map([](const auto&) {}); });
  });
}

}  // namespace voldfs::csi
