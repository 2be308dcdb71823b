#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <span>
#include <vector>
#include <array>

#include "brick/base/mutex.h"
#include "dht/cache/coherence.h"
#include "dht/subvolume/topology.h"

namespace voldfs::dht {

// For tests: the round trips that this thread has waited for. Requests to several subvolumes at once count as one.
inline thread_local uint64_t rounds_waited = 0;

// For tests: a hook that sees each request before it is sent. Its error ends the request unsent. Any thread.
class BeforeRequest {
 public:
  using Hook = std::function<Result<void>(SubvolumeId ordinal, const wire::Request&)>;
  BeforeRequest& operator=(Hook hook);
  Result<void> operator()(SubvolumeId ordinal, const wire::Request& request) const;

 private:
  std::atomic<bool> is_set_ = false;
  // It is released before the hook is called.
  mutable Mutex<LockLevel::kUnordered> mutex_;
  std::shared_ptr<const Hook> hook_ GUARDED_BY(mutex_);
};

// One subvolume's answer among several.
struct Answer {
  SubvolumeId ordinal = 0;
  Result<void> status;
  wire::Reply reply;  // also of a refusal
};

using MakeBrickRequest = std::function<wire::Request(SubvolumeId ordinal)>;

// Sends requests to subvolumes. It keeps the map current on both sides, and shows each reply to Coherence. Blocking;
// any thread.
class Rpc {
 public:
  Rpc(Topology& topology, Coherence& coherence) : topology_(topology), coherence_(coherence) {}

  // A request that a mover holds up is repeated, and a brick that is gone answers kDirAbsent.
  // Sends one request and waits for its reply. The last two arguments are as in Subvolume::call().
  Result<wire::Reply> call(SubvolumeId ordinal, wire::Request request, const Caller& caller,
                           wire::Reply* refusal = nullptr, std::span<std::byte> data_into = {});
  // Sends one request to each subvolume before it waits for the first reply. It goes in ascending order, so that
  // threads which hold some connections and wait for others cannot deadlock. Not for requests that change a file.
  std::vector<Answer> ask(std::vector<SubvolumeId> ordinals, const MakeBrickRequest& make, const Caller& caller);
  // All subvolumes that are not away, for searches that must ask every one. Blocks until each answers or is away.
  std::vector<SubvolumeId> present_ordinals(const Caller& caller);

  // Pauses after the `tries`th refusal with kHeld. A mover that is down is waited for like its brick.
  Result<void> wait_for_mover(const wire::Reply& refusal, int tries, const Caller& caller);

  // Of the newest reply that has had one; 0: none.
  uint64_t last_verifier(SubvolumeId ordinal) const { return verifiers_.at(ordinal).load(); }

  BeforeRequest before_request;

 private:
  Result<wire::Reply> call_once(Subvolume& subvolume, SubvolumeId ordinal, wire::Request& request, const Caller& caller,
                                wire::Reply& refusal, std::span<std::byte> data_into);
  Result<void> pass_barrier(SubvolumeId authority, const wire::Reply& refusal, const Caller& caller);
  Result<void> prepare(SubvolumeId ordinal, wire::Request& request);
  void note_reply(SubvolumeId ordinal, wire::Reply& reply, const Caller& caller);

  std::array<std::atomic<uint64_t>, wire::kOrdinalMax + 1> verifiers_{};
  Topology& topology_;
  Coherence& coherence_;
};

}  // namespace voldfs::dht
