#include "brick/store/disk/state/identity.h"

#include <fcntl.h>
#include <linux/btrfs.h>
#include <linux/fs.h>
#include <sys/ioctl.h>
#include <sys/statfs.h>
#include <unistd.h>

#include <cstddef>
#include <cstring>
#include <ctime>
#include <nlohmann/json.hpp>

#include "brick/base/text/json_input.h"
#include "brick/store/disk/calls/small_file.h"

namespace voldfs::store {
namespace {

using nlohmann::json;

constexpr char kFileName[] = "brick.json";
constexpr uint32_t kFormat = 1;
constexpr uint64_t kIncompatMoves = 1, kIncompatReplica = 2, kIncompatQuotas = 4, kIncompatNestedQuotas = 8;
constexpr uint64_t kIncompatSnapshots = 16, kIncompatMirror = 32, kIncompatKeys = 64;
constexpr uint64_t kReadOnlyKnown = 0;
constexpr uint64_t kIncompatKnown = kIncompatMoves | kIncompatReplica | kIncompatQuotas | kIncompatNestedQuotas |
                                    kIncompatSnapshots | kIncompatMirror | kIncompatKeys;

// FS_IOC_GETFSUUID of linux/fs.h, since 6.9; Debian 12's headers do not have it.
struct FileSystemUuid {
  uint8_t size;
  uint8_t uuid[16];
};
constexpr unsigned long kGetFileSystemUuid = _IOR(0x15, 0, FileSystemUuid);

// Before that each file system has a way of its own: struct fsuuid of ext4, of which the request counts the first two
// fields, and xfs_fsop_geom_v1.
struct Ext4Uuid {
  uint32_t size = sizeof uuid, flags = 0;
  uint8_t uuid[16] = {};
};
constexpr unsigned long kExt4GetUuid = _IOC(_IOC_READ, 'f', 44, offsetof(Ext4Uuid, uuid));
struct XfsGeometry {
  uint32_t sizes[8];
  uint64_t extents[4];
  uint8_t uuid[16];
  uint32_t more[7];
};
constexpr unsigned long kXfsGetGeometry = _IOR('X', 100, XfsGeometry);

std::string uuid_text(const uint8_t (&uuid)[16]) { return "uuid:" + Id::from_bytes(uuid).hex(); }

// That of XFS before 6.9 is the number of its device, which a restart may change.
std::string fsid_text(int fd) {
  struct statfs stat;
  if (fstatfs(fd, &stat) != 0) return "";
  uint8_t bytes[sizeof(Id)] = {};
  std::memcpy(bytes, &stat.f_fsid, sizeof stat.f_fsid);
  return "fsid:" + Id::from_bytes(bytes).hex().substr(0, 2 * sizeof stat.f_fsid);
}

Explained<Identity> identity_of(const json& file, const std::string& path) {
  if (file.value("format", 0u) != kFormat || (file.value("incompat", uint64_t{0}) & ~kIncompatKnown) != 0) {
    return explain("The brick " + path +
                   " has a newer on-disk format than this release supports. Install a newer voldfs.");
  }
  if ((file.value("ro_compat", uint64_t{0}) & ~kReadOnlyKnown) != 0) {
    return explain("The brick " + path +
                   " uses features that this release can read but not write. Install a newer voldfs.");
  }
  Identity identity;
  auto volume = Id::parse(file.at("volume").get<std::string>());
  auto brick = Id::parse(file.at("brick").get<std::string>());
  if (!volume || !brick) throw BadField("an id is damaged");
  identity.volume = *volume, identity.brick = *brick;
  identity.ordinal = file.at("ordinal").get<uint16_t>();
  identity.file_system = file.value("file_system", "");
  identity.generation = file.value("generation", 0U);
  identity.has_moves = (file.value("incompat", uint64_t{0}) & kIncompatMoves) != 0;
  identity.has_quotas = (file.value("incompat", uint64_t{0}) & kIncompatQuotas) != 0;
  identity.has_nested_quotas = (file.value("incompat", uint64_t{0}) & kIncompatNestedQuotas) != 0;
  identity.has_snapshots = (file.value("incompat", uint64_t{0}) & kIncompatSnapshots) != 0;
  identity.may_be_mirror = (file.value("incompat", uint64_t{0}) & kIncompatMirror) != 0;
  identity.has_keys = (file.value("incompat", uint64_t{0}) & kIncompatKeys) != 0;
  if ((file.value("incompat", uint64_t{0}) & kIncompatReplica) == 0) return identity;
  identity.replica = Id::parse(file.at("replica").get<std::string>()).value_or(Id{});
  if (identity.replica.is_none()) throw BadField("an id is damaged");
  identity.is_witness = file.value("witness", false);
  return identity;
}

// A file that is written again keeps its date.
int64_t creation_time(int dot) {
  const json file = parse_json_or_null(read_small_file(dot, kFileName).value_or(""), kSmallJson);
  const bool is_known = file.contains("created") && file["created"].is_number_integer();
  return is_known ? file["created"].get<int64_t>() : static_cast<int64_t>(time(nullptr));
}

}  // namespace

Explained<std::optional<Identity>> read_identity(int dot, const std::string& path) {
  auto text = read_small_file(dot, kFileName);
  if (!text && text.error().code == ENOENT) return std::optional<Identity>();
  if (!text)
    return explain("The brick " + path + ": brick.json cannot be read: " + std::strerror(text.error().code) + ".");
  const auto file = parse_json(*text, kSmallJson, "The file " + path + "/.voldfs/brick.json");
  if (!file)
    return explain(file.error() +
                   " The file is damaged. Restore it, or remove it and start the brick once with --init.");
  try {
    auto identity = identity_of(*file, path);
    if (!identity) return explain(identity.error());
    return *identity;
  } catch (const std::exception& error) {
    return explain("The file " + path + "/.voldfs/brick.json is damaged (" + cause_of(error) +
                   "). Restore it, or remove it and start the brick once with --init.");
  }
}

Result<void> write_identity(int dot, const Identity& identity) {
  const bool is_replica = !identity.replica.is_none();
  json file = {{"format", kFormat},
               {"compat", 0},
               {"ro_compat", 0},
               {"incompat", (identity.has_moves ? kIncompatMoves : 0) | (is_replica ? kIncompatReplica : 0) |
                                (identity.has_quotas ? kIncompatQuotas : 0) |
                                (identity.has_nested_quotas ? kIncompatNestedQuotas : 0) |
                                (identity.has_snapshots ? kIncompatSnapshots : 0) |
                                (identity.may_be_mirror ? kIncompatMirror : 0) |
                                (identity.has_keys ? kIncompatKeys : 0)},
               {"volume", identity.volume.uuid()},
               {"brick", identity.brick.uuid()},
               {"ordinal", identity.ordinal},
               {"file_system", identity.file_system},
               {"created", creation_time(dot)}};
  if (identity.generation != 0) file["generation"] = identity.generation;
  if (is_replica) file.update({{"replica", identity.replica.uuid()}, {"witness", identity.is_witness}});
  return write_small_file(dot, kFileName, file.dump(2) + "\n", 0600);
}

std::string file_system_of(int fd) {
  FileSystemUuid any{};
  if (ioctl(fd, kGetFileSystemUuid, &any) == 0 && any.size == sizeof any.uuid) return uuid_text(any.uuid);
  Ext4Uuid ext4{};
  if (ioctl(fd, kExt4GetUuid, &ext4) == 0 && ext4.size == sizeof ext4.uuid) return uuid_text(ext4.uuid);
  XfsGeometry xfs{};
  if (ioctl(fd, kXfsGetGeometry, &xfs) == 0) return uuid_text(xfs.uuid);
  btrfs_ioctl_fs_info_args btrfs{};
  if (ioctl(fd, BTRFS_IOC_FS_INFO, &btrfs) == 0) return uuid_text(btrfs.fsid);
  return fsid_text(fd);
}

bool is_on(int fd, const std::string& file_system) {
  return file_system == file_system_of(fd) || file_system == fsid_text(fd);
}

}  // namespace voldfs::store
