#include "brick/replica/tree/page_flusher.h"

#include "brick/replica/tree/limits.h"
#include "brick/store/disk/calls/credentials.h"

namespace voldfs::replica {

void PageFlusher::note(const InodeKey& file, uint64_t bytes) {
  const MutexLock lock(mutex_);
  const uint64_t of_file = dirty_[file] += bytes;
  dirty_bytes_ += bytes;
  if (of_file >= kWriteBackFileBytes) {
    enqueue(file, of_file);
    dirty_.erase(file);
    dirty_bytes_ -= of_file;
  }
  if (dirty_bytes_ < kWriteBackTotalBytes && dirty_.size() < kWriteBackFilesMax) return;
  for (const auto& [each, size] : dirty_)
    if (size >= kWriteBackBytesMin) enqueue(each, size);
  dirty_.clear();
  dirty_bytes_ = 0;
}

void PageFlusher::enqueue(const InodeKey& file, uint64_t bytes) {
  backlog_bytes_ += bytes;
  due_.run({}, [this, file, bytes] {
    const store::RootScope root;
    submit_(file);
    backlog_bytes_ -= bytes;
  });
}

}  // namespace voldfs::replica
