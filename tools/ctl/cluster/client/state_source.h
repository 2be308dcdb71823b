#pragma once

#include <cstdint>
#include <memory>
#include <nlohmann/json.hpp>
#include <optional>
#include <string>

#include "brick/base/result.h"
#include "brick/base/status/status.h"
#include "dht/map/volume_map.h"
#include "tools/ctl/command.h"

namespace voldfs::mgmt {
struct HttpReply;
class Tls;
}  // namespace voldfs::mgmt

namespace voldfs::ctl {

using Json = nlohmann::json;

// --remote-host: the daemon of another node.
struct Remote {
  std::string host;     // as it was given
  std::string address;  // a literal
  uint16_t port = 0;
  std::shared_ptr<const mgmt::Tls> tls;
};

// Where this node's management is: its daemon's socket, and the files for when there is no daemon.
struct Place {
  std::string run_dir = "/run/voldfs";
  std::string state_dir = "/var/lib/voldfs";
  std::string conf_dir = "/etc/voldfs";
  bool script = false;           // --mode=script: no questions
  bool json = false;             // --json, for verbs that print by themselves
  std::optional<Remote> remote;  // asked instead of this node, whose daemon and files are then left alone
  bool quiet() const { return script || json; }  // it is not shown what is being waited for
};

// Finds the daemon of HOST[:PORT], sets place.remote to it, and makes sure that it knows the secret in CONF/secret. If
// HOST is this machine, `place` stays as it is.
Explained<void> find_remote(Place& place, const std::string& host);
// "a, b, c"; of many the first ones.
std::string listed(const std::vector<std::string>& names);
// How a sentence names the node: "this node", or that of --remote-host.
std::string node_text(const Place& place);

// The state as this node's files have it: from its state directory, or else from the copy beside its configuration.
struct KeptState {
  int error = 0;                // an errno: why it is not from the state directory; 0: it is
  std::string path;             // of the file that it is from
  Json document;                // {node, state}; null: there is none
  std::string trouble() const;  // the error, in a sentence
};
KeptState read_kept_state(const Place& place);

inline constexpr int kReadTimeoutMs = 2000;  // for a daemon that runs; a missing one is noticed at once

// What is known of the cluster, and how well.
struct Reading {
  Json state;        // as GET /v1/state has it; from_maps: the volumes alone
  status::Optional<status::Cluster> status;  // none if it was not asked for
  std::string self;  // id of this node
  bool from_files = false;
  bool from_maps = false;  // from_files too, and there is no state.json: what maps of volumes tell (left_maps.h)
  std::string source = "the saved cluster state";  // in a sentence: which files
  std::string trouble;                         // why it is from files
  bool quorum = false;
  // Time since a majority was in contact; of files, since they were last changed, because nobody notes when they were
  // last known to be up to date. -1: not known
  int64_t age_ms = 0;
  // The status of this entry of a map's "bricks", or of a replica. For a replicated brick it is that of the primary.
  const status::Brick& live(const Json& brick) const;
  bool complete() const;
  std::vector<std::string> unsure_bricks() const;  // of started volumes: nobody can say whether they are up
  std::string note() const;                        // for people, when it is not complete; else empty
  Json about() const;                              // the same for programs
};

// Of an entry of a map's "bricks". One that is gone has been removed from its volume.
inline auto state_in(const Json& brick) { return OpenEnum<dht::BrickState>(brick.value("state", "active")); }
inline bool is_gone(const Json& brick) { return state_in(brick) == dht::BrickState::kGone; }

// HOST:/PATH of such an entry.
inline std::string host_and_path(const Json& brick) {
  return brick.at("node").get<std::string>() + ":" + brick.at("path").get<std::string>();
}

// Reads the state from the daemon. Without one, from the state directory, its copy or what is left of them, and asks
// the bricks themselves. Answers within a second. `volume`: only that one is in it (none, if it is ""), which is much
// less where there are thousands.
Explained<Reading> read_cluster(const Place& place, bool with_status,
                                const std::optional<std::string>& volume = std::nullopt);
// The same with the status, in which each brick that answers also has its counters (mgmt::BrickDetail). The daemon asks
// only the bricks, so the status says nothing of peers.
Explained<Reading> read_counters(const Place& place, const std::optional<std::string>& volume = std::nullopt);
// All volumes with the status. It waits longer than read_cluster(), which would show a busy daemon as gone.
Explained<Reading> read_status_patiently(const Place& place);
// Whether a brick or mount is known to run an older release. Only then does a command speak of older releases.
bool runs_older_programs(const Place& place);
// The volumes' names alone: in `state` each volume is null.
Explained<Reading> read_volume_names(const Place& place);
// All volumes, each with its "secret"; empty: it is not here. One may also have a "servers_key".
Explained<Reading> read_secrets(const Place& place);
// The cluster without its volumes: peers, webhooks. An error where only maps are left, which do not tell.
Explained<Reading> read_peers(const Place& place, bool with_status);

// Whether a daemon answers at all, even with a refusal.
bool daemon_answers(const Place& place);
// Whether a daemon runs, even one that hangs.
bool daemon_runs(const Place& place);
// Why the daemon does not answer: the beginning of a sentence.
std::string daemon_trouble(const Place& place);
// The same as whole sentences, with what to do about it.
std::string daemon_advice(const Place& place);
// Sends one request to the daemon; returns the answer as it came.
Explained<mgmt::HttpReply> call(const Place& place, const std::string& method, const std::string& path,
                                const std::string& body, int timeout_ms);
// The same, as JSON; an answer with "error" is one.
Explained<Json> get(const Place& place, const std::string& path, int timeout_ms);
// The body of a request. Refuses a text that is not UTF-8, because JSON cannot carry it.
Explained<std::string> request_text(const Json& body);
Explained<Json> post(const Place& place, const std::string& path, const Json& body, int timeout_ms);

// The secret of this node, {token, api_token}.
Explained<Json> mgmt_token(const Place& place);

// A report with a note that says how complete and recent the reading is.
Report report_of(const Reading& reading, std::string text, Json json);

}  // namespace voldfs::ctl
