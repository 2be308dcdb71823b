#pragma once

#include <cstdint>
#include <mutex>
#include <optional>
#include <tuple>

#include "brick/wire/types.h"
#include "dht/lease/grant.h"

namespace voldfs::fuse {

// Longer than a thread of the kernel takes to process an answer, on a busy machine too.
inline constexpr int64_t kKernelSettleMs = 100;

// What the kernel takes for the size of a file that is open through the daemon, in bytes. It ignores an answer that an
// invalidation has overtaken (kernel_pages.h). A larger size can be told by other means then; a smaller one, or other
// permissions, cannot. Any thread; the mutex is a leaf.
class KernelSize {
 public:
  KernelSize(const wire::Attr& as_opened, const dht::Grant& grant);

  // Call for all attributes that the kernel is to get. True: another mount has made the file longer.
  // `grant` came with them, or is empty.
  bool note_told(const wire::Attr& attr, const dht::Grant& grant);
  // Whether the kernel must not be made to ignore answers: lately the file has shrunk, or got other permissions.
  bool needs_answers() const;
  bool is_exact() const;                 // the kernel surely has the size that was told last
  bool may_extend(uint64_t size) const;  // false: the file has shrunk since that was told
  void note_extended(uint64_t size);
  // Where the file ended before another mount made it longer, as long as the kernel may have zeros behind that.
  std::optional<uint64_t> former_end() const;

  // The kernel is about to change the file, and to take it to be so long at least.
  void note_written(uint64_t end);
  void note_emptied();
  // A read of pages has met the file's end, where the kernel may cut it (fs/fuse/file.c, fuse_short_read).
  void note_read_to(uint64_t end);

 private:
  using Time = std::tuple<int64_t, uint32_t>;
  using Access = std::tuple<uint32_t, uint32_t, uint32_t>;  // mode, owner, group

  bool is_overtaken(const wire::Attr& attr, int64_t now_ms) const;  // REQUIRES: mutex_

  mutable std::mutex mutex_;  // guards all below
  uint64_t size_;             // the kernel's, at most
  bool is_exact_ = false;
  std::optional<uint64_t> former_end_;
  uint64_t written_ = 0;    // how far this mount has written
  Time changed_;            // the latest ctime that was told
  dht::Grant changed_by_;   // the answer that it was in
  int64_t changed_ms_ = 0;  // when first, by CLOCK_BOOTTIME
  int64_t resized_ms_ = 0;  // when it was last told of another size than size_
  Access access_;
  int64_t needs_answers_until_ms_ = 0;
};

}  // namespace voldfs::fuse
