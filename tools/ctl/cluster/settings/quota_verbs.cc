#include "tools/ctl/cluster/settings/quota_verbs.h"

#include <unistd.h>

#include <thread>

#include "brick/base/clock.h"
#include "mgmt/host/quota_survey.h"
#include "tools/ctl/amounts.h"
#include "tools/ctl/cluster/client/change.h"
#include "tools/ctl/cluster/client/volume_change.h"
#include "tools/ctl/cluster/client/volume_secrets.h"
#include "tools/ctl/cluster/settings/quota_list.h"
#include "tools/ctl/cluster/settings/quota_options.h"
#include "tools/ctl/progress.h"

namespace voldfs::ctl {
namespace {

constexpr int64_t kQuotaMapWaitMs = 15'000;
constexpr int64_t kQuotaCountWaitMs = 2'000;  // a longer count goes on after the command
constexpr std::chrono::milliseconds kQuotaPoll{50};
constexpr const char* kQuotaLockOut =
    "After this change, servers running release 0.1.0 cannot join the cluster or serve this volume. If all current "
    "servers run 0.4.0 or later, servers running 0.3.0 cannot do so either. Do you want to continue?";

Explained<mgmt::Request> quota_fields(const VerbLine& line) {
  mgmt::Request fields{.action = OpenEnum<mgmt::QuotaAction>(line.keywords.at(0))};
  if (line.has("PATH")) fields.path = line["PATH"];
  std::string size = line["SIZE"];
  Arguments rest = line.all("PERCENT");
  // The shell has split "10 GiB".
  if (line.has("SIZE") && !rest.empty() && std::isalpha(static_cast<unsigned char>(rest[0][0])) != 0) {
    size += " " + rest[0];
    rest.erase(rest.begin());
  }
  if (rest.size() > 1)
    return explain("too many arguments. Specify one size, such as 10GB, and optionally a percentage.");
  if (line.has("SIZE") || line.has("NUMBER")) {
    const auto limit = line.has("SIZE") ? parse_size(size) : parse_count(line["NUMBER"]);
    if (!limit) return explain(limit.error());
    fields.limit = *limit;
  }
  if (rest.empty()) return fields;
  const auto percent = parse_percent(rest[0]);
  if (!percent) return explain(percent.error());
  fields.percent = *percent;
  return fields;
}

Explained<Report> manage_quotas(const Place& place, const VerbLine& line) {
  const std::string name = line["NAME"];
  if (line.has("list") || line.has("list-objects")) {
    return list_quotas(place, name, line.has("list-objects"), line.all("PATH")).map_error([&](const std::string& why) {
      return "volume quota: " + name + ": failed: " + why;
    });
  }
  auto fields = quota_fields(line);
  if (!fields) return wrong_line("volume quota: " + fields.error());
  if (line.has("disable") && !confirm(place, "This removes all quota limits of the volume. Do you want to continue?"))
    return declined("volume quota");
  // Scripts that were written for GlusterFS expect no question.
  const bool locks_out = line.has("enable") || line.has("upgrade");
  if (locks_out && ::isatty(STDIN_FILENO) != 0 && runs_older_programs(place) && !confirm(place, kQuotaLockOut))
    return declined("volume quota");
  auto report = changed("quota", name, change_volume(place, kRequestOp<mgmt::ChangeQuota>, name, std::move(*fields)));
  if (!report) return report;
  if (const auto followed = follow_quota_action(place, name, line.keywords.at(0)); !followed) {
    add_note(*report,
             "The volume's quota options may not have been updated. Run the command again. " + followed.error());
    report->exit_code = kExitPartial;
  }
  const uint64_t map_version = report->json.at("result").at("map_version");
  if (const auto asked = await_quota_change(place, name, map_version, *report); !asked) {
    add_note(*report, "It is not known whether the bricks have applied the change. " + asked.error());
    report->exit_code = kExitPartial;
  }
  return report;
}

}  // namespace

Explained<void> await_quota_change(const Place& place, const std::string& name, uint64_t map_version, Report& report) {
  const Progress progress(place.quiet(),
                          [&] { return "volume " + name + ": waiting for the bricks to apply the change"; });
  const auto read = read_volume_with_secrets(place, name);
  if (!read) return explain(read.error());
  if (!(*read)->map.started) return {};
  mgmt::Volume volume = **read;
  volume.map.version = map_version;
  mgmt::QuotaBricks bricks(volume, kAskQuotasMs);
  mgmt::QuotaSurvey survey;
  for (const int64_t begun_ms = boottime_ms();; std::this_thread::sleep_for(kQuotaPoll)) {
    survey = mgmt::QuotaSurvey::of(bricks);
    survey.is_counting &= volume.map.quotas.enabled;
    const int64_t wait_ms = !survey.with_older_map.empty() ? kQuotaMapWaitMs
                            : survey.is_counting           ? kQuotaCountWaitMs
                                                           : 0;
    if (boottime_ms() >= begun_ms + wait_ms) break;
  }
  Json pending = Json::array();
  for (const std::string& brick : survey.silent)
    pending.push_back({{"brick", brick}, {"trouble", "it does not respond"}});
  for (const std::string& brick : survey.with_older_map)
    pending.push_back({{"brick", brick}, {"trouble", "it is waiting for the change from voldmgmt on its server"}});
  add_pending(report, pending, "These bricks do not enforce the change yet:");
  report.json["counting"] = survey.is_counting;
  if (survey.is_counting)
    add_note(report, "The bricks are still counting usage. To see their progress, run `voldctl volume quota " + name +
                         " list`.");
  return {};
}

std::vector<Verb> quota_verbs() {
  return {{.name = "quota",
           .summary = "Limit the size of directories",
           .forms = {"NAME enable|disable|recount|upgrade", "NAME limit-usage PATH SIZE [PERCENT]",
                     "NAME limit-objects PATH NUMBER [PERCENT]", "NAME remove|remove-objects PATH",
                     "NAME list|list-objects [PATH...]", "NAME default-soft-limit PERCENT"},
           .example = "vol limit-usage /home/ada 10GB",
           .run = manage_quotas,
           .note = "PATH is relative to the root of the volume, and PERCENT is the soft limit.",
           .details = "After `enable`, servers running release 0.1.0 cannot join the cluster. If all\n"
                      "current servers run 0.4.0 or later, servers running 0.3.0 cannot join either.\n"
                      "`upgrade` converts quotas created by 0.3.0, so that they can be nested and do\n"
                      "not count holes in sparse files. Servers running 0.3.0 then cannot join.\n",
           .tolerated = {"NAME limit-usage PATH SIZE PERCENT PERCENT"}}};
}

}  // namespace voldfs::ctl
