#include "dht/restore/space_estimate.h"

#include <sys/stat.h>

#include <algorithm>
#include <set>

namespace voldfs::dht {
namespace {

using Ranges = std::vector<wire::Range>;

// The cost of a directory, or of the record of an inode's state. That record is a symbolic link whose target is too
// long to be stored in the inode.
constexpr DiskSpace kInodeAndBlockSpace = {kInodeSpace.bytes + kDiskBlockBytes, 1};
constexpr DiskSpace kEntrySpace{128, 0};
constexpr SubvolumeId kUnknownBrick = 0;
// After kSequentialBytes of sequential writes, a brick saves old data ahead of the writer, up to the next multiple of
// kCopiedAheadBytes.
constexpr uint64_t kSequentialBytes = 8 * kSnapshotChunkBytes, kCopiedAheadBytes = 64 * kSnapshotChunkBytes;

uint64_t rounded_up(uint64_t bytes, uint64_t unit) { return (bytes + unit - 1) / unit * unit; }

// Returns the number of bytes of `range` that are not covered by `others`, which must be in ascending order.
uint64_t bytes_outside(wire::Range range, const Ranges& others) {
  const auto end_of = [](const wire::Range& each) { return each.offset + each.size; };
  uint64_t bytes = range.size;
  auto other = std::ranges::upper_bound(others, range.offset, {}, end_of);
  for (; other != others.end() && other->offset < end_of(range); ++other)
    bytes -= std::min(end_of(*other), end_of(range)) - std::max(other->offset, range.offset);
  return bytes;
}

class SpaceEstimator {
 public:
  SpaceEstimator(const RestoreJob& job, const SnapshotPair* recent) : job_(job), recent_(recent) {}

  Result<SpaceEstimate> run() && {
    std::unordered_set<Id> removed;
    for (const TreeName& name : match_.extra)
      if (auto added = add_removal(name, removed.insert(newer_.at(name).id()).second); !added)
        return fail(added.error());
    for (const Id& id : match_.mtime_changed) add_changed_directory(match_.counterparts.at(id));
    for (const Id& id : match_.modified)
      if (auto added = add_change(older_.at(id), newer_.at(match_.counterparts.at(id))); !added)
        return fail(added.error());
    for (const Id& id : job_.files_without_counterpart())
      if (auto added = add_file(older_.at(id)); !added) return fail(added.error());
    std::unordered_map<Id, int64_t> entries;
    for (const TreeName& name : match_.missing) ++entries[name.dir];
    for (const TreeName& name : match_.missing) add_name(name, entries[older_.at(name).id()]);
    distribute_by_weight();
    return std::move(needs_);
  }

 private:
  // Returns true if the layer that will receive the restore's records already has records for this id. A layer is the
  // folder in which a brick stores the records of one snapshot.
  bool is_recorded(const Id& id) const { return recent_ != nullptr && recent_->changed.contains(id); }

  void add_bucket(SubvolumeId brick, const Id& id) {
    if (!is_recorded(id) && buckets_.emplace(brick, id.bytes[0]).second)
      needs_.bricks[brick].space += kInodeAndBlockSpace;
  }

  // The first change to a file creates a record of its state.
  void add_state(const SnapshotObject& file) {
    if (is_recorded(file.id()) || !states_.insert(file.id()).second) return;
    add_bucket(file.brick, file.id());
    needs_.bricks[file.brick].space += kInodeAndBlockSpace;
  }

  // With the default inode size of ext4, the extended attributes of a directory or a stub do not fit into the inode,
  // and take an extra block. The block counts of the snapshot's directories show whether that is the case.
  DiskSpace attribute_space() const {
    bool has_directory = false;
    for (const TreeName& name : older_.top_down()) {
      const SnapshotObject& object = older_.at(name);
      if (object.is_directory() && object.attr.blocks * S_BLKSIZE < object.attr.size + kDiskBlockBytes) return {};
      has_directory = has_directory || object.is_directory();
    }
    return {has_directory ? kDiskBlockBytes : 0, 0};
  }

  // Each brick with a copy of the directory records its state, and creates a folder for the records of its names.
  void add_changed_directory(const Id& id) {
    const Id& live = id.is_none() ? job_.trees.parent_dir : id;
    if (!directories_.insert(live).second || is_recorded(live)) return;
    const SnapshotObject* dir = newer_.find(live);
    for (const SubvolumeId brick : bricks_) {
      if (dir != nullptr && brick != dir->brick && brick != dir->record.backup && !dir->record.set.has(brick)) continue;
      add_bucket(brick, live);
      needs_.bricks[brick].space += kInodeAndBlockSpace * 2;
    }
  }

  // Returns the brick that a name of the live tree hashes to. The result is empty if the restore has not read the
  // name's directory.
  std::optional<SubvolumeId> authority_of(const TreeName& name) const {
    const SnapshotObject* dir = newer_.find(name.dir);
    const Layout* layout = dir != nullptr ? map_->layout(dir->record.epoch) : nullptr;
    return layout != nullptr ? std::optional(layout->place(dir->id(), name.name)) : std::nullopt;
  }

  Result<void> add_removal(const TreeName& name, bool is_first_name) {
    const SnapshotObject& object = newer_.at(name);
    BrickSpaceEstimate& needs = needs_.bricks[object.brick];
    const bool survives = match_.matched.contains(object.id()) || newer_.has_other_names(object.id());
    add_changed_directory(name.dir);
    if (!survives && is_recorded(object.id())) {
      const auto earlier = stat_by_id(recent_->older, object.id(), {object.brick});
      if (!earlier) return fail(earlier.error());
      // No snapshot contains the object, so removing it frees its space.
      if (!*earlier) {
        if (is_first_name) needs.space += {-static_cast<int64_t>(object.attr.blocks * S_BLKSIZE), -1};
        return {};
      }
    }
    add_bucket(object.brick, object.id());
    needs.space += kInodeSpace;
    if (const auto authority = authority_of(name); authority && *authority != object.brick && !object.is_directory()) {
      add_bucket(*authority, object.id());
      // The authority of the name creates a record of the stub.
      needs_.bricks[*authority].space += kInodeSpace;
    }
    if (object.is_directory()) {
      add_changed_directory(object.id());
    } else if (is_first_name && (survives || object.attr.nlink > 1)) {
      needs.space += kInodeAndBlockSpace + kInodeSpace;
      states_.insert(object.id());
    }
    return job_.steps.advance(0);
  }

  Result<void> add_change(const SnapshotObject& object, const SnapshotObject& counterpart) {
    if (counterpart.is_directory()) {
      add_changed_directory(counterpart.id());
      return {};
    }
    BrickSpaceEstimate& needs = needs_.bricks[counterpart.brick];
    add_state(counterpart);
    if (counterpart.type != wire::ObjectType::kFile) return {};
    const auto rewritten = job_.files.rewritten.find(object.id());
    if (rewritten == job_.files.rewritten.end()) return add_data(object, counterpart, 0);
    // The brick records the file's handle, because the file is unlinked while it is rewritten.
    needs.space += kInodeSpace;
    for (const TreeName& name : newer_.names_of(counterpart.id())) {
      add_changed_directory(name.dir);
      needs.space += kInodeSpace;
    }
    return add_data(object, counterpart, rewritten->second);
  }

  Result<void> add_file(const SnapshotObject& file) {
    const auto retained = job_.files.retained.find(file.id());
    if (retained == job_.files.retained.end()) {
      needs_.copies.push_back(static_cast<int64_t>(std::min(file.attr.blocks * S_BLKSIZE, file.attr.size)));
      add_new_inode();
      return {};
    }
    const auto& [brick, inode, differing] = retained->second;
    BrickSpaceEstimate& needs = needs_.bricks[brick];
    const bool is_in_newest_layer = recent_ != nullptr && inode.layer >= recent_->older.snapshot().number;
    // Linking the file creates records of its state and of its handle in the newest layer.
    DiskSpace of_link;
    if (!is_in_newest_layer || inode.has_state == 0) of_link += kInodeAndBlockSpace;
    if (!is_in_newest_layer) of_link += kInodeSpace;
    add_bucket(brick, file.id());
    needs.space += of_link + (inode.has_handle != 0 ? DiskSpace() : kInodeSpace);
    if (inode.layer != 0 && inode.layer != UINT32_MAX && file.attr.nlink == 1) {
      needs.trimmable.push_back(file.id());
      needs.trimmed += inode.is_changed == 0 ? of_link : is_in_newest_layer ? DiskSpace() : kInodeSpace;
      if (inode.is_renamed == 0) needs.movable.push_back(file.id());
    }
    if (inode.is_changed == 0 && brick == file.brick) return {};
    SnapshotObject live = file;
    live.brick = brick, live.attr.size = inode.size, live.attr.blocks = inode.blocks;
    return add_data(file, live, differing);
  }

  // Adds the cost of writing the data of `file` over `live`. At most `differing` bytes are overwritten.
  Result<void> add_data(const SnapshotObject& file, const SnapshotObject& live, uint64_t differing) {
    const uint64_t common = std::min(file.attr.size, live.attr.size), allocated = live.attr.blocks * S_BLKSIZE;
    const auto changed_since = [&](const SnapshotPair& pair, const SnapshotObject& earlier, uint64_t size) {
      return pair.changed_ranges(earlier, live.id(), live.brick, size, /*is_live=*/true);
    };
    // Data that has changed since the newest snapshot has already been saved, and is not saved again.
    const auto saved = is_recorded(live.id()) ? changed_since(*recent_, live, live.attr.size) : Ranges();
    const auto written = saved && differing != 0 ? changed_since(job_.pair, file, common) : Ranges();
    if (!saved || !written) return fail(saved ? written.error() : saved.error());
    uint64_t overwritten = 0, ahead = 0;
    for (const wire::Range& range : *written) {
      if (range.offset >= common) break;
      const uint64_t end = std::min(range.offset + range.size, common);
      const uint64_t unsaved = bytes_outside({range.offset, end - range.offset}, *saved);
      overwritten += unsaved;
      if (unsaved > kSequentialBytes)
        ahead += bytes_outside({end, std::min(rounded_up(end, kCopiedAheadBytes), common) - end}, *saved);
    }
    overwritten = std::min({overwritten, differing, allocated});
    const uint64_t cut_from = live.attr.size > common ? common - common % kSnapshotChunkBytes : common;
    const uint64_t cut = std::min(bytes_outside({cut_from, live.attr.size - cut_from}, *saved), allocated);
    const auto copied = static_cast<int64_t>(rounded_up(overwritten + ahead + cut, kDiskBlockBytes));
    const auto growth = static_cast<int64_t>(file.attr.blocks * S_BLKSIZE) - static_cast<int64_t>(allocated);

    BrickSpaceEstimate& needs = needs_.bricks[live.brick];
    needs.space += {copied + growth, 0};
    needs.has_data = needs.has_data || copied > 0 || growth > 0;
    needs.transient_bytes = std::max(needs.transient_bytes, std::min(static_cast<int64_t>(cut), -growth));
    if (copied == 0) return job_.steps.advance(0);
    // Consecutive chunks share an inode. The chunks after the first one of a file also require two folders.
    const uint64_t files = rounded_up(std::min(overwritten, kSequentialBytes * written->size()), kSnapshotChunkBytes) /
                               kSnapshotChunkBytes +
                           rounded_up(copied, kCopiedAheadBytes) / kCopiedAheadBytes;
    needs.space += kInodeSpace * static_cast<int64_t>(files);
    if (live.attr.size > kSnapshotChunkBytes) needs.space += kInodeAndBlockSpace * 2;
    return job_.steps.advance(0);
  }

  void add_new_inode() {
    shared_ += kInodeSpace;
    makes_files_ = true;
  }

  // Adds the cost of creating a missing name. For a directory, `entries` is the number of names that are created in it.
  void add_name(const TreeName& name, int64_t entries) {
    const SnapshotObject& object = older_.at(name);
    const std::optional<TreeName> place = match_.in_newer(name);
    if (place) add_changed_directory(place->dir);
    shared_ += kEntrySpace;
    const auto targets = static_cast<int64_t>(bricks_.size());
    const auto retained = job_.files.retained.find(object.id());
    SubvolumeId holder = retained != job_.files.retained.end() ? retained->second.brick : kUnknownBrick;
    if (const auto counterpart = match_.counterparts.find(object.id()); counterpart != match_.counterparts.end()) {
      if (!object.is_directory()) {
        const SnapshotObject& live = newer_.find(counterpart->second) ? newer_.at(counterpart->second)
                                                                      : job_.trees.outside.at(counterpart->second);
        // The brick creates a record of the link or the rename.
        shared_ += kInodeSpace;
        add_state(live);
        holder = live.brick;
      }
    } else if (object.is_directory()) {
      // The directory gets a copy on its home, on its backup brick, and on each brick that stores one of its entries.
      // Each copy also has an entry in the brick's directory index.
      shared_ += (kInodeAndBlockSpace + attributes_ + kInodeSpace) * std::min(targets, 2 + entries);
      makes_directories_ = true;
      return;
    } else if (object.type != wire::ObjectType::kFile) {
      add_new_inode();
      shared_ += {object.attr.blocks != 0 ? kDiskBlockBytes : 0, 0};
      return;
    }
    // A file stays on its brick. If its name hashes to another brick, that brick needs a stub.
    const auto authority = place ? authority_of(*place) : std::nullopt;
    if (!authority || holder == kUnknownBrick) ++unplaced_names_[holder];
    else if (*authority != holder) needs_.bricks[*authority].space += kInodeSpace + attributes_;
  }

  // Returns how many of the unplaced names would need a stub if they hashed to `brick`. `part` is the fraction of all
  // new files that this brick receives.
  int64_t names_of_files_elsewhere(SubvolumeId brick, double part) const {
    int64_t names = 0;
    for (const auto& [holder, count] : unplaced_names_) {
      if (holder == kUnknownBrick) names += static_cast<int64_t>(static_cast<double>(count) * (1 - part));
      else if (holder != brick) names += count;
    }
    return names;
  }

  // Divides shared_ among the bricks. Hashing distributes new names by the bricks' weights, though not quite evenly.
  void distribute_by_weight() {
    constexpr double kImbalance = 1.1;
    const std::vector<Target>& targets = map_->newest_layout().targets();
    double weights = 0;
    for (const Target& target : targets) weights += target.weight;
    for (const Target& target : targets) {
      if (target.weight == 0 || match_.missing.empty()) continue;
      const double part = target.weight / weights, share = std::min(1.0, part * kImbalance);
      const int64_t stubs = names_of_files_elsewhere(target.ordinal, part);
      const DiskSpace all = shared_ + (kInodeSpace + attributes_) * stubs;
      const auto share_of = [&](int64_t amount) { return static_cast<int64_t>(static_cast<double>(amount) * share); };
      BrickSpaceEstimate& needs = needs_.bricks[target.ordinal];
      needs.space += {share_of(all.bytes), share_of(all.inodes)};
      // New ids need a bucket folder in the layer, and those of directories need another one in the directory index.
      needs.space += kInodeAndBlockSpace * ((makes_directories_ ? 2 : 0) + (makes_files_ ? 1 : 0));
      needs.has_data = needs.has_data || makes_files_;
      needs.makes_files = makes_files_;
    }
  }

  const RestoreJob& job_;
  const SnapshotPair* const recent_;
  const TreeMatch& match_ = job_.match;
  const PartialTree &older_ = job_.trees.older, &newer_ = job_.trees.newer;
  const std::shared_ptr<const VolumeMap> map_ = job_.volume.map();
  const std::vector<SubvolumeId> bricks_ = job_.pair.newer.bricks();
  const DiskSpace attributes_ = attribute_space();

  SpaceEstimate needs_;
  // The space that is consumed on bricks that are not known yet.
  DiskSpace shared_;
  // The number of names whose authority or whose file's brick is not known yet, and that may therefore need a stub. The
  // key is the brick that stores the file, or kUnknownBrick.
  std::map<SubvolumeId, int64_t> unplaced_names_;
  bool makes_files_ = false, makes_directories_ = false;
  std::unordered_set<Id> directories_, states_;
  std::set<std::pair<SubvolumeId, uint8_t>> buckets_;
};

}  // namespace

Result<SpaceEstimate> estimate_space(const RestoreJob& job, const SnapshotPair* recent) {
  return SpaceEstimator(job, recent).run();
}

}  // namespace voldfs::dht
