#pragma once

#include <list>
#include <set>
#include <string>
#include <vector>

#include "brick/base/id.h"
#include "brick/base/mutex.h"

namespace voldfs::replica {

// A mount (a client) that is searching for the primary. Replicas send this structure to each other as it is in memory.
struct Searcher {
  Id client;
  uint64_t host = 0;  // A hash of the mount's address, or 0 if it uses the unix socket.
};
static_assert(sizeof(Searcher) == 24);

// Tracks the clients that keep asking this replica who the primary is. A client does that only while it cannot reach a
// primary. So if the set has a primary, such a search shows that the client is cut off from that primary. The replicas'
// own heartbeats cannot reveal this.
//
// Each replica has one PrimarySearches. The Gateway creates an Entry for each connection that asks. The status shows
// lasting(), and mounts() is sent to the other replicas, so that the primary can hand its role to a replica that more
// clients reach (role/mount_reach.h). Any thread may call any method.
class PrimarySearches {
  struct Search {
    Searcher searcher;
    std::string address;
    bool may_mount;
    // The times of the first and the last question, as values of boottime_ms().
    int64_t since_ms, asked_ms;
  };

 public:
  // Registers the search of one connection. The search counts while the Entry exists and the client has asked within
  // the last kMountSilenceMs.
  class Entry {
   public:
    // Registers the first question. `may_mount` is true if the client is a mount that a primary would admit. `all` must
    // outlive this object.
    Entry(PrimarySearches& all, const Id& client, const std::string& address, bool may_mount);
    ~Entry();
    Entry(const Entry&) = delete;
    Entry& operator=(const Entry&) = delete;

    // Notes that the client has asked again.
    void note_question();

   private:
    PrimarySearches& all_;
    std::list<Search>::iterator at_;
  };

  // Returns the addresses of the clients that have been searching for longer than a failover takes (kLastingSearchMs).
  // The unix socket is represented by an empty string.
  std::set<std::string> lasting() const;

  // Returns all searching mounts that a primary would admit, however recently they have started to search.
  std::vector<Searcher> mounts() const;

  // Records the mounts that could not reach this replica, when it steps down as the primary for their sake. The list
  // replaces the previous one. It is cleared as soon as one of these mounts, or another client on the same host, asks
  // this replica for the primary.
  void miss(std::vector<Searcher> mounts);

  // Returns true while the list of miss() is not empty, which means that this replica may still be cut off.
  bool misses_mounts() const;

 private:
  mutable Mutex<LockLevel::kLeaf> mutex_;
  std::list<Search> list_ GUARDED_BY(mutex_);
  std::vector<Searcher> missed_ GUARDED_BY(mutex_);
};

}  // namespace voldfs::replica
