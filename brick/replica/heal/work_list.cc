#include "brick/replica/heal/work_list.h"

#include <algorithm>

#include "brick/replica/heal/limits.h"
#include "brick/replica/log/limits.h"

namespace voldfs::replica {

void WorkList::add(const Region& region) {
  using Kind = Region::Kind;
  const InodeKey limit = region.end_key();
  if (limit == key_after(region.inode)) {
    if (ranges_.back().keys.contains(region.inode)) return;
    if (inodes_size_ < size_max_) return add_to_inode(region.inode, region);
  }
  const Kind kind = region.kind == Kind::kData ? Kind::kWhole : std::max(region.kind, Kind::kMetadata);
  RangeSet<InodeKey>& keys = std::ranges::find(ranges_, kind, &KeyRanges::kind)->keys;
  if (keys.size() < size_max_) keys.add(region.inode, limit);
  else keys.add_joined(region.inode, limit);
}

void WorkList::add_to_inode(const InodeKey& key, const Region& region) {
  const auto [entry, is_new] = inodes_.try_emplace(key, InodeWork{key});
  InodeWork& work = entry->second;
  if (!is_new) inodes_size_ -= work.size();
  if (region.is_key_range()) {
    work.has_all_entries = true;
    work.names.clear();
  }
  if (region.kind == Region::Kind::kEntry && !work.has_all_entries) work.names.insert(region.name);
  if (region.kind == Region::Kind::kHeads) work.bytes.add(0, kHeadBytes);
  if (region.kind == Region::Kind::kWhole) work.bytes.add(0, Item::kToEnd);
  if (region.kind == Region::Kind::kData && region.begin < region.end) {
    const uint64_t last = (region.end - 1) | (kHealPageBytes - 1);
    work.bytes.add(region.begin & ~(kHealPageBytes - 1), last == Item::kToEnd ? last : last + 1);
  }
  inodes_size_ += work.size();
}

Result<std::optional<InodeWork>> WorkList::take(const Tree& tree, const InodeKey& limit) {
  for (InodeKey first = first_key(); first < limit; first = first_key()) {
    const auto ranges = std::ranges::find_if(
        ranges_, [&](const KeyRanges& one) { return !one.keys.empty() && one.keys.begin()->first == first; });
    if (ranges == ranges_.end()) {
      InodeWork work = std::move(inodes_.extract(inodes_.begin()).mapped());
      inodes_size_ -= work.size();
      return work;
    }
    if (const auto expanded = expand(tree, *ranges); !expanded) return fail(expanded.error());
  }
  return std::nullopt;
}

// Replaces the start of the first range by its inodes.
Result<void> WorkList::expand(const Tree& tree, KeyRanges& ranges) {
  const auto [first, limit] = *ranges.keys.begin();
  const uint64_t width = first.term == limit.term ? limit.serial - first.serial : UINT64_MAX;
  const auto keys = tree.keys_from(first, std::min<uint64_t>({kSweepKeys, width, size_max_}));
  if (!keys) return fail(keys.error());
  for (const InodeKey& key : *keys) {
    if (key < limit) add_to_inode(key, {ranges.kind, key});
  }
  ranges.keys.remove(first, keys->empty() ? limit : std::min(limit, key_after(keys->back())));
  return {};
}

std::vector<Region> WorkList::take_regions(size_t count) {
  std::vector<Region> regions;
  while (!inodes_.empty() && regions.size() < count) {
    const InodeWork work = std::move(inodes_.extract(inodes_.begin()).mapped());
    inodes_size_ -= work.size();
    const InodeKey& key = work.key;
    if (work.has_all_entries) regions.push_back({Region::Kind::kMetadata, key, key_after(key)});
    else if (work.size() == 1) regions.push_back({Region::Kind::kAttributes, key});
    for (const std::string& name : work.names) regions.push_back({Region::Kind::kEntry, key, {}, name});
    for (const auto& [begin, end] : work.bytes) regions.push_back({Region::Kind::kData, key, {}, {}, begin, end});
  }
  for (auto& [kind, keys] : ranges_) {
    while (!keys.empty() && regions.size() < count) {
      const auto [first, limit] = *keys.begin();
      regions.push_back({kind, first, limit});
      keys.remove(first, limit);
    }
  }
  return regions;
}

void WorkList::mark_done(const InodeKey& key, const std::function<void(InodeWork&)>& remove_done) {
  const auto entry = inodes_.find(key);
  if (entry == inodes_.end()) return;
  InodeWork& work = entry->second;
  inodes_size_ -= work.size();
  remove_done(work);
  if (work.size() == 1 && !work.has_all_entries) inodes_.erase(entry);
  else inodes_size_ += work.size();
}

bool WorkList::close_gaps(uint64_t gap) {
  struct Gap {
    InodeWork* file;
    uint64_t begin, end;
  };
  std::vector<Gap> gaps;
  for (auto& [key, work] : inodes_) {
    uint64_t previous_end = 0;
    for (const auto& [begin, end] : work.bytes) {
      if (previous_end > 0 && begin - previous_end <= gap) gaps.push_back({&work, previous_end, begin});
      previous_end = end;
    }
  }
  if (gaps.size() * 3 <= size()) return false;
  for (const Gap& small : gaps) small.file->bytes.add(small.begin, small.end);
  inodes_size_ -= gaps.size();
  return true;
}

InodeKey WorkList::first_key() const {
  InodeKey first = inodes_.empty() ? kEndOfKeys : inodes_.begin()->first;
  for (const KeyRanges& ranges : ranges_) {
    if (!ranges.keys.empty()) first = std::min(first, ranges.keys.begin()->first);
  }
  return first;
}

size_t WorkList::size() const {
  size_t size = inodes_size_;
  for (const KeyRanges& ranges : ranges_) size += ranges.keys.size();
  return size;
}

uint64_t WorkList::count_inodes(const Tree& tree) const {
  uint64_t count = inodes_.size();
  for (const KeyRanges& ranges : ranges_) {
    for (const auto& [first, limit] : ranges.keys) {
      const bool is_short = first.term == limit.term && limit.serial - first.serial <= kSweepKeys;
      count += is_short ? limit.serial - first.serial : tree.count_keys(first, limit).value_or(0);
    }
  }
  return count;
}

}  // namespace voldfs::replica
