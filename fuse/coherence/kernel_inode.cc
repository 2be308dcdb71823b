#include "fuse/coherence/kernel_inode.h"

#include <sys/stat.h>

#include <algorithm>
#include <mutex>
#include <utility>

#include "fuse/coherence/kernel.h"

namespace voldfs::fuse {

// With its reference counts and malloc's header it fills 384 bytes. 16 more are 1.5 MiB for 100,000 files.
static_assert(sizeof(KernelInode) <= 360);

namespace {

constexpr uint16_t kNoThread = 0, kSeveralThreads = UINT16_MAX;
constexpr uint16_t kUnsettledPermissions = 0x4000;  // beside their hash: they are new since told_to_keep_ms_

// Never 0, and never the same for two modes with the same owners.
uint16_t hash_of_permissions(const wire::Attr& attr) {
  const uint32_t owners = attr.uid * 0x9e3779b1u + attr.gid * 0x85ebca6bu;
  return static_cast<uint16_t>(0x8000 | ((attr.mode & 07777) ^ (owners >> 18)));
}

uint16_t hash_of_thread(uint32_t thread) {
  return thread == 0 ? kSeveralThreads : static_cast<uint16_t>(1 + thread % (kSeveralThreads - 1));
}

}  // namespace

dht::NodePtr make_kernel_inode(const Id& id, wire::ObjectType type) { return std::make_shared<KernelInode>(id, type); }

int64_t end_of_validity(double seconds) {
  constexpr int64_t kTicksMs = 20;    // the kernel rounds up to its ticks
  constexpr double kMaxMs = 1 << 30;  // for attribute-timeout, which asks for no coherence
  return kernel_ms() + static_cast<int64_t>(std::min(seconds * 1'000, kMaxMs)) + kTicksMs;
}

void KernelInode::note_kept(double seconds, uint32_t mode) {
  if (seconds <= 0) return;
  kept_until_ms_.store(static_cast<uint32_t>(end_of_validity(seconds)), std::memory_order_relaxed);
  if (mode & (S_ISUID | S_ISGID)) kept_set_id_.store(true, std::memory_order_release);
  told_to_keep_ms_.store(kernel_ms(), std::memory_order_release);
  is_kept_.store(true, std::memory_order_release);
}

// A validity that is weeks old may seem not to have ended, which costs an invalidation.
void KernelInode::end_if_run_out() {
  const uint32_t until_ms = kept_until_ms_.load(std::memory_order_relaxed);
  if (until_ms != 0 && static_cast<int32_t>(static_cast<uint32_t>(kernel_ms()) - until_ms) > 0)
    is_kept_.store(false, std::memory_order_release);
}

bool KernelInode::end_kept(bool with_acl) {
  const bool had_acl = with_acl && is_acl_kept_.exchange(false, std::memory_order_acq_rel);
  return is_kept_.exchange(false, std::memory_order_acq_rel) || had_acl;
}

bool KernelInode::tell_permissions(const wire::Attr& attr) {
  const uint16_t hash = hash_of_permissions(attr);
  uint16_t before = permissions_.load();
  if (before == hash) return true;
  if (before != 0 && before != (hash | kUnsettledPermissions)) {
    told_to_keep_ms_ = kernel_ms();  // first, for another thread that tells the same
    permissions_ = hash | kUnsettledPermissions;
    return false;
  }
  if (before != 0 && kernel_ms() - told_to_keep_ms() < kKernelSettleMs) return false;
  return permissions_.compare_exchange_strong(before, hash) || before == hash;
}

void KernelInode::note_permissions_taken(const wire::Attr& attr) { permissions_ = hash_of_permissions(attr); }

void KernelInode::note_told_to(uint32_t thread) {
  const uint16_t own = hash_of_thread(thread);
  uint16_t before = kNoThread;
  if (!told_to_.compare_exchange_strong(before, own) && before != own) told_to_ = kSeveralThreads;
}

bool KernelInode::end_told_to_others(uint32_t thread) {
  const uint16_t told = told_to_.exchange(kNoThread);
  return told == kSeveralThreads || (told != kNoThread && told != hash_of_thread(thread));
}

std::shared_ptr<KernelPages> KernelInode::pages() const {
  if (!has_pages_.load(std::memory_order_acquire)) return nullptr;
  const std::lock_guard lock(content_mutex_);
  return content_ ? content_->pages : nullptr;
}

bool KernelInode::make_pages(const wire::Attr& as_opened, const DataStamp& stamp) {
  const std::lock_guard lock(content_mutex_);
  if (!content_) content_ = std::make_unique<Content>();
  if (content_->pages) return false;
  content_->pages =
      std::make_shared<KernelPages>(as_opened, stamp, data_stamp_.is_known() ? dht::Grant{} : data_stamp_.grant());
  has_pages_.store(true, std::memory_order_release);
  return true;
}

// An open counts before its make_pages(), and that takes the lock. So the pages never end under an open that has them.
void KernelInode::open_ended() {
  const std::lock_guard lock(content_mutex_);
  if (!content_ || !content_->pages || state().is_open()) return;
  if (!data_stamp_.is_known()) data_stamp_ = SmallStamp(content_->pages->verified_by());
  content_.reset();  // a file has no listing
  has_pages_.store(false, std::memory_order_release);
}

SmallStamp KernelInode::exchange_data_stamp(const SmallStamp& stamp) {
  const std::lock_guard lock(content_mutex_);
  return std::exchange(data_stamp_, stamp);
}

bool KernelInode::has_data_stamp() const {
  const std::lock_guard lock(content_mutex_);
  return data_stamp_.is_known();
}

KernelInode::Dentry KernelInode::exchange_dentry(Dentry now) {
  const std::lock_guard lock(content_mutex_);
  if (!content_) content_ = std::make_unique<Content>();
  return std::exchange(content_->dentry, std::move(now));
}

void KernelInode::use_listing(const std::function<void(KernelListing&)>& use) {
  const std::lock_guard lock(content_mutex_);
  if (!content_) content_ = std::make_unique<Content>();
  use(content_->listing);
}

}  // namespace voldfs::fuse
