#pragma once

#include <functional>
#include <string_view>

#include "brick/replica/tree/recorded_change.h"

// Makes and records the changes of directory entries for a RecordingDisk. Arguments and errors are those of the system
// calls. An entry that is local to the replica is refused with EPERM.
namespace voldfs::replica {

// Makes an entry that must not exist. Returns its descriptor if the system call gives one.
using MakeEntry = std::function<Result<unique_fd>(int dir, const char* name)>;

// `target`: of a symbolic link. The entry is removed again if its key cannot be stored.
Result<unique_fd> record_create(Recorder& recorder, int dir, const char* path, const MakeEntry& make,
                                std::string_view target = {});
Result<void> record_link(Recorder& recorder, int fd, int dir, const char* path);
Result<void> record_unlink(Recorder& recorder, int dir, const char* path, int flags);
Result<void> record_rename(Recorder& recorder, int from_dir, const char* from_path, int to_dir, const char* to_path,
                           unsigned flags);

}  // namespace voldfs::replica
