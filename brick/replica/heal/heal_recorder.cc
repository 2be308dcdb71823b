#include "brick/replica/heal/heal_recorder.h"

#include <utility>

#include "brick/replica/log/change_log.h"
#include "brick/store/disk/attributes/clone_origin.h"

namespace voldfs::replica {

void HealRecorder::expect(const PatchBatch& batch) {
  expected_.clear();
  for (const Patch& patch : batch.patches) {
    expected_.push_back({Item::Kind::kAttributes, patch.key});
    for (const PatchStep& step : patch.steps) {
      if (step.kind == PatchStep::Kind::kData) {
        expected_.push_back({Item::Kind::kData, patch.key, {}, step.begin, step.end});
      }
    }
  }
}

Result<void> HealRecorder::will_change(const Item& item) {
  if (!journal_.is_covered({&item, 1})) {
    expected_.push_back(item);
    if (auto covered = journal_.cover(journal_.widen(std::exchange(expected_, {}))); !covered) return covered;
  }
  journal_.changes().append(Region::of(item));
  if (std::exchange(last_copied_, item.inode) == item.inode) return {};
  const uint64_t before = digests_.get(item.inode).origin;
  return digests_.put(item.inode,
                      {.origin = before == 0 || before == origin_ ? origin_ : DigestTable::kSeveralOrigins});
}

Result<void> HealRecorder::will_need(const Item& item) {
  needed_.add(Region::of(item));
  return will_change(item);
}

Result<void> HealRecorder::will_lose_name(int inode) {
  if (!may_be_provisional_) return {};
  return store::CloneOrigin::of(inode).map([this](const std::optional<store::CloneOrigin>& origin) {
    if (origin && !origin->file.is_none())
      needed_.add(Region::of({Item::Kind::kData, origin->file, {}, origin->begin, origin->end}));
  });
}

void HealRecorder::will_change_ctime(const InodeKey& inode) {
  journal_.changes().append(Region::of({Item::Kind::kAttributes, inode}));
}

void HealRecorder::will_need_ctime(const InodeKey& inode) {
  needed_.add(Region::of({Item::Kind::kAttributes, inode}));
  will_change_ctime(inode);
}

}  // namespace voldfs::replica
