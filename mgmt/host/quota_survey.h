#pragma once

#include "mgmt/host/quota_bricks.h"

namespace voldfs::mgmt {

enum class QuotaLevel : uint8_t { kWithin, kAboveSoft, kFull };

// One limit of a quota, on bytes or on objects.
struct QuotaGauge {
  uint64_t used = 0;
  uint64_t hard = 0;  // 0: none
  uint32_t soft_percent = 0;

  uint64_t soft() const { return hard / 100 * soft_percent + hard % 100 * soft_percent / 100; }
  uint64_t available() const { return hard - std::min(hard, used); }
  QuotaLevel level() const;
};

struct QuotaStatus {
  Id directory;
  std::string path{};  // UTF-8
  QuotaGauge bytes{}, objects{};
  uint64_t files = 0;
  bool is_counting = false;

  QuotaLevel level() const { return std::max(bytes.level(), objects.level()); }
  Json to_json() const;
};

// The usage of a volume's quotas, summed over its bricks.
struct QuotaSurvey {
  std::vector<QuotaStatus> quotas;  // in the order in which they were set, the root's first
  // Bricks, as HOST:/PATH. A silent one counts as the others have last heard it.
  std::vector<std::string> silent, with_older_map, with_failures;
  bool is_counting = false;
  uint64_t scanned = 0;  // names, by the bricks that are counting

  // Without paths, because those cost the bricks far more.
  static QuotaSurvey of(QuotaBricks& bricks);
  // Adds the paths. Takes out the quotas of removed directories, and returns those.
  std::vector<Id> locate(QuotaBricks& bricks);
};

// With paths, of all started volumes whose quotas are on. By the volume's name.
std::map<std::string, QuotaSurvey> survey_quotas(const ClusterState& state, uint32_t timeout_ms);

}  // namespace voldfs::mgmt
