#pragma once

#include "mgmt/member/local_state.h"
#include "mgmt/member/log_lifecycle.h"
#include "mgmt/member/peer_client.h"

namespace voldfs::mgmt {

// How long a probe retries while one of the two nodes is busy with another probe.
inline constexpr int64_t kProbeBusyTimeoutMs = 10'000;

// Decides on this node's own membership: it joins a cluster when probed, rejoins after the loss of its log, and leaves
// a cluster that has gone on without it. Admission is the other side of these exchanges.
//
// Any thread. The transition lock (LogLifecycle) guards the data.
class Joiner {
 public:
  Joiner(LocalState& local, LogLifecycle& lifecycle, const PeerClient& peers)
      : local_(local), lifecycle_(lifecycle), peers_(peers) {}

  // Answers both steps of a probe: "who" changes nothing, and "join" gives up this node's own cluster.
  // REQUIRES: the sender has proved that it knows this node's secret.
  Explained<Json> answer_probe(const Json& request);

  // Makes answer_probe() report "busy" until the matching call of allow_joining(). A node does this while it probes
  // another, or nodes that probe each other would each join a cluster that no longer exists. Returns false, and blocks
  // nothing, if this node is joining already.
  [[nodiscard]] bool block_joining();
  void allow_joining();

  // Asks the contacts, one after another, to have the cluster accept this node's new voter number.
  void request_renewal();

  // `majority_state` is the result of PeerClient::fetch_majority_state().
  // Whether the cluster goes on without this node: it was detached, or its probe was never committed.
  bool is_left_out(const Json& majority_state) const;
  // Whether this node is a standby whose voter number the cluster has retired. REQUIRES: the state is not null.
  bool is_retired_standby(const Json& majority_state) const;
  // Makes this node a cluster of one, unless a recent probe may still be committed.
  void leave();

 private:
  Explained<Json> join(const LogLifecycle::Lock& held, const Json& request, const Id& cluster, Identity me);
  Json describe(const Identity& me) const;

  LocalState& local_;
  LogLifecycle& lifecycle_;
  const PeerClient& peers_;
  int blockers_ = 0;       // the probes that this node is making
  int64_t joined_ms_ = 0;  // when this node last accepted the step "join"
};

}  // namespace voldfs::mgmt
