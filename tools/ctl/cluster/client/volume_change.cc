#include "tools/ctl/cluster/client/volume_change.h"

#include <algorithm>
#include <chrono>
#include <thread>
#include <fmt/format.h>

#include "brick/base/clock.h"
#include "brick/base/mutex.h"
#include "brick/base/text/user_text.h"
#include "mgmt/util/refusals.h"
#include "tools/ctl/brick_spec.h"
#include "tools/ctl/cluster/client/change.h"
#include "tools/ctl/cluster/client/instances.h"
#include "tools/ctl/cluster/client/peer_names.h"
#include "tools/ctl/progress.h"

namespace voldfs::ctl {
namespace {

constexpr int64_t kBricksTimeoutMs = 15'000;
constexpr int64_t kTroubleTimeoutMs = 3'000;  // with bricks that something is in the way of, which a person must mend
constexpr std::chrono::milliseconds kBricksPoll{100};

std::vector<Json> instances_between(const Json& map, size_t first, size_t last) {
  std::vector<Json> instances;
  for (const Json& brick : map.at("bricks")) {
    if (brick.at("ordinal") < first || brick.at("ordinal") > last) continue;
    for (const Json& instance : instances_of(brick)) instances.push_back(instance);
  }
  return instances;
}

}  // namespace

void add_note(Report& report, const std::string& sentence) {
  if (!report.note.empty()) report.note += '\n';
  report.note += sentence;
}

Explained<Report> changed(const std::string& verb, const std::string& name, const Explained<Json>& result,
                          const std::string& more) {
  if (!result) return explain("volume " + verb + ": " + name + ": failed: " + result.error());
  Report report{"volume " + verb + ": " + name + ": " + success_text(*result) + more + "\n",
                {{"volume", name}, {"result", *result}}};
  for (const Json& note : result->value("notes", Json::array())) add_note(report, note.get<std::string>());
  return report;
}

void name_peers(const Place& place, Arguments& bricks) {
  const auto reading = read_cluster(place, false, "");
  if (!reading || reading->from_files) return;
  for (std::string& brick : bricks) {
    const size_t colon = brick.find(":/");
    if (colon == std::string::npos) continue;
    const Json* const peer = peer_of(place, *reading, parse_host(brick.substr(0, colon), 0).host);
    if (peer) brick.replace(0, colon, peer->at("name").get<std::string>());
  }
}

Explained<Json> take_volumes(Reading& reading, const std::string& name) {
  Json& volumes = reading.state.at("volumes");
  if (name.empty() || name == "all") return std::move(volumes);
  if (!volumes.contains(name) && reading.from_maps)
    return explain(reading.trouble + ", and this server has no volume map for " + name +
                   ". Start voldmgmt, or run the command on another server.");
  if (!volumes.contains(name) && !reading.quorum)
    return explain("Volume " + name + " does not exist, as far as this server knows. " + reading.note());
  if (!volumes.contains(name)) return explain(mgmt::no_volume(name));
  return Json{{name, std::move(volumes.at(name))}};
}

Explained<Json> take_one_volume(Reading& reading, const std::string& name) {
  if (name.empty() || name == "all")
    return explain("Specify a single volume, not " + quote_for_message(name) +
                   ". To list the volumes, run `voldctl volume list`.");
  return take_volumes(reading, name);
}

Explained<void> keep_brick(Json& volumes, const std::string& name, const std::string& brick) {
  Json kept = Json::array();
  for (const Json& each : volumes.at(name).at("map").at("bricks")) {
    if (std::ranges::any_of(instances_of(each), [&](const Json& instance) { return is_named(instance, brick); }))
      kept.push_back(each);
  }
  if (kept.empty())
    return explain("Volume " + name + " has no brick " + brick + ". To list its bricks, run `voldctl volume info " +
                   name + "`.");
  volumes[name]["map"]["bricks"] = std::move(kept);
  return {};
}

Json await_bricks(const Place& place, const std::string& verb, const std::string& name, bool online, size_t first,
                  size_t last) {
  Mutex<LockLevel::kUnordered> mutex;
  std::string waiting_for;  // guarded by mutex
  const Progress progress(place.quiet(), [&] {
    const MutexLock lock(mutex);
    return waiting_for;
  });
  const int64_t begun = boottime_ms();
  for (;; std::this_thread::sleep_for(kBricksPoll)) {
    Json missing = Json::array();
    std::string names;
    size_t settled = 0;
    bool hopeless = true;  // each of them has no process, and a reason for it
    const auto reading = read_cluster(place, true, name);
    if (!reading || !reading->state["volumes"].contains(name)) {
      // The daemon of a busy machine may not have answered in time, nor written the volume into its files.
      const bool is_late = (!reading || reading->from_files) && daemon_runs(place);
      if (is_late && boottime_ms() < begun + kBricksTimeoutMs) continue;
      if (is_late) missing.push_back({{"brick", name}, {"trouble", "voldmgmt does not respond"}});
      return missing;
    }
    for (const Json& brick : instances_between(reading->state["volumes"][name].at("map"), first, last)) {
      const status::Brick& live = reading->live(brick);
      const bool unsure = *live.unsure, answers = !unsure && live.online;
      const bool is_down = !unsure && !answers && !*live.write_protected;  // Only then can its disk be unmounted.
      if (online ? answers : is_down) {
        ++settled;
        continue;
      }
      const std::string spec = brick.at("node").get<std::string>() + ":" + brick.at("path").get<std::string>();
      names += (names.empty() ? "" : ", ") + spec;
      const bool troubled = live.trouble.has_value();
      missing.push_back({{"brick", spec}, {"trouble", *live.trouble}});
      // Or it is to end on a host that does not answer.
      hopeless &= (troubled || (unsure && !online)) && !live.pid.has_value();
    }
    if (missing.empty() || boottime_ms() > begun + (hopeless ? kTroubleTimeoutMs : kBricksTimeoutMs)) return missing;
    const size_t all = settled + missing.size();
    const MutexLock lock(mutex);
    waiting_for = fmt::format("volume {}: {}: {} of {} bricks are {}, waiting for {}", verb, name, settled, all,
                              online ? "online" : "stopped", names);
  }
}

Report with_pending(Report report, const Json& pending, bool online) {
  add_pending(report, pending, online ? "These bricks are not online yet:" : "These bricks may not have stopped yet:");
  return report;
}

void add_pending(Report& report, const Json& pending, const std::string& heading) {
  report.json["pending"] = pending;
  if (pending.empty()) return;
  report.exit_code = kExitPartial;
  add_note(report, heading);
  for (const Json& each : pending) {
    const std::string trouble = each.at("trouble");
    report.note += "\n  " + each.at("brick").get<std::string>() + (trouble.empty() ? "" : ": " + trouble);
  }
}

Explained<Json> change_volume(const Place& place, const char* op, const std::string& name, mgmt::Request request,
                              RefusalCause* cause) {
  request.volume = name;
  RefusalCause found;
  auto result = change_cluster(place, op, status::written(request), &found);
  if (cause != nullptr) *cause = found;
  if (found.code != mgmt::kUnknownCommand) return result;
  return explain("Nothing was changed: voldmgmt is older than this voldctl. Update voldfs on all servers first.");
}

}  // namespace voldfs::ctl
