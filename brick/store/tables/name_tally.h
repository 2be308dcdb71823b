#pragma once

#include <cstdint>
#include <functional>
#include <span>
#include <vector>

namespace voldfs::store {

// How many of a file's names lie in each quota. The first quota is the file's label. The others are stored in
// `trusted.voldfs.qn`, and the label has the remaining names. The numbers can be wrong after a crash, so each call
// accepts what contradicts them, and then marks the tally as unsure.
class NameTally {
 public:
  struct Share {
    uint32_t quota = 0, names = 0;

    bool operator==(const Share&) const = default;
  };
  static constexpr size_t kOthersMax = 8;         // the names in further quotas pass for the label's
  static constexpr Share kUnsure{UINT32_MAX, 0};  // follows the others

  // REQUIRES: `names` is not 0
  NameTally(uint32_t label, uint32_t names, std::span<const Share> others);

  uint32_t label() const { return shares_.front().quota; }
  std::vector<Share> others() const;
  bool is_mixed() const { return shares_.size() > 1; }
  bool has(uint32_t quota) const;
  // After the next change the label may have no name.
  bool is_unsure() const { return is_unsure_ || shares_.size() > kOthersMax + 1; }
  void doubt() { is_unsure_ = true; }

  void add(uint32_t quota);
  void remove(uint32_t quota);  // never the last name
  // The label goes along with the last name that it has.
  void move(uint32_t from, uint32_t to);
  // A name has been seen there.
  void meet(uint32_t quota);
  // Gives the label to a quota inside the label's, if there is one. The file then counts for both.
  void prefer_inner(const std::function<bool(uint32_t inner, uint32_t outer)>& is_within);

 private:
  uint32_t spare() const;  // the quota whose number is the most likely to be too high
  uint32_t source_for(uint32_t quota);
  void take(uint32_t quota);

  std::vector<Share> shares_;  // never empty, and none without names
  bool is_unsure_ = false;
};
static_assert(sizeof(NameTally::Share) == 8);

}  // namespace voldfs::store
