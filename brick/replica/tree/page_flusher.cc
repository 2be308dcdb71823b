#include "brick/replica/tree/page_flusher.h"

#include "brick/replica/tree/limits.h"

namespace voldfs::replica {

PageFlusher::~PageFlusher() {
  {
    const std::lock_guard lock(mutex_);
    is_stopping_ = true;
  }
  wake_.notify_one();
  if (thread_.joinable()) thread_.join();
}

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
  due_.emplace_back(file, bytes);
  backlog_bytes_ += bytes;
  if (!thread_.joinable()) thread_ = std::thread([this] { run(); });
  wake_.notify_one();
}

void PageFlusher::run() {
  std::unique_lock lock(mutex_);
  while (true) {
    wake_.wait(lock, [&] { return is_stopping_ || !due_.empty(); });
    if (is_stopping_) return;
    const auto [file, bytes] = due_.front();
    due_.pop_front();
    lock.unlock();
    submit_(file);
    backlog_bytes_ -= bytes;
    lock.lock();
  }
}

}  // namespace voldfs::replica
