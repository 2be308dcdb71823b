#pragma once

#include <deque>
#include <vector>

#include "brick/base/mutex.h"
#include "brick/wire/quota.h"

namespace voldfs::store {

// Remembers the latest renames that have moved a directory to another parent, for the directories whose home is this
// brick. The other bricks poll the list, because a brick that has missed a rename would count its copy of the directory
// for the wrong quota. The list is kept only in memory. Any thread may use this class.
class RecentRenames {
 public:
  void note(const wire::QuotaRename& rename);
  // Answers wire::QuotaQuery::kRenames.
  wire::QuotaRenames tell(const Id& stream, uint64_t since, std::vector<wire::QuotaRename>& renames) const;

 private:
  const Id stream_ = Id::random();
  mutable Mutex<LockLevel::kLeaf> mutex_;
  std::deque<wire::QuotaRename> renames_ GUARDED_BY(mutex_);  // The newest rename is last.
  uint64_t sequence_ GUARDED_BY(mutex_) = 0;
};

}  // namespace voldfs::store
