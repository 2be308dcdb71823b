#include "brick/replica/net/peer_paths.h"

#include <utility>

#include "brick/client/path_probe.h"
#include "brick/replica/net/limits.h"
#include "brick/replica/net/peer_connection.h"

namespace voldfs::replica {

PeerPaths::PeerPaths(store::BrickDirectory& directory, server::AccessControl& access, std::string source_address,
                     std::function<Id()> primary)
    : directory_(directory), access_(access), source_address_(std::move(source_address)), primary_(std::move(primary)) {
  thread_.start("peer-paths", [this] {
    while (thread_.wait(kPeerPathsEveryMs)) {
      std::vector<Id> found = test_all();
      const MutexLock lock(mutex_);
      losing_frames_ = std::move(found);
    }
  });
}

std::vector<Id> PeerPaths::losing_frames() const {
  const MutexLock lock(mutex_);
  return losing_frames_;
}

// A path that carries nothing at all is left to the heartbeats.
std::vector<Id> PeerPaths::test_all() const {
  const store::Identity& self = directory_.identity();
  const Id primary = primary_();
  std::vector<Id> found;
  if (is_same_replica(primary, self.replica)) return found;
  for (const ReplicaEntry& peer : directory_.replicas()) {
    if (peer.is_witness || is_same_replica(peer.id, self.replica) || is_same_replica(peer.id, primary)) continue;
    const auto has_passed = client::passes_large_frames([&] {
      return connect_to_peer(self, *access_.policy(), source_address_, peer, wire::ConnectionKind::kAsk,
                             thread_.stop_token());
    });
    if (has_passed == false) found.push_back(peer.id);
  }
  return found;
}

}  // namespace voldfs::replica
