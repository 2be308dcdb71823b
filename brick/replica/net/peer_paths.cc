#include "brick/replica/net/peer_paths.h"

#include <algorithm>
#include <future>
#include <utility>

#include "brick/base/clock.h"
#include "brick/client/path_probe.h"
#include "brick/replica/net/limits.h"
#include "brick/replica/net/peer_connection.h"

namespace voldfs::replica {

PeerPaths::PeerPaths(store::BrickDirectory& directory, server::AccessControl& access, std::string source_address,
                     std::function<Id()> primary)
    : directory_(directory), access_(access), source_address_(std::move(source_address)), primary_(std::move(primary)) {
  thread_.start("peer-paths", [this] {
    for (int64_t tested_stall_ms = 0; thread_.wait(kPeerPathsEveryMs);) {
      const Id leader = primary_();
      const bool is_primary = is_same_replica(leader, directory_.identity().replica);
      const bool has_stalled = [&] {
        const MutexLock lock(mutex_);
        return std::exchange(tested_stall_ms, stalled_ms_) != stalled_ms_;
      }();
      std::vector<Id> found = is_primary ? std::vector<Id>() : test_secondaries(leader);
      const Id broken = is_primary && has_stalled ? find_broken_port() : Id{};
      const MutexLock lock(mutex_);
      losing_frames_ = std::move(found);
      broken_port_ = broken;
    }
  });
}

std::vector<Id> PeerPaths::losing_frames() const {
  const MutexLock lock(mutex_);
  return losing_frames_;
}

void PeerPaths::note_stall() {
  const MutexLock lock(mutex_);
  if (boottime_ms() - stalled_ms_ < kStallBeforePathTestMs) return;
  stalled_ms_ = boottime_ms();
  thread_.notify();
}

Id PeerPaths::broken_port() const {
  const MutexLock lock(mutex_);
  return broken_port_;
}

// Returns false for a path that carries nothing at all, because the heartbeats detect that.
bool PeerPaths::loses_frames_to(const ReplicaEntry& peer) const {
  return client::passes_large_frames([&] {
           return connect_to_peer(directory_.identity(), *access_.policy(), source_address_, peer,
                                  wire::ConnectionKind::kAsk, thread_.stop_token());
         }) == false;
}

std::vector<Id> PeerPaths::test_secondaries(const Id& primary) const {
  std::vector<Id> found;
  for (const ReplicaEntry& peer : directory_.replicas()) {
    const bool is_other =
        !is_same_replica(peer.id, directory_.identity().replica) && !is_same_replica(peer.id, primary);
    if (is_other && !peer.is_witness && loses_frames_to(peer)) found.push_back(peer.id);
  }
  return found;
}

// A failing test takes four seconds, so both paths are tested at once.
Id PeerPaths::find_broken_port() const {
  const Id self = directory_.identity().replica;
  std::vector<ReplicaEntry> others = directory_.replicas();
  std::erase_if(others, [&](const ReplicaEntry& each) { return is_same_replica(each.id, self); });
  if (others.size() != 2 || others[0].is_witness == others[1].is_witness) return {};
  if (others[0].is_witness) std::swap(others[0], others[1]);
  auto to_witness = std::async(std::launch::async, [&] { return loses_frames_to(others[1]); });
  if (!loses_frames_to(others[0])) return {};
  return to_witness.get() ? self : others[0].id;
}

}  // namespace voldfs::replica
