#include "brick/replica/heal/patch_applier.h"

#include <fcntl.h>
#include <sys/stat.h>

#include <algorithm>

#include "brick/base/disk/disk_health.h"
#include "brick/base/disk/shared_blocks.h"
#include "brick/replica/heal/foreign_entries.h"
#include "brick/replica/heal/inode_path.h"
#include "brick/replica/heal/limits.h"
#include "brick/replica/tree/ctime_table.h"
#include "brick/store/disk/calls/small_file.h"

namespace voldfs::replica {

PatchApplier::PatchApplier(Tree& tree, Journal& journal, Quarantine& quarantine, const Id& source, size_t work_max)
    : tree_(tree),
      journal_(journal),
      quarantine_(quarantine),
      reserve_(tree.dot()),
      recorder_(journal, tree.digests(), source, work_max),
      quarantine_writer_(tree, quarantine, work_max),
      staging_(tree, recorder_, quarantine_writer_),
      directories_(tree, recorder_, quarantine_writer_, staging_),
      buffer_(kHealChunkBytes),
      postponed_(work_max) {}

Result<HealReport> PatchApplier::apply(const PatchBatch& batch) {
  recorder_.expect(batch);
  for (const Region& region : batch.logged_changes) quarantine_writer_.add_logged_change(region);
  for (const InodeKey& key : batch.out_of_band) quarantine_writer_.distrust_source(key);
  for (const bool is_lost : {false, true}) {
    for (const InodeKey& key : is_lost ? batch.lost : batch.gone) {
      unknown_.erase(key);
      if (const auto discarded = staging_.discard(key, is_lost); !discarded) {
        failed_.inode = key;
        return fail(discarded.error());
      }
    }
  }
  HealReport report;
  for (const Patch& patch : batch.patches) {
    if (const auto applied = apply(patch, report); !applied) {
      failed_.inode = patch.key;
      return fail(applied.error());
    }
  }
  for (const auto& [key, has_changed] : batch.skipped) {
    if (const auto skipped = skip(key, has_changed); !skipped) {
      failed_.inode = key;
      return fail(skipped.error());
    }
  }
  report.nameless = staging_.take_recent();
  // The primary sends most of what is needed without being asked, so the list is reported as late as possible.
  if (recorder_.needed().is_half_full()) report.regions = recorder_.needed().take_regions(kReportEntriesMax);
  return report;
}

Result<HealReport> PatchApplier::collect() {
  auto staged = staging_.list();
  if (!staged) return fail(staged.error());
  WorkList& needed = recorder_.needed();
  HealReport report{needed.take_regions(kReportEntriesMax), needed.size() > 0, std::move(*staged)};
  report.nameless.insert(report.nameless.end(), unknown_.begin(), unknown_.end());
  return report;
}

HealReport PatchApplier::retry() {
  is_retrying_ = postponed_.size() > 0;
  while (postponed_.size() > 0) {
    for (const Region& region : postponed_.take_regions(kReportEntriesMax)) recorder_.needed().add(region);
  }
  return HealReport{.has_more = is_retrying_};
}

Result<HealReport> PatchApplier::find_lost(std::span<const InodeKey> keys) {
  HealReport report;
  for (const InodeKey& key : keys) {
    const auto inode = open_linked(tree_, key);
    if (inode || is_damage(inode.error(), tree_.dot())) report.nameless.push_back(key);
    else if (inode.error().code != ESTALE) return fail(inode.error());
  }
  return report;
}

Result<void> PatchApplier::skip(const InodeKey& key, bool has_changed) {
  unknown_.erase(key);
  if (auto preserved = staging_.preserve(key); !preserved) return preserved;
  const bool is_outdated = has_changed && quarantine_.mark_of(key) != Mark::kWithheld && tree_.open_inode(key, O_PATH);
  return quarantine_writer_.skip(key, is_outdated ? std::optional(path_of(tree_, key)) : std::nullopt);
}

Result<void> PatchApplier::finish() {
  if (recorder_.needed().size() > 0 || postponed_.size() > 0) return fail(EPROTO);
  // No name has led to these inodes. They may be located below a directory that cannot be read, and would be outdated
  // after its repair.
  const bool needs_fsck = std::ranges::any_of(quarantine_.unrepaired_entries(), &QuarantineEntry::needs_fsck);
  for (const InodeKey& key : needs_fsck ? unknown_ : std::set<InodeKey>())
    if (auto marked = quarantine_writer_.leave_to_fsck(key, path_of(tree_, key), Mark::kWithheld); !marked)
      return marked;
  return staging_.empty();
}

std::string PatchApplier::failed_path() const {
  if (failed_.inode.is_none()) return "/.voldfs/replica";
  // The inode may be staged, so the path of its quarantine entry is preferred.
  if (const auto entry = quarantine_.find_open(failed_.inode); entry && !entry->path.empty())
    return path_below(entry->path, failed_.name);
  return path_below(path_of(tree_, failed_.inode), failed_.name);
}

Result<void> PatchApplier::apply(const Patch& patch, HealReport& report) {
  const auto inode = directories_.open_in_tree(patch.key);
  if (!inode && inode.error().code != ESTALE) {
    if (patch.key <= store::kDotKey || !is_damage(inode.error(), tree_.dot())) return fail(inode.error());
    if (auto marked = quarantine_writer_.leave_to_fsck(patch.key, path_of(tree_, patch.key), Mark::kWithheld); !marked)
      return marked;
  }
  if (!inode || identity_of(patch.key, inode->state) != identity_of(patch.key, patch.state)) {
    // The inode is created when one of its names arrives, and its content is requested then.
    if (unknown_.size() < kReportEntriesMax && !quarantine_.needs_fsck(patch.key)) unknown_.insert(patch.key);
    for (const PatchStep& step : patch.steps) {
      if (step.kind == PatchStep::Kind::kCompare) report.hashes.emplace_back();
    }
    return {};
  }
  // If a recreated inode is still missing names, reporting it makes the primary search all directories for them.
  if (directories_.has_recreated(patch.key) && inode->state.stat.links < patch.state.stat.links)
    unknown_.insert(patch.key);
  else unknown_.erase(patch.key);
  mark_done(patch, inode->state.stat.size);
  const auto begins_listing = [](const PatchStep& step) {
    return step.kind == PatchStep::Kind::kListingBegin && step.part.number == 0;
  };
  // This must happen before the directory's own change is in flight.
  if (std::ranges::any_of(patch.steps, begins_listing))
    quarantine_foreign_entries(tree_, quarantine_, inode->fd.get(), patch.key, /*is_past_first_heal=*/true);
  const CtimeTable::Change noted(tree_.ctimes(), inode->fd.get(), patch.key);
  if (auto told = quarantine_writer_.before_attributes(patch.key, *inode, patch.state); !told) return told;
  if (journal_.has_failed_sync() || quarantine_.mark_of(patch.key) != Mark::kNone)
    ::posix_fadvise(inode->fd.get(), 0, 0, POSIX_FADV_DONTNEED);  // Compare what is on the disk, not in the cache.
  FilePatcher file(tree_, recorder_, quarantine_writer_, patch.key, *inode, buffer_);
  const bool is_directory = S_ISDIR(patch.state.stat.mode);
  auto patched =
      is_directory ? patch_directory(patch, inode->fd.get()) : patch_file(patch, inode->fd.get(), file, report);
  // The attributes of .voldfs are each replica's own.
  if (!patched || patch.key == store::kDotKey) return patched;
  return change_or_postpone({Item::Kind::kAttributes, patch.key}, [&] {
    const auto written = patch_attributes(patch, *inode, file.has_changed());
    return written && patch.ctime ? patch_ctime(inode->fd.get(), {patch.key, *patch.ctime}) : written;
  });
}

// Removes what the patch supplies from the list of what is needed, and adds the data by which the file grows.
void PatchApplier::mark_done(const Patch& patch, uint64_t present_size) {
  const uint64_t size = patch.state.stat.size;
  // The range has no end, so that one answer catches up with a file that keeps growing.
  if (size > present_size) recorder_.needed().add({Region::Kind::kData, patch.key, {}, {}, present_size, Item::kToEnd});
  recorder_.needed().mark_done(patch.key, [&](InodeWork& needed) {
    for (const PatchStep& step : patch.steps) {
      if (step.is_about_bytes()) needed.bytes.remove(step.begin, step.end);
      if (!step.name.empty()) needed.names.erase(step.name);
      if (step.kind == PatchStep::Kind::kListingBegin && step.part.number == 0) needed.has_all_entries = false;
    }
    if (size == 0 || !needed.bytes.contains(size - 1)) needed.bytes.remove(size, Item::kToEnd);
  });
}

Result<void> PatchApplier::patch_file(const Patch& patch, int fd, FilePatcher& file, HealReport& report) {
  using enum PatchStep::Kind;
  if (auto resized = file.resize(patch.state.stat.size); !resized) return resized;
  for (const PatchStep& step : patch.steps) {
    if (step.kind == kCompare) {
      report.hashes.push_back(file.hash(step.begin, step.end));
      continue;
    }
    const SecondaryReserve::Change change = [&] {
      if (step.kind == kData) return file.write(step.begin, step.data);
      return file.clear({step.kind == kHole ? Extent::Kind::kHole : Extent::Kind::kPreallocated, step.begin, step.end});
    };
    // As in the stream, an overwrite of shared blocks must leave the last part of the reserve for removals.
    const bool is_limited = is_retrying_ && step.kind == kData && next_shared(fd, step.begin, step.end) < step.end;
    const Item item{Item::Kind::kData, patch.key, {}, step.begin, step.end};
    auto done =
        is_limited ? reserve_.run(SecondaryReserve::Purpose::kNewName, change) : change_or_postpone(item, change);
    if (!done) return done;
  }
  report.bytes_read += file.bytes_read();
  return {};
}

Result<void> PatchApplier::patch_directory(const Patch& patch, int dir) {
  for (const PatchStep& step : patch.steps) {
    auto done = change_or_postpone({Item::Kind::kEntry, patch.key, step.name},
                                   [&] { return directories_.apply(patch.key, dir, step); });
    if (!done) {
      failed_.name = directories_.failed_name();
      return done;
    }
  }
  return {};
}

Result<void> PatchApplier::patch_attributes(const Patch& patch, const LinkedInode& inode, bool is_logged) {
  if (!is_logged) {
    const auto stat = read_stat(inode.fd.get());  // A change of entries may have moved the mtime.
    if (!stat) return fail(stat.error());
    if (stat->mtime == patch.state.stat.mtime && first_difference(inode.state, patch.state).empty()) return {};
    if (auto logged = recorder_.will_change({Item::Kind::kAttributes, patch.key}); !logged) return logged;
  }
  return write_state(inode.fd.get(), patch.state);
}

Result<void> PatchApplier::patch_ctime(int fd, const InodeCtime& wanted) {
  const auto own = read_ctime(fd);
  if (!own) return fail(own.error());
  if (tree_.ctimes().translate(wanted.key, *own) == wanted.ctime) return {};
  recorder_.will_change_ctime(wanted.key);
  return tree_.ctimes().note(fd, wanted);
}

// Removals later in the round may free space, or lower a link count. The second attempt may use the reserve, and is
// final.
Result<void> PatchApplier::change_or_postpone(const Item& item, const SecondaryReserve::Change& change) {
  if (is_retrying_) return reserve_.run(SecondaryReserve::Purpose::kUpkeep, change);
  if (auto done = change(); done || !(store::is_full(done.error()) || done.error().code == EMLINK)) return done;
  postponed_.add(Region::of(item));
  return {};
}

}  // namespace voldfs::replica
