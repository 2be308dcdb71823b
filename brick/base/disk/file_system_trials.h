#pragma once

#include <sys/statvfs.h>

#include <cstdint>
#include <optional>
#include <span>
#include <string>

#include "brick/base/result.h"

// Tries out what a brick needs from its file system. The trials here need CAP_SYS_ADMIN and CAP_DAC_OVERRIDE, which
// voldmgmt has. The brick adds those that need more. Any thread.
namespace voldfs {

inline constexpr uint32_t kDefaultMinFreePercent = 1;
inline constexpr const char* kUseAnotherFileSystem = "use ext4, xfs or btrfs";

struct FileSystemRequirement {
  // Gets the scratch directory, and the file "file" in it. It may use what earlier trials have made.
  Result<void> (*trial)(int dir, int file);
  const char* lack;  // continues "The file system of the brick PATH"
  const char* remedy;
  bool stops_existing_brick;
};

struct TrialFailure {
  Error error;
  std::optional<FileSystemRequirement> requirement;  // none: the scratch directory could not be set up or removed
};

// Runs the trials and `more`, first those that stop an existing brick, and returns the first failure. Works in the
// directory `scratch` inside `dir`, removes it afterwards, and keeps the modification time of `dir`.
std::optional<TrialFailure> try_file_system(int dir, const std::string& scratch,
                                            std::span<const FileSystemRequirement> more = {});

// The sentence for the administrator. `path` names the brick.
std::string trial_message(const std::string& path, const TrialFailure& failure);

// Fails if the process may not call open_by_handle_at(2) on any file system, which is so in LXC. A process without
// CAP_DAC_READ_SEARCH may fail too, depending on the kernel. `path` names the brick.
Explained<void> check_open_by_handle(const std::string& path);

// Whether more than `percent` of the blocks, and of the inodes, are free for users.
bool is_above_min_free(const struct statvfs& disk, uint32_t percent);

}  // namespace voldfs
