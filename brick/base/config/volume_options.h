#pragma once

#include <spdlog/common.h>

#include <algorithm>
#include <charconv>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "brick/base/config/address_list.h"
#include "brick/base/config/snapshot_list.h"
#include "brick/base/id.h"

// The options of a volume. Management checks and stores them (mgmt/state/options.h); bricks and mounts read them from
// the map. To add one, declare it here, and list it in kVolumeOptions and in docs/options.md.
namespace voldfs {

using OptionValues = std::map<std::string, std::string>;

enum class OptionType { kBool, kInteger, kPercent, kSeconds, kChoice, kAddresses, kDirectory, kSchedule };

// The values that users may set.
struct OptionRange {
  OptionType type;
  int64_t low = 0, high = 0;      // both inside; of a directory, the bytes of its path
  std::string_view choices = {};  // separated by '|'

  static constexpr OptionRange one_of(std::string_view choices) { return {OptionType::kChoice, 0, 0, choices}; }
  // The position of `text` among the choices.
  std::optional<int> find(std::string_view text) const {
    int index = 0;
    for (size_t begin = 0, end = 0; end != std::string_view::npos; begin = end + 1, ++index) {
      end = choices.find('|', begin);
      if (choices.substr(begin, end - begin) == text) return index;
    }
    return std::nullopt;
  }
};

// The mgmt::kCommandsFormat that a voldmgmt needs to store an option. From kAccess on it stores any key.
enum class OptionFormat : uint32_t { kAny = 0, kGrowth = 3, kAccess = 4 };

struct OptionInfo {
  const char* key;
  OptionRange range;
  const char* default_value;
  const char* meaning;
  OptionFormat format = OptionFormat::kAccess;
};

// An option that is read as a T. An enum lists the option's choices in their order.
template <typename T>
struct VolumeOption : OptionInfo {
  // Nothing: the option is not set, or its text is no T, as "auto" and "-1" are no uint32_t.
  std::optional<T> stored(const OptionValues& options) const {
    // map::find() would allocate a key, and each write of a mount comes here.
    const auto set = std::ranges::find(options, std::string_view(key), &OptionValues::value_type::first);
    return set == options.end() ? std::nullopt : parse(set->second);
  }
  // The stored value, or else the default.
  T in(const OptionValues& options) const { return stored(options).value_or(parse(default_value).value_or(T())); }

  std::optional<T> parse(std::string_view text) const {
    if constexpr (std::is_same_v<T, bool>) {
      return text == "on" || text == "off" ? std::optional(text == "on") : std::nullopt;
    } else if constexpr (std::is_same_v<T, Explained<AddressList>>) {
      return AddressList::parse(text);
    } else if constexpr (std::is_same_v<T, std::string>) {
      return std::string(text);
    } else if constexpr (std::is_same_v<T, spdlog::level::level_enum>) {
      return spdlog::level::from_str(std::string(text));
    } else if constexpr (std::is_enum_v<T>) {
      const auto index = range.find(text);
      return index ? std::optional(static_cast<T>(*index)) : std::nullopt;
    } else {
      T number = 0;
      const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number);
      if (error != std::errc() || end != text.data() + text.size()) return std::nullopt;
      // A map that is written by hand may have a longer time than `volume set` takes.
      const bool is_bounded = range.type == OptionType::kInteger || range.type == OptionType::kPercent;
      return is_bounded && (number < range.low || number > range.high) ? std::nullopt : std::optional(number);
    }
  }
};

inline constexpr OptionRange kLogLevelRange = OptionRange::one_of("error|warn|info|debug");
inline constexpr OptionRange kOwnerRange{OptionType::kInteger, -1, UINT32_MAX - 1};

inline constexpr VolumeOption<Explained<AddressList>> kAllowOption{
    {"auth.allow", OptionRange{OptionType::kAddresses}, "*",
     "The clients that may mount the volume. The servers that host its bricks do not have to be listed."}};
inline constexpr VolumeOption<Explained<AddressList>> kRejectOption{
    {"auth.reject", OptionRange{OptionType::kAddresses}, "",
     "The clients that may not mount the volume, even if auth.allow lists them."}};
inline constexpr VolumeOption<spdlog::level::level_enum> kBrickLogLevelOption{
    {"brick.log-level", kLogLevelRange, "info", "The log level of the volume's bricks.", OptionFormat::kAny}};
inline constexpr VolumeOption<uint32_t> kMinFreeOption{
    {"brick.min-free", OptionRange{OptionType::kPercent, 0, 50}, "1",
     "The minimum percentage of free space and free inodes. If a brick has less, new files go to another "
     "brick.",
     OptionFormat::kAny}};
inline constexpr VolumeOption<bool> kReflinkCopiesOption{
    {"brick.reflink-copies", OptionRange{OptionType::kBool}, "off",
     "Whether a copy within a replica set on xfs or btrfs shares its blocks with the original. A heal writes both "
     "files in full, so a replaced disk may then be too small for the volume."}};
// Read it by wants_write_protection().
inline constexpr VolumeOption<bool> kWriteProtectOption{
    {"brick.write-protect", OptionRange{OptionType::kBool}, "off",
     "Whether the directory of a running brick is read-only for other programs. The default is on for volumes "
     "that are created or imported with release 0.5.0 or later."}};
inline constexpr VolumeOption<uint32_t> kBrickDownTimeoutOption{
    {"client.brick-down-timeout", OptionRange{OptionType::kSeconds, 0, 86400}, "0",
     "How long an operation waits for an offline brick before it fails with EIO, if client.on-brick-down is "
     "wait. 0 means no limit. The mount option brick-timeout= overrides this.",
     OptionFormat::kAny}};
inline constexpr VolumeOption<spdlog::level::level_enum> kClientLogLevelOption{
    {"client.log-level", kLogLevelRange, "info", "The log level of mounts. The mount option log-level= overrides this.",
     OptionFormat::kAny}};
enum class BrickDownChoice { kWait, kError };
inline constexpr VolumeOption<BrickDownChoice> kOnBrickDownOption{
    {"client.on-brick-down", OptionRange::one_of("wait|error"), "wait",
     "Whether an operation waits for an offline brick or fails immediately with EIO. Files on other bricks "
     "are not affected. The mount option on-brick-down= overrides this.",
     OptionFormat::kAny}};
inline constexpr VolumeOption<uint32_t> kMinInSyncOption{
    {"cluster.min-in-sync", OptionRange::one_of("auto|1|2|3"), "auto",
     "How many replicas must be in sync for a replica set to be available, up to the number of replicas that "
     "store files. auto means 2 with three copies, and 1 otherwise."}};
enum class ThrottleChoice { kLazy, kNormal, kAggressive };
inline constexpr VolumeOption<ThrottleChoice> kThrottleOption{
    {"cluster.rebal-throttle", OptionRange::one_of("lazy|normal|aggressive"), "normal",
     "How much of its time a busy brick spends on a rebalance or a brick removal: 10 percent (lazy), 50 "
     "(normal) or 100 (aggressive).",
     OptionFormat::kGrowth}};
// The path is short because a claim's id holds it, and CSI allows an id 128 bytes.
inline constexpr VolumeOption<std::string> kClaimsDirectoryOption{
    {"csi.claims-directory", OptionRange{OptionType::kDirectory, 0, 48}, "",
     "The directory in which the Kubernetes driver creates a subdirectory for each claim. Anyone who has the "
     "volume's secret or a full key may set the quotas of these subdirectories."}};
inline constexpr VolumeOption<bool> kMirrorOption{
    {"features.mirror", OptionRange{OptionType::kBool}, "off",
     "Whether the volume may be a mirror. `mirror create` sets it. From then on, releases before 0.5.0 cannot serve "
     "the volume's bricks."}};
inline constexpr VolumeOption<bool> kReadOnlyOption{{"features.read-only", OptionRange{OptionType::kBool}, "off",
                                                     "Whether the bricks refuse every change with EROFS."}};
inline constexpr VolumeOption<bool> kHasSnapshotsOption{
    {kSnapshotsOption, OptionRange{OptionType::kBool}, "off",
     "Whether snapshots are enabled for the volume. The first snapshot or schedule enables them permanently."}};
inline constexpr VolumeOption<bool> kUssOption{{"features.uss", OptionRange{OptionType::kBool}, "on",
                                                "Whether mounts show the snapshots of each directory in .snaps."}};
inline constexpr VolumeOption<bool> kWriteBehindOption{
    {"performance.write-behind", OptionRange{OptionType::kBool}, "on",
     "Whether a mount may buffer writes to a file that no other mount is using."}};
// Read it by lock_timeout_s(), which knows GlusterFS's names too.
inline constexpr VolumeOption<uint32_t> kLockTimeoutOption{
    {"server.lock-timeout", OptionRange{OptionType::kSeconds, 5, 600}, "20",
     "How long a mount keeps its file locks after it has crashed, frozen or lost its connection."}};
// Read it by SnapshotSchedule::of().
inline constexpr OptionInfo kScheduleOption{
    kSnapshotKeepOption, OptionRange{OptionType::kSchedule}, "off",
    "How often snapshots are taken automatically, and how many of them are kept."};
inline constexpr VolumeOption<uint32_t> kOwnerGidOption{
    {"storage.owner-gid", kOwnerRange, "-1", "The group of the volume's root directory. -1 leaves it unchanged."}};
inline constexpr VolumeOption<uint32_t> kOwnerUidOption{
    {"storage.owner-uid", kOwnerRange, "-1", "The owner of the volume's root directory. -1 leaves it unchanged."}};
enum class EncryptionChoice { kOn, kOff, kRequired };
inline constexpr VolumeOption<EncryptionChoice> kEncryptionOption{
    {"transport.encryption", OptionRange::one_of("on|off|required"), "on",
     "Whether TCP connections to bricks use TLS. With on, old programs that do not support TLS connect "
     "unencrypted. With required, they are refused."}};
inline constexpr VolumeOption<uint32_t> kDirCopiesOption{
    {"volume.dir-copies", OptionRange{OptionType::kInteger, 1, 2}, "2",
     "How many bricks store the metadata of each new directory. With 1, all paths through a directory are "
     "unavailable while its brick is offline.",
     OptionFormat::kAny}};

// Sorted by key.
inline constexpr OptionInfo kVolumeOptions[] = {
    kAllowOption,        kRejectOption,           kBrickLogLevelOption,  kMinFreeOption,     kReflinkCopiesOption,
    kWriteProtectOption, kBrickDownTimeoutOption, kClientLogLevelOption, kOnBrickDownOption, kMinInSyncOption,
    kThrottleOption,     kClaimsDirectoryOption,  kMirrorOption,         kReadOnlyOption,    kHasSnapshotsOption,
    kUssOption,          kWriteBehindOption,      kLockTimeoutOption,    kScheduleOption,    kOwnerGidOption,
    kOwnerUidOption,     kEncryptionOption,       kDirCopiesOption};

// Returns the id for a volume whose bricks are protected by default. It is a UUID of version 8, where other volumes
// have version 4. The id carries the default because every release stores it unchanged. An option in the command that
// creates the volume would need a new format of the cluster's log, and so lock older nodes out.
inline Id new_protected_volume_id() { return Id::random_marked(); }
inline bool wants_write_protection(const Id& volume, const OptionValues& options) {
  return kWriteProtectOption.stored(options).value_or(volume.is_marked());
}

}  // namespace voldfs
