#pragma once

#include <optional>

#include "mgmt/member/proposer.h"

namespace voldfs::mgmt {

// Changes the addresses of peers, also after so many have moved that no majority is left to commit that.
//
// A peer that answers at a new address is reached there by a Detour, and is told where the others are. With enough
// detours the voters elect a leader, and the waiting commands are committed. A detour changes no vote, so it cannot
// split the cluster.
//
// Any thread; it has no state of its own.
class Relocator {
 public:
  Relocator(LocalState& local, const PeerClient& peers, const Quorum& quorum, const Proposer& proposer)
      : local_(local), peers_(peers), quorum_(quorum), proposer_(proposer) {}

  // Runs a peer-set-address. The result has "pending" if the command waits here for a majority.
  Json set_address(const Json& command) const;
  // `peers` are entries as in the state, with the addresses at which another node reaches them.
  void learn_addresses(const Json& peers) const;
  // Commits the waiting commands if there is a majority, and drops the detours that are not needed any more.
  void step() const;

 private:
  bool answers_at(Peer place) const;
  std::optional<Peer> find_moved(const Peer& listed, const Json& fields) const;
  void add_own_detour() const;
  void tell_addresses(const Peer& moved) const;

  LocalState& local_;
  const PeerClient& peers_;
  const Quorum& quorum_;
  const Proposer& proposer_;
};

}  // namespace voldfs::mgmt
