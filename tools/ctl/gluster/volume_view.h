#pragma once

#include <map>
#include <string>
#include <vector>

#include "tools/ctl/cluster/client/state_source.h"

// The parts of a volume as GlusterFS names them. `volume` is an entry of Reading::state.
namespace voldfs::ctl::gluster {

struct BrickView {
  std::string id, host, path;
  std::string peer_id;  // zeros where only the map is left, which does not tell
  int port = 0;
  bool is_arbiter = false;
  bool is_leaving_set = false;

  std::string name() const { return host + ":" + path; }
};

std::string volume_id(const Json& volume);
// Each replica is a brick. Without those that have been removed. `only`: a HOST:/PATH; empty: all.
std::vector<BrickView> brick_views(const Json& volume, const std::string& only = "");

// Ansible takes each line of `volume info` that begins with "brick" for a brick, so such keys get this prefix.
inline constexpr std::string_view kOwnKeyPrefix = "voldfs.";

// voldfs always counts. Exporters learn from these two options whether they may ask for a profile.
inline constexpr const char* kCountsOption = "diagnostics.count-fop-hits";
inline constexpr const char* kLatencyOption = "diagnostics.latency-measurement";

// The options that are set, each once, under the name that it was set by.
std::map<std::string, std::string> reconfigured_options(const Json& volume);

// A value of GlusterFS's gf_defrag_status_t, and its text.
struct TaskPhase {
  int code = 0;
  std::string text;
};
TaskPhase task_phase(status::TaskState state, bool fix_layout);

}  // namespace voldfs::ctl::gluster
