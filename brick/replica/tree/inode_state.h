#pragma once

#include <sys/stat.h>

#include <compare>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <span>
#include <string>
#include <vector>

#include "brick/base/result.h"
#include "brick/base/unique_fd.h"
#include "brick/replica/tree/item.h"

// Functions that read, write and encode the "state" of an inode: everything that replicas keep equal, except for its
// data and its names. Updates, heals and comparisons all use them, so that they agree on what is replicated.
//
// Unless a function says otherwise, a descriptor must be opened as by Tree::open_inode(): regular files and directories
// without O_PATH, and other inodes with it. Changes are made with root's privileges and only on the local disk, so they
// are not sent to other replicas. A "protected" inode is one with the immutable or append-only flag. Any thread may
// call these functions.
namespace voldfs::replica {

struct Timestamp {
  int64_t seconds = 0, nanoseconds = 0;

  auto operator<=>(const Timestamp&) const = default;  // NOLINT(modernize-use-nullptr): a false finding
  bool is_valid() const { return nanoseconds >= 0 && nanoseconds < 1'000'000'000; }
};

// Returns the present time by CLOCK_REALTIME.
Timestamp time_of_day();

// The ctime that the primary reports for an inode.
struct InodeCtime {
  InodeKey key;
  Timestamp ctime;
};
static_assert(sizeof(InodeCtime) == 32);

// The part of an inode's state that stat(2) returns. It is normalized, so that it does not depend on the local file
// system, and it is sent over the network as it is.
struct InodeStat {
  uint32_t mode = 0;  // Includes the file type.
  uint32_t uid = 0, gid = 0;
  uint32_t links = 0;  // For a directory, this is 1, or 0 once it has been removed.
  uint64_t size = 0;   // This is 0 unless the inode is a regular file.
  uint64_t rdev = 0;
  Timestamp mtime{}, atime{};
};
static_assert(sizeof(InodeStat) == 64);

struct InodeState {
  InodeStat stat;
  uint32_t flags = 0;                         // The flags of chattr(1) that a client can set.
  std::string target;                         // The target of a symbolic link.
  std::map<std::string, std::string> xattrs;  // Omits those that are local to a replica, such as the key.
};

Result<InodeStat> read_stat(int fd);
// Returns the ctime on this disk, which may differ from the one that clients see (see CtimeTable).
Result<Timestamp> read_ctime(int fd);
Result<InodeState> read_state(int fd);
// Returns the replicated flags of chattr(1), or 0 if the file system has no flags.
Result<uint32_t> read_flags(int fd);

// Removes the extended attributes that belong to the server, such as the labels of security modules. A state contains
// them only because older releases compare them, and would remove them if they were missing.
InodeState without_host_xattrs(InodeState state);
// Returns the name of the first difference, such as "mode", or an empty string if there is none. It ignores the link
// count, the atime, and the extended attributes that belong to the server.
std::string first_difference(const InodeState& one, const InodeState& other);

// Sets the owner, the mode and the mtime where `wanted` differs from `present`. With `with_atime`, it also sets the
// atime.
Result<void> write_stat(int fd, const InodeStat& present, const InodeStat& wanted, bool with_atime);
// Sets the owner, mode, mtime, atime, flags and extended attributes, even if the inode is protected. It does not set
// the size. Call it after any change of data or entries, because such a change moves the mtime and clears capabilities.
Result<void> write_state(int fd, const InodeState& wanted);
// Sets the replicated flags of chattr(1), and leaves the other flags unchanged.
Result<void> write_flags(int fd, uint32_t flags);

// Creates an empty inode with the type, permissions and device number in `stat`, and returns a descriptor of it.
// `target` is used for a symbolic link. The inode belongs to root, and has no key and no set-id bits yet. A regular
// file is opened for reading and writing.
Result<unique_fd> make_inode(int dir, const char* name, const InodeStat& stat, const std::string& target);
// Opens a regular file or a directory for reading, and any other inode with O_PATH. It does not follow a symbolic link.
// An empty name reopens `dir`, which may then be any inode and may have O_PATH.
Result<unique_fd> open_entry(int dir, const char* name);

// Runs `change` with the inode's immutable and append-only flags cleared, and restores them. `fd` may have O_PATH.
Result<void> while_unprotected(int fd, const std::function<Result<void>()>& change);

void encode_state(const InodeState& state, std::vector<std::byte>& append_to);
// Decodes one state from the front of `bytes`, and advances `bytes` past it. Fails with EBADMSG if it is malformed.
Result<InodeState> take_state(std::span<const std::byte>& bytes);

}  // namespace voldfs::replica
