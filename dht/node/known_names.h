#pragma once

#include <array>
#include <atomic>
#include <cstdint>
#include <string_view>
#include <unordered_set>
#include <vector>

#include "dht/lease/grant.h"

namespace voldfs::dht {

// All names that a directory may have, so that a lookup of any other needs no request. They are the names that it had
// when this mount made it (none) or listed it, and those that this mount has tried to make since. That holds until a
// brick recalls the grants of that time. Removed names stay in the set until the next listing, which costs a request
// when they are looked up. Guarded by its owner.
class KnownNames {
 public:
  KnownNames() = default;
  ~KnownNames() { clear(); }
  KnownNames(const KnownNames&) = delete;
  KnownNames& operator=(const KnownNames&) = delete;
  // Call before the request that makes the name.
  void will_have(std::string_view name);
  // Call before a listing. Names that are being made at this moment, which the listing may miss, are kept from the
  // start; they are few, since the kernel holds the directory's lock while a name is made.
  void begin();
  // The listing has found the name. May be called several times for one.
  void has(std::string_view name);
  // The listing is complete. `grants`: from the beginning of the listing, of each brick that may get names of the
  // directory without joining its set first (home, one of them, recalls its grant when the set grows).
  void complete(std::vector<Grant> grants);
  // Nothing is known any more, also not by a listing that is under way.
  void end();
  // This mount has added a brick to the directory's set that had no names until then.
  void grow(const Grant& grant);
  // The grants that prove that the name is missing; empty if it may exist.
  std::vector<Grant> grants_of_missing(std::string_view name) const;

  // The same for a listing of one brick, which proves it of the names whose authority that is. What is known stays.
  // complete_part() takes what begin_part() has returned.
  uint32_t begin_part();
  void complete_part(uint32_t begun, const Grant& grant);
  Grant grant_of_missing(std::string_view name, uint16_t authority) const;  // none: it may exist

 private:
  static constexpr size_t kNamesMax = 16'384;
  static constexpr size_t kAllNamesMax = 4'000'000;  // of all directories; some 40 bytes each
  inline static std::atomic<size_t> all_names_ = 0;
  void add(uint64_t hash);
  void clear();

  std::array<uint64_t, 8> tried_{};  // last
  size_t next_tried_ = 0;
  bool is_noting_ = false;  // from begin() on, until there are too many
  uint32_t cleared_ = 0;    // times
  std::vector<Grant> grants_, parts_;
  std::unordered_set<uint64_t> hashes_;  // two names with one hash: one more question
};

}  // namespace voldfs::dht
