#pragma once

#include <array>
#include <cstdint>
#include <mutex>

#include "brick/base/clock.h"
#include "brick/base/id.h"

namespace voldfs::dht {

// Recognizes a process that walks through a tree by names that it knows (git status, make). Its directories are too
// small to be judged one by one: when a good part of one has been looked up, little of it is left. So a directory whose
// files were looked up speaks for the next ones. It is a guess, and forgets what it has no room for. Any thread; its
// lock is a leaf.
class Walks {
 public:
  static constexpr uint32_t kFilesMin = 8;  // of a directory that counts as walked through
  static constexpr uint32_t kGuesses = 2;   // further directories that each of those speaks for
  static constexpr uint32_t kGuessesMax = 16;
  static constexpr int64_t kPauseMs = 10'000;  // between two files of a directory: after it, another visit begins

  // A file of the directory has been looked up that the mount did not know.
  void note_file(const Id& dir, int64_t now_ms = boottime_ms());
  // Whether all that the brick has of the directory is worth fetching now. True once a visit at most. `files_min`:
  // of this very directory, which no guess makes up for.
  bool claim(const Id& dir, uint16_t ordinal, uint64_t files_min = 1);

 private:
  struct Visit {
    Id dir;
    int64_t last_ms = 0;
    uint32_t files = 0;
    uint64_t claimed = 0;  // a bit for each ordinal, modulo 64
  };
  Visit& slot_of(const Id& dir) { return visits_[IdHash{}(dir) % visits_.size()]; }  // REQUIRES: mutex_

  std::mutex mutex_;
  std::array<Visit, 1024> visits_;  // guarded by mutex_; the last directory of each slot
  uint32_t guesses_ = 0;            // guarded by mutex_
};

}  // namespace voldfs::dht
