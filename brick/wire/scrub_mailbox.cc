#include "brick/wire/scrub_mailbox.h"

#include <algorithm>
#include <utility>

namespace voldfs::wire {

void ScrubMailbox::open(const WalkCursor& covered) {
  const uint64_t ticket = IdHash{}(Id::random()) | 1U;
  const MutexLock lock(mutex_);
  ticket_ = ticket;
  role_ = kScrubMayLead;
  news_ = {};
  news_.covered = covered;
}

void ScrubMailbox::close() {
  const MutexLock lock(mutex_);
  ticket_ = 0;
  role_ = 0;
  news_ = {};
}

void ScrubMailbox::set_role(uint32_t flags) {
  const MutexLock lock(mutex_);
  role_ = flags;
}

ScrubMailbox::News ScrubMailbox::read() {
  const MutexLock lock(mutex_);
  News news = news_;
  news_.position.reset();
  return news;
}

ScrubBody ScrubMailbox::answer(const ScrubBody& request, std::vector<Id> unnamed, int64_t now_us) {
  const MutexLock lock(mutex_);
  if (ticket_ != 0 && request.ticket == ticket_) {
    news_.position = request.cursor;
    news_.flags |= request.flags & kScrubSettled;
    if ((request.flags & kScrubCovered) != 0) news_.covered = std::max(news_.covered, request.cursor);
    if ((request.flags & kScrubEnded) != 0) {
      news_.flags |= request.flags;
      news_.error = request.error;
      news_.unnamed = std::move(unnamed);
      ticket_ = 0;
    }
  }
  const bool do_mounts_work = now_us < mounts_until_us_.load(std::memory_order_relaxed);
  return {ticket_, news_.covered, role_ | (do_mounts_work ? kScrubMountsWork : 0), 0};
}

}  // namespace voldfs::wire
