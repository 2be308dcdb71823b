#include "fuse/coherence/kernel_caches.h"

#include <spdlog/spdlog.h>

#include <chrono>
#include <cstring>
#include <thread>
#include <utility>
#include <vector>

#include "brick/client/brick_client.h"
#include "dht/files/open_file.h"
#include "fuse/protocol/limits.h"
#include "fuse/protocol/rate_limit.h"
#include "fuse/ops/request.h"
#include "fuse/transport/workers.h"

namespace voldfs::fuse {
namespace {

// From a reply until the kernel has made an inode of it, at most. Worker and application both need a CPU for that, and
// the worker may be the last to get one (idle_wait.h).
constexpr int64_t kNewInodeMs = 500;
constexpr std::chrono::microseconds kNewInodeStep{50};  // as a rule it takes less

// Of a directory the listing that the kernel keeps goes along: its pages are locked for moments only. A file's are
// locked while they are read and written, which may wait for the one who waits for us; they go before the next read.
constexpr int64_t kFromStart = 0, kNone = -1;

int64_t pages_of(const dht::Node& node) { return node.is_directory() ? kFromStart : kNone; }

dht::DataStamp stamp_of(const dht::Entry& file) {
  return dht::DataStamp::of(file.attr, file.attr_grants.empty() ? dht::Grant{} : file.attr_grants.front());
}

}  // namespace

Result<bool> KernelCaches::invalidate(const dht::NodePtr& node, int64_t start, int64_t size) {
  auto found = mount_.notifier->invalidate_inode(node_number(mount_, *node), start, size);
  static RateLimit limit(1'000'000);
  if (uint64_t skipped = 0; !found && limit.allow(&skipped))
    spdlog::error("inode_not_invalidated error=\"{}\" skipped={}", std::strerror(found.error().code), skipped);
  return found;
}

void KernelCaches::drop_open(const dht::NodePtr& node) { mount_.kept_opens->drop(node->id()); }

Result<void> KernelCaches::drop_attributes(const dht::NodePtr& node) {
  for (;;) {
    const auto found = invalidate(node, pages_of(*node));
    if (!found) return fail(found.error());
    if (*found) return {};
    // It has forgotten the inode, if it had one; or will make it of a reply that is on its way, which has been counted.
    const bool may_come =
        mount_.volume->nodes().is_counted(*node) && dht::Node::kernel_ms() - node->told_to_keep_ms() <= kNewInodeMs;
    if (!may_come) return {};
    std::this_thread::sleep_for(kNewInodeStep);
  }
}

void KernelCaches::drop_pages_soon(const dht::NodePtr& node, int64_t start, int64_t size) {
  later_.run(std::chrono::milliseconds(0), [this, node, start, size] { invalidate(node, start, size); });
}

void KernelCaches::drop_opens() { mount_.kept_opens->drop_all(); }

void KernelCaches::drop_late(const dht::NodePtr& node) {
  invalidate(node, pages_of(*node));
  if (const auto pages = node->kernel_pages()) pages->note_answers_overtaken();
}

// By storing its last byte (fs/fuse/dev.c, fuse_notify_store); a store of none does not do it in all kernels. The byte
// is not left there, for this mount may have written another since it was read.
Result<void> KernelCaches::extend(const dht::OpenFilePtr& file, uint64_t size, const dht::Caller& caller) {
  const dht::NodePtr& node = file->node();
  std::byte last{};
  for (int tries = 0;; ++tries) {
    const auto got = mount_.volume->read(file, size - 1, {&last, 1}, caller);
    if (!got) return fail(got.error());
    if (*got != 0) break;
    // It has been cut since, and may still be longer than the kernel knows.
    const auto now = mount_.volume->getattr(node, file, caller);
    if (!now) return fail(now.error());
    size = std::min(size, now->attr.size);
    if (size == 0 || tries == kReplacedMax) return {};
  }
  if (!node->kernel_pages()->size().may_extend(size)) return {};  // it is being cut
  if (auto stored = mount_.notifier->store(node_number(mount_, *node), size - 1, {&last, 1}); !stored) return stored;
  if (!invalidate(node, static_cast<int64_t>(size - 1), sizeof last)) return fail(EIO);
  node->kernel_pages()->size().note_extended(size);
  return {};
}

Result<void> KernelCaches::drop_old_pages(const dht::OpenFilePtr& file, dht::Entry& now, int64_t asked_ms,
                                          const dht::Caller& caller) {
  using enum dht::KernelPages::BeforeRead;
  const auto pages = now.node->kernel_pages();
  // A page may be locked for a request that needs a worker.
  const bool may_wait = !WorkerBuffers::current().is_last();
  const auto step = pages->before_read(dht::Grants::Delivery(mount_.volume->grants()), now.node->id(), now.attr,
                                       now.attr_grants, may_wait, asked_ms);
  if (step == kOtherTime) now.attr_grants.clear();
  if (step == kNothing || step == kOtherTime) return {};
  if (!invalidate(now.node, kFromStart)) return fail(EIO);
  if (step == kDropAndExtend)
    if (const auto extended = extend(file, now.attr.size, caller); !extended) return extended;
  pages->note_dropped(stamp_of(now));
  return {};
}

void KernelCaches::verify_pages(const dht::OpenFilePtr& file, uint64_t ticket, uint32_t thread,
                                std::function<void()> then) {
  const auto pages = file->node()->kernel_pages();
  const bool current = !pages || pages->are_current(dht::Grants::Delivery(mount_.volume->grants()), file->node()->id());
  if (current) return then();
  std::lock_guard lock(mutex_);
  if (stopped_) return;
  waiters_[ticket] = {thread, std::move(then)};
  auto& verifier = verifiers_[file->brick()];
  if (!verifier) verifier = std::make_unique<dht::Later>();
  verifier->run(std::chrono::milliseconds(0), [this, file, pages, ticket] {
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
void KernelCaches::verify(const dht::OpenFilePtr& file, dht::KernelPages& pages) {
  dht::Caller quick;
  quick.only_if_up = true;
  const auto found = mount_.volume->getattr(file->node(), file, quick);
  const dht::DataStamp now = found ? stamp_of(*found) : dht::DataStamp{};
  // After an error the next read asks first, and fails unless it can drop the pages.
  if (pages.are_current(now) || invalidate(file->node(), kFromStart)) pages.note_verified(now);
}

void KernelCaches::stop_verifying() {
  decltype(verifiers_) verifiers;  // each ends what it is at, which takes the mutex
  std::lock_guard lock(mutex_);
  stopped_ = true;
  verifiers.swap(verifiers_);
}

}  // namespace voldfs::fuse
