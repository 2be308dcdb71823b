#pragma once

#include <cstdint>
#include <functional>
#include <string>

#include "brick/base/result.h"
#include "brick/base/unique_fd.h"
#include "fuse/daemon/mount_namespace.h"
#include "fuse/daemon/mount_table.h"

namespace voldfs::fuse {

struct MountPointOptions {
  std::string source;       // as /proc/mounts shows it
  unsigned long flags = 0;  // MS_*
  bool allow_other = true;
  std::string contexts;  // security contexts for the kernel: "context=...,rootcontext=..."
};

// A directory with the file system mounted on it. One thread.
class MountPoint {
 public:
  // Mounts a new /dev/fuse, which nobody serves yet. `directory` is a result of find_directory().
  static Explained<MountPoint> mount(const MountNamespace& space, const std::string& directory,
                                     const MountPointOptions& options);

  // The device; once.
  unique_fd take_device() { return std::move(device_); }
  const std::string& directory() const { return directory_; }
  const MountNamespace& space() const { return space_; }
  const MountId& id() const { return id_; }
  // The connection's file `abort` of fusectl, open for writing; -1: it cannot be had.
  int abort_file() const { return abort_.get(); }
  // Sets how much the kernel reads ahead; best effort. REQUIRES: the mount is served.
  void set_readahead(unsigned kib) const;
  // Waits until a stat of the mounted root is answered. REQUIRES: the mount is served by other threads.
  Explained<void> check() const;

  // These find the mount wherever it has been moved, and touch no other. They cannot reach one that is detached or
  // covered.
  void unmount_if_idle() const;
  void sync(int timeout_ms) const;
  // Ends the connection, also of a mount that cannot be reached, and detaches the mount. Its users get ENOTCONN.
  void disconnect() const;

 private:
  // Calls `work` in the mount's namespace with the mount's present path, if it can be reached.
  void at_mount(const std::function<void(const char* path)>& work) const;

  MountNamespace space_;
  std::string directory_;
  MountId id_;
  unique_fd device_, abort_;
};

// The absolute path, without links, of a directory in the namespace. A mount on it is not asked.
Explained<std::string> find_directory(const MountNamespace& space, const std::string& directory);

// Whether something of ours is mounted on the directory already.
bool is_mounted(const MountNamespace& space, const std::string& directory);

// Gives the mount on the directory these flags (MS_*).
Explained<void> change_flags(const MountNamespace& space, const std::string& directory, unsigned long flags);

}  // namespace voldfs::fuse
