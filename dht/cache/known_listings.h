#pragma once

#include <cstddef>
#include <cstdint>
#include <list>
#include <map>
#include <mutex>
#include <optional>
#include <span>
#include <utility>
#include <vector>

#include "dht/util/dirent_view.h"
#include "dht/lease/grants.h"
#include "dht/node/node.h"

namespace voldfs::dht {

// What bricks have listed of small directories, names alone. The kernel keeps a listing only when it was read to its
// end. But rm(1) reads one entry of each directory to see whether it is empty, and then begins again; and what
// LookAhead has fetched for git's lookups, git lists next.
//
// A part holds as the kernel's listing does: until its brick recalls it, or this mount changes the directory. Any
// thread; its lock is a leaf.
class KnownListings {
 public:
  // All that one brick has of a directory.
  struct Part {
    std::vector<std::byte> page;  // as of kReaddir without attributes
    wire::ReaddirReply told{};
    Grant grant;
  };
  static constexpr size_t kPartBytesMax = 32u << 10;  // some 650 names
  static constexpr size_t kBytesMax = 4u << 20;       // of all parts; beyond it the oldest go

  explicit KnownListings(const Grants& grants) : grants_(grants) {}

  // Notes a brick's first page, if that is its last one too. `changes`: of the directory, before the request.
  void note(const Node& dir, uint64_t changes, const wire::ReaddirReply& told, std::span<const DirentView> entries,
            const Grant& grant);
  // Empty: the brick has to be asked.
  std::optional<Part> find(const Node& dir, uint16_t ordinal) const;

 private:
  using Key = std::pair<Id, uint16_t>;  // directory, brick
  struct Kept {
    Key key;
    uint64_t changes;
    Part part;
    size_t bytes() const;
  };

  void drop(const Key& key);  // REQUIRES: mutex_

  const Grants& grants_;
  mutable std::mutex mutex_;  // guards all below
  std::list<Kept> kept_;      // the oldest first
  std::map<Key, std::list<Kept>::const_iterator> by_key_;
  size_t bytes_ = 0;
};

}  // namespace voldfs::dht
