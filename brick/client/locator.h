#pragma once

#include <condition_variable>
#include <map>
#include <memory>
#include <stop_token>
#include <thread>

#include "brick/base/mutex.h"
#include "brick/client/connection.h"
#include "brick/client/path_probe.h"
#include "brick/client/view_poller.h"

namespace voldfs::client {

// Knows where a brick is served now, and makes every connection of a session to it.
//
// A replica set is served by its primary. Whenever that is not trusted, a thread of this class searches: it has all
// replicas polled for their views. As soon as one knows of a newer term, every connection is cut, whatever it is
// blocked in. A plain brick needs no thread. Any thread; under the mutex only that of the PathProbe is taken.
class Locator {
 public:
  Locator(BrickAddress address, const ClientOptions& options);

  BrickAddress address() const;  // as BrickClient::address()
  void move_to(BrickAddress address);
  bool is_replicated() const;

  // As Connection::open(). kNotPrimary also if none is known.
  Result<std::unique_ptr<Connection>> open(ConnectionKind kind, uint64_t session) const;

  // Begins a search, and waits up to kPrimaryWaitMs for a replica that serves in the newest term. The search goes on
  // until trust_until(). kNotPrimary: replicas answer, but none serves. Otherwise the errors of ViewPoller::Report.
  // Succeeds at once for a plain brick.
  Result<void> find_primary();
  // The primary has answered. Ends the search; the next begins at this boottime_ms(), unless it answers again.
  // While its path loses large frames the search goes on instead, which shows the other replicas that they are reached.
  void trust_until(int64_t until_ms);
  // Has the path to the brick, or to its primary, tested for the loss of large frames.
  void suspect_path();
  bool loses_frames() const;  // the verdict on that path
  // Tests the paths to the other replicas in the background. reaches_all() has the verdict.
  void survey_paths();
  bool reaches_all() const;
  // The highest that a search has met.
  uint64_t map_version() const;

 private:
  // What was heard last of one replica.
  struct Heard {
    uint64_t term = 0;       // stays while it is away, so that an older primary is not followed
    Error error{ETIMEDOUT};  // of this search; kNotPrimary if it has answered
    Id primary{};
  };

  void watch(const std::stop_token& stop);
  void search(const BrickAddress& set, uint64_t number, const std::stop_token& stop);
  void start_watch() REQUIRES(mutex_);
  void note(size_t index, const Result<ViewPoller::Answer>& answer) REQUIRES(mutex_);
  Error why_not_found() const REQUIRES(mutex_);
  void note_broken_path() REQUIRES(mutex_);

  const ClientOptions& options_;
  mutable Mutex<LockLevel::kUnordered> mutex_;
  std::condition_variable_any changed_;
  BrickAddress address_ GUARDED_BY(mutex_);
  BrickAddress endpoint_ GUARDED_BY(mutex_);    // the plain brick, or the primary that was found last
  Id endpoint_replica_ GUARDED_BY(mutex_);      // its id in the map; none for a plain brick
  bool is_deposed_ GUARDED_BY(mutex_) = false;  // endpoint_ is not of term_
  // True if endpoint_ has said that it serves, and find_primary() has not returned that yet.
  bool is_confirmed_ GUARDED_BY(mutex_) = false;
  uint64_t term_ GUARDED_BY(mutex_) = 0;          // the newest in heard_
  std::stop_source cut_ GUARDED_BY(mutex_);       // of the connections of term_
  std::map<Id, Heard> heard_ GUARDED_BY(mutex_);  // by the id in the map
  uint64_t map_version_ GUARDED_BY(mutex_) = 0;
  int64_t trusted_until_ms_ GUARDED_BY(mutex_) = INT64_MAX;
  int64_t warns_at_ms_ GUARDED_BY(mutex_) = 0;  // of a primary that only others reach
  uint64_t search_ GUARDED_BY(mutex_) = 0;      // a search ends when this changes
  PathProbe paths_;
  std::jthread watch_ GUARDED_BY(mutex_);  // last: it uses the others
};

}  // namespace voldfs::client
