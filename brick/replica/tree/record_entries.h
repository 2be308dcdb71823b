#pragma once

#include <functional>
#include <string_view>

#include "brick/replica/tree/recorded_change.h"

// The part of RecordingDisk that changes directory entries on the primary. Each function makes one system call inside a
// RecordedChange, and passes an update that describes the outcome to the secondaries.
//
// The arguments and errors are those of the corresponding system calls. An entry that is not replicated (see
// Tree::is_local()) is refused with EPERM. Any thread may call these functions, but not from inside another change.
namespace voldfs::replica {

// Makes the system call that creates an entry, and must fail if the entry exists. Returns the new descriptor if the
// system call provides one, and otherwise an empty unique_fd.
using MakeEntry = std::function<Result<unique_fd>(int dir, const char* name)>;

// Creates an inode by calling `make`, assigns its key (its id on all replicas), and returns a descriptor of it. For a
// symbolic link, `target` must be the link's target. If the key cannot be stored, the entry is removed again and the
// call fails.
Result<unique_fd> record_create(Recorder& recorder, int dir, const char* path, const MakeEntry& make,
                                std::string_view target = {});
// Links the inode `fd` as `path`. A file that was created with O_TMPFILE must still be empty, because the secondaries
// first learn of it from this update. Otherwise the call fails with ENOENT.
Result<void> record_link(Recorder& recorder, int fd, int dir, const char* path);
Result<void> record_unlink(Recorder& recorder, int dir, const char* path, int flags);
// Flags other than RENAME_NOREPLACE and RENAME_EXCHANGE fail with EINVAL.
Result<void> record_rename(Recorder& recorder, int from_dir, const char* from_path, int to_dir, const char* to_path,
                           unsigned flags);

}  // namespace voldfs::replica
