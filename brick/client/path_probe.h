#pragma once

#include <condition_variable>
#include <functional>
#include <map>
#include <memory>
#include <stop_token>
#include <thread>

#include "brick/base/mutex.h"
#include "brick/client/connection.h"

namespace voldfs::client {

using OpenConnection = std::function<Result<std::unique_ptr<Connection>>()>;

// Tests whether large frames pass in both directions on the connections that `open` makes, which must be of the kind
// kAsk. It returns false only if a later handshake has overtaken the echo twice in a row, so that a busy link or brick
// is not taken for a broken path. A brick that is too old for the test passes it. An error means that small frames do
// not pass either.
Result<bool> passes_large_frames(const OpenConnection& open);

// Tests the network paths from a client to one brick or replica set, and keeps testing those that are broken
// (docs/design/views.md). Its thread starts with the first test. A replica is named by its id in the map, and a plain
// brick by no id. Any thread.
class PathProbe {
 public:
  // `options` outlives this.
  PathProbe(BrickAddress address, const ClientOptions& options) : options_(options), address_(std::move(address)) {}

  void move_to(BrickAddress address);

  // Tests the path to the serving replica, unless it has just passed. If it loses large frames, the paths to the other
  // replicas count as losing them too until they have passed.
  void suspect(const Id& replica);
  // Asks a replica that does not answer until it does. A primary that has yielded for this client's sake waits for that
  // question.
  void revisit(const Id& replica);
  bool loses_frames(const Id& replica) const;
  // Tests the paths to the replicas other than the serving one once, unless they have just passed.
  void survey(const Id& serving);
  // Whether the paths to all those replicas have passed lately. An arbiter does not count.
  bool reaches_all_but(const Id& serving) const;

 private:
  enum class State : uint8_t { kSuspect, kSurveyed, kSilent, kLosesFrames };

  void add(const Id& replica, State state) REQUIRES(mutex_);
  bool has_passed_within(const Id& replica, int64_t period_ms) const REQUIRES(mutex_);
  void run(const std::stop_token& stop);
  Result<bool> test(const BrickAddress& endpoint, bool announces, const std::stop_token& stop) const;
  void note(const Id& replica, const BrickAddress& endpoint, const Result<bool>& has_passed) REQUIRES(mutex_);

  const ClientOptions& options_;
  mutable Mutex<LockLevel::kLeaf> mutex_;
  std::condition_variable_any changed_;
  BrickAddress address_ GUARDED_BY(mutex_);
  std::map<Id, State> paths_ GUARDED_BY(mutex_);        // those that are to be tested
  std::map<Id, int64_t> passed_ms_ GUARDED_BY(mutex_);  // when each replica's path has last passed
  bool is_due_ GUARDED_BY(mutex_) = false;              // the next round of tests begins at once
  int64_t rests_until_ms_ GUARDED_BY(mutex_) = 0;
  std::jthread thread_;  // last: it uses the others
};

}  // namespace voldfs::client
