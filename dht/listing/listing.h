#pragma once

#include <cstdint>
#include <string>

#include "dht/node/entry.h"

namespace voldfs::dht {

class DirStream;  // dir_stream.h

// One directory entry as readdir gives it.
struct ListedEntry {
  std::string name;
  uint64_t cookie = 0;  // telldir position after it: {ordinal 10 bits, position 53 bits}; 1 and 2: "." and ".."
  uint64_t inode = 0;
  wire::ObjectType type{};
  bool has_attr = false;  // with attributes: `entry` is a whole lookup result
  Entry entry;
};

// Learns by which grants a stream's listing holds, in order to cache it. Called by the thread that reads the stream.
class ListingObserver {
 public:
  virtual ~ListingObserver() = default;
  // The stream starts, or starts again. `changes`: OwnChanges::count() of the directory. `set`: the grant on the set of
  // bricks that are read.
  virtual void started(uint64_t changes, const Grant& set) = 0;
  // The first page of a brick has come. Any later change of a name on that brick ends this grant.
  virtual void read(const Grant& grant) = 0;
};

}  // namespace voldfs::dht
