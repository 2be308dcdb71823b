#pragma once

#include <sys/types.h>

#include <functional>
#include <string>

#include "brick/base/result.h"
#include "brick/base/unique_fd.h"

namespace voldfs::fuse {

// The mount namespace that holds a mount: this process's own, or the one of mount -N. The process stays in its own, so
// the other one needs no programs, no secret and no /dev/fuse.
//
// This object holds no reference to the namespace. The namespace can therefore end, and the mount ends with it.
// Any thread.
class MountNamespace {
 public:
  // `name` is a process id or the path of a namespace file. Empty: this process's own namespace.
  static Explained<MountNamespace> find(const std::string& name);

  bool is_own() const { return path_.empty(); }
  // Runs `work` in the namespace and waits for it. Does not run it if the namespace cannot be entered.
  Result<void> run(const std::function<void()>& work) const;
  // Moves the calling thread into the namespace for good. It makes only system calls, so it is safe after fork(2).
  Result<void> enter() const;

 private:
  unique_fd open_if_same(int directory, const char* path) const;
  unique_fd open() const;

  std::string path_;  // where it was found
  dev_t device_ = 0;
  ino_t inode_ = 0;
};

}  // namespace voldfs::fuse
