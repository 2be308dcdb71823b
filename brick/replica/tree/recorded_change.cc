#include "brick/replica/tree/recorded_change.h"

#include <spdlog/spdlog.h>

#include <algorithm>

#include "brick/base/disk/disk_health.h"
#include "brick/replica/tree/ctime_table.h"
#include "brick/store/disk/calls/credentials.h"

namespace voldfs::replica {

tl::unexpected<Error> Recorder::report(Error error, std::span<const Item> items) {
  if (is_disk_error(error) || error.code == EROFS) sink.disk_failed(error, items);
  return fail(error);
}

tl::unexpected<Error> Recorder::report_read(Error error, const Item& item) {
  const store::RootScope root;
  if (!is_damage(error, tree.dot())) return report(error, {&item, 1});
  damage.on_unreadable(item);
  return fail(EIO);
}

tl::unexpected<Error> Recorder::report_mount(int at, const char* path) {
  if (const auto dir = tree.key_at(at, *path == '\0' ? ".." : ""))
    damage.on_unreadable({Item::Kind::kEntry, *dir, path});
  return fail(EIO);
}

Result<void> Recorder::check_in_tree(const KeyedInode& inode) {
  if (!tree.is_moved_out(inode.fd, inode.key, true)) return {};
  return fail(damage.on_lost_inode(inode.key) ? EIO : ESTALE);
}

Result<InodeKey> Recorder::ensure_key(int at, const char* path) {
  const auto key = tree.ensure_key_at(at, path);
  if (!key) return key.error().code == EXDEV ? report_mount(at, path) : report(key.error(), {});
  return damage.admits(*key) ? key : fail(EIO);
}

Result<void> Recorder::verify_before_use(const KeyedInode& inode, UnverifiedLevel tolerated) {
  if (inode.key.is_none() || tree.ctimes().unverified_level(inode.fd, inode.key) <= tolerated) return {};
  return damage.verify_before_use(inode.fd, inode.key, tolerated).map([](bool) {});
}

// A ctime from a clock that is ahead of ours is not used, because the next change would move the ctime backward.
Timestamp Recorder::reported_ctime(int at, const char* path, const Timestamp& own) {
  if (own > began) return own;
  const auto key = tree.key_at(at, path);
  if (!key) return own;  // The inode has no key yet, or has just lost this name.
  const Timestamp ctime = tree.ctimes().translate(*key, own);
  return ctime > began ? own : ctime;
}

RecordedChange::~RecordedChange() {
  for (auto& change : noted_) change.reset();
  namespace_lock_ = {};
  file_locks_ = {};
  if (ticket_) recorder_.sink.end(*ticket_);
}

Result<void> RecordedChange::begin(const InodeKey& file, size_t data_bytes, const InodeKey& other) {
  for (const KeyedInode& inode : inodes_)
    if (auto verified = recorder_.verify_before_use(inode); !verified) return verified;
  const auto ticket = recorder_.sink.begin(items_, data_bytes);
  if (!ticket) return fail(ticket.error());
  ticket_ = *ticket;
  const auto stripe_of = [](const InodeKey& key) {
    return key.is_none() ? kFileLockStripes : store::InodeKeyHash()(key) % kFileLockStripes;
  };
  const auto [low, high] = std::minmax({stripe_of(file), stripe_of(other)});
  if (low < kFileLockStripes) file_locks_[0] = std::unique_lock(recorder_.file_locks[low]);
  if (high < kFileLockStripes && high != low) file_locks_[1] = std::unique_lock(recorder_.file_locks[high]);
  if (std::ranges::any_of(items_, [](const Item& item) { return item.kind != Item::Kind::kData; }))
    namespace_lock_ = std::unique_lock(recorder_.namespace_lock);
  for (size_t i = 0; i < inodes_.size(); ++i)
    if (!inodes_[i].key.is_none()) noted_[i].emplace(recorder_.tree.ctimes(), inodes_[i].fd, inodes_[i].key);
  return {};
}

Result<void> RecordedChange::begin_rename(const KeyedInode& moved, const InodeKey& replaced) {
  moved_ = moved;
  return begin(replaced, 0, moved.key);
}

Result<void> RecordedChange::record(TreeUpdate update, std::initializer_list<KeyedInode> inodes) {
  std::vector<InodeCtime> ctimes;
  const auto add_ctime = [&](const KeyedInode& inode) -> Result<void> {
    if (inode.key.is_none() || std::ranges::count(ctimes, inode.key, &InodeCtime::key) != 0) return {};
    return ctime_of(inode).map([&](const InodeCtime& ctime) { ctimes.push_back(ctime); });
  };
  update.inodes.reserve(inodes.size());
  for (const KeyedInode& inode : inodes) {
    if (inode.key.is_none()) continue;
    const auto stat = read_stat(inode.fd);
    if (!stat) return diverged(stat.error());
    if (stat->links == 0) {
      if (update.inodes.empty()) return {};
      // A failure only leaves a stale record in the index, so the change goes ahead.
      if (const auto forgotten = recorder_.tree.forget(inode.key); !forgotten)
        spdlog::warn("inode_record_kept key={}:{} error={}", inode.key.term, inode.key.serial, forgotten.error().code);
    } else if (auto added = add_ctime(inode); !added) {
      return added;
    }
    update.inodes.push_back({inode.key, *stat});
  }
  return add_ctime(moved_).map([&] { append(update, ctimes); });
}

Result<InodeCtime> RecordedChange::ctime_of(const KeyedInode& inode) {
  const auto own = read_ctime(inode.fd);
  if (!own) return diverged(own.error());
  return InodeCtime{inode.key, recorder_.reported_ctime(inode.fd, "", *own)};
}

void RecordedChange::append(const TreeUpdate& update, std::span<const InodeCtime> ctimes) {
  recorder_.sink.append(items_, encode_update_head(update), update.data, ctimes);
}

tl::unexpected<Error> RecordedChange::diverged(Error error) {
  recorder_.sink.disk_failed(error, items_);
  return fail(error);
}

}  // namespace voldfs::replica
