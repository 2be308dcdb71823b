#include "fuse/ops/mount_status.h"

#include <linux/limits.h>
#include <sys/xattr.h>

#include <nlohmann/json.hpp>

#include "brick/base/text/json_input.h"
#include "dht/volume.h"
#include "fuse/ops/mount.h"

namespace voldfs::fuse {
namespace {

// enum fuse_opcode of the kernel's include/uapi/linux/fuse.h.
constexpr const char* kNames[] = {
    nullptr,        "lookup",        "forget",      "getattr",  "setattr",  "readlink",
    "symlink",      nullptr,         "mknod",       "mkdir",    "unlink",   "rmdir",
    "rename",       "link",          "open",        "read",     "write",    "statfs",
    "release",      nullptr,         "fsync",       "setxattr", "getxattr", "listxattr",
    "removexattr",  "flush",         "init",        "opendir",  "readdir",  "releasedir",
    "fsyncdir",     "getlk",         "setlk",       "setlkw",   "access",   "create",
    "interrupt",    "bmap",          "destroy",     "ioctl",    "poll",     "notify_reply",
    "batch_forget", "fallocate",     "readdirplus", "rename2",  "lseek",    "copy_file_range",
    "setupmapping", "removemapping", "syncfs",      "tmpfile",  "statx",
};

}  // namespace

const char* request_name(uint32_t operation) {
  return operation < std::size(kNames) && kNames[operation] ? kNames[operation] : "unknown";
}

std::string status_document(const Mount& mount) {
  nlohmann::json out;
  out["options"] = mount.options;
  out["requests"] = nlohmann::json::object();
  for (uint32_t i = 0; i < std::size(kNames); ++i)
    if (const uint64_t count = mount.requests.get(i); kNames[i] && count != 0) out["requests"][kNames[i]] = count;
  out["nodes"] = mount.volume->nodes().counted() + mount.snapshots->nodes.size();
  out["handles"] = mount.handles.size();
  out["over_io_uring"] = mount.over_io_uring;
  out["trouble_unreported"] = mount.has_unreported_trouble.load();
  out["idle_wait"] = mount.waits_idle;
  out["passthrough"] = {{"on", mount.backings != nullptr && mount.backings->is_on()}};
  if (mount.backings) {
    const BackingFiles::Counters counters = mount.backings->counters();
    out["passthrough"].update(
        {{"opens", counters.opens}, {"refused", counters.refused}, {"files", counters.backing_ids}});
  }
  const auto map = mount.volume->map();
  for (const Quota& quota : map->quotas.limits)
    if (quota.directory == mount.root->id())
      out["quota"] = {{"bytes", quota.bytes.hard}, {"objects", quota.objects.hard}};
  out["bricks"] = nlohmann::json::array();
  for (const dht::BrickUse& brick : mount.volume->brick_use()) {
    out["bricks"].push_back({{"ordinal", brick.ordinal}, {"up", brick.up}, {"round_trips", brick.round_trips}});
    if (!brick.primary.empty()) out["bricks"].back()["primary"] = brick.primary;
  }
  return out.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace);
}

std::optional<std::string> options_of(const std::string& directory) {
  std::string text(XATTR_SIZE_MAX, 0);
  const ssize_t size = ::getxattr(directory.c_str(), kStatusXattr, text.data(), text.size());
  if (size < 0) return std::nullopt;
  const auto status = parse_json_or_null({text.data(), static_cast<size_t>(size)}, kSmallJson);
  if (!status.is_object() || !status.contains("options") || !status["options"].is_string()) return std::nullopt;
  return status["options"].get<std::string>();
}

}  // namespace voldfs::fuse
