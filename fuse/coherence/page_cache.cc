#include "fuse/coherence/page_cache.h"

#include <spdlog/spdlog.h>

#include <algorithm>

#include "fuse/coherence/kernel_inode.h"
#include "fuse/transport/workers.h"

namespace voldfs::fuse {

namespace {

// Whether the file is what it was at its last open, and nobody has written to it through this mount since. From here on
// its KernelPages watch it.
bool is_as_last_opened(const dht::Grants& grants, KernelInode& inode, const SmallStamp& now) {
  const SmallStamp before = inode.exchange_data_stamp(now);
  if (!before.is_as(now)) return false;
  return before.is_old_enough() || dht::Grants::Delivery(grants).seconds(inode.id(), {&before.grant(), 1}) > 0;
}

bool may_keep_pages(const dht::Grants& grants, const dht::OpenFile& file) {
  KernelInode& inode = inode_of(*file.node());
  const auto now = DataStamp::of(file.attr_at_open(), file.grant_at_open(), grants.data_epoch());
  const bool was_closed = inode.make_pages(file.attr_at_open(), now);
  const auto pages = inode.pages();
  const bool is_current =
      (was_closed || pages->is_first_open_done()) && is_as_last_opened(grants, inode, SmallStamp(now));
  if (is_current && was_closed) pages->note_verified(now);
  // Pages that this mount has written through must stay. The kernel unlocks such a page before the brick has it
  // (fs/fuse/file.c, fuse_fill_write_pages). If it is dropped then, the next read fetches the old data, which stays.
  if (is_current || pages->are_current(dht::Grants::Delivery(grants), inode.id())) return true;
  if (was_closed) pages->note_first_open_drops(file.grant_at_open());
  return false;
}

}  // namespace

bool note_open(const dht::Grants& grants, const dht::OpenFilePtr& file, const OpenKind& kind) {
  KernelInode& inode = inode_of(*file->node());
  if (!kind.through_daemon) {
    if (kind.writes) {  // the mount hears nothing of what the kernel writes itself
      inode.forget_data_stamp();
      if (const auto pages = inode.pages()) pages->forget();
    }
    return false;  // with a backing file the kernel takes no FOPEN_KEEP_CACHE (fs/fuse/iomode.c)
  }
  const bool is_current = may_keep_pages(grants, *file);
  inode.pages()->note_opened();
  if (kind.reads_pages) inode.pages()->note_reader(file);
  if (kind.truncates) inode.pages()->size().note_emptied();
  return is_current && !kind.truncates;
}

void note_created(const dht::NodeTable& nodes, const dht::Entry& entry) {
  if (nodes.is_counted(*entry.node) || entry.attr_grants.empty()) return;
  if (const auto pages = inode_of(*entry.node).pages()) pages->begin(entry.attr_grants.front());
}

void will_write(dht::Node& node, const IoKind& kind, uint64_t end) {
  will_change(node, end);
  if (const auto pages = inode_of(node).pages()) kind.of_direct_open ? pages->forget() : pages->note_writing();
}

void will_change(dht::Node& node, uint64_t end) {
  inode_of(node).forget_data_stamp();
  if (const auto pages = inode_of(node).pages()) pages->size().note_written(end);
}

PageRead::PageRead(const dht::Node& node, const IoKind& kind)
    : pages_(kind.is_for_pages ? inode_of(node).pages() : nullptr), reading_(pages_) {}

void PageRead::ended_at(uint64_t end) const {
  if (pages_) pages_->size().note_read_to(end);
}

// The kernel writes a changed page before it drops it (fs/fuse/file.c, fuse_launder_folio). A mapped file is open.
void write_mapped_pages(const KernelLink& link, const dht::NodeTable& nodes) {
  for (const dht::NodePtr& file : nodes.some_counted_files(SIZE_MAX)) {
    if (!file->state().is_open()) continue;
    if (const auto dropped = link.kernel.invalidate_inode(link.number_of(*file), 0, 0); !dropped)
      spdlog::warn("pages_not_written error={}", dropped.error().code);
  }
}

// Has the kernel write back and drop its pages of a range, and waits for that.
Result<void> DirectIoPages::drop_now(const dht::Node& node, int64_t offset, size_t size) {
  if (WorkerBuffers::current().is_last()) return fail(ENOMEM);
  return link_.kernel.invalidate_inode(link_.number_of(node), offset, static_cast<int64_t>(size)).map([](bool) {});
}

Result<void> DirectIoPages::write_back(const dht::Node& node, const IoKind& kind, int64_t offset, size_t size) {
  if (!ignores_pages(kind) || !mappable_.has(node)) return {};
  return drop_now(node, offset, size);
}

Result<size_t> DirectIoPages::read(const dht::Node& node, const IoKind& kind, uint64_t offset, size_t size,
                                   const dht::Caller& caller, const PageWrites::Read& read) {
  const auto page_writes = is_coherent_ ? nullptr : mappable_.page_writes(node);
  if (!page_writes) return read();
  if (kind.is_for_pages) return page_writes->fetch(offset, size, caller, read);
  return ignores_pages(kind) ? page_writes->await(offset, size, caller).and_then(read) : read();
}

Result<wire::WriteReply> DirectIoPages::write(const dht::Node& node, const IoKind& kind, uint64_t offset,
                                              PageWrites::Bytes data, const dht::Caller& caller,
                                              const PageWrites::Send& send) {
  const auto page_writes = is_coherent_ ? nullptr : mappable_.page_writes(node);
  if (!page_writes) return send(offset, data);
  if (kind.is_write_back) return page_writes->write_back(offset, data, send);
  // An append needs no order: the kernel cuts a page that it writes at the size that it knows.
  if (ignores_pages(kind) && !kind.appends) return page_writes->overwrite(offset, data, caller, send);
  if (kind.is_for_pages) page_writes->note_filled(offset, data.size());
  return send(offset, data);
}

void DirectIoPages::drop_stale(const dht::NodePtr& node, const IoKind& kind, int64_t offset,
                               const wire::WriteReply& written) {
  // An append went elsewhere than the kernel believes, so its pages there are old. If the descriptor became O_APPEND
  // only after its open, the pages at the kernel's offset are wrong too. They are locked until the reply.
  const bool misplaced = kind.appends && written.offset != static_cast<uint64_t>(offset);
  const int64_t start = misplaced ? std::min(offset, static_cast<int64_t>(written.offset)) : offset;
  const size_t size = misplaced ? 0 : written.size;
  if (!misplaced && written.size == 0) return;

  // A mapping may have read and changed the last page during an append. That page has zeros in place of the new data,
  // and must be written back while the kernel still has the old size.
  const bool may_be_dirty = kind.of_direct_open && !kind.is_for_pages && kind.appends && mappable_.has(*node);
  if (may_be_dirty || ignores_pages(kind)) {
    // The data is written, so the reply must say so even if the pages can only go after it.
    if (drop_now(*node, start, size)) return;
  } else if (!misplaced) {
    // The kernel drops the pages that a write goes past before it sends the write, but not after it (fs/fuse/file.c,
    // fuse_direct_io). What was read meanwhile may be old, and would stay.
    const auto pages = kind.is_for_pages ? nullptr : inode_of(*node).pages();
    if (!pages || !pages->were_read_lately()) return;
  }
  caches_.drop_pages_soon(node, start, static_cast<int64_t>(size));
}

}  // namespace voldfs::fuse
