#include "brick/replica/heal/source_damage.h"

#include <sys/stat.h>

#include "brick/replica/heal/limits.h"
#include "brick/replica/heal/quarantine_writer.h"
#include "brick/replica/tree/ctime_table.h"

namespace voldfs::replica {

void SourceDamage::note_changed(const Region& region) {
  may_have_crashed_ |= region.limit == kEndOfKeys;
  if (changed_.size() < kLostInodesMax) changed_.add(region.inode, region.end_key());
  else changed_.add_joined(region.inode, region.end_key());
}

void SourceDamage::note_of_target(const Region& region) {
  if (is_mark(region) && marked_at_target_.size() < kLostInodesMax) marked_at_target_.insert(region.inode);
}

Result<SourceDamage::Copying> SourceDamage::verify_before_use(const InodeKey& key, int fd) {
  if (tree_.ctimes().unverified_level(fd, key) <= UnverifiedLevel::kUnconfirmed) return Copying::kAsUsual;
  const auto verified = host_.verify_before_use(fd, key);
  if (!verified && quarantine_.mark_of(key) == Mark::kNone) return fail(verified.error());
  if (verified == true) return Copying::kAsUsual;
  has_out_of_band_directory_ |= S_ISDIR(read_stat(fd).value_or(InodeStat{}).mode);
  // The target's copy has all changes by clients, and will be compared with this one once the target is in sync.
  if (may_skip_ && !changed_.contains(key) && (!verified || !marked_at_target_.contains(key)))
    return send_skipped(key).map([] { return Copying::kSkipped; });
  if (!verified)
    return channel_.abort(
        "A file or directory on the primary was modified outside of voldfs, and must be repaired first.");
  const auto told = may_report_out_of_band_ ? pipeline_.add(PatchStep::Kind::kOutOfBand, key) : Result<void>();
  return told.map([] { return Copying::kUnverified; });
}

Result<void> SourceDamage::check_index() {
  if (!tree_.metadata_watch().check_erased()) return {};
  return channel_.abort("Files in the primary's .voldfs directory were removed or replaced.");
}

bool SourceDamage::is_skippable(Error error) const { return may_skip_ && tree_.is_damage(error); }

Result<void> SourceDamage::mark(const Item& item, Error error) {
  if (!is_skippable(error)) return fail(error);
  mark_unreadable(tree_, quarantine_, item);
  return host_.hand_over_for_damage(item)
             ? channel_.abort("The primary found damage in its own copy, and is handing over the primary role.")
             : Result<void>();
}

Result<void> SourceDamage::skip(const Item& item, Error error) {
  // The root and .voldfs cannot be withheld, so they cannot be skipped.
  return mark(item, error).and_then([&] {
    return item.inode <= store::kDotKey ? fail(error) : send_skipped(item.inode);
  });
}

Result<void> SourceDamage::send_skipped(const InodeKey& key) {
  return pipeline_.add(changed_.contains(key) ? PatchStep::Kind::kSkippedChanged : PatchStep::Kind::kSkipped, key);
}

// The target deletes a removed inode together with its last name. But it would keep a lost inode, with outdated
// content.
Result<void> SourceDamage::handle_absent(const InodeKey& key) {
  if (!may_skip_) return {};
  return tree_.is_lost_or_unlinked(key).map([&](bool is_lost) {
    if (is_lost && lost_.size() < kLostInodesMax) lost_.insert(key);
  });
}

Result<void> SourceDamage::handle_absent_nameless(const InodeKey& key) {
  // A client may have removed a damaged inode, but cannot reach a withheld one.
  const bool is_damaged = quarantine_.mark_of(key) == Mark::kDamaged && tree_.is_indexed(key) != false;
  if (may_skip_ && (is_damaged || is_withheld(key))) return send_skipped(key);
  const auto is_lost = may_skip_ ? tree_.is_lost_or_unlinked(key) : false;
  if (!is_lost) return fail(is_lost.error());
  if (*is_lost && (!may_have_crashed_ || has_out_of_band_directory_))
    return send_skipped(key).and_then([&] { return handle_absent(key); });
  return pipeline_.add(*is_lost ? PatchStep::Kind::kLost : PatchStep::Kind::kGone, key);
}

Result<bool> SourceDamage::find_lost() {
  const std::set<InodeKey> lost = std::exchange(lost_, {});
  for (auto next = lost.begin(); next != lost.end();) {
    VarintWriter request;
    for (size_t count = 0; count < kReportEntriesMax && next != lost.end(); ++count) request.key(*next++);
    if (auto asked = pipeline_.ask(HealMessage::kFindLost, request); !asked) return asked;
    for (const InodeKey& key : pipeline_.take_nameless())
      if (lost.contains(key)) lost_.insert(key);
  }
  return lost.size() < kLostInodesMax;
}

Result<void> SourceDamage::skip_lost() {
  for (const InodeKey& key : std::exchange(lost_, {})) {
    // This is a file that was created with O_TMPFILE, and has a name by now.
    if (tree_.is_lost_or_unlinked(key) == false) continue;
    if (auto skipped = skip({Item::Kind::kAttributes, key}, Error(EIO)); !skipped) return skipped;
  }
  return pipeline_.drain();
}

}  // namespace voldfs::replica
