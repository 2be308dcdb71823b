#include "dht/node/object_state.h"

#include <algorithm>
#include <mutex>

#include "brick/base/clock.h"
#include "dht/node/durability.h"
#include "dht/node/own_writes.h"

namespace voldfs::dht {

ObjectState::InUse& ObjectState::in_use() {
  if (!in_use_) in_use_ = std::make_unique<InUse>();
  return *in_use_;
}

void ObjectState::note_attr(const Attr& told) {
  const std::lock_guard lock(mutex_);
  if (!in_use_ || !in_use_->suspends_attr) attr_.note(told.attr, told.grant);
}

void ObjectState::forget_attr(const Grant& since) {
  const std::lock_guard lock(mutex_);
  attr_.forget(since);
}

void ObjectState::forget_attr() {
  const std::lock_guard lock(mutex_);
  attr_.forget();
}

void ObjectState::suspend_attr() {
  const std::lock_guard lock(mutex_);
  attr_.forget();
  in_use().suspends_attr = true;
}

std::optional<ObjectState::Attr> ObjectState::attr() const {
  const std::lock_guard lock(mutex_);
  const auto known = attr_.get();
  if (!known) return std::nullopt;
  return Attr{*known, attr_.grant()};
}

bool ObjectState::has_newer(std::span<const Grant> grants) const {
  const std::lock_guard lock(mutex_);
  return std::ranges::any_of(grants, [&](const Grant& told) { return attr_.is_newer_than(told); });
}

// Replies overtake each other, so "none" may arrive after this mount's own change.
bool ObjectState::is_newer_than_xattrs(const Grant& told) const {
  const Grant changed = in_use_ ? in_use_->xattrs_changed : Grant{};
  const bool has_moved = changed.brick != 0 && told.brick != changed.brick;
  return has_moved || age(told) > age(changed);
}

void ObjectState::note_no_xattrs(const Grant& grant) {
  const std::lock_guard lock(mutex_);
  if (is_newer_than_xattrs(grant)) no_xattrs_ = grant;
}

Grant ObjectState::no_xattrs() const {
  const std::lock_guard lock(mutex_);
  return no_xattrs_;
}

void ObjectState::note_no_capability(const Grant& grant) {
  const std::lock_guard lock(mutex_);
  if (in_use_ && is_newer_than_xattrs(grant)) in_use_->no_capability = grant;
}

Grant ObjectState::no_capability() const {
  const std::lock_guard lock(mutex_);
  return in_use_ ? in_use_->no_capability : Grant{};
}

void ObjectState::note_xattrs_changed(const Grant& when, bool capability) {
  const std::lock_guard lock(mutex_);
  in_use().xattrs_changed = when;
  no_xattrs_ = {};
  if (capability) in_use_->no_capability = {};
}

std::shared_ptr<Durability> ObjectState::durability() {
  const std::lock_guard lock(mutex_);
  std::shared_ptr<Durability>& durability = in_use().durability;
  if (!durability) durability = std::make_shared<Durability>();
  return durability;
}

std::shared_ptr<OwnWrites> ObjectState::own_writes() {
  const std::lock_guard lock(mutex_);
  std::shared_ptr<OwnWrites> writes = in_use().own_writes.lock();
  if (!writes) in_use().own_writes = writes = std::make_shared<OwnWrites>();
  return writes;
}

bool ObjectState::is_open() const {
  const std::lock_guard lock(mutex_);
  return is_open_locked();
}

void ObjectState::end_open(std::shared_ptr<Durability> used) {
  used.reset();
  const std::lock_guard lock(mutex_);
  if (!in_use_) return;
  in_use_->suspends_attr &= is_open_locked();
  if (!is_open_locked()) in_use_->own_writes.reset();
  std::shared_ptr<Durability>& durability = in_use_->durability;
  if (durability && durability.use_count() == 1 && durability->is_clean()) durability.reset();
  if (!durability && in_use_->xattrs_changed.sequence == 0) in_use_.reset();
}

void ObjectState::note_close() { closed_ms_.store(static_cast<uint32_t>(boottime_ms()), std::memory_order_relaxed); }

bool ObjectState::was_closed_lately() const {
  constexpr uint32_t kCloseTakesMs = 100;
  const uint32_t closed_ms = closed_ms_.load(std::memory_order_relaxed);  // first, so that it is not after the clock
  return static_cast<uint32_t>(boottime_ms()) - closed_ms < kCloseTakesMs;
}

}  // namespace voldfs::dht
