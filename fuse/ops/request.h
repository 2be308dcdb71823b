#pragma once

#include <fuse_lowlevel.h>

#include <atomic>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "dht/volume.h"
#include "fuse/protocol/fuse_protocol.h"
#include "fuse/open/handles.h"
#include "fuse/ops/mount.h"

namespace voldfs::fuse {

inline FileHandle* file_handle(const fuse_file_info* info) {
  return info ? reinterpret_cast<FileHandle*>(info->fh) : nullptr;
}
inline DirectoryHandle* directory_handle(const fuse_file_info* info) {
  return reinterpret_cast<DirectoryHandle*>(info->fh);
}
inline dht::OpenFilePtr open_file(const fuse_file_info* info) {
  const FileHandle* const handle = file_handle(info);
  return handle ? handle->file : nullptr;
}

// One request of the kernel while a worker is at it. An operation answers it by exactly one reply_*, or returns
// an error, which operations.cc makes the reply. The worker's thread only.
class Request {
 public:
  explicit Request(fuse_req_t request);
  ~Request();
  Request(const Request&) = delete;
  Request& operator=(const Request&) = delete;

  Mount& mount() const { return mount_; }
  dht::Volume& volume() const { return *mount_.volume; }
  // The node that has this number. It exists: the kernel has looked it up and not forgotten it.
  dht::NodePtr node(fuse_ino_t number) const;
  // As node(), of a directory whose attributes or names this request changes: until it is answered, no other answer
  // lets the kernel keep the directory's attributes. Twice at most.
  // `name`: that it changes, if any; it stays valid until the reply.
  dht::NodePtr node_to_change(fuse_ino_t number, std::string_view name = {});
  // Call between a change of names and its reply. With -o dirsync it makes those directories durable.
  Result<void> sync_names();
  // The process that asks. Its wait for a brick that is down is ended by a signal that ends the process, and by no
  // other.
  dht::Caller caller() const;
  // caller(), with the group that a set-group-ID file needs if it is made in `dir`.
  dht::Caller maker(const dht::NodePtr& dir, mode_t mode) const;
  // Ends an open, whether the kernel has got it or not.
  void release(FileHandle& handle, const dht::Caller& who);
  // The operation's own structure as the kernel has sent it, for what libfuse leaves out of it.
  const void* raw_argument() const;

  // Replies (reply.cc). Each counts or uncounts lookups as the kernel does.
  Result<void> reply_ok();
  Result<void> reply_error(Error error);
  Result<void> reply_none();
  // An entry without a name is one that was found by a file handle, or made by O_TMPFILE.
  Result<void> reply_entry(const dht::Entry& entry, const NameRef& name);
  Result<void> reply_negative(const NameRef& name, const dht::Grant& missing);
  // The name of a request that makes one, as node_to_change() got it.
  NameRef made_name() const { return changing_[0] ? NameRef{changing_[0]->node()->id(), names_[0]} : NameRef{}; }
  Result<void> reply_attr(const dht::Entry& entry);
  Result<void> reply_open(const fuse_file_info& info, std::unique_ptr<FileHandle> handle);
  Result<void> reply_open(const fuse_file_info& info, std::unique_ptr<DirectoryHandle> handle);
  Result<void> reply_create(const dht::Entry& entry, const fuse_file_info& info, std::unique_ptr<FileHandle> handle);
  // For snapshots, which need no coherence. These three count and own nothing.
  Result<void> reply_entry(const fuse_entry_param& entry);
  Result<void> reply_attr(const struct stat& attributes, double valid_s);
  Result<void> reply_open(const fuse_file_info& info);
  Result<void> reply_readlink(const std::string& target);
  Result<void> reply_data(std::span<const std::byte> data);
  // Entries of a page that are whole lookup results: where they stand in it.
  struct Looked {
    size_t offset;
    std::string name;
    dht::Entry entry;
  };
  Result<void> reply_directory(const Id& dir, std::span<std::byte> page, std::span<const Looked> looked);
  Result<void> reply_written(size_t size);
  Result<void> reply_offset(uint64_t offset);
  Result<void> reply_xattr_size(size_t size);
  Result<void> reply_statfs(const wire::StatfsReply& statfs);
  Result<void> reply_lock(const struct flock& lock);
  Result<void> reply_ioctl(const void* data, size_t size);

  // Call before a reply that tells the kernel of the node, which the kernel may forget at once.
  void count(const dht::NodePtr& node);
  // Without validity, which the moment of the reply decides.
  fuse_entry_param entry_param(const dht::Entry& entry) const;
  bool is_replied() const { return request_ == nullptr; }
  // Returns libfuse's request, for a reply by another thread, later, after Interrupts::end(unique()); this object is
  // done with it. `ticket`: what Interrupts::interrupt() returns for it from here on. `interrupted`: an INTERRUPT has
  // come before.
  fuse_req_t park(uint64_t ticket, bool may_wait, bool& interrupted);
  uint64_t unique() const { return unique_; }
  fuse_req_t handle() const { return request_; }

  // Set by the session before libfuse decodes a request.
  inline static thread_local const protocol::InHeader* raw = nullptr;

 private:
  fuse_req_t finish();
  void await_changed_names();

  fuse_req_t request_;
  const uint64_t unique_ = raw->unique;
  Mount& mount_;
  std::atomic<bool> interrupted_ = false;
  std::optional<dht::Changing> changing_[2];
  std::string_view names_[2];  // in those directories
};

// What stat(2) says of it.
struct stat to_stat(const Id& id, const wire::Attr& attr);

}  // namespace voldfs::fuse
