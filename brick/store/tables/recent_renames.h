#pragma once

#include <deque>
#include <mutex>
#include <vector>

#include "brick/wire/quota.h"

namespace voldfs::store {

// The directories at home here that have got another parent, for the bricks that may have missed it. In memory only.
// Any thread.
class RecentRenames {
 public:
  void note(const wire::QuotaRename& rename);
  // Answers wire::QuotaQuery::kRenames.
  wire::QuotaRenames tell(const Id& stream, uint64_t since, std::vector<wire::QuotaRename>& renames) const;

 private:
  const Id stream_ = Id::random();
  mutable std::mutex mutex_;               // guards all below
  std::deque<wire::QuotaRename> renames_;  // the newest last
  uint64_t sequence_ = 0;
};

}  // namespace voldfs::store
