#include "dht/cache/merged_attr.h"

#include <tuple>

#include "brick/wire/statx.h"
#include "dht/node/refs.h"

namespace voldfs::dht {

namespace {

void keep_later(int64_t& s, uint32_t& ns, int64_t other_s, uint32_t other_ns) {
  if (std::tie(s, ns) < std::tie(other_s, other_ns)) s = other_s, ns = other_ns;
}

}  // namespace

MergedAttr::MergedAttr(const wire::Attr& home, uint32_t subdirectories, uint32_t times_change)
    : attr_(home), subdirectories_(subdirectories), times_change_(times_change), is_ahead_(is_set_ahead(home)) {}

void MergedAttr::add(const BrickAttr& member) {
  subdirectories_ += member.subdirectories;
  if (has_missed_times(member)) return;
  keep_later(attr_.atime, attr_.atime_ns, member.attr.atime, member.attr.atime_ns);
  merge_mtime(member.attr);
  // The member's ctime does not count, because voldfs changes it too, after replies and without a recall. A user
  // changes a directory either by a name, which sets mtime, or at home.
  if (!is_set_ahead(member.attr)) keep_later(attr_.ctime, attr_.ctime_ns, member.attr.mtime, member.attr.mtime_ns);
}

void MergedAttr::add_home(const BrickAttr& home) {
  if (home.attr.mode == 0) return;  // it has reported nothing (BrickAttrs::forget)
  if (!has_missed_times(home)) {
    attr_.atime = attr_.mtime = INT64_MIN, is_ahead_ = true;
    attr_.ctime = home.attr.ctime, attr_.ctime_ns = home.attr.ctime_ns;
  }
  add(home);
}

wire::Attr MergedAttr::attr() const {
  wire::Attr out = attr_;
  out.nlink = 2 + subdirectories_;
  return out;
}

// On a brick where the time is no longer ahead, the directory has been changed since. That time counts, although it is
// the earlier one.
void MergedAttr::merge_mtime(const wire::Attr& member) {
  const bool is_ahead = is_set_ahead(member);
  if (is_ahead && !is_ahead_) return;
  if (is_ahead != is_ahead_) attr_.mtime = INT64_MIN;
  is_ahead_ = is_ahead;
  keep_later(attr_.mtime, attr_.mtime_ns, member.mtime, member.mtime_ns);
}

std::optional<BrickAttr> known_attr(const Grants& grants, const NodePtr& dir, SubvolumeId brick) {
  auto known = dir->directory().attrs.of(brick);
  if (!known || boottime_ms() - known->told_ms > kAttrAgeMaxMs) return std::nullopt;
  if (Grants::Delivery(grants).seconds(dir->id(), {&known->grant, 1}) == 0) return std::nullopt;
  return known;
}

std::optional<Entry> known_directory(const Grants& grants, const NodePtr& dir) {
  std::optional<MergedAttr> merged;
  Entry entry;
  for (const SubvolumeId brick : set_of(dir)) {  // home first
    const auto known = known_attr(grants, dir, brick);
    if (!known) return std::nullopt;
    if (merged) merged->add(*known);
    else merged.emplace(known->attr, known->subdirectories, known->times_change);
    entry.attr_grants.push_back(known->grant);
  }
  if (!merged) return std::nullopt;
  entry.node = dir;
  entry.attr = merged->attr();
  return entry;
}

// While home's grant holds, the record that came with it counts as current, including the set. These attributes come
// without a record, so they only continue a grant that has held until now. After a recall another mount may have let
// the set grow.
void note_after(const Grants& grants, const NodePtr& dir, const wire::DirAfter& after, Grant told) {
  if (told.brick == dir->record().home && !known_attr(grants, dir, told.brick)) told.may_be_kept = false;
  dir->directory().attrs.note({told, after.attr, after.subdirectories, after.times_change});
}

}  // namespace voldfs::dht
