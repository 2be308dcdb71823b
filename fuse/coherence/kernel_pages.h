#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <mutex>
#include <span>
#include <utility>
#include <vector>

#include "brick/base/clock.h"
#include "brick/base/id.h"
#include "fuse/coherence/data_stamp.h"
#include "dht/lease/grants.h"
#include "fuse/coherence/kernel_size.h"

namespace voldfs::dht {
class OpenFile;
}

namespace voldfs::fuse {

// What this mount knows of the pages, size and times that the kernel caches of a file opened through the daemon. Any
// thread; the mutex comes before KernelSize's.
//
// The kernel asks for attributes before it reads, and drops its pages if size or mtime differ from what it knows. That
// is not enough (fs/fuse/inode.c, fuse_change_attributes). It takes the new size and time in first, so that another
// thread reads old pages while they are being dropped, and zeros behind the old end. It does not notice a change that
// leaves size and mtime as they were, or that it has heard of in the answer to a setattr. And it ignores an answer that
// was overtaken by an invalidation or by a write of its own. So
//   - once another mount may have changed the file, the kernel may keep no attributes until a read has asked, and this
//     mount has dropped the pages itself before the answer;
//   - attributes that may tell of another mount's change are delivered without permission to keep them, until the
//     kernel has surely taken them in: what it may not keep need not be invalidated, and an answer that an invalidation
//     does overtake tells nothing new;
//   - before a process hears that it has a lock, the pages are dropped, unless nobody else can have changed the file
//     since they were read.
class KernelPages {
 public:
  // `as_opened`, `stamp`: the file at an open while nobody else has it open. That open drops the older pages, except
  // those known to be still the file's content: by the grant `verified` while it holds, or by note_verified().
  KernelPages(const wire::Attr& as_opened, const DataStamp& stamp, const dht::Grant& verified = {});
  // Whether the pages from before the first open have surely gone, or need not. The kernel drops them behind the
  // answer.
  bool is_first_open_done() const;

  // Call when attributes with these grants are about to be delivered. Returns whether the kernel may keep them.
  bool tell(const dht::Grants::Delivery& delivery, const Id& file, bool is_open, const wire::Attr& attr,
            std::span<const dht::Grant> grants);

  enum class BeforeRead {
    kNothing,
    kDrop,           // the pages, and call note_dropped(). That makes the kernel ignore the answer
    kDropAndExtend,  // the same, and the kernel has to be told the size by other means
    // The kernel must not ignore the answer, for the file has shrunk, or has other permissions. The attributes have
    // been given another mtime, by which it drops the pages itself; nobody may keep them.
    kOtherTime,
  };
  // What is to be done before the kernel gets the attributes that it asks for before a read. `may_wait`: for pages.
  // `asked_ms`: when its request came, by CLOCK_BOOTTIME.
  BeforeRead before_read(const dht::Grants::Delivery& delivery, const Id& file, wire::Attr& attr,
                         std::span<const dht::Grant> grants, bool may_wait, int64_t asked_ms = boottime_ms());
  // The kernel will ignore the answers to reads that wait now, and kOtherTime with them.
  void note_answers_overtaken();
  // No page in the kernel is older than what the stamp tells of.
  void note_dropped(const DataStamp& now);

  // The kernel gets an open through the daemon, or has released one. A kept open outlives the kernel's.
  void note_opened();
  void note_released();
  // An open that reads pages is about to be answered.
  void note_reader(const std::shared_ptr<dht::OpenFile>& file = nullptr);
  // Call before the kernel gets attributes that no read has asked for. Returns one of those opens if a read could find
  // zeros behind KernelSize::former_end() while the kernel takes the size in.
  std::shared_ptr<dht::OpenFile> before_size(const wire::Attr& attr, std::span<const dht::Grant> grants);
  KernelSize& size() { return size_; }

  // The kernel has just made its inode from an answer with this grant, and has no pages of the file. Ignored if the
  // kernel has been told anything else of the file.
  void begin(const dht::Grant& grant);

  // The first open, with this grant, has the kernel drop the older pages. They have gone when it sends what it has
  // written to new ones: from then on those are verified by the grant.
  void note_first_open_drops(const dht::Grant& grant);
  void note_writing();
  // Another mount has changed the file, though its size and times may not show it: one write sets them before its data.
  void note_recalled();
  // Call when this mount changes the file other than through the kernel's pages.
  void forget();

  // While it lives, the kernel is reading pages of the file.
  class [[nodiscard]] Reading {
   public:
    explicit Reading(std::shared_ptr<KernelPages> pages) : pages_(std::move(pages)) {  // null: no pages are read
      if (pages_) pages_->reading_.fetch_add(1);
    }
    ~Reading();
    Reading(const Reading&) = delete;
    Reading& operator=(const Reading&) = delete;

   private:
    const std::shared_ptr<KernelPages> pages_;
  };
  // Whether the kernel may have read pages since it sent the request that is being answered now.
  bool were_read_lately() const;

  // True: a grant shows that nobody but this mount can have changed the file since the last note_verified().
  bool are_current(const dht::Grants::Delivery& delivery, const Id& file) const;
  // True: the file still looks as it did then, and a change would show.
  bool are_current(const DataStamp& now) const;
  // The grant that the first are_current() checks.
  dht::Grant verified_by() const;
  // All pages in the kernel are at least as new as what the stamp tells of.
  void note_verified(const DataStamp& now);

 private:
  // These REQUIRE mutex_.
  // Whether no page is older than `now`, which is what the brick has just told.
  bool are_as_new_as(const dht::Grants::Delivery& delivery, const Id& file, const DataStamp& now);
  void note_told(const wire::Attr& attr, std::span<const dht::Grant> grants);

  // Longer than a request of the kernel is on its way to us, on a busy machine too.
  static constexpr int64_t kOnItsWayMs = 10'000;

  KernelSize size_;
  std::atomic<int> reading_ = 0;
  std::atomic<int64_t> last_read_ms_ = -kOnItsWayMs;
  mutable std::mutex mutex_;
  std::vector<std::weak_ptr<dht::OpenFile>> readers_;  // guarded by mutex_
  bool has_reader_ = false;   // guarded by mutex_: or has had one
  uint32_t opens_ = 0;        // guarded by mutex_: the kernel's
  bool is_released_ = false;  // guarded by mutex_: the last of them has ended
  bool is_new_ = true;        // guarded by mutex_: the kernel has been told nothing yet
  dht::Grant told_;           // guarded by mutex_: unbroken since the kernel was told what the file looks like
  int64_t settled_ms_ = 0;    // guarded by mutex_: when the kernel has surely taken that in
  int64_t overtaken_ms_ = 0;  // guarded by mutex_: the kernel may ignore the answers to what has come before
  dht::Grant first_open_;     // guarded by mutex_: until it has become verified_'s, or never will
  DataStamp verified_;        // guarded by mutex_
  DataStamp dropped_;         // guarded by mutex_: no page is older; nobody has changed the file under its grant
  uint32_t times_told_ = 0;   // guarded by mutex_: how many other times of modification
};

}  // namespace voldfs::fuse
