#include "brick/store/past/layers.h"

#include <fcntl.h>

#include <spdlog/spdlog.h>

#include <algorithm>

#include "brick/base/disk/exists_at.h"
#include "brick/base/disk/listing.h"
#include "brick/store/disk/attributes/xattr.h"
#include "brick/store/disk/calls/credentials.h"
#include "brick/store/disk/calls/disk.h"
#include "brick/store/past/list_file.h"
#include "brick/store/past/record_index.h"
#include "brick/store/past/records.h"
#include "brick/wire/steps.h"

namespace voldfs::store::past {
namespace {

// Builds a replacement for a lost list. It is unknown which layers are complete, so all are marked as broken. They are
// listed so that an administrator decides when to delete them.
SnapshotList list_of_orphans(const LayerSet& set) {
  SnapshotList list{set.newest() + 1, set.newest()};
  for (const auto& layer : set.all)
    list.snapshots.push_back({layer->number, Id::random(), "lost-" + std::to_string(layer->number), ::time(nullptr)});
  return list;
}

// Returns whether changes or a merge may write to the layer, because it is the newest, is deleted, or precedes a
// deleted layer.
bool is_in_use(const LayerSet& set, size_t at) {
  return at + 1 == set.all.size() || set.list.is_deleted(set.all[at]->number) ||
         set.list.is_deleted(set.all[at + 1]->number);
}

// A mirror changes its note often, which does not concern the index.
bool differs_only_in_note(const LayerSet& before, const LayerSet& after) {
  SnapshotList list = before.list;
  list.mirroring = after.list.mirroring;
  return before.list.mirroring != after.list.mirroring && list == after.list && before.all == after.all;
}

}  // namespace

Usage Usage::of(const struct stat& record) {
  if (S_ISREG(record.st_mode) && record.st_size == 0) return {};
  const int64_t links = S_ISREG(record.st_mode) ? std::max<int64_t>(static_cast<int64_t>(record.st_nlink), 1) : 1;
  return {record.st_blocks * S_BLKSIZE / links, links == 1 ? 1 : 0};
}

LayerSpan LayerSet::between(uint32_t first, uint32_t limit) const {
  const auto from = [this](uint32_t number) { return std::ranges::lower_bound(all, number, {}, &Layer::number); };
  return {from(first), from(std::max(first, limit))};
}

LayerSpan LayerSet::active(uint32_t limit) const {
  const LayerSpan below = between(0, limit);
  for (size_t at = below.size(); at-- > 0 && !list.is_broken(below[at]->number);)
    if (!list.is_deleted(below[at]->number)) return below.subspan(at);
  return {};
}

Result<void> Layers::load() {
  const auto names = names_in(dot_, kFolder);
  if (!names) return unless_absent(fail(names.error()));
  if (auto verified = disk().vouch(dot_, kFolder, nullptr); !verified) return verified;
  LayerSet set;
  for (const std::string& name : *names) {
    const auto number = parse_number(name);
    if (!number || *number >= UINT32_MAX) continue;
    Layer& layer = *set.all.emplace_back(std::make_shared<Layer>(*number));
    Usage usage;  // A new layer does not have this attribute yet.
    if (get_xattr_at(dot_, layer_path(layer.number).c_str(), kXattrUsage, std::as_writable_bytes(std::span(&usage, 1))))
      layer.bytes = usage.bytes, layer.inodes = usage.inodes;
  }
  std::ranges::sort(set.all, {}, &Layer::number);
  const auto list = read_list(dot_);
  if (!list && !set.all.empty()) {
    if (!is_permanent_error(list.error(), dot_)) return fail(list.error());
    spdlog::error("snapshot_list_lost error={} mend=\"delete the broken snapshots\"", list.error().code);
    set.list = list_of_orphans(set);
    if (auto saved = save(set.list); !saved) spdlog::warn("snapshot_list_unwritten error={}", saved.error().code);
  } else if (list) {
    set.list = *list;
  }
  publish(std::move(set));
  return {};
}

std::shared_ptr<const LayerSet> Layers::current() const {
  const MutexLock lock(mutex_);
  return set_;
}

std::shared_ptr<RecordIndex> Layers::index() {
  const MutexLock lock(mutex_);
  if (index_) return index_;
  LayerNumbers sealed, unsealed;
  for (size_t at = 0; at < set_->all.size(); ++at)
    (is_in_use(*set_, at) ? unsealed : sealed).push_back(set_->all[at]->number);
  index_ = std::make_shared<RecordIndex>(dot_, std::move(sealed), std::move(unsealed), RecordIndex::Limits());
  return index_;
}

// An index that is created after this call finds the record on the disk.
void Layers::add_to_index(std::string_view path) {
  MutexLock lock(mutex_);
  const auto index = index_;
  lock.unlock();
  if (!index) return;
  const std::string_view below = path.substr(sizeof kFolder);
  const auto layer = parse_number(below.substr(0, below.find('/')));
  if (!layer || index->add(static_cast<uint32_t>(*layer), path)) return;
  lock.lock();
  if (index_ == index) index_.reset();
}

void Layers::publish(LayerSet set) {
  // The old index is freed after the lock is released, because every change waits for that lock.
  std::shared_ptr<RecordIndex> outdated;
  const MutexLock lock(mutex_);
  if (!set_ || !differs_only_in_note(*set_, set)) outdated.swap(index_);
  checked_ = {};
  set_ = std::make_shared<const LayerSet>(std::move(set));
  is_keeping_ = !set_->active().empty();
  is_mirror_ = set_->list.mirroring.is_read_only;
}

Result<void> Layers::save(const SnapshotList& list) const {
  const RootScope root;
  const auto make = [this](const char* folder) {
    return exists_at(dot_, folder) == true ? Result<void>() : result_of(disk().mkdirat(dot_, folder, S_IRWXU));
  };
  // `tmp` is created last, so its existence shows that the list was written completely.
  return make(kFolder).and_then([&] { return write_list(dot_, list); }).and_then([&] { return make(kTmpFolder); });
}

Result<void> Layers::make_folder() {
  const MutexLock changing(change_mutex_);
  return exists_at(dot_, kTmpFolder) == true ? Result<void>() : save(current()->list);
}

Result<std::shared_ptr<Layer>> Layers::add(uint32_t number) {
  const RootScope root;
  const MutexLock changing(change_mutex_);
  LayerSet set = *current();
  if (number <= set.newest() || number < set.list.next || number == UINT32_MAX) return fail(EEXIST);
  if (disk().mkdirat(dot_, layer_path(number).c_str(), S_IRWXU) != 0) return fail_errno();
  const auto layer = set.all.emplace_back(std::make_shared<Layer>(number));
  publish(std::move(set));
  return layer;
}

Result<void> Layers::remove(uint32_t number) {
  const MutexLock changing(change_mutex_);
  return unless_absent(result_of(disk().unlinkat(dot_, layer_path(number).c_str(), AT_REMOVEDIR))).map([&] {
    LayerSet set = *current();
    std::erase_if(set.all, [number](const auto& layer) { return layer->number == number; });
    publish(std::move(set));
  });
}

Result<void> Layers::change_list(const std::function<Result<void>(SnapshotList&)>& edit) {
  const MutexLock changing(change_mutex_);
  const auto before = current();
  LayerSet set = *before;
  if (auto edited = edit(set.list); !edited || set.list == before->list) return edited;
  return save(set.list).map([&] { publish(std::move(set)); });
}

Result<void> Layers::mark_broken(uint32_t through, Error cause) {
  bool is_new = false;
  const auto marked = change_list([&](SnapshotList& list) {
    is_new = through > list.broken_through;
    list.broken_through = std::max(list.broken_through, through);
    return Result<void>();
  });
  if (marked && is_new)
    spdlog::error("snapshots_broken through={} error={} mend=\"delete them, and take a new one\"", through, cause.code);
  return marked;
}

// Returns the number of the newest layer that should exist but does not, or 0 if none is missing.
Result<uint32_t> Layers::newest_missing(const LayerSet& set) const {
  std::vector<uint32_t> expected;
  for (const auto& layer : set.all) expected.push_back(layer->number);
  for (const Snapshot& snapshot : set.list.snapshots)
    if (snapshot.last_ordinal >= ordinal_ && set.between(snapshot.number, snapshot.number + 1).empty())
      expected.push_back(snapshot.number);
  uint32_t missing = 0;
  for (const uint32_t number : expected) {
    const auto exists = set.list.is_broken(number) ? true : exists_at(dot_, layer_path(number).c_str());
    if (!exists) return fail(exists.error());
    if (!*exists) missing = std::max(missing, number);
  }
  return missing;
}

// Every read of a snapshot calls this, so it looks at the layers only if their folder has changed.
Result<void> Layers::check() {
  const auto set = current();
  struct stat folder {};
  if (::fstatat(dot_, kFolder, &folder, AT_SYMLINK_NOFOLLOW) != 0 && errno != ENOENT) return fail_errno();
  const FolderStamp stamp{folder.st_ctim.tv_sec, folder.st_ctim.tv_nsec, folder.st_nlink, folder.st_size};
  if (const MutexLock lock(mutex_); stamp != FolderStamp() && stamp == checked_) return {};
  const auto missing = newest_missing(*set);
  if (!missing) return fail(missing.error());
  if (*missing == 0) {
    if (const MutexLock lock(mutex_); set_ == set) checked_ = stamp;
    return {};
  }
  // A merge may have removed the missing layer in the meantime.
  if (const MutexLock changing(change_mutex_); current() != set) return fail(EAGAIN);
  return disk().vouch(dot_, kFolder, nullptr).and_then([&] { return mark_broken(*missing, Error(ENOENT)); });
}

Result<void> Layers::save_usage() const {
  const RootScope root;
  const auto set = current();
  for (const auto& layer : set->all) {
    if (!layer->is_usage_dirty.exchange(false)) continue;
    const Usage usage{layer->bytes, layer->inodes};
    if (auto saved = set_xattr_at(dot_, layer_path(layer->number).c_str(), kXattrUsage, wire::bytes_of(usage)); !saved)
      return saved;
  }
  return {};
}

}  // namespace voldfs::store::past
