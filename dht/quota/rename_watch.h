#pragma once

#include <map>
#include <vector>

#include "dht/quota/usage_exchange.h"

namespace voldfs::dht {

// Finds the renames of directories that a running brick has missed, as while it was cut off. It asks the other bricks
// for their recent ones, and compares the parents with those of its own copies. One thread.
class RenameWatch {
 public:
  explicit RenameWatch(UsageExchange& exchange) : exchange_(exchange) {}

  // False: there were more renames than a brick remembers, so all directories are in doubt.
  bool poll();
  // The copies that had another parent in the last two polls. One poll may meet a rename that is under way.
  std::vector<Id> missed() const;
  void forget(const std::vector<Id>& mended);

 private:
  struct Doubt {
    Id parent;
    uint32_t polls = 0;  // in which the own copy had another
  };

  bool hear(uint16_t ordinal);
  void compare(const std::vector<Id>& ids);

  UsageExchange& exchange_;
  std::map<uint16_t, wire::QuotaRenames> heard_;  // by ordinal
  std::map<Id, Doubt> doubts_;
};

}  // namespace voldfs::dht
