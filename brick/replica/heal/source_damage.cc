#include "brick/replica/heal/source_damage.h"

#include <spdlog/spdlog.h>

#include "brick/base/disk/disk_health.h"
#include "brick/replica/heal/inode_path.h"
#include "brick/replica/heal/limits.h"
#include "brick/replica/heal/salvage.h"

namespace voldfs::replica {

namespace {

void add_keys_of(const Region& region, RangeSet<InodeKey>& keys) {
  const InodeKey limit = region.is_key_range() ? region.limit : key_after(region.inode);
  if (keys.size() < kLostInodesMax) keys.add(region.inode, limit);
  else keys.add_joined(region.inode, limit);
}

}  // namespace

void SourceDamage::note_changed(const Region& region) {
  may_have_crashed_ |= region.limit == kEndOfKeys;
  add_keys_of(region, changed_);
}

void SourceDamage::note_diverged(const Region& region) { add_keys_of(region, diverged_); }

bool SourceDamage::is_skippable(Error error) const { return may_skip_ && is_damage(error, tree_.dot()); }

Result<void> SourceDamage::mark(const Item& item, Error error) {
  if (!is_skippable(error)) return fail(error);
  if (quarantine_.mark_of(item.inode) < Mark::kDamaged) {
    const auto marked = quarantine_.raise(
        {.path = path_below(path_of(tree_, item.inode), item.name), .reason = kUnreadableReason, .inode = item.inode});
    if (!marked) spdlog::warn("dispute_unwritten error={}", marked.error().code);
  }
  return host_.give_way(item) ? channel_.abort("The primary has met damage, and hands over.") : Result<void>();
}

Result<void> SourceDamage::skip(const Item& item, Error error) {
  // These two cannot be withheld.
  return mark(item, error).and_then([&] {
    return item.inode <= store::kDotKey ? fail(error) : tell_skipped(item.inode);
  });
}

Result<void> SourceDamage::tell_skipped(const InodeKey& key) {
  return pipeline_.add(changed_.contains(key) ? PatchStep::Kind::kSkippedChanged : PatchStep::Kind::kSkipped, key);
}

// The target loses a removed inode together with its last name. It would keep a lost one, with outdated content.
Result<void> SourceDamage::pass_absent(const InodeKey& key) {
  if (!may_skip_) return {};
  return tree_.is_lost(key).map([&](bool is_lost) {
    if (is_lost && lost_.size() < kLostInodesMax) lost_.insert(key);
  });
}

Result<void> SourceDamage::dismiss_absent(const InodeKey& key) {
  if (may_skip_ && quarantine_.mark_of(key) >= Mark::kDamaged) return tell_skipped(key);
  const auto is_lost = may_skip_ ? tree_.is_lost(key) : false;
  if (!is_lost) return fail(is_lost.error());
  // Both had it at their common position, and no crash has cut its removal since.
  if (*is_lost && !may_have_crashed_ && !diverged_.contains(key))
    return tell_skipped(key).and_then([&] { return pass_absent(key); });
  return pipeline_.add(*is_lost ? PatchStep::Kind::kLost : PatchStep::Kind::kGone, key);
}

Result<bool> SourceDamage::seek_lost() {
  const std::set<InodeKey> lost = std::exchange(lost_, {});
  for (auto next = lost.begin(); next != lost.end();) {
    VarintWriter request;
    for (size_t count = 0; count < kReportEntriesMax && next != lost.end(); ++count) request.key(*next++);
    if (auto asked = pipeline_.ask(HealMessage::kSeekLost, request); !asked) return asked;
    for (const InodeKey& key : pipeline_.take_nameless())
      if (lost.contains(key)) lost_.insert(key);
  }
  return lost.size() < kLostInodesMax;
}

Result<void> SourceDamage::skip_lost() {
  for (const InodeKey& key : std::exchange(lost_, {}))
    if (auto skipped = skip({Item::Kind::kAttributes, key}, Error(EIO)); !skipped) return skipped;
  return pipeline_.drain();
}

}  // namespace voldfs::replica
