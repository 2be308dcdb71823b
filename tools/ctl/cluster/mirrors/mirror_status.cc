#include <fmt/format.h>

#include <algorithm>
#include <ctime>
#include <iterator>

#include "brick/base/config/volume_options.h"
#include "brick/base/text/user_text.h"
#include "mgmt/host/set_status.h"
#include "mgmt/host/task_status.h"
#include "tools/ctl/cluster/client/volume_change.h"
#include "tools/ctl/cluster/mirrors/mirror_verbs.h"
#include "tools/ctl/cluster/snapshots/catalog.h"
#include "tools/ctl/cluster/status/summary.h"
#include "tools/ctl/cluster/tasks/task_text.h"
#include "tools/ctl/table.h"

namespace voldfs::ctl {
namespace {

// An empty value has no line.
std::string mirror_line(const std::string& heading, const std::string& value) {
  return value.empty() ? "" : fmt::format("  {:<17}{}\n", heading + ":", mgmt::printable(value));
}

std::string lag_text(const status::Nullable<int64_t>& lag_s, bool is_late) {
  return (lag_s.has_value() ? duration_text(*lag_s) : "the first copy is not complete") + (is_late ? " (late)" : "");
}

std::string round_text(const status::MirrorRound& round) {
  return fmt::format("{} files and directories compared, {} received", round.objects, bytes_text(round.bytes));
}

std::string mirror_verification_text(const status::Mirror& mirror) {
  const status::MirrorVerification& check = *mirror.verification;
  const std::string counts = fmt::format("{} of {} files and directories", check.differences, check.objects);
  if (check.finished == 0) return fmt::format("requested {} UTC, {} differ so far", time_text(check.started), counts);
  return fmt::format("finished {} UTC, {} differed{}", time_text(check.finished), counts,
                     check.differences == 0 || mirror.needs_repair ? "" : " and have been repaired");
}

std::string own_mirror_text(const mgmt::MirrorStatus& mirror) {
  std::string text = fmt::format("Volume {}, mirror of {}\n", mirror.name, mirror_source_text(mirror));
  text += mirror_line("State", fmt::format("{} since {} UTC", mirror.state.word, time_text(mirror.state_since)));
  text += mirror_line("Common snapshot", mirror.snapshot);
  if (mirror.state == status::MirrorState::kPromoted) return text;
  text += mirror_line("Lag", lag_text(mirror.lag_s, mirror.late));
  if (mirror.bwlimit != 0) text += mirror_line("Bandwidth limit", bwlimit_text(mirror) + " per second");
  if (mirror.round.has_value())
    text += mirror_line("Current round", fmt::format("to {}, {}, about {} left", mirror.round->snapshot,
                                                     round_text(*mirror.round), bytes_text(mirror.round->bytes_left)));
  if (mirror.last_round.has_value())
    text += mirror_line("Last round", fmt::format("{}, in {}", round_text(*mirror.last_round),
                                                  duration_text(mirror.last_round->milliseconds / 1000)));
  if (mirror.verification.has_value())
    text += mirror_line("Verification", mirror_verification_text(mirror)) + differing_paths_text(*mirror.verification);
  return text + mirror_line("Error", mirror.error);
}

std::string follower_text(const mgmt::FollowerStatus& follower) {
  return fmt::format("Volume {}, mirrored with the key {}\n", follower.name, mgmt::printable(follower.key_name)) +
         mirror_line("Common snapshot", follower.snapshot) +
         mirror_line("Lag", lag_text(follower.lag_s, follower.late)) +
         mirror_line("Last report", time_text(follower.reported) + " UTC") +
         mirror_line("Current round", follower.goal == 0 ? "" : "about " + bytes_text(follower.bytes_left) + " left") +
         mirror_line("Error", follower.error);
}

void add_to_survey(const dht::VolumeMap& map, int64_t now_s, MirrorSurvey& survey) {
  const status::Bricks& bricks = survey.reading.status->bricks;
  const dht::BrickEntry& home = *map.brick(map.root_home);
  if (map.started && !mgmt::serving_entry(home, bricks).online)
    survey.gaps.push_back(
        fmt::format("The mirrors of volume {} may be missing or out of date, because brick {} does "
                    "not respond.",
                    map.name, mgmt::name_of(home)));
  const mgmt::MirrorHealth health = mgmt::MirrorHealth::of(map, bricks, now_s).value_or(mgmt::MirrorHealth());
  std::ranges::copy(health.mirrors, std::back_inserter(survey.health.mirrors));
  std::ranges::copy(health.followers, std::back_inserter(survey.health.followers));
  for (const Json& each : mgmt::examine_mirrors(map, bricks, now_s)) survey.findings.push_back(each);
}

}  // namespace

Explained<MirrorSurvey> MirrorSurvey::of(const Place& place, const std::string& name) {
  auto reading = name.empty() ? read_status_patiently(place) : read_cluster(place, true, name);
  if (!reading) return explain(reading.error());
  MirrorSurvey survey{*reading};
  const auto volumes = name.empty() ? take_volumes(*reading, name) : take_one_volume(*reading, name);
  if (!volumes) return explain(volumes.error());
  for (const Json& volume : *volumes) {
    const auto map = map_with_snapshots(volume);
    if (!map) continue;
    if (!map->started && (!name.empty() || kMirrorOption.in(map->options)))
      survey.gaps.push_back("Volume " + map->name + " is not started, so the state of its mirrors is unknown.");
    add_to_survey(*map, std::time(nullptr), survey);
  }
  // An outdated state could hide a volume, but not change what the bricks report about a volume that it has.
  const bool is_empty = survey.health.mirrors.empty() && survey.health.followers.empty();
  if (!reading->quorum && (name.empty() || is_empty)) survey.gaps.push_back(reading->note());
  return survey;
}

Report mirror_report(const char* verb, const std::string& name, const status::Mirror& mirror) {
  return {fmt::format("mirror {}: {}: success\n", verb, name),
          {{"mirror", status::written(mgmt::MirrorStatus::of(name, mirror, std::time(nullptr)))}}};
}

std::string mirror_source_text(const status::Mirror& mirror) {
  Arguments servers = mirror.servers;
  for (std::string& server : servers)
    if (server.find(':') != std::string::npos) server = fmt::format("[{}]", server);
  return mgmt::printable(joined(servers, ",") + ":/" + mirror.volume);
}

std::string bwlimit_text(const status::Mirror& mirror) {
  return mirror.bwlimit == 0 ? "off" : bytes_text(mirror.bwlimit);
}

std::string differing_paths_text(const status::MirrorVerification& verification) {
  std::string text;
  for (const std::string& path : verification.paths) text += "    " + mgmt::printable(path) + "\n";
  if (verification.differences > verification.paths.size())
    text += fmt::format("    and {} more\n", verification.differences - verification.paths.size());
  return text;
}

Explained<Report> show_mirror_status(const Place& place, const VerbLine& line) {
  const auto survey = MirrorSurvey::of(place, line["VOLUME"]);
  if (!survey) return explain(survey.error());
  Arguments paragraphs;
  for (const mgmt::MirrorStatus& each : survey->health.mirrors) paragraphs.push_back(own_mirror_text(each));
  for (const mgmt::FollowerStatus& each : survey->health.followers) paragraphs.push_back(follower_text(each));
  if (paragraphs.empty() && survey->gaps.empty())
    paragraphs.emplace_back("There are no mirrors. To create one, see voldctl mirror create --help\n");
  if (!survey->findings.empty()) paragraphs.emplace_back("Needs attention:\n");
  for (const Json& each : survey->findings) paragraphs.back() += concern_text(each.get<Concern>());

  Report report{joined(paragraphs, "\n"), status::written(survey->health)};
  report.json.update({{"attention", survey->findings}, {"about", {{"complete", true}}}});
  for (const std::string& gap : survey->gaps) add_gap(report, gap);
  if (survey->health.is_late()) report.exit_code = kExitFailed;
  return report;
}

}  // namespace voldfs::ctl
