#pragma once

#include <list>
#include <set>
#include <string>
#include <vector>

#include "brick/base/id.h"
#include "brick/base/mutex.h"

namespace voldfs::replica {

// A mount that asks for the primary, as replicas tell each other of it.
struct Searcher {
  Id client;
  uint64_t host = 0;  // a hash of its address; 0: the unix socket
};
static_assert(sizeof(Searcher) == 24);

// The clients that keep asking this replica who the primary is. They do that only while they have none. Any thread.
class PrimarySearches {
  struct Search {
    Searcher searcher;
    std::string address;
    bool may_mount;
    int64_t since_ms, asked_ms;
  };

 public:
  // One connection's search, for as long as it lives and asks.
  class Entry {
   public:
    // `may_mount`: the client is a mount, and a primary would admit it.
    Entry(PrimarySearches& all, const Id& client, const std::string& address, bool may_mount);
    ~Entry();
    Entry(const Entry&) = delete;
    Entry& operator=(const Entry&) = delete;

    void note_question();

   private:
    PrimarySearches& all_;
    std::list<Search>::iterator at_;
  };

  // The addresses of those that have searched for longer than a failover takes. The unix socket's is empty.
  std::set<std::string> lasting() const;
  // All that may mount, however short their search.
  std::vector<Searcher> mounts() const;

  // These mounts do not reach this replica. It misses them until one of them, or of their hosts, asks.
  void miss(std::vector<Searcher> mounts);
  bool misses_mounts() const;

 private:
  mutable Mutex<LockLevel::kLeaf> mutex_;
  std::list<Search> list_ GUARDED_BY(mutex_);
  std::vector<Searcher> missed_ GUARDED_BY(mutex_);
};

}  // namespace voldfs::replica
