#include "mgmt/state/foreign_options.h"

#include <fnmatch.h>

#include <algorithm>
#include <charconv>
#include <sstream>
#include <string>

#include "brick/base/config/lock_timeout.h"
#include "brick/base/text/edit_distance.h"
#include "mgmt/state/cluster_state.h"
#include "mgmt/state/option_aliases.h"

namespace voldfs::mgmt {

namespace {

constexpr const char* kAnyValue = nullptr;
constexpr size_t kTypoDistanceMax = 2;

constexpr ForeignOptions kForeign[] = {
    {"server.root-squash server.all-squash server.anonuid server.anongid", "off",
     "Anyone who has the volume's secret has root access to the volume. Share the secret only with machines "
     "that you trust. For other machines, export a mount over NFS with root_squash."},
    {"server.manage-gids", "off",
     "Permissions are checked by the client's kernel, so configure group memberships on the clients."},
    {"features.quota-deem-statfs", kAnyValue, "df always shows the limit of a quota."},
    {"features.soft-timeout features.hard-timeout features.timeout features.quota-timeout features.alert-time",
     kAnyValue, "Bricks exchange their usage and report exceeded soft limits at intervals that you cannot configure."},
    {"features.quota* features.inode-quota features.limit-usage features.*soft-limit", "off",
     "Use `voldctl volume quota`."},
    {"features.worm* features.*retention*", "off", "Use features.read-only, or chattr +i on single files."},
    {"features.shard*", "off",
     "Each file is stored entirely on one brick, so the bricks must be larger than the largest file."},
    {"features.trash*", "off", "Schedule snapshots with `voldctl snapshot config`, and find removed files in .snaps."},
    {"features.snapshot-directory", ".snaps", "The directory is always called .snaps."},
    {"features.*snapshot*", "off", "Every directory has a .snaps subdirectory, which never appears in listings."},
    {"features.barrier*", "off", "`voldctl snapshot create` pauses changes automatically."},
    {"features.bitrot features.scrub*", "off", "Replicas are verified monthly. btrfs and ZFS check every read."},
    {"changelog.* geo-replication.*", "off", "To copy the volume to another site, see `voldctl mirror --help`."},
    {"locks.mandatory-locking features.enforce-mandatory-lock", "off",
     "Locks are advisory, so every program that accesses a file must lock it."},
    {"cluster.nufa cluster.switch* cluster.extra-hash-regex", "off",
     "Files are placed by a hash of their names. Use `voldctl volume set-weight` to set each brick's share."},
    {"cluster.server-quorum-*", "none",
     "Each replica set has its own quorum, and bricks keep running without a majority of the servers. Omit "
     "this option."},
    {"nfs.disable", "on", "Export a mount with the kernel's NFS server."},
    {"nfs.* ganesha.enable", "off", "Export a mount with the kernel's NFS server."},
    {"auth.ssl-allow ssl.*", "",
     "The TLS keys are derived from the volume's secret, so there are no certificates to configure. Use "
     "auth.allow to restrict clients."},
    {"storage.create-*mask storage.force-*-mode", "", "Use the umask, or default ACLs."},
    {"config.transport", "tcp", "Use TCP, for example over IPoIB."},

    {"group", kAnyValue,
     "Samba and virtual machines do not require an option group. Files are never sharded, and "
     "performance.write-behind is left unchanged."},
    {"cluster.min-free-inodes storage.reserve", kAnyValue, "brick.min-free applies to both space and inodes."},
    {"diagnostics.latency-measurement diagnostics.count-fop-hits", kAnyValue,
     "Bricks always collect these statistics."},
    {"cluster.*heal* cluster.shd-*", kAnyValue, "Replicas always heal automatically, and copy only what has changed."},
    {"cluster.quorum-* cluster.favorite-child-policy", kAnyValue,
     "A replica set always requires a quorum, which prevents split brain. See cluster.min-in-sync."},
    {"cluster.eager-lock cluster.locking-scheme cluster.choose-local cluster.read-hash-mode cluster.read-subvolume* "
     "cluster.consistent-metadata cluster.*change-log cluster.post-op-delay-secs cluster.ensure-durability "
     "cluster.full-lock cluster.use-anonymous-inode",
     kAnyValue,
     "The primary of a replica set orders all changes, and a mount on a server reads from the local replica."},
    {"disperse.*", kAnyValue, "voldfs does not use erasure coding."},
    {"performance.* diagnostics.* *.event-threads config.*thread* *.keepalive* *.tcp-user-timeout "
     "network.inode-lru-limit network.remote-dio network.frame-timeout network.tcp-window-size "
     "server.outstanding-rpc-limit server.allow-insecure client.bind-insecure transport.address-family "
     "transport.listen-backlog features.cache-invalidation* features.ctime cluster.lookup-* cluster.readdir-optimize "
     "cluster.weighted-rebalance cluster.force-migration storage.fips-mode-rchecksum storage.build-pgfid "
     "storage.batch-fsync-* storage.health-check-* storage.linux-*",
     kAnyValue, ""},
};

constexpr uint32_t kConnectionTimeMax = 86'400;

constexpr CheckedOption kChecked[] = {
    {"features.alert-time", CheckedOption::Type::kTime, 604'800, "86400", false},
    {kSoftLimitKey, CheckedOption::Type::kPercent, 100, "80%", true},
    {"features.hard-timeout", CheckedOption::Type::kTime, 60, "5", false},
    {"features.quota-deem-statfs", CheckedOption::Type::kSwitch, 1, "off", false},
    {"features.soft-timeout", CheckedOption::Type::kTime, 1'800, "60", false},
    {kKeepaliveCount.key, CheckedOption::Type::kCount, kConnectionTimeMax, kKeepaliveCount.default_value, true},
    {kKeepaliveInterval.key, CheckedOption::Type::kTime, kConnectionTimeMax, kKeepaliveInterval.default_value, true},
    {kKeepaliveTime.key, CheckedOption::Type::kTime, kConnectionTimeMax, kKeepaliveTime.default_value, true},
    {kTcpUserTimeoutKey, CheckedOption::Type::kTime, kConnectionTimeMax, kLockTimeoutOption.default_value, true},
};

bool matches_any(const char* patterns, const std::string& key) {
  std::istringstream words(patterns);
  for (std::string pattern; words >> pattern;) {
    if (::fnmatch(pattern.c_str(), key.c_str(), 0) == 0) return true;
  }
  return false;
}

// A pattern must not swallow a misspelt key that has an effect.
bool resembles_own_key(std::string_view key) {
  const auto is_near = [&](const auto& own) { return edit_distance(key, own.key) <= kTypoDistanceMax; };
  return std::ranges::any_of(kVolumeOptions, is_near) || std::ranges::any_of(option_aliases(), is_near);
}

}  // namespace

std::span<const ForeignOptions> foreign_options() { return kForeign; }

const ForeignOptions* find_foreign_option(std::string_view key) {
  if (!valid_name(key) || known_option(key) || resembles_own_key(key)) return nullptr;
  if (const CheckedOption* checked = find_checked_option(key); checked && checked->has_effect) return nullptr;
  const auto* found = std::ranges::find_if(
      kForeign, [&](const ForeignOptions& each) { return matches_any(each.patterns, std::string(key)); });
  return found == std::end(kForeign) ? nullptr : found;
}

std::span<const CheckedOption> checked_options() { return kChecked; }

const CheckedOption* find_checked_option(std::string_view key) {
  const auto* found = std::ranges::find(kChecked, key, &CheckedOption::key);
  return found == std::end(kChecked) ? nullptr : found;
}

std::optional<uint32_t> parse_soft_limit(std::string_view text) {
  if (text.starts_with('+')) text.remove_prefix(1);
  if (text.ends_with('%')) text.remove_suffix(1);
  double percent = 0;
  const auto [end, error] = std::from_chars(text.begin(), text.end(), percent, std::chars_format::fixed);
  const bool is_in_range = percent >= 0 && percent <= 100;  // which NaN is not
  if (error != std::errc() || end != text.end() || !is_in_range) return std::nullopt;
  return std::max(static_cast<uint32_t>(percent), 1U);
}

}  // namespace voldfs::mgmt
