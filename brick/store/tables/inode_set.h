#pragma once

#include <bitset>
#include <cstdint>
#include <unordered_map>

namespace voldfs::store {

// Inode numbers, at about a bit each where they are dense. Not thread-safe.
class InodeSet {
 public:
  // Returns whether it is new.
  bool insert(uint64_t inode) {
    auto bit = pages_[inode / kPerPage][inode % kPerPage];
    const bool is_new = !bit;
    bit = true;
    return is_new;
  }
  bool contains(uint64_t inode) const {
    const auto page = pages_.find(inode / kPerPage);
    return page != pages_.end() && page->second[inode % kPerPage];
  }

 private:
  static constexpr size_t kPerPage = 256;

  std::unordered_map<uint64_t, std::bitset<kPerPage>> pages_;
};

}  // namespace voldfs::store
