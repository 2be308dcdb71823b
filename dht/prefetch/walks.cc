#include "dht/prefetch/walks.h"

#include <algorithm>

namespace voldfs::dht {

void Walks::note_file(const Id& dir, int64_t now_ms) {
  std::lock_guard lock(mutex_);
  Visit& visit = slot_of(dir);
  if (visit.dir != dir || now_ms - visit.last_ms > kPauseMs) visit = {dir};
  visit.last_ms = now_ms;
  if (++visit.files == kFilesMin) guesses_ = std::min(guesses_ + kGuesses, kGuessesMax);
}

bool Walks::claim(const Id& dir, uint16_t ordinal, uint64_t files_min) {
  const uint64_t brick = uint64_t{1} << ordinal % 64;
  std::lock_guard lock(mutex_);
  Visit& visit = slot_of(dir);
  // Not before a file: most directories are only passed on the way to another.
  if (visit.dir != dir || visit.files < files_min || (visit.claimed & brick)) return false;
  if (visit.claimed == 0 && visit.files < kFilesMin) {
    if (guesses_ == 0) return false;
    --guesses_;
  }
  visit.claimed |= brick;
  return true;
}

}  // namespace voldfs::dht
