#include "tools/ctl/gluster/volume_view.h"

#include "brick/base/id.h"
#include "mgmt/state/option_aliases.h"
#include "tools/ctl/cluster/client/instances.h"
#include "tools/ctl/cluster/settings/quota_options.h"

namespace voldfs::ctl::gluster {

std::string volume_id(const Json& volume) { return volume.at("map").at("volume").at("id"); }

std::vector<BrickView> brick_views(const Json& volume, const std::string& only) {
  const Json owners = volume.value("owners", Json::object());
  std::vector<BrickView> views;
  for (const Json& brick : instances_in(volume.at("map"))) {
    if (!only.empty() && !is_named(brick, only)) continue;
    const std::string id = brick.at("id");
    views.push_back({id, brick.at("node"), brick.at("path"), owners.value(id, Id{}.uuid()), brick.at("port"),
                     brick.value("witness", false), brick.value("leaving", false)});
  }
  return views;
}

std::map<std::string, std::string> reconfigured_options(const Json& volume) {
  OptionValues stored = options_with_quotas(volume.at("map"));
  for (const mgmt::OptionAlias& alias : mgmt::option_aliases()) {
    // The two aliases of the encryption each tell only a part of its value.
    if (stored.contains(alias.key) && alias.option != std::string_view(kEncryptionOption.key))
      stored.erase(alias.option);
  }
  std::map<std::string, std::string> shown;
  for (const auto& [key, value] : stored)
    shown.emplace(std::string(key.starts_with("brick") ? kOwnKeyPrefix : "") + key, value);
  return shown;
}

TaskPhase task_phase(status::TaskState task, bool fix_layout) {
  using status::TaskState;
  const std::string state = to_string(task);
  constexpr int kStarted = 1, kStopped = 2, kComplete = 3, kFixLayoutOffset = 4;
  const int code = task == TaskState::kCompleted ? kComplete : task == TaskState::kStopped ? kStopped : kStarted;
  return fix_layout ? TaskPhase{code + kFixLayoutOffset, "fix-layout " + state} : TaskPhase{code, state};
}

}  // namespace voldfs::ctl::gluster
