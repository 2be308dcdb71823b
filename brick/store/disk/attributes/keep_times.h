#pragma once

#include <sys/stat.h>

#include <cstdint>

namespace voldfs::store {

// Hides an operation of voldfs itself from a directory's times: restores its mtime afterwards, and keeps its ctime
// (kept_ctime.h). The directory's entries() is held exclusively, so that no user's change is undone. Readers do not
// wait for that, and get_attr() shows them the kept time meanwhile: the other one would stay in their caches, for
// nothing is recalled. -1: does nothing.
class KeepTimes {
 public:
  explicit KeepTimes(int dir);
  ~KeepTimes();
  KeepTimes(const KeepTimes&) = delete;
  KeepTimes& operator=(const KeepTimes&) = delete;

  // For get_attr(), which reads ended() before it calls statx(2). Any thread.
  static uint64_t ended();
  // Puts the kept time in, if there is one. False: `seen` may be from in between, and has to be read again.
  static bool correct(struct statx& seen, uint64_t ended_before);

 private:
  bool is_of(const struct statx& seen) const;

  const int dir_;
  struct stat before_;
  bool known_ = false;
};

}  // namespace voldfs::store
