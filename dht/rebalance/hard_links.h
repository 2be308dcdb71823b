#pragma once

#include <map>
#include <optional>

#include "dht/rebalance/move.h"

namespace voldfs::dht {

// Collects the names of files that have several, during one walk of a brick. If there are too many, it keeps to the
// files with the lowest ids, and a further walk takes the next ones.
class HardLinks {
 public:
  static constexpr size_t kNamesMax = 50'000;

  // Takes only files whose id is at least `floor`.
  explicit HardLinks(const Id& floor = {}, size_t names_max = kNamesMax) : floor_(floor), names_max_(names_max) {}

  // `file` has one name. Returns the file with all its names when this was the last.
  std::optional<MovingFile> add(MovingFile file, uint32_t links);

  const std::map<Id, MovingFile>& incomplete() const { return files_; }
  // The floor for the next walk. Empty: no file was left out.
  const std::optional<Id>& ceiling() const { return ceiling_; }

 private:
  const Id floor_;
  const size_t names_max_;
  std::optional<Id> ceiling_;
  std::map<Id, MovingFile> files_;
  size_t names_ = 0;
};

}  // namespace voldfs::dht
