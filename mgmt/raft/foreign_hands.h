#pragma once

#include <string>

#include "brick/base/unique_fd.h"

namespace voldfs::mgmt {

// Whether another process has changed the files of a directory: written to one, cut it off, moved or removed it, or the
// directory itself. The kernel tells whose doing a change was (fanotify(7)). One thread.
class ForeignHands {
 public:
  ForeignHands() = default;
  // Watches from now on. If the kernel or the file system cannot tell, seen() is always false.
  explicit ForeignHands(const std::string& directory);
  // Whether another process has changed something since then.
  bool seen();

 private:
  unique_fd events_;
  bool seen_ = false;
};

}  // namespace voldfs::mgmt
