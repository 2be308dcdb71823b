#include "brick/store/tables/name_snapshots.h"

#include <dirent.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <xxhash.h>

#include <algorithm>
#include <cstring>
#include <tuple>

#include "brick/base/clock.h"
#include "brick/base/disk/listing.h"

namespace voldfs::store {
namespace {

constexpr unsigned kNamePositionBits = 53;
// So few names usually fit into one page. They are read each time, and push no large snapshot out.
constexpr size_t kUnkeptNamesMax = 64;

}  // namespace

uint64_t position_of_name(std::string_view name) {
  const uint64_t hash = XXH3_64bits(name.data(), name.size()) >> (64 - kNamePositionBits);
  return std::clamp<uint64_t>(hash, 2, (uint64_t{1} << kNamePositionBits) - 2);
}

Result<std::shared_ptr<const NameSnapshot>> NameSnapshot::take(int dir, Hash hash) {
  timespec now{};
  ::clock_gettime(CLOCK_REALTIME_COARSE, &now);  // no later change gets an earlier time
  struct stat before {};
  if (::fstat(dir, &before) != 0) return fail_errno();
  auto taken = std::make_shared<NameSnapshot>();
  taken->ctime_ = before.st_ctim;
  if (before.st_ctim.tv_nsec == 0) now.tv_nsec = 0;  // small inodes of ext4 have whole seconds
  const bool is_past = std::tie(before.st_ctim.tv_sec, before.st_ctim.tv_nsec) < std::tie(now.tv_sec, now.tv_nsec);
  taken->is_racy_ = !is_past && before.st_ctim.tv_sec <= now.tv_sec + 1;  // beyond that, the clock was set back

  const auto listed = each_entry(dir, ".", [&](const dirent& entry) {
    taken->names_.push_back(static_cast<char>(entry.d_type));
    taken->entries_.push_back({hash(entry.d_name), taken->names_.size()});
    taken->names_.append(entry.d_name).push_back('\0');
    return true;
  });
  if (!listed) return fail(listed.error());
  const auto is_before = [&](const Entry& left, const Entry& right) {
    if (left.position != right.position) return left.position < right.position;
    return std::strcmp(taken->name(left), taken->name(right)) < 0;
  };
  std::vector<Entry>& entries = taken->entries_;
  std::sort(entries.begin(), entries.end(), is_before);
  // A name that was removed and made again meanwhile may have been read twice.
  const auto is_same = [&](const Entry& left, const Entry& right) { return !is_before(left, right); };
  entries.erase(std::unique(entries.begin(), entries.end(), is_same), entries.end());
  return taken;
}

std::span<const NameSnapshot::Entry> NameSnapshot::behind(uint64_t position) const {
  return {std::ranges::upper_bound(entries_, position, {}, &Entry::position), entries_.end()};
}

Result<NameSnapshots::Found> NameSnapshots::find(const Id& id, int dir, bool begins_listing) {
  const std::shared_ptr<Slot> slot = use(id);
  const MutexLock lock(slot->mutex);
  if (slot->snapshot) {
    const NameSnapshot& kept = *slot->snapshot;
    struct stat now {};
    if (::fstat(dir, &now) != 0) return fail_errno();
    const bool has_changed = !kept.has_ctime(now.st_ctim);
    if (!has_changed && !kept.is_racy()) return Found{slot->snapshot, false};
    if (has_changed && !begins_listing && kept.count() > options_.renewed_names_max) return Found{slot->snapshot, true};
  }
  const auto taken = NameSnapshot::take(dir, options_.hash);
  slot->snapshot = taken && (*taken)->count() > kUnkeptNamesMax ? *taken : nullptr;
  account(id, *slot);
  if (!taken) return fail(taken.error());
  return Found{*taken, false};
}

std::shared_ptr<NameSnapshots::Slot> NameSnapshots::use(const Id& id) {
  const MutexLock lock(mutex_);
  const auto [found, is_new] = by_id_.try_emplace(id);
  if (is_new) found->second = uses_.insert(uses_.end(), Use{id, std::make_shared<Slot>()});
  else uses_.splice(uses_.end(), uses_, found->second);
  found->second->used_ms = boottime_ms();
  return found->second->slot;
}

// A slot that was dropped meanwhile stays so, because another may have had a later snapshot since.
void NameSnapshots::account(const Id& id, const Slot& slot) {
  const MutexLock lock(mutex_);
  const auto found = by_id_.find(id);
  if (found == by_id_.end() || found->second->slot.get() != &slot) return;
  if (!slot.snapshot) return drop(found->second);
  bytes_ -= found->second->bytes;
  bytes_ += found->second->bytes = slot.snapshot->bytes();
  uses_.splice(uses_.end(), uses_, found->second);
  while (bytes_ > options_.bytes_max && uses_.size() > options_.kept_min) drop(uses_.begin());
}

void NameSnapshots::drop(std::list<Use>::iterator use) {
  bytes_ -= use->bytes;
  by_id_.erase(use->id);
  uses_.erase(use);
}

void NameSnapshots::drop_idle() {
  const MutexLock lock(mutex_);
  while (!uses_.empty() && uses_.front().used_ms + options_.idle_ms <= boottime_ms()) drop(uses_.begin());
}

size_t NameSnapshots::bytes() const {
  const MutexLock lock(mutex_);
  return bytes_;
}

}  // namespace voldfs::store
