#include "tools/csi/node/health.h"

#include <fmt/format.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/xattr.h>

#include <array>
#include <nlohmann/json.hpp>
#include <system_error>

#include "brick/base/text/json_input.h"
#include "fuse/ops/mount_status.h"
#include "tools/csi/node/child.h"

namespace voldfs::csi {
namespace {

struct StatusText {
  std::array<char, kStatusSizeMax> bytes;
  ssize_t size;
};

Usage usage_of(uint64_t total, uint64_t free, uint64_t available, uint64_t unit) {
  const auto amount = [&](uint64_t count) { return static_cast<int64_t>(std::min(count, INT64_MAX / unit) * unit); };
  return {amount(total), amount(total - std::min(total, free)), amount(available)};
}

std::string trouble_with_daemon(Error error) {
  if (is_dead(error)) return "The mount's daemon has exited. Containers get a new mount when they restart.";
  return "The mount's daemon does not respond: " + std::generic_category().message(error.code) + ".";
}

}  // namespace

Result<DaemonStatus> ask_daemon(const std::string& directory, const Deadline& deadline) {
  const auto text = ask_in_child<StatusText>(deadline.at_most_ms(kProbeMs), [&](StatusText& into) {
    into.size = ::getxattr(directory.c_str(), fuse::kStatusXattr, into.bytes.data(), into.bytes.size());
    return into.size < 0 ? errno : 0;
  });
  if (!text) return fail(text.error());
  const auto json = parse_json_or_null({text->bytes.data(), static_cast<size_t>(text->size)}, kSmallJson);
  if (!json.is_object()) return fail(EPROTO);
  DaemonStatus status;
  for (const nlohmann::json& brick : json.value("bricks", nlohmann::json::array()))
    if (!brick.value("up", true)) status.bricks_down.push_back(brick.value("ordinal", 0));
  status.has_object_limit = json.value("quota", nlohmann::json::object()).value("objects", uint64_t{0}) != 0;
  return status;
}

bool is_stale(const std::string& path, const Deadline& deadline) {
  const auto seen = run_in_child(deadline.at_most_ms(kStaleProbeMs), [&] {
    struct stat root {};
    return ::stat(path.c_str(), &root) < 0 ? errno : 0;
  });
  return !seen && seen.error().code == ESTALE;
}

Health examine_mount(const std::string& directory, const Deadline& deadline) {
  Health health;
  const auto status = ask_daemon(directory, deadline);
  if (!status) return health.trouble = trouble_with_daemon(status.error()), health;
  if (!status->bricks_down.empty())
    health.trouble = fmt::format("The mount cannot reach brick {}. See `voldctl volume status` on a server.",
                                 fmt::join(status->bricks_down, ", "));
  const auto space = ask_in_child<struct statfs>(deadline.at_most_ms(kProbeMs), [&](struct statfs& into) {
    struct stat root {};  // which somebody may have removed
    const bool asks_root = status->bricks_down.empty();
    return ::statfs(directory.c_str(), &into) < 0 || (asks_root && ::stat(directory.c_str(), &root) < 0) ? errno : 0;
  });
  if (!space && space.error().code == ESTALE)
    health.trouble = "The claim's directory was removed. After it has been restored, restart the containers to use it.";
  if (!space && health.trouble.empty())
    health.trouble =
        "The claim's directory cannot be accessed: " + std::generic_category().message(space.error().code) + ".";
  if (!space) return health;
  health.bytes = usage_of(space->f_blocks, space->f_bfree, space->f_bavail, std::max<uint64_t>(space->f_frsize, 1));
  if (status->has_object_limit) health.inodes = usage_of(space->f_files, space->f_ffree, space->f_ffree, 1);
  return health;
}

}  // namespace voldfs::csi
