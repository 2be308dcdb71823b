#include "brick/replica/log/index_repair.h"

#include <fcntl.h>
#include <spdlog/spdlog.h>
#include <sys/stat.h>

#include <bitset>
#include <map>
#include <vector>

#include "brick/base/disk/disk_health.h"
#include "brick/base/disk/listing.h"
#include "brick/base/range_set.h"
#include "brick/replica/log/limits.h"
#include "brick/replica/log/varint.h"
#include "brick/replica/util/checksummed_file.h"

namespace voldfs::replica {
namespace {

constexpr const char* kIndexSizeFile = "index-size";
constexpr BlockAddress kIndexSizeBlock{.size = kLogBlockBytes};

// Reads the key of every entry in the uncertain directories. Reading a key restores the inode's record in the index. A
// directory whose own record is lost is reached from its parent.
class IndexRepair {
 public:
  IndexRepair(const Tree& tree, std::span<const Region> uncertain) : tree_(tree) {
    for (const Region& region : uncertain) {
      if (region.is_key_range()) uncertain_.add(region.inode, region.limit);
    }
  }

  Result<void> run() {
    // The heal's staging folder is located below this folder, and has no key.
    if (auto listed = list(tree_.folder(), {}, 0); !listed) return listed;
    for (const auto& [first, limit] : uncertain_) {
      for (InodeKey next = first; next < limit;) {
        const auto keys = tree_.keys_from(next, kSweepKeys);
        if (!keys) return fail(keys.error());
        next = keys->empty() ? limit : key_after(keys->back());
        pending_.insert(pending_.end(), keys->begin(), keys->end());
        if (auto listed = list_pending(); !listed) return listed;
      }
    }
    return {};
  }

 private:
  Result<void> list_pending() {
    while (!pending_.empty()) {
      const InodeKey key = pending_.back();
      pending_.pop_back();
      if (!uncertain_.contains(key)) continue;
      auto is_listed = listed_[{key.term, key.serial / kSweepKeys}][key.serial % kSweepKeys];
      if (is_listed) continue;
      const auto inode = tree_.open_inode(key, O_PATH);
      if (!inode && (inode.error().code == ESTALE || is_left_to_sweep(inode.error()))) continue;
      if (!inode) return fail(inode.error());
      is_listed = true;
      if (auto listed = list(inode->get(), key, 0); !listed && listed.error().code != ENOTDIR) return listed;
    }
    return {};
  }

  Result<void> list(int dir, const InodeKey& key, int depth) {
    Result<void> result;
    const auto listed = each_entry(dir, ".", [&](const dirent& entry) {
      if (!Tree::is_local(key, entry.d_name)) result = visit(dir, entry, depth);
      return result.has_value();
    });
    return listed || is_left_to_sweep(listed.error()) ? result : listed;
  }

  Result<void> visit(int dir, const dirent& entry, int depth) {
    const auto key = tree_.key_at(dir, entry.d_name);
    if (!key && key.error().code == EXDEV) return {};  // The entry is a mount point.
    if (!key && is_left_to_sweep(key.error())) return {};
    if (!key && key.error().code != ENODATA) return fail(key.error());
    if (entry.d_type != DT_DIR && entry.d_type != DT_UNKNOWN) return {};
    if (key) pending_.push_back(*key);
    if (key || depth == kKeylessDepthMax) return {};
    const unique_fd below(::openat(dir, entry.d_name, O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC));
    if (!below) return errno == ENOTDIR ? Result<void>() : fail_errno();
    return list(below.get(), {}, depth + 1);
  }

  bool is_left_to_sweep(Error error) const { return is_damage(error, tree_.dot()); }

  const Tree& tree_;
  RangeSet<InodeKey> uncertain_;
  std::vector<InodeKey> pending_;
  std::map<InodeKey, std::bitset<kSweepKeys>> listed_;
};

}  // namespace

Result<void> repair_index(const Tree& tree, std::span<const Region> uncertain) {
  return IndexRepair(tree, uncertain).run();
}

Result<void> note_index_size(const Tree& tree, std::pair<uint64_t, uint64_t> size) {
  return open_log_file(tree.folder(), kIndexSizeFile).and_then([&](const unique_fd& file) {
    return write_block(file.get(), kIndexSizeBlock, VarintWriter().number(size.first).number(size.second).bytes());
  });
}

Result<void> repair_index_if_shrunk(const Tree& tree) {
  const unique_fd file(::openat(tree.folder(), kIndexSizeFile, O_RDONLY | O_NOFOLLOW | O_CLOEXEC));
  const auto noted = file ? read_block(file.get(), kIndexSizeBlock) : fail_errno();
  if (!noted)
    return noted.error().code == ENOENT || is_unreadable(noted.error()) ? Result<void>() : fail(noted.error());
  const auto size = tree.index_size();
  if (!size) return fail(size.error());
  if (VarintReader reader(*noted); size->first >= reader.number() && size->second >= reader.number()) return {};
  spdlog::warn("inode_index_damaged effect=\"it is rebuilt from the files\"");
  const Region all = Region::all_from(store::kRootKey);
  return repair_index(tree, {&all, 1});
}

}  // namespace voldfs::replica
