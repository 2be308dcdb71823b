#include "brick/replica/log/note_recovery.h"

#include <fcntl.h>

#include <functional>

#include "brick/base/disk/disk_health.h"
#include "brick/base/disk/listing.h"
#include "brick/base/range_set.h"
#include "brick/replica/log/limits.h"
#include "brick/replica/tree/ctime_table.h"
#include "brick/replica/tree/tree.h"
#include "brick/store/disk/calls/small_file.h"

namespace voldfs::replica {

namespace {

// Calls `visit` for each key in the regions, until it returns false.
Result<void> each_key_in(Tree& tree, std::span<const Region> regions, const KeyVisitor& visit) {
  RangeSet<InodeKey> ranges;
  for (const Region& region : regions) ranges.add(region.inode, region.end_key());
  for (const auto& [first, limit] : ranges) {
    const auto goes_on = key_after(first) == limit ? visit(first) : tree.each_key(first, limit, visit);
    if (goes_on != true) return goes_on.map([](bool) {});
  }
  return {};
}

// Inodes that are gone or cannot be read are skipped, and left to the sweep.
Result<void> each_inode_in(Tree& tree, std::span<const Region> regions,
                           const std::function<Result<void>(int, const InodeKey&)>& visit) {
  return each_key_in(tree, regions, [&](const InodeKey& key) -> Result<bool> {
    const auto inode = tree.open_inode(key, O_PATH);
    if (!inode && (inode.error().code == ESTALE || is_disk_error(inode.error()))) return true;
    return inode ? visit(inode->get(), key).map([] { return true; }) : fail(inode.error());
  });
}

Result<bool> is_modified_or_lost(Tree& tree, const InodeKey& key) {
  const auto inode = tree.open_inode(key, O_PATH);
  if (inode)
    return tree.ctimes().unverified_level(inode->get(), key) > UnverifiedLevel::kUnconfirmed &&
           !tree.is_mapped(inode->get(), key);
  if (is_disk_error(inode.error())) return true;
  return inode.error().code == ESTALE ? tree.is_indexed(key) : fail(inode.error());
}

// No heal will compare all data of these inodes, so they stay unconfirmed until the sweep has done it. The entries are
// included because a rename or a link moves the ctime of an inode that is in no dirty region.
Result<void> accept_with_entries(Tree& tree, int fd, const InodeKey& key) {
  const auto accept = [&](int inode, const InodeKey& its_key) {
    const bool is_modified_out_of_band = tree.ctimes().unverified_level(inode, its_key) == UnverifiedLevel::kAll;
    return is_modified_out_of_band ? tree.ctimes().accept(inode, its_key, UnverifiedLevel::kUnconfirmed)
                                   : Result<void>();
  };
  Result<void> accepted = accept(fd, key);
  const auto listed = each_entry(fd, ".", [&](const dirent& entry) {
    const unique_fd inode(::openat(fd, entry.d_name, O_PATH | O_NOFOLLOW | O_CLOEXEC));
    const auto its_key = inode ? tree.key_of(inode.get()) : fail_errno();
    if (accepted && its_key) accepted = accept(inode.get(), *its_key);
    return accepted.has_value();
  });
  return listed || listed.error().code == ENOTDIR || is_disk_error(listed.error()) ? accepted : listed;
}

}  // namespace

Result<void> finish_cut_changes(Tree& tree, std::span<const InodeKey> in_flight) {
  for (const InodeKey& key : in_flight) {
    const auto inode = tree.open_inode(key, O_PATH);
    if (!inode && is_disk_error(inode.error())) continue;
    if (!inode && inode.error().code != ESTALE) return fail(inode.error());
    if (auto done = inode ? tree.ctimes().accept(inode->get(), key) : tree.forget(key);
        !done && !store::is_full(done.error()))
      return done;
  }
  return {};
}

Result<void> accept_ctimes(Tree& tree, std::span<const Region> uncertain) {
  std::vector<Region> with_data(uncertain.begin(), uncertain.end());
  std::erase_if(with_data, [](const Region& region) {
    return region.kind == Region::Kind::kMetadata || region.kind == Region::Kind::kHeads;
  });
  auto done =
      each_inode_in(tree, with_data, [&](int fd, const InodeKey& key) { return tree.ctimes().accept(fd, key); });
  if (!done) return done;
  return each_inode_in(tree, uncertain,
                       [&](int fd, const InodeKey& key) { return accept_with_entries(tree, fd, key); });
}

Result<void> note_all_out_of_band_changes(Tree& tree) {
  const Region all = Region::all_from(store::kRootKey);
  return each_inode_in(tree, {&all, 1}, [&](int fd, const InodeKey& key) {
    tree.ctimes().begin_comparison(fd, key);
    return Result<void>();
  });
}

Result<bool> has_out_of_band_inode(Tree& tree, std::span<const Region> uncertain) {
  bool is_found = false;
  size_t left = kOutOfBandSearchMax;
  const auto searched = each_key_in(tree, uncertain, [&](const InodeKey& key) {
    return is_modified_or_lost(tree, key).map([&](bool is_modified_out_of_band) {
      is_found = is_modified_out_of_band;
      return !is_found && --left > 0;
    });
  });
  return searched.map([&] { return is_found; });
}

}  // namespace voldfs::replica
