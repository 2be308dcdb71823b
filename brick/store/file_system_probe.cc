#include "brick/store/file_system_probe.h"

#include <fcntl.h>
#include <spdlog/spdlog.h>
#include <sys/statvfs.h>

#include <array>

#include "brick/store/disk/calls/small_file.h"
#include "brick/store/disk/handles/handle.h"
#include "brick/store/entry/readdir.h"

namespace voldfs::store {
namespace {

constexpr const char* kProbeFolder = ".voldfs-probe";

Result<void> try_opening_handles(int dir, int file) {
  const Handles handles(dir, std::array<uint8_t, 16>{});
  const auto text = handles.index_text(file);
  if (!text) return fail(text.error());
  const auto opened = handles.open_index_text(*text, O_RDONLY);
  return opened ? Result<void>() : fail(opened.error());
}

Result<void> try_positions(int dir, int /*file*/) {
  const auto shift = find_position_shift(dir);
  return shift ? Result<void>() : fail(shift.error());
}

constexpr std::array<FileSystemRequirement, 2> kStoreRequirements{{
    {try_opening_handles, "does not support file handles",
     "use ext4, xfs or btrfs, and run as root with CAP_DAC_READ_SEARCH", true},
    {try_positions, "uses directory offsets that do not fit into 53 bits", kUseAnotherFileSystem, false},
}};

}  // namespace

Explained<void> probe_for_new_brick(int dir, const std::string& path, uint32_t min_free_percent) {
  if (auto allowed = check_open_by_handle(path); !allowed) return allowed;
  if (const auto failure = try_file_system(dir, kProbeFolder, kStoreRequirements))
    return explain(trial_message(path, *failure));
  struct statvfs disk {};
  if (::fstatvfs(dir, &disk) != 0) return explain(trial_message(path, {Error::from_errno(), {}}));
  return is_above_min_free(disk, min_free_percent) ? Explained<void>()
                                                   : explain(trial_message(path, {Error(ENOSPC), {}}));
}

Explained<void> probe_for_existing_brick(int dir, const std::string& path) {
  if (auto allowed = check_open_by_handle(path); !allowed) return allowed;
  const auto failure = try_file_system(dir, kProbeFolder, kStoreRequirements);
  if (!failure || is_full(failure->error)) return {};
  const std::string message = trial_message(path, *failure);
  if (!failure->requirement || failure->requirement->stops_existing_brick) return explain(message);
  spdlog::warn("file_system_unfit reason=\"{}\"", message);
  return {};
}

}  // namespace voldfs::store
