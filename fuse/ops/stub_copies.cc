#include "fuse/ops/stub_copies.h"

#include "brick/base/disk/xattr_names.h"
#include "fuse/protocol/limits.h"

namespace voldfs::fuse {

bool StubCopies::is_mark(std::string_view attribute) {
  return attribute == store::kXattrLink || attribute == "trusted.glusterfs.dht.linkto";
}

void StubCopies::add(uint32_t pid, const Id& file) {
  const MutexLock lock(mutex_);
  if (!copies_.emplace(pid, file).second) return;
  by_age_.emplace_back(pid, file);
  if (by_age_.size() <= kStubCopiesMax) return;
  copies_.erase(by_age_.front());
  by_age_.pop_front();
}

bool StubCopies::has_any(uint32_t pid) const {
  const MutexLock lock(mutex_);
  const auto first = copies_.lower_bound({pid, Id{}});
  return first != copies_.end() && first->first == pid;
}

bool StubCopies::has(uint32_t pid, const Id& file) const {
  const MutexLock lock(mutex_);
  return copies_.contains({pid, file});
}

}  // namespace voldfs::fuse
