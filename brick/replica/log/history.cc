#include "brick/replica/log/history.h"

#include <algorithm>

#include "brick/replica/log/limits.h"

namespace voldfs::replica {

void History::add(const Position& position) {
  const Position last = newest();
  if (position == last) return;
  // The change log is searched by position, so older entries are useless once the position has gone backward.
  if (position < last) runs.clear();
  if (!runs.empty() && position == Position{last.term, last.index + 1}) {
    runs.back().last = position.index;
    return;
  }
  if (runs.size() == kRunsMax) runs.erase(runs.begin());
  runs.push_back({position.term, position.index, position.index});
}

Position History::newest() const { return runs.empty() ? Position{} : Position{runs.back().term, runs.back().last}; }

bool History::spans(const Position& first, const Position& last) const {
  return std::ranges::any_of(runs, [&](const Run& run) {
    return run.term == first.term && run.term == last.term && run.first <= first.index && last.index <= run.last;
  });
}

std::optional<Position> History::newest_in_common(const History& other) const {
  std::optional<Position> common;
  for (const Run& ours : runs) {
    for (const Run& theirs : other.runs) {
      const Position last{ours.term, std::min(ours.last, theirs.last)};
      const bool overlap = ours.term == theirs.term && last.index >= std::max(ours.first, theirs.first);
      if (overlap && (!common || *common < last)) common = last;
    }
  }
  return common;
}

}  // namespace voldfs::replica
