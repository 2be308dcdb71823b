#include "tools/ctl/cluster/status/examination.h"

#include <cerrno>

#include "brick/base/release.h"
#include "mgmt/host/access_status.h"
#include "mgmt/host/examine.h"
#include "tools/ctl/table.h"

namespace voldfs::ctl {
namespace {

constexpr int kDoctorTimeoutMs = 15'000;

// A daemon compares the others with itself, so it finds nothing while all are old.
void note_older_daemons(Json& answer) {
  const Json& nodes = answer.at("nodes");
  const auto is_older = [](const Json& node) { return parse_release(node.value("version", "")) < own_release(); };
  if (!std::all_of(nodes.begin(), nodes.end(), is_older)) return;
  answer.at("findings")
      .push_back(status::written(Concern{
          "warning", "versions", "voldmgmt runs an older release than this voldctl, " VOLDFS_VERSION ".",
          "Update voldfs on the servers. If you installed it from a tarball, also run: systemctl restart voldmgmt",
          "all nodes"}));
}

}  // namespace

std::string concern_text(const Concern& concern) {
  const bool is_error = concern.severity == "error";
  return "  " + coloured(is_error ? "error  " : "warning", is_error ? Colour::kBad : Colour::kWarning) + "  " +
         (concern.node.empty() ? "" : "on " + concern.node + ": ") + concern.what + "\n           -> " + concern.mend +
         "\n";
}

Explained<Json> examination(const Place& place) {
  auto answer = get(place, "/v1/doctor", kDoctorTimeoutMs);
  if (answer) note_older_daemons(*answer);
  if (answer || place.remote) return answer;
  // No daemon: what can be seen without one.
  const KeptState kept = read_kept_state(place);
  if (kept.error == EACCES) return answer;  // it takes root, and says so
  // These need the other nodes, or a daemon that asks them.
  Json findings = Json::array(), unexamined = {"peers", "clocks", "versions"};
  const auto say = [&](Json found) {
    found.emplace("node", "this node");
    findings.push_back(std::move(found));
  };
  say(mgmt::finding(
      "error", "state", daemon_trouble(place) + ".",
      daemon_runs(place)
          ? "Check its log (journalctl -u voldmgmt), and then run: systemctl restart voldmgmt. Bricks and mounts keep "
            "running in the meantime."
          : "Run systemctl start voldmgmt. If it does not keep running, check its log: journalctl -u voldmgmt"));
  const bool nothing = kept.document.is_null();
  if (kept.error != 0)
    say(mgmt::finding(
        "error", "state",
        "The cluster state in " + place.state_dir + "/state.json " + kept.trouble() +
            (nothing ? ", so nothing else can be checked." : ". The remaining checks use its copy, " + kept.path + "."),
        "Start voldmgmt, which rewrites the file."));
  if (nothing) {
    for (const char* area : {"bricks", "ports", "attributes", "maps", "locks", "mounts"}) unexamined.push_back(area);
  } else if (const auto state = mgmt::ClusterState::from_json(kept.document.value("state", Json())); state) {
    mgmt::ExamineOptions options;
    options.state_dir = place.state_dir;
    options.conf_dir = place.conf_dir;
    options.node = Id::parse(kept.document.value("node", "")).value_or(Id{});
    const Json found = mgmt::examine_node(*state, options);
    for (const Json& each : found) say(each);
    const mgmt::AccessReport access = mgmt::examine_volumes(*state);  // its advice would need a daemon
    for (const Json& each : access.findings) say(each);
  }
  return Json{{"nodes", {{"this node", {{"version", VOLDFS_VERSION}}}}},
              {"findings", std::move(findings)},
              {"unexamined", std::move(unexamined)}};
}

}  // namespace voldfs::ctl
