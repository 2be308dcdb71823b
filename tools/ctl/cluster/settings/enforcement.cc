#include "tools/ctl/cluster/settings/enforcement.h"

#include <algorithm>
#include <chrono>
#include <thread>

#include "brick/base/clock.h"
#include "mgmt/host/access_status.h"
#include "mgmt/state/options.h"
#include "tools/ctl/cluster/client/instances.h"
#include "tools/ctl/cluster/client/volume_change.h"
#include "tools/ctl/progress.h"

namespace voldfs::ctl {
namespace {

constexpr int64_t kEnforcementMs = 15'000;
constexpr int64_t kEnforcementStuckMs = 2'000;  // if only bricks are left that need the administrator
constexpr std::chrono::milliseconds kEnforcementPoll{50};

struct Stragglers {
  Json pending = Json::array();
  bool may_follow = false;  // one of them is merely late
};

Stragglers find_stragglers(const Reading& reading, const Json& volume, const HasChange& has_change) {
  Stragglers found;
  if (!volume.value("started", false)) return found;
  const bool has_rules = !mgmt::access_rules(volume.at("map").value("options", OptionValues())).empty();
  const std::vector<std::string>& silent = reading.status->missing;
  for (const Json& brick : instances_in(volume.at("map"))) {
    const status::Brick& live = reading.live(brick);
    const bool is_online = live.online, ignores_rules = has_rules && mgmt::is_older_brick(live);
    const bool is_unmanaged = std::ranges::count(silent, brick.at("node").get<std::string>()) != 0;
    if (is_online && !ignores_rules && has_change(volume, live)) continue;
    if (!is_online && !*live.unsure && !is_unmanaged) continue;  // it gets the change when it starts
    const char* trouble =
        ignores_rules  ? "it runs an older release of voldbrick; update and restart it"
        : is_unmanaged ? "voldmgmt on its server does not respond; the brick gets the change when voldmgmt is back"
                       : "it has not confirmed the change";
    found.pending.push_back({{"brick", host_and_path(brick)}, {"trouble", trouble}});
    found.may_follow |= !ignores_rules && !is_unmanaged;
  }
  return found;
}

}  // namespace

status::Bricks await_enforcement(const Place& place, const std::string& name, const HasChange& has_change,
                                 Report& report) {
  const Progress progress(place.quiet(),
                          [&] { return "volume " + name + ": waiting for the bricks to apply the change"; });
  const uint64_t version = report.json.at("result").at("version");
  status::Bricks bricks;
  Stragglers late{Json::array({{{"brick", name}, {"trouble", "voldmgmt does not respond"}}}), true};
  for (const int64_t begun = boottime_ms();; std::this_thread::sleep_for(kEnforcementPoll)) {
    const auto reading = read_cluster(place, true, name);
    if (reading && !reading->from_files && reading->state.at("version") >= version) {
      late = find_stragglers(*reading, reading->state.at("volumes").value(name, Json::object()), has_change);
      bricks = reading->status->bricks;
    }
    if (late.pending.empty() || boottime_ms() > begun + (late.may_follow ? kEnforcementMs : kEnforcementStuckMs)) break;
  }
  add_pending(report, late.pending, "These bricks do not enforce the change yet:");
  return bricks;
}

}  // namespace voldfs::ctl
