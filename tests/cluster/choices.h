#pragma once

#include <cstdint>
#include <optional>
#include <random>
#include <utility>
#include <vector>

namespace voldfs::test {

// The decisions of a trial: drawn from a seed, or each combination in turn.
class Choices {
 public:
  Choices() = default;
  explicit Choices(uint64_t seed) : random_(seed) {}

  size_t below(size_t count) {
    if (random_) return (*random_)() % count;
    if (next_ == path_.size()) path_.emplace_back(0, count);
    return path_[next_++].first % count;
  }
  // True once in so many draws.
  bool once_in(size_t draws) { return below(random_ ? draws : 2) == 1; }

  // Prepares the next trial. False: all combinations have been tried.
  bool advance() {
    path_.resize(std::exchange(next_, 0));
    while (!path_.empty() && ++path_.back().first == path_.back().second) path_.pop_back();
    return random_ || !path_.empty();
  }

 private:
  std::optional<std::mt19937_64> random_;
  std::vector<std::pair<size_t, size_t>> path_;  // each choice, and how many there are
  size_t next_ = 0;
};

}  // namespace voldfs::test
