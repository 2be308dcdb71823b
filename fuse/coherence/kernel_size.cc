#include "fuse/coherence/kernel_size.h"

#include <algorithm>

#include "brick/base/clock.h"

namespace voldfs::fuse {

KernelSize::KernelSize(const wire::Attr& as_opened, const dht::Grant& grant)
    : size_(as_opened.size),
      changed_(as_opened.ctime, as_opened.ctime_ns),
      changed_by_(grant),
      access_(as_opened.mode, as_opened.uid, as_opened.gid) {}

// Of one time there may be two answers, for a write sets it before the size. A file that has grown is believed in spite
// of its time: a brick's clock may have been set back.
bool KernelSize::is_overtaken(const wire::Attr& attr, int64_t now_ms) const {
  const Time changed(attr.ctime, attr.ctime_ns);
  if (changed == changed_) return attr.size < size_ && now_ms < changed_ms_ + kKernelSettleMs;
  return changed < changed_ && (attr.size <= size_ || now_ms < needs_answers_until_ms_);
}

bool KernelSize::note_told(const wire::Attr& attr, const dht::Grant& grant) {
  const Time changed(attr.ctime, attr.ctime_ns);
  const Access access(attr.mode, attr.uid, attr.gid);
  const int64_t now = boottime_ms();
  std::lock_guard lock(mutex_);
  if (attr.size != size_) is_exact_ = false, resized_ms_ = now;
  // Each copy of a file has its own ctime. After a move or a reconnect, another copy may be answering.
  const bool is_other_copy =
      grant.brick != 0 && (grant.brick != changed_by_.brick || grant.generation > changed_by_.generation);
  if (!is_other_copy && is_overtaken(attr, now)) return false;  // the kernel ignores it, as a rule
  if (grant.brick != 0) changed_by_ = grant;
  if (changed != changed_) changed_ms_ = now;
  if (attr.size < size_ || access != access_) needs_answers_until_ms_ = now + kKernelSettleMs;
  const bool has_grown = attr.size > std::max(size_, written_);
  if (has_grown) former_end_ = std::min(size_, former_end_.value_or(size_));
  size_ = attr.size, changed_ = changed, access_ = access;
  return has_grown;
}

bool KernelSize::needs_answers() const {
  std::lock_guard lock(mutex_);
  return boottime_ms() < needs_answers_until_ms_;
}

bool KernelSize::is_exact() const {
  std::lock_guard lock(mutex_);
  return is_exact_;
}

bool KernelSize::may_extend(uint64_t size) const {
  std::lock_guard lock(mutex_);
  return size <= size_;
}

// An answer with the size of before may still be taken in: that to a SETATTR is, whatever has overtaken it.
void KernelSize::note_extended(uint64_t size) {
  std::lock_guard lock(mutex_);
  is_exact_ = size == size_ && boottime_ms() >= resized_ms_ + kKernelSettleMs;
  if (former_end_) former_end_ = size < size_ ? std::optional(size) : std::nullopt;
}

std::optional<uint64_t> KernelSize::former_end() const {
  std::lock_guard lock(mutex_);
  return former_end_;
}

void KernelSize::note_written(uint64_t end) {
  std::lock_guard lock(mutex_);
  written_ = std::max(written_, end);
  if (end > size_) size_ = end, is_exact_ = false;
}

void KernelSize::note_emptied() {
  std::lock_guard lock(mutex_);
  if (size_ > 0) needs_answers_until_ms_ = boottime_ms() + kKernelSettleMs;
  size_ = written_ = 0, is_exact_ = false;
}

void KernelSize::note_read_to(uint64_t end) {
  std::lock_guard lock(mutex_);
  is_exact_ &= end >= size_;
}

}  // namespace voldfs::fuse
