#include "fuse/options/glusterfs_options.h"

#include <algorithm>
#include <string>

namespace voldfs::fuse {
namespace {

// With or without a value.
constexpr std::string_view kGlusterfsNames[] = {
    // What voldfs always does.
    "acl", "capability", "localtime-logging", "resolve-gids", "selinux", "user_xattr",
    // Caches, which leases keep coherent here.
    "attr-times-granularity", "auto-invalidation", "fopen-keep-cache", "gid-timeout", "inode-table-size",
    "invalidate-limit", "kernel-writeback-cache", "use-readdirp",
    // Threads, queues and the FUSE protocol.
    "background-qlen", "congestion-threshold", "fuse-dev-eperm-ratelimit-ns", "fuse-flush-handle-interrupt",
    "fuse-handle-copy_file_range", "fuse-setlk-handle-interrupt", "global-threading", "io-engine",
    "reader-thread-count",
    // Volume files, translators and replicas.
    "fetch-attempts", "halo-max-latency", "halo-max-replicas", "halo-min-replicas", "thin-client", "volfile-check",
    // State dumps.
    "event-history", "mem-accounting", "process-name",
    // mount.glusterfs takes these for lazytime and nolazytime.
    "lazyatime", "nolazyatime",
    // glusterfs_objection() looks at these.
    "aux-gfid-mount", "dump-fuse", "no-root-squash", "root-squash", "worm", "xlator-option"};

constexpr std::string_view kNoWorm = "files would not be protected from changes; use ro for a read-only mount";
constexpr std::string_view kNoSquash = "root would keep all its privileges on the volume";

// The value is TRANSLATOR.KEY=VALUE. Nearly all keys tune a translator, but two kinds promise protection.
std::string_view xlator_objection(std::string_view setting) {
  const size_t equals = setting.find('=');
  if (equals == std::string_view::npos || parse_boolean(setting.substr(equals + 1)) != true) return {};
  const std::string_view key = setting.substr(0, equals);
  return key.ends_with(".read-only") || key.ends_with(".worm") || key.ends_with(".worm-file-level") ? kNoWorm : "";
}

}  // namespace

std::vector<std::string_view> glusterfs_option_names() {
  return {std::begin(kGlusterfsNames), std::end(kGlusterfsNames)};
}

std::optional<std::string_view> glusterfs_objection(const OptionItem& item) {
  const std::string& name = item.name;
  if (std::ranges::find(kGlusterfsNames, name) == std::end(kGlusterfsNames) && !name.starts_with("halo-"))
    return std::nullopt;
  const bool is_on = !item.value || parse_boolean(*item.value).value_or(true);
  if (name == "worm" && is_on) return kNoWorm;
  if ((name == "root-squash" && is_on) || (name == "no-root-squash" && !is_on)) return kNoSquash;
  if (name == "aux-gfid-mount" && is_on) return "the mount would have no .gfid directory";
  if (name == "dump-fuse") return "no dump would be written; use log-level=debug or the mount's metrics instead";
  if (name == "xlator-option") return xlator_objection(item.value.value_or(""));
  return "";
}

}  // namespace voldfs::fuse
