#include "fuse/coherence/kernel_pages.h"

#include "brick/base/clock.h"

namespace voldfs::fuse {

namespace {

// A file is on one brick. No grant: what is told may not be kept.
DataStamp stamp_of(const dht::Grants::Delivery& delivery, const Id& file, const wire::Attr& attr,
                   std::span<const dht::Grant> grants) {
  return DataStamp::of(attr, delivery.seconds(file, grants) > 0 ? grants.front() : dht::Grant{}, delivery.data_epoch());
}

}  // namespace

KernelPages::KernelPages(const wire::Attr& as_opened, const DataStamp& stamp, const dht::Grant& verified)
    : size_(as_opened, stamp.grant), dropped_(stamp) {
  verified_.grant = verified;
}

// No page is read before the open that it is read by has returned.
bool KernelPages::is_first_open_done() const {
  std::lock_guard lock(mutex_);
  return verified_.known || reading_.load() > 0 || last_read_ms_.load() >= 0;
}

// What holds goes on under its own grant: the new one may come behind a change of which the recall is on its way.
bool KernelPages::are_as_new_as(const dht::Grants::Delivery& delivery, const Id& file, const DataStamp& now) {
  const dht::Grant before = dropped_.grant;
  const bool holds = delivery.seconds(file, {&before, 1}) > 0;
  if (!holds && !(dropped_.old_enough && dropped_.is_as(now))) return false;
  if (now.grant.may_be_kept) dropped_ = now;
  if (holds) dropped_.grant = before;
  return true;
}

// The recall of an append may still be on its way. The last page has zeros where the file goes on now.
void KernelPages::note_told(const wire::Attr& attr, std::span<const dht::Grant> grants) {
  if (size_.note_told(attr, grants.empty() ? dht::Grant{} : grants.front())) dropped_ = {};
}

KernelPages::BeforeRead KernelPages::before_read(const dht::Grants::Delivery& delivery, const Id& file,
                                                 wire::Attr& attr, std::span<const dht::Grant> grants, bool may_wait,
                                                 int64_t asked_ms) {
  constexpr uint32_t kStep = 1'000, kSecond = 1'000'000'000;
  std::lock_guard lock(mutex_);
  note_told(attr, grants);
  const bool is_pinned = attr.flags & wire::kAttrPinned;
  if (!is_pinned && are_as_new_as(delivery, file, stamp_of(delivery, file, attr, grants))) return BeforeRead::kNothing;
  if (may_wait && (asked_ms < overtaken_ms_ || !size_.needs_answers()))
    return size_.is_exact() || attr.size == 0 ? BeforeRead::kDrop : BeforeRead::kDropAndExtend;
  attr.mtime_ns = (attr.mtime_ns + 1 + times_told_++ % kStep) % kSecond;
  return BeforeRead::kOtherTime;
}

void KernelPages::note_answers_overtaken() {
  std::lock_guard lock(mutex_);
  overtaken_ms_ = boottime_ms() + kKernelSettleMs;  // a request may be on its way
}

void KernelPages::note_dropped(const DataStamp& now) {
  std::lock_guard lock(mutex_);
  dropped_ = now;
}

void KernelPages::note_opened() {
  const std::lock_guard lock(mutex_);
  ++opens_;
  is_released_ = false;
}

void KernelPages::note_released() {
  const std::lock_guard lock(mutex_);
  is_released_ = --opens_ == 0;
}

void KernelPages::note_reader(const std::shared_ptr<dht::OpenFile>& file) {
  std::lock_guard lock(mutex_);
  has_reader_ = true;
  if (readers_.size() == readers_.capacity()) std::erase_if(readers_, [](const auto& open) { return open.expired(); });
  readers_.push_back(file);
}

std::shared_ptr<dht::OpenFile> KernelPages::before_size(const wire::Attr& attr, std::span<const dht::Grant> grants) {
  std::lock_guard lock(mutex_);
  note_told(attr, grants);
  if (attr.size <= size_.former_end().value_or(UINT64_MAX) || size_.needs_answers()) return nullptr;
  for (const auto& reader : readers_)
    if (auto open = reader.lock()) return open;
  return nullptr;
}

bool KernelPages::tell(const dht::Grants::Delivery& delivery, const Id& file, bool is_open, const wire::Attr& attr,
                       std::span<const dht::Grant> grants) {
  const DataStamp stamp = stamp_of(delivery, file, attr, grants);
  const int64_t now = boottime_ms();
  std::lock_guard lock(mutex_);
  is_new_ = false;
  note_told(attr, grants);
  if (!stamp.grant.may_be_kept) return false;
  if (delivery.seconds(file, {&told_, 1}) == 0) told_ = stamp.grant, settled_ms_ = now + kKernelSettleMs;
  if (is_open && !are_as_new_as(delivery, file, stamp) && has_reader_) return false;  // the next read is to ask
  return is_released_ || now >= settled_ms_;  // without an open, no read or write can meet the answer
}

void KernelPages::begin(const dht::Grant& grant) {
  std::lock_guard lock(mutex_);
  if (is_new_) told_ = verified_.grant = dropped_.grant = grant;
  is_new_ = false;
}

void KernelPages::note_first_open_drops(const dht::Grant& grant) {
  std::lock_guard lock(mutex_);
  first_open_ = grant;
}

void KernelPages::note_writing() {
  std::lock_guard lock(mutex_);
  const dht::Grant opened = std::exchange(first_open_, {});
  if (opened.may_be_kept && age(verified_.grant) < age(opened)) verified_.grant = opened;
}

void KernelPages::note_recalled() {
  std::lock_guard lock(mutex_);
  verified_.old_enough = dropped_.old_enough = false;
}

void KernelPages::forget() {
  std::lock_guard lock(mutex_);
  first_open_ = {};
  verified_ = {};
}

KernelPages::Reading::~Reading() {
  if (!pages_) return;
  pages_->last_read_ms_.store(boottime_ms());
  pages_->reading_.fetch_sub(1);
}

bool KernelPages::were_read_lately() const {
  return reading_.load() > 0 || boottime_ms() - last_read_ms_.load() < kOnItsWayMs;
}

bool KernelPages::are_current(const dht::Grants::Delivery& delivery, const Id& file) const {
  std::lock_guard lock(mutex_);
  return delivery.seconds(file, {&verified_.grant, 1}) > 0;
}

bool KernelPages::are_current(const DataStamp& now) const {
  std::lock_guard lock(mutex_);
  return verified_.old_enough && verified_.is_as(now);
}

dht::Grant KernelPages::verified_by() const {
  std::lock_guard lock(mutex_);
  return verified_.grant;
}

void KernelPages::note_verified(const DataStamp& now) {
  std::lock_guard lock(mutex_);
  is_new_ = false;
  verified_ = dropped_ = now;
}

}  // namespace voldfs::fuse
