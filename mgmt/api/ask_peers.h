#pragma once

#include <future>
#include <map>
#include <string>
#include <vector>

#include "mgmt/state/cluster_state.h"

namespace voldfs::mgmt {

// How long a handler waits for a peer that has little to do for its answer.
inline constexpr int kPeerTimeoutMs = 700;

// Runs `call` for every peer but `me`, in parallel. Returns the answers by the peers' names; null stands for an error.
template <class Call>
std::map<std::string, Json> ask_peers(const ClusterState& state, const Id& me, Call call) {
  std::vector<std::pair<std::string, std::future<Explained<Json>>>> asked;
  for (const auto& [id, peer] : state.peers) {
    if (id != me)
      asked.emplace_back(peer.name, std::async(std::launch::async, [&call, peer = peer] { return call(peer); }));
  }
  std::map<std::string, Json> answers;
  for (auto& [name, future] : asked) {
    auto answer = future.get();
    answers[name] = answer ? std::move(*answer) : Json();
  }
  return answers;
}

}  // namespace voldfs::mgmt
