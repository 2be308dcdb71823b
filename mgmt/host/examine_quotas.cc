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
  const std::string list = fmt::format(
      "Remove files, or raise the limits. To show the usage: voldctl volume quota {} list (or list-objects)", map.name);
  warn("are full:", quotas_at_level(survey, QuotaLevel::kFull), list);
  warn("are above their soft limits:", quotas_at_level(survey, QuotaLevel::kAboveSoft), list);
  warn("do not count some files, which cannot be read or assigned to a quota, on", joined(survey.with_failures),
       "Search the brick's log for quota_not_counted to find the files. The brick retries automatically. If its disk "
       "is full, free some space first.");
  warn("may not be enforced, because the volume configuration is out of date on", joined(survey.with_older_map),
       "A brick gets its configuration from voldmgmt on its server. Start voldmgmt there if it is not running.");
  warn("still follow the rules of release 0.3.0:",
       map.quotas.nests ? ""
                        : "they cannot be nested, holes in sparse files count as used space, and mv(1) copies a "
                          "directory that it moves into or out of a quota",
       "After all servers have been updated, run: " + quota_upgrade_command(map.name));
  std::vector<std::string> pinning;
  for (const dht::BrickEntry& brick : map.bricks)
    if (*bricks.of(brick.id).pinned_files != 0) pinning.push_back(name_of(brick));
  warn("are not enforced for files that were already open with passthrough on", joined(pinning),
       "Make the programs on that server reopen their files, for example by restarting them.");
  return findings;
}

}  // namespace voldfs::mgmt
