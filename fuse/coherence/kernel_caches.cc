#include "fuse/coherence/kernel_caches.h"

#include <spdlog/spdlog.h>

#include <chrono>
#include <cstring>
#include <thread>
#include <utility>
#include <vector>

#include "brick/client/brick_client.h"
#include "dht/files/open_file.h"
#include "fuse/coherence/kernel_inode.h"
#include "fuse/protocol/limits.h"
#include "fuse/transport/workers.h"

namespace voldfs::fuse {
namespace {

constexpr int64_t kFromStart = 0;

DataStamp stamp_of(const dht::Grants& grants, const dht::Entry& file) {
  return DataStamp::of(file.attr, file.attr_grants.empty() ? dht::Grant{} : file.attr_grants.front(),
                       grants.data_epoch());
}

}  // namespace

void KernelCaches::drop_pages_soon(const dht::NodePtr& node, int64_t start, int64_t size) {
  later_.run(std::chrono::milliseconds(0), [this, node, start, size] { link_.invalidate(*node, start, size); });
}

// By storing its last byte (fs/fuse/dev.c, fuse_notify_store); a store of none does not do it in all kernels. The byte
// is not left there, for this mount may have written another since it was read.
Result<void> KernelCaches::extend(const dht::OpenFilePtr& file, KernelPages& pages, uint64_t size,
                                  const dht::Caller& caller) {
  const dht::NodePtr& node = file->node();
  std::byte last{};
  for (int tries = 0;; ++tries) {
    const auto got = volume_.read(file, size - 1, {&last, 1}, caller);
    if (!got) return fail(got.error());
    if (*got != 0) break;
    // It has been cut since, and may still be longer than the kernel knows.
    const auto now = volume_.getattr(node, file, caller);
    if (!now) return fail(now.error());
    size = std::min(size, now->attr.size);
    if (size == 0 || tries == kReplacedMax) return {};
  }
  if (!pages.size().may_extend(size)) return {};  // it is being cut
  if (auto stored = link_.kernel.store(link_.number_of(*node), size - 1, {&last, 1}); !stored) return stored;
  if (!link_.invalidate(*node, static_cast<int64_t>(size - 1), sizeof last)) return fail(EIO);
  pages.size().note_extended(size);
  return {};
}

Result<void> KernelCaches::drop_old_pages(const dht::OpenFilePtr& file, dht::Entry& now, int64_t asked_ms,
                                          const dht::Caller& caller) {
  using enum KernelPages::BeforeRead;
  const auto pages = inode_of(*now.node).pages();
  // A page may be locked for a request that needs a worker.
  const bool may_wait = !WorkerBuffers::current().is_last();
  const auto step = pages->before_read(dht::Grants::Delivery(volume_.grants()), now.node->id(), now.attr,
                                       now.attr_grants, may_wait, asked_ms);
  if (step == kOtherTime) now.attr_grants.clear();
  if (step == kNothing || step == kOtherTime) return {};
  const DataStamp stamp = stamp_of(volume_.grants(), now);
  if (!link_.invalidate(*now.node, kFromStart)) return fail(EIO);
  if (step == kDropAndExtend)
    if (const auto extended = extend(file, *pages, now.attr.size, caller); !extended) return extended;
  pages->note_dropped(stamp);
  return {};
}

void KernelCaches::drop_if_longer(const dht::Entry& now, const dht::Caller& caller) {
  const auto pages = inode_of(*now.node).pages();
  const dht::OpenFilePtr reader = pages ? pages->before_size(now.attr, now.attr_grants) : nullptr;
  if (!reader || WorkerBuffers::current().is_last()) return;
  // All pages, because the kernel then ignores the reply, and drops none by itself.
  if (!link_.invalidate(*now.node, kFromStart).value_or(false)) return;
  // After an error the kernel learns the size at the next read.
  if (const auto extended = extend(reader, *pages, now.attr.size, caller); !extended)
    spdlog::debug("size_not_told file={} error={}", now.node->id().hex(), extended.error().code);
}

void KernelCaches::verify_pages(const dht::OpenFilePtr& file, uint64_t ticket, uint32_t thread,
                                std::function<void()> then) {
  const auto pages = inode_of(*file->node()).pages();
  const bool current = !pages || pages->are_current(dht::Grants::Delivery(volume_.grants()), file->node()->id());
  if (current) return then();
  std::lock_guard lock(mutex_);
  if (stopped_) return;
  waiters_[ticket] = {thread, std::move(then)};
  verifiers_.run_in_lane(file->brick(), [this, file, pages, ticket] {
    verify(file, *pages);
    end_verifying(ticket);
  });
}

void KernelCaches::give_up_verifying(uint64_t ticket) {
  uint32_t thread = 0;
  {
    std::lock_guard lock(mutex_);
    const auto waiter = waiters_.find(ticket);
    if (waiter == waiters_.end()) return;
    thread = waiter->second.thread;
  }
  if (client::is_being_killed(thread)) end_verifying(ticket);
}

// Unless it has ended before.
void KernelCaches::end_verifying(uint64_t ticket) {
  std::function<void()> then;
  {
    std::lock_guard lock(mutex_);
    const auto waiter = waiters_.find(ticket);
    if (waiter == waiters_.end()) return;
    then = std::move(waiter->second.then);
    waiters_.erase(waiter);
  }
  then();
}

// The attributes are asked for before the pages go: whatever is read again is no older than they.
void KernelCaches::verify(const dht::OpenFilePtr& file, KernelPages& pages) {
  dht::Caller quick;
  quick.only_if_up = true;
  const auto found = volume_.getattr(file->node(), file, quick);
  const DataStamp now = found ? stamp_of(volume_.grants(), *found) : DataStamp{};
  // After an error the next read asks first, and fails unless it can drop the pages.
  if (pages.are_current(now) || link_.invalidate(*file->node(), kFromStart)) pages.note_verified(now);
}

void KernelCaches::stop_verifying() {
  std::unique_lock lock(mutex_);
  stopped_ = true;
  lock.unlock();  // each ends what it is at, which takes the mutex
  verifiers_.stop();
}

}  // namespace voldfs::fuse
