#include "mgmt/host/examine_space.h"

#include <fmt/format.h>

#include <algorithm>

#include "brick/base/config/snapshot_list.h"
#include "brick/base/config/volume_options.h"
#include "mgmt/host/brick_room.h"
#include "mgmt/host/examine.h"

namespace voldfs::mgmt {

namespace {

// A brick refuses a request that would take it below brick.min-free, so a full brick still has a little more than that.
// The margins cover one write and its records for the snapshots, but only a small part of a tiny disk.
constexpr uint64_t kFullMarginBytes = uint64_t{4} << 20U, kFullMarginInodes = 64, kFullMarginDivisor = 32;
// A warning comes below these shares, or this many points above brick.min-free if that is more.
constexpr uint64_t kLowSpacePercent = 5, kLowInodesPercent = 10, kWarningLeadPercent = 4;

// The blocks or the inodes of a file system. A total of 0 means that there is no fixed number.
struct Supply {
  uint64_t free = 0, total = 0;

  uint64_t free_percent() const { return free * 100 / total; }
  bool is_below(uint64_t percent) const { return free * 100 < total * percent; }
  bool is_used_up(uint64_t min_free_percent, uint64_t margin) const {
    return total != 0 && free <= total / 100 * min_free_percent + std::min(margin, total / kFullMarginDivisor);
  }
};

// Sentences to append to a remedy, each with a leading space.
std::string further_remedies(const dht::VolumeMap& map, uint64_t min_free_percent) {
  std::string text;
  if (map.options.contains(kSnapshotsOption))
    text += " Neither rm nor a rebalance frees the space that snapshots use, so delete the oldest snapshots first.";
  if (const uint64_t usual = kMinFreeOption.in({}); min_free_percent > usual)
    text += fmt::format(" To use more of the disk: voldctl volume set {} {} {}", map.name, kMinFreeOption.key, usual);
  return text;
}

}  // namespace

Json examine_space(const dht::VolumeMap& map, const BrickInstance& brick, const struct statvfs& disk) {
  const uint64_t min_free = brick.is_witness ? 0 : kMinFreeOption.in(map.options);  // a witness holds no files
  const std::string limit = min_free == 0 ? "" : fmt::format(", and {} is {} %", kMinFreeOption.key, min_free);
  Json findings = Json::array();
  const auto say = [&](const char* severity, const std::string& what, const char* remedy) {
    findings.push_back(finding(severity, "bricks",
                               fmt::format("Brick {} of volume {}: {}", name_of(brick), map.name, what),
                               remedy + further_remedies(map, min_free)));
  };

  const Supply blocks{disk.f_bavail, disk.f_blocks};
  const char* const for_space = "Remove files, enlarge its file system, or add bricks and rebalance.";
  const bool refuses_writes = brick.is_replica || map.options.contains(kSnapshotsOption);
  if (blocks.is_used_up(min_free, kFullMarginBytes / std::max<uint64_t>(disk.f_frsize, 1)))
    say("error",
        fmt::format("it is full. {} % of its file system is free{}. It accepts no new files, and writes that need more "
                    "space fail with ENOSPC{}.",
                    blocks.free_percent(), limit, refuses_writes ? "" : " once the remaining space is used up"),
        for_space);
  else if (blocks.is_below(std::max(kLowSpacePercent, min_free + kWarningLeadPercent)))
    say("warning", fmt::format("only {} % of its file system is free{}.", blocks.free_percent(), limit), for_space);

  const Supply inodes{disk.f_favail, disk.f_files};
  const char* const for_inodes =
      "When a brick has no free inodes, creating a name that hashes to it fails with ENOSPC, even if other bricks have "
      "free inodes. Remove files, enlarge its file system, or lower its weight (voldctl volume set-weight) and "
      "rebalance.";
  const uint64_t low_inodes = std::max(kLowInodesPercent, min_free + kWarningLeadPercent);
  if (inodes.is_used_up(min_free, kFullMarginInodes))
    say("error",
        fmt::format("it is full. {} % of its inodes are free{}. It accepts no new files.", inodes.free_percent(),
                    limit),
        for_inodes);
  else if (inodes.is_below(low_inodes))
    say("warning", fmt::format("fewer than {} % of its inodes are free.", low_inodes), for_inodes);
  return findings;
}

Json examine_shared_blocks(const dht::VolumeMap& map, const BrickInstance& brick, const struct statvfs& disk,
                           int64_t until_ms) {
  // Clones outlive the option, so it counts even if it has been set to off.
  const bool may_have_clones = map.options.contains(kReflinkCopiesOption.key) || map.options.contains(kSnapshotsOption);
  if (!may_have_clones || !brick.is_replica || brick.is_witness) return Json::array();
  const uint64_t needed = unshared_bytes_of(brick.path, until_ms);
  const uint64_t total = uint64_t{disk.f_blocks} * disk.f_frsize;
  if (needed <= total) return Json::array();
  return Json::array({finding(
      "warning", "bricks",
      fmt::format("Brick {} of volume {}: its files share blocks. A heal would need at least {} MiB for them, but its "
                  "file system has only {} MiB.",
                  name_of(brick), map.name, needed >> 20U, total >> 20U),
      "A replacement disk of the same size cannot be healed. Remove copies of large files, delete snapshots, or keep a "
      "larger disk ready.")});
}

}  // namespace voldfs::mgmt
