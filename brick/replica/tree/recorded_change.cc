#include "brick/replica/tree/recorded_change.h"

#include <spdlog/spdlog.h>

#include <algorithm>

namespace voldfs::replica {

tl::unexpected<Error> Recorder::report(Error error, std::span<const Item> items) {
  // ext4 and XFS report damaged metadata as EUCLEAN or EBADMSG.
  if (error.code == EIO || error.code == EROFS || error.code == EUCLEAN || error.code == EBADMSG)
    sink.disk_failed(error, items);
  return fail(error);
}

Result<InodeKey> Recorder::ensure_key(int fd) {
  const auto key = tree.ensure_key(fd);
  return key ? key : report(key.error(), {});
}

RecordedChange::~RecordedChange() {
  namespace_lock_ = {};
  file_lock_ = {};
  if (ticket_) recorder_.sink.end(*ticket_);
}

Result<void> RecordedChange::begin(const InodeKey& file, size_t data_bytes) {
  const auto ticket = recorder_.sink.begin(items_, data_bytes);
  if (!ticket) return fail(ticket.error());
  ticket_ = *ticket;
  if (!file.is_none())
    file_lock_ = std::unique_lock(recorder_.file_locks[store::InodeKeyHash()(file) % kFileLockStripes]);
  if (std::ranges::any_of(items_, [](const Item& item) { return item.kind != Item::Kind::kData; }))
    namespace_lock_ = std::unique_lock(recorder_.namespace_lock);
  return {};
}

Result<void> RecordedChange::record(TreeUpdate update, std::initializer_list<KeyedInode> inodes) {
  update.inodes.reserve(inodes.size());
  for (const KeyedInode& inode : inodes) {
    if (inode.key.is_none()) continue;
    const auto stat = read_stat(inode.fd);
    if (!stat) return diverged(stat.error());
    if (stat->links == 0) {
      if (update.inodes.empty()) return {};
      // A record that stays leads to nothing.
      if (const auto forgotten = recorder_.tree.forget(inode.key); !forgotten)
        spdlog::warn("inode_record_kept key={}:{} error={}", inode.key.term, inode.key.serial, forgotten.error().code);
    }
    update.inodes.push_back({inode.key, *stat});
  }
  append(update);
  return {};
}

void RecordedChange::append(const TreeUpdate& update) {
  recorder_.sink.append(items_, encode_update_head(update), update.data);
}

tl::unexpected<Error> RecordedChange::diverged(Error error) {
  recorder_.sink.disk_failed(error, items_);
  return fail(error);
}

}  // namespace voldfs::replica
