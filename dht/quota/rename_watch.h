#pragma once

#include <map>
#include <set>
#include <vector>

#include "dht/quota/usage_exchange.h"

namespace voldfs::dht {

// Finds the directories of a running brick that would not follow a rename across a quota's border. They have missed a
// rename, as while the brick was cut off, or they are parked and the brick lacks their parent. One thread.
class RenameWatch {
 public:
  explicit RenameWatch(UsageExchange& exchange) : exchange_(exchange) {}

  // Asks the other bricks for their recent renames, and the own one about those. False: a brick may have forgotten
  // some, because it has restarted or had too many, so all directories are in doubt.
  bool poll();
  // What the last two polls have found. One poll may meet a rename that is under way.
  const std::vector<Id>& strays() const { return strays_; }
  void forget(const std::vector<Id>& mended);

 private:
  bool hear(uint16_t ordinal);
  // No `renames`: among the parked directories.
  Result<std::vector<Id>> ask_for_strays(std::span<const wire::QuotaRename> renames);

  UsageExchange& exchange_;
  std::map<uint16_t, wire::QuotaRenames> heard_;  // by ordinal
  std::map<Id, Id> told_parents_;                 // until the own copy is known to agree
  std::set<Id> suspects_;                         // of the last poll
  std::vector<Id> strays_;
  uint64_t polls_ = 0;
};

}  // namespace voldfs::dht
