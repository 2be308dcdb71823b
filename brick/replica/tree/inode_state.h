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

// Reads and sets what replicas keep equal of an inode, apart from its data and names. A descriptor is as
// Tree::open_inode() gives it: it has O_PATH only if it is of neither a file nor a directory. Changes are made as root,
// and are not recorded. Any thread.
namespace voldfs::replica {

struct Timestamp {
  int64_t seconds = 0, nanoseconds = 0;

  auto operator<=>(const Timestamp&) const = default;  // NOLINT(modernize-use-nullptr): a false finding
  bool is_valid() const { return nanoseconds >= 0 && nanoseconds < 1'000'000'000; }
};

Timestamp time_of_day();

// The ctime that the primary reports for an inode.
struct InodeCtime {
  InodeKey key;
  Timestamp ctime;
};
static_assert(sizeof(InodeCtime) == 32);

// The part that stat(2) returns.
struct InodeStat {
  uint32_t mode = 0;  // with the type
  uint32_t uid = 0, gid = 0;
  uint32_t links = 0;  // of a directory: 1, or 0 once it is removed
  uint64_t size = 0;   // 0 unless it is a regular file
  uint64_t rdev = 0;
  Timestamp mtime{}, atime{};
};
static_assert(sizeof(InodeStat) == 64);

struct InodeState {
  InodeStat stat;
  uint32_t flags = 0;                         // those of chattr(1) that a client can set
  std::string target;                         // of a symbolic link
  std::map<std::string, std::string> xattrs;  // without the key
};

Result<InodeStat> read_stat(int fd);
Result<Timestamp> read_ctime(int fd);  // the inode's own; see CtimeTable
Result<InodeState> read_state(int fd);
Result<uint32_t> read_flags(int fd);

// The host's own attributes are read and encoded only because older releases compare them, and would remove them.
InodeState without_host_xattrs(InodeState state);
// Names the first difference, such as "mode", or is empty. Ignores those, the link count and the atime.
std::string first_difference(const InodeState& one, const InodeState& other);

// Sets the owner, the mode and the mtime where `wanted` differs from `present`.
Result<void> write_stat(int fd, const InodeStat& present, const InodeStat& wanted, bool with_atime);
// Sets the owner, mode, both times, flags and extended attributes, also of a protected inode. It does not set the size.
// Call it after changes of data or entries, which move the mtime and clear capabilities.
Result<void> write_state(int fd, const InodeState& wanted);
Result<void> write_flags(int fd, uint32_t flags);

// Makes an empty inode of the type, permissions and device number in `stat`. It belongs to root and has no key. A file
// is returned open for reading and writing.
Result<unique_fd> make_inode(int dir, const char* name, const InodeStat& stat, const std::string& target);
// Opens an entry for reading, or with O_PATH. An empty name reopens `dir`, which may be any inode and have O_PATH.
Result<unique_fd> open_entry(int dir, const char* name);

// Runs `change` with the inode's immutable and append-only flags cleared, and restores them. `fd` may have O_PATH.
Result<void> while_unprotected(int fd, const std::function<Result<void>()>& change);

void encode_state(const InodeState& state, std::vector<std::byte>& append_to);
// Takes one state from the front of `bytes`. EBADMSG.
Result<InodeState> take_state(std::span<const std::byte>& bytes);

}  // namespace voldfs::replica
