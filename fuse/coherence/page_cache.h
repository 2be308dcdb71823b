#pragma once

#include <cstdint>

#include "dht/files/open_file.h"
#include "fuse/coherence/kernel_caches.h"
#include "fuse/coherence/mappable_opens.h"
#include "fuse/coherence/page_writes.h"

// Keeps the kernel's pages right across this mount's own opens and writes. Other mounts' changes are handled in
// kernel_caches.h.
namespace voldfs::fuse {

// How an open is served.
struct OpenKind {
  bool through_daemon;  // otherwise the kernel uses the brick's file itself
  bool reads_pages, writes, truncates;
};
// Call before the reply to an open. Returns whether the kernel may keep the pages that it has (FOPEN_KEEP_CACHE).
bool note_open(const dht::Grants& grants, const dht::OpenFilePtr& file, const OpenKind& kind);

// Call after note_open() and before the reply to a create, while the kernel does not count the node yet.
void note_created(const dht::NodeTable& nodes, const dht::Entry& entry);

// Call before a change of the content after which the kernel takes the file to reach to `end` at least.
void will_change(dht::Node& node, uint64_t end);

// How a read or a write has come.
struct IoKind {
  bool of_direct_open;  // FOPEN_DIRECT_IO
  bool is_for_pages;    // it fills pages, or writes them
  bool is_write_back;   // of pages that a mapping has changed
  bool appends;
};

// Lives while a READ fetches its data, which may be for the kernel's pages.
class [[nodiscard]] PageRead {
 public:
  PageRead(const dht::Node& node, const IoKind& kind);
  // The read has met the file's end at this offset.
  void ended_at(uint64_t end) const;

 private:
  const std::shared_ptr<KernelPages> pages_;  // null: it fills no pages
  const KernelPages::Reading reading_;
};

// Has the kernel write the changed pages of all mappings. Unlike syncfs(2), this needs no path to the mount.
void write_mapped_pages(const KernelLink& link, const dht::NodeTable& nodes);

// As will_change(), for a WRITE.
void will_write(dht::Node& node, const IoKind& kind, uint64_t end);

// The pages that reads and writes go past. Workers' threads.
class DirectIoPages {
 public:
  // `is_coherent`: the kernel writes back and drops such pages by itself (FUSE_DIRECT_IO_ALLOW_MMAP, Linux 6.6).
  DirectIoPages(const KernelLink& link, KernelCaches& caches, MappableOpens& mappable, bool is_coherent)
      : link_(link), caches_(caches), mappable_(mappable), is_coherent_(is_coherent) {}

  // Call before a read or a write. Brings what mappings have stored in its range to the brick, where the kernel does
  // not. A size of 0 reaches to the file's end. ENOMEM: no other worker is left to write the pages.
  Result<void> write_back(const dht::Node& node, const IoKind& kind, int64_t offset, size_t size);
  // These make the read or the write by the function given, in order with pages that are being written back.
  Result<size_t> read(const dht::Node& node, const IoKind& kind, uint64_t offset, size_t size,
                      const dht::Caller& caller, const PageWrites::Read& read);
  Result<wire::WriteReply> write(const dht::Node& node, const IoKind& kind, uint64_t offset, PageWrites::Bytes data,
                                 const dht::Caller& caller, const PageWrites::Send& send);
  // Call before the reply to a write. Drops the pages that it has made stale. `offset` is where the kernel believes the
  // data to be.
  void drop_stale(const dht::NodePtr& node, const IoKind& kind, int64_t offset, const wire::WriteReply& written);
  // Whether the kernel repeats this write through its page cache if the reply says that nothing was written. Its
  // generic code for O_DIRECT does so (fs/fuse/file.c, fuse_cache_write_iter), unless it has FUSE_ASYNC_DIO.
  bool is_repeated_if_declined(const IoKind& kind) const {
    return !is_coherent_ && !kind.of_direct_open && !kind.is_for_pages;
  }

 private:
  // Whether the request goes past the page cache on a kernel that neither writes back nor drops the pages of its range
  // (Linux 6.1, fs/fuse/file.c, fuse_direct_io). No page is locked for such a request, so it may wait for pages.
  bool ignores_pages(const IoKind& kind) const { return !is_coherent_ && kind.of_direct_open && !kind.is_for_pages; }
  Result<void> drop_now(const dht::Node& node, int64_t offset, size_t size);

  const KernelLink link_;
  KernelCaches& caches_;
  MappableOpens& mappable_;
  const bool is_coherent_;
};

}  // namespace voldfs::fuse
