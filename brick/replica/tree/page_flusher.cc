#include "brick/replica/tree/page_flusher.h"

#include "brick/replica/tree/limits.h"

namespace voldfs::replica {

void PageFlusher::note(const InodeKey& file, uint64_t bytes) {
  const std::lock_guard lock(mutex_);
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
  due_.add([this, file, bytes] {
    if (!is_stopping_.load()) submit_(file);
    backlog_bytes_ -= bytes;
  });
}

}  // namespace voldfs::replica
