#include <algorithm>
#include <vector>

#include "fuse/coherence/listing_cache.h"
#include "fuse/protocol/limits.h"
#include "fuse/ops/operations.h"
#include "fuse/transport/workers.h"

// Directories being read. The kernel gives one descriptor's reads one after the other (fs/file.c,
// file_needs_f_pos_lock), so that a stream needs no lock of ours.
namespace voldfs::fuse {
namespace {

// A page of entries as the kernel wants it, in the worker's buffer.
class Page {
 public:
  Page(Request& request, const DirectoryHandle& handle, size_t size, off_t offset)
      : request_(request),
        dir_(handle.node->id()),
        room_(WorkerBuffers::current().payload().first(std::min(size, kPayloadMax))),
        short_offsets_(handle.short_offsets.get()),
        offset_(static_cast<uint64_t>(offset)) {}

  // False: it is full, the entry is not in it.
  bool add(const dht::ListedEntry& listed) {
    struct stat attributes {};
    attributes.st_ino = request_.mount().shown_inode(listed.inode);
    attributes.st_mode = static_cast<mode_t>(listed.type) << 12;  // DT_* to S_IF*
    return took(fuse_add_direntry(request_.handle(), next(), left(), listed.name.c_str(), &attributes,
                                  offset_behind(listed)));
  }

  // The same with attributes, as if it had been looked up: the kernel counts a lookup of it.
  bool add_plus(const dht::ListedEntry& listed) {
    fuse_entry_param param{};  // ino 0: no lookup, a name alone
    param.attr.st_ino = request_.mount().shown_inode(listed.inode);
    param.attr.st_mode = static_cast<mode_t>(listed.type) << 12;
    const bool is_dot = listed.name == "." || listed.name == "..";
    const bool whole = listed.has_attr && listed.entry.node && !is_dot;
    if (whole) param = request_.entry_param(listed.entry);
    const size_t offset = used_;
    if (!took(fuse_add_direntry_plus(request_.handle(), next(), left(), listed.name.c_str(), &param,
                                     offset_behind(listed))))
      return false;
    if (whole) {
      request_.count(listed.entry.node);
      looked_.push_back({offset, listed.name, listed.entry});
    }
    return true;
  }

  uint32_t size() const { return static_cast<uint32_t>(room_.size()); }

  // Where reading ended early, what was read before it is given first, the error comes with the next page.
  Result<void> reply(const Result<void>& read) {
    if (!read && used_ == 0) return read;
    return request_.reply_directory(dir_, room_.first(used_), looked_);
  }

 private:
  off_t offset_behind(const dht::ListedEntry& listed) {
    offset_ = short_offsets_ ? short_offsets_->offset_of(listed.cookie, offset_) : listed.cookie;
    return static_cast<off_t>(offset_);
  }
  char* next() { return reinterpret_cast<char*>(room_.data()) + used_; }
  size_t left() const { return room_.size() - used_; }
  bool took(size_t needed) {
    if (needed > left()) return false;
    used_ += needed;
    return true;
  }

  Request& request_;
  const Id dir_;
  std::span<std::byte> room_;
  ShortOffsets* const short_offsets_;  // null: the offsets are the cookies
  uint64_t offset_;                    // behind the last entry
  size_t used_ = 0;
  std::vector<Request::Looked> looked_;
};

// Lists from one of the kernel's offsets. A short offset that this open has not given out is from another open, as the
// NFS server has one for each request. It is found by counting entries.
Result<void> list_from(Request& request, DirectoryHandle& handle, off_t from, uint32_t attr_room,
                       const std::function<bool(const dht::ListedEntry&)>& take) {
  const auto offset = static_cast<uint64_t>(from);
  dht::Volume& volume = request.volume();
  ShortOffsets* const offsets = handle.short_offsets.get();
  if (!offsets) return volume.read_directory(*handle.stream, offset, attr_room, request.caller(), take);
  if (offset == 0) offsets->rewind();
  if (uint64_t at = offsets->last(); at < offset) {
    const auto count = [&](const dht::ListedEntry& listed) {
      if (offsets->last() == offset) return false;
      at = offsets->offset_of(listed.cookie, at);
      return true;
    };
    if (auto counted = volume.read_directory(*handle.stream, *offsets->cookie_at(at), 0, request.caller(), count);
        !counted)
      return counted;
  }
  const auto cookie = offsets->cookie_at(offset);
  if (!cookie) return {};  // behind the end
  return volume.read_directory(*handle.stream, *cookie, attr_room, request.caller(), take);
}

}  // namespace

Result<void> opendir(Request& request, fuse_ino_t ino, fuse_file_info* info) {
  auto handle = std::make_unique<DirectoryHandle>();
  handle->node = request.node(ino);
  auto listing = open_listing(request.volume(), handle->node, request.caller());
  if (!listing) return fail(listing.error());
  handle->stream = std::move(listing->stream);
  const ListingUse use = listing->use;
  // The kernel's listing would hand the short offsets of one open to the next.
  if (request.mount().ino32) handle->short_offsets = std::make_unique<ShortOffsets>();
  info->cache_readdir = use != ListingUse::kUnused && !handle->short_offsets;
  info->keep_cache = use != ListingUse::kRenewed;
  return request.reply_open(*info, std::move(handle));
}

Result<void> readdir(Request& request, fuse_ino_t, size_t size, off_t offset, fuse_file_info* info) {
  DirectoryHandle& handle = *directory_handle(info);
  Page page(request, handle, size, offset);
  return page.reply(
      list_from(request, handle, offset, 0, [&page](const dht::ListedEntry& listed) { return page.add(listed); }));
}

Result<void> readdirplus(Request& request, fuse_ino_t, size_t size, off_t offset, fuse_file_info* info) {
  DirectoryHandle& handle = *directory_handle(info);
  Page page(request, handle, size, offset);
  return page.reply(list_from(request, handle, offset, page.size(),
                              [&page](const dht::ListedEntry& listed) { return page.add_plus(listed); }));
}

Result<void> releasedir(Request& request, fuse_ino_t, fuse_file_info* info) {
  const std::unique_ptr<DirectoryHandle> handle(directory_handle(info));
  return request.reply_ok();
}

Result<void> fsyncdir(Request& request, fuse_ino_t ino, int, fuse_file_info*) {
  if (const auto done = request.volume().fsync_directory(request.node(ino), request.caller()); !done) return done;
  return request.reply_ok();
}

}  // namespace voldfs::fuse
