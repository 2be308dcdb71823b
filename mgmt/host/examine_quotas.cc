#include "mgmt/host/examine_quotas.h"

#include "brick/base/text/user_text.h"
#include "mgmt/host/examine.h"
#include "mgmt/host/task_status.h"

namespace voldfs::mgmt {
namespace {

// Empty: there are none.
std::string quotas_at_level(const QuotaSurvey& survey, QuotaLevel level) {
  constexpr size_t kNamedMax = 5;
  std::vector<std::string> paths;
  size_t count = 0;
  for (const QuotaStatus& quota : survey.quotas)
    if (quota.level() == level && ++count <= kNamedMax) paths.push_back(printable(quota.path));
  return joined(paths) + (count > kNamedMax ? fmt::format(" and {} more", count - kNamedMax) : "");
}

}  // namespace

std::string quota_upgrade_command(const std::string& volume) { return "voldctl volume quota " + volume + " upgrade"; }

Json examine_quotas(const dht::VolumeMap& map, const QuotaSurvey& survey, const status::Bricks& bricks) {
  Json findings = Json::array();
  const auto warn = [&](const char* what, const std::string& where, const std::string& mend) {
    if (!where.empty())
      findings.push_back(
          finding("warning", "bricks", fmt::format("Quotas of volume {} {} {}.", map.name, what, where), mend));
  };
  const std::string list =
      fmt::format("Remove files, or raise the limits: voldctl volume quota {} list, and list-objects", map.name);
  warn("are full:", quotas_at_level(survey, QuotaLevel::kFull), list);
  warn("are above their soft limits:", quotas_at_level(survey, QuotaLevel::kAboveSoft), list);
  warn("lack files that cannot be read or labelled, on", joined(survey.with_failures),
       "The brick's log names them as quota_not_counted. It tries again by itself; a full disk needs room first.");
  warn("may not be enforced, because of an older map on", joined(survey.with_older_map),
       "A brick gets the map from the voldmgmt of its node. Start that, if it is down.");
  warn("have the rules of release 0.3.0:",
       map.quotas.nests ? "" : "they do not nest, they count holes, and mv(1) copies directories across their borders",
       "When all servers are updated: " + quota_upgrade_command(map.name));
  std::vector<std::string> pinning;
  for (const dht::BrickEntry& brick : map.bricks)
    if (*bricks.of(brick.id).pinned_files != 0) pinning.push_back(name_of(brick));
  warn("do not hold the files that were opened with passthrough before, on", joined(pinning),
       "Have the programs on that host open their files again.");
  return findings;
}

}  // namespace voldfs::mgmt
