#pragma once

#include <memory>
#include <optional>
#include <string>

#include "mgmt/member/joiner.h"
#include "mgmt/member/proposer.h"

namespace voldfs::mgmt {

// The arguments of `voldctl peer probe`.
struct Probe {
  std::string address;
  uint16_t port = 0;
  std::string token;    // the other node's; empty if both nodes have the same secret
  std::string replace;  // the name of a lost peer whose id and bricks the node takes over, or empty
  bool witness = false;
};

// Admits other nodes to this cluster: new ones, and peers that have lost their log. Joiner is the other side of these
// exchanges. Any thread; it has no state of its own.
class Admission {
 public:
  Admission(const LocalState& local, const LogHandle& log, LogLifecycle& lifecycle, const PeerClient& peers,
            const Quorum& quorum, const Proposer& proposer, Joiner& joiner)
      : local_(local),
        log_(log),
        lifecycle_(lifecycle),
        peers_(peers),
        quorum_(quorum),
        proposer_(proposer),
        joiner_(joiner) {}

  // Asks the node who it is, hands it the secret and its peer entry, and then commits that entry. If the commit never
  // happens, the node leaves again by itself.
  Explained<Json> probe(const Probe& probe);
  // Commits the new voter number of a peer that has lost its log. `request` is {peer, voter, raft_port}.
  Explained<Json> renew(const Json& request);

 private:
  struct Candidate {
    Peer peer;
    std::shared_ptr<const Tls> tls;  // that the node has accepted
    uint32_t commands_format = 0;    // that it knows; 0: it does not say
  };

  Explained<Json> try_probe(const Probe& probe);
  std::optional<Peer> find_member(const std::string& address, uint16_t port) const;
  Explained<Candidate> identify(const Probe& probe, const std::string& token_secret, const Id& cluster) const;
  Explained<Json> plan_command(const Probe& probe, Peer& peer, uint32_t commands_format) const;
  Json already_member(const Peer& peer) const;
  bool await_caught_up(const Peer& peer, uint64_t version) const;

  const LocalState& local_;
  const LogHandle& log_;
  LogLifecycle& lifecycle_;
  const PeerClient& peers_;
  const Quorum& quorum_;
  const Proposer& proposer_;
  Joiner& joiner_;
};

}  // namespace voldfs::mgmt
