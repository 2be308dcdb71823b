#include "dht/lease/grants.h"

#include <algorithm>
#include <limits>
#include <utility>

#include "brick/base/clock.h"

namespace voldfs::dht {

Grants::Grants() = default;

const Grants::Brick* Grants::find(uint16_t brick) const {
  return brick < bricks_.size() ? bricks_[brick].get() : nullptr;
}

Grants::Brick& Grants::brick(uint16_t ordinal) {
  auto& brick = bricks_.at(ordinal);
  if (!brick) brick = std::make_unique<Brick>();
  return *brick;
}

Grants::Asking Grants::ask(uint16_t brick) const {
  std::shared_lock lock(mutex_);
  const Brick* known = find(brick);
  return {brick, known ? known->generation : 1};
}

Grant age_of(const wire::Reply& reply) {
  return {reply.header.object_sequence, reply.asked_generation, reply.asked_brick, reply.header.grant_ms != 0};
}

Grant grant_of(const wire::Reply& reply) {
  if (reply.header.grant_ms == 0 || reply.header.object_sequence == 0 || reply.asked_brick == 0) return {};
  return age_of(reply);
}

Grant attr_grant_of(const wire::Reply& reply, const wire::Attr& attr) {
  return attr.flags & wire::kAttrPinned ? Grant{} : grant_of(reply);
}

Grant write_grant_of(const wire::Reply& reply) {
  Grant grant = age_of(reply);
  grant.may_be_kept = reply.header.flags & wire::kReplyFlagWriteGrant;
  return grant;
}

void Grants::lease_renewed(uint16_t ordinal, int64_t until_ms) {
  std::unique_lock lock(mutex_);
  brick(ordinal).lease_end_ms = until_ms;
}

void Grants::connected(uint16_t ordinal, bool recalls_names) {
  std::unique_lock lock(mutex_);
  if (std::exchange(brick(ordinal).recalls_names, recalls_names) == recalls_names) return;
  bricks_without_names_ = recalls_names ? bricks_without_names_ - 1 : bricks_without_names_ + 1;
}

int64_t Grants::term_ms(uint16_t ordinal) const {
  std::shared_lock lock(mutex_);
  const Brick* known = find(ordinal);
  return known ? std::max<int64_t>(0, known->lease_end_ms - boottime_ms()) : 0;
}

void Grants::Recalls::note(const Id& object, uint64_t sequence) {
  const size_t slot = IdHash{}(object) % kSlots;
  auto& part = parts_[slot / kSlotsOfPart];
  if (!part) part = std::make_unique<Part>();
  uint64_t& highest = (*part)[slot % kSlotsOfPart];
  highest = std::max(highest, sequence);
}

void Grants::recalled(uint16_t ordinal, const Id& object, uint64_t sequence) {
  std::unique_lock lock(mutex_);
  Brick& recalling = brick(ordinal);
  if (object.is_none()) recalling.all_recalled = std::max(recalling.all_recalled, sequence);
  else recalling.recalled.note(object, sequence);
}

void Grants::dropped(uint16_t ordinal) {
  std::unique_lock lock(mutex_);
  Brick& forgetful = brick(ordinal);
  ++forgetful.generation;
  forgetful.all_recalled = 0;  // a restarted brick counts from the beginning
  forgetful.recalled = {};
}

double Grants::Delivery::seconds(const Id& object, std::span<const Grant> grants) const {
  if (grants.empty()) return 0;
  int64_t end = std::numeric_limits<int64_t>::max();
  for (const Grant& grant : grants) {
    const Brick* brick = grants_.find(grant.brick);
    if (!brick || !grant.may_be_kept || grant.generation != brick->generation) return 0;
    if (grant.sequence < std::max(brick->all_recalled, brick->recalled.of(object))) return 0;
    end = std::min(end, brick->lease_end_ms);
  }
  return static_cast<double>(std::max<int64_t>(0, end - boottime_ms())) / 1000;
}

}  // namespace voldfs::dht
