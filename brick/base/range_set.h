#pragma once

#include <algorithm>
#include <cstddef>
#include <iterator>
#include <map>
#include <optional>
#include <utility>

namespace voldfs {

// A set of half-open ranges. Those that touch are merged. Iteration gives (begin, end) in ascending order.
template <class T>
class RangeSet {
 public:
  void add(T first, T limit) {
    if (!(first < limit)) return;
    auto next = ranges_.upper_bound(first);
    if (next != ranges_.begin() && std::prev(next)->second >= first) --next;
    for (; next != ranges_.end() && next->first <= limit; next = ranges_.erase(next)) {
      first = std::min(first, next->first);
      limit = std::max(limit, next->second);
    }
    ranges_.emplace_hint(next, first, limit);
  }

  // Adds the range together with the gap to a neighbour, so that the number of ranges does not grow.
  void add_joined(T first, T limit) {
    const auto next = ranges_.upper_bound(first);
    if (next != ranges_.begin()) first = std::prev(next)->first;
    else if (next != ranges_.end()) limit = std::max(limit, next->first);
    add(first, limit);
  }

  void remove(T first, T limit) {
    if (!(first < limit)) return;
    auto next = ranges_.upper_bound(first);
    if (next != ranges_.begin() && std::prev(next)->second > first) --next;
    while (next != ranges_.end() && next->first < limit) {
      const auto [from, to] = *next;
      next = ranges_.erase(next);
      if (from < first) ranges_.emplace(from, first);
      if (limit < to) ranges_.emplace(limit, to);
    }
  }

  bool contains(const T& value) const {
    const auto next = ranges_.upper_bound(value);
    return next != ranges_.begin() && value < std::prev(next)->second;
  }

  // The first part of the range that is in the set.
  std::optional<std::pair<T, T>> first_within(const T& first, const T& limit) const {
    auto next = ranges_.upper_bound(first);
    if (next != ranges_.begin() && std::prev(next)->second > first) --next;
    if (next == ranges_.end() || !(std::max(first, next->first) < limit)) return std::nullopt;
    return std::pair(std::max(first, next->first), std::min(limit, next->second));
  }

  // The parts of the range that are not in the set.
  RangeSet gaps(const T& first, const T& limit) const {
    RangeSet rest;
    rest.add(first, limit);
    auto next = ranges_.upper_bound(first);
    if (next != ranges_.begin()) --next;
    for (; next != ranges_.end() && next->first < limit; ++next) rest.remove(next->first, next->second);
    return rest;
  }

  bool empty() const { return ranges_.empty(); }
  size_t size() const { return ranges_.size(); }
  auto begin() const { return ranges_.begin(); }
  auto end() const { return ranges_.end(); }

 private:
  std::map<T, T> ranges_;
};

}  // namespace voldfs
