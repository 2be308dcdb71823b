#pragma once

#include <cstdint>
#include <nlohmann/json_fwd.hpp>
#include <vector>

#include "brick/base/id.h"
#include "brick/base/result.h"

namespace voldfs {

inline constexpr size_t kQuotasMax = 10'000;  // of one volume
inline constexpr uint64_t kQuotaLimitMax = uint64_t{1} << 62;
// The number of the root's quota, which every inode counts for. As a label: the inode is in no other quota.
inline constexpr uint32_t kWholeVolume = 0;
inline constexpr uint32_t kUncounted = UINT32_MAX;  // the label of an inode that no user's name leads to

struct QuotaLimit {
  uint64_t hard = 0;          // 0: none
  uint32_t soft_percent = 0;  // 0: the volume's default

  bool operator==(const QuotaLimit&) const = default;
};

struct Quota {
  uint32_t number = kWholeVolume;  // the version of the map that has added it, so none is used twice
  Id directory;
  QuotaLimit bytes{}, objects{};

  bool operator==(const Quota&) const = default;
};

// The key "quotas" of a volume map (docs/design/quotas.md).
struct QuotaTable {
  bool enabled = false;
  uint64_t generation = 0;  // bricks count anew when it changes; 0: quotas have never been on
  uint32_t soft_percent = 80;
  std::vector<Quota> limits{};  // by number
  // Quotas nest, directories cross their borders, and holes do not count. It stays on, and 0.3.0 does not know it.
  bool nests = false;

  // Takes the whole map, which need not have the key.
  static Explained<QuotaTable> of_map(const nlohmann::json& map);
  nlohmann::json to_json() const;
  bool was_ever_enabled() const { return generation != 0; }
  bool operator==(const QuotaTable&) const = default;
};

}  // namespace voldfs
