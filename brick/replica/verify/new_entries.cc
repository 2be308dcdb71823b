#include "brick/replica/verify/new_entries.h"

#include <algorithm>

#include "brick/base/disk/listing.h"
#include "brick/replica/heal/tree_reading.h"

namespace voldfs::replica {

namespace {

// Adopting a new directory would spread the move of whatever was moved into it.
bool are_new_directories_wholly_new(Tree& tree, const InodeKey& key) {
  const auto dir = open_linked(tree, key);
  if (!dir) return false;
  bool is_new = true;
  const auto visit = [&](const WalkedEntry& entry) {
    if (tree.key_at(entry.dir, entry.name) == fail(ENODATA)) return Walk::kGoOn;
    is_new &= entry.path.rfind('/') == 0;
    return is_new ? Walk::kSkipBelow : Walk::kStop;
  };
  walk_tree(dir->fd.get(), ".", visit, [&](const WalkedEntry&, Error) { is_new = false; });
  return is_new;
}

}  // namespace

bool has_only_new_entries(Tree& tree, const Difference& difference) {
  const std::string path = difference.path() + '/';
  if (path.starts_with("/.voldfs/") || path.starts_with("/lost+found/")) return false;
  bool has_new_entry = false;
  for (const Mismatch& mismatch : difference.mismatches) {
    const Reading& own = mismatch.readings.front();
    const bool is_of_entries = mismatch.probe.kind == Item::Kind::kEntry;
    // An older replica cannot leave the mtime out, so its attributes have no say.
    const auto agrees = [&](const Reading& other) {
      if (!other.is_readable()) return false;
      return other.core != 0 ? other.core == own.core : !is_of_entries || other.digest == own.core;
    };
    if (!std::ranges::all_of(mismatch.readings, agrees)) return false;
    has_new_entry |= is_of_entries && own.core != own.digest;
  }
  return has_new_entry && are_new_directories_wholly_new(tree, difference.inode);
}

}  // namespace voldfs::replica
