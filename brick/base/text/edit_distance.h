#pragma once

#include <algorithm>
#include <numeric>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace voldfs {

// How many characters have to be added, taken away or replaced to make one of the other (Levenshtein): small where one
// was meant to be the other.
inline size_t edit_distance(std::string_view a, std::string_view b) {
  std::vector<size_t> row(b.size() + 1);
  std::iota(row.begin(), row.end(), size_t{0});
  for (size_t i = 1; i <= a.size(); i++) {
    size_t diagonal = std::exchange(row[0], i);
    for (size_t j = 1; j <= b.size(); j++) {
      const size_t change = diagonal + (a[i - 1] != b[j - 1]);
      diagonal = row[j];
      row[j] = std::min({row[j] + 1, row[j - 1] + 1, change});
    }
  }
  return row.back();
}

// The one of `known` that `typed` is most likely a slip for. Empty if none is near.
inline std::string nearest_word(std::string_view typed, const std::vector<std::string>& known) {
  // Swapped letters take two edits, and are one slip.
  const auto slips = [&](const std::string& word) {
    const size_t edits = edit_distance(typed, word);
    return edits == 2 && std::is_permutation(typed.begin(), typed.end(), word.begin(), word.end()) ? 1 : edits;
  };
  const auto nearest = std::ranges::min_element(known, {}, slips);
  return nearest != known.end() && slips(*nearest) <= typed.size() / 3 ? *nearest : "";
}

}  // namespace voldfs
