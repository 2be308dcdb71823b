#include "brick/replica/tree/update_notes.h"

#include <spdlog/spdlog.h>

#include <algorithm>

namespace voldfs::replica {

UpdateNotes::~UpdateNotes() {
  if (const auto noted = finish({}); !noted) spdlog::warn("ctime_note_unwritten error={}", noted.error().code);
}

void UpdateNotes::begin(const InodeKey& key) {
  if (key.is_none() || find(key) != nullptr) return;
  if (const auto fd = descriptors_.get(key)) changes_.emplace_back(tree_.ctimes(), *fd, key);
}

void UpdateNotes::begin_new(const InodeKey& key) { changes_.emplace_back(tree_.ctimes(), -1, key, /*is_new=*/true); }

Result<void> UpdateNotes::propagate_unverified_level(const InodeKey& from, const InodeKey& to) {
  const CtimeTable::Change* const source = find(from);
  if (source == nullptr || source->unverified() != UnverifiedLevel::kAll) return {};
  return descriptors_.get(to).and_then([&](int fd) { return tree_.ctimes().accept(fd, to, UnverifiedLevel::kAll); });
}

// An inode that the update has removed is no longer in the cache, so peek() returns -1 and no note is written.
Result<void> UpdateNotes::finish(std::span<const InodeCtime> ctimes) {
  Result<void> result;
  for (; !changes_.empty(); changes_.pop_front()) {
    CtimeTable::Change& change = changes_.front();
    const auto sent = std::ranges::find(ctimes, change.key(), &InodeCtime::key);
    const auto primary = sent != ctimes.end() ? std::optional(sent->ctime) : std::nullopt;
    if (auto noted = change.finish(descriptors_.peek(change.key()), primary); !noted) result = noted;
  }
  return result;
}

const CtimeTable::Change* UpdateNotes::find(const InodeKey& key) const {
  const auto found = std::ranges::find(changes_, key, &CtimeTable::Change::key);
  return found == changes_.end() ? nullptr : &*found;
}

}  // namespace voldfs::replica
