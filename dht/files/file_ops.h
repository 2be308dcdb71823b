#pragma once

#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "dht/files/content_cache.h"
#include "dht/files/open_ahead.h"
#include "dht/files/open_file_table.h"
#include "dht/names/namespace.h"

// The operations on objects and open files that Volume forwards to; volume.h states their contracts.
namespace voldfs::dht {

// volume_open.cc
Result<Created> create_file(const Namespace& ns, OpenFileTable& opens, const NodePtr& dir, std::string_view name,
                            uint32_t mode, uint32_t flags, const Caller& caller);
Result<Created> create_tmpfile(const Namespace& ns, OpenFileTable& opens, const NodePtr& dir, uint32_t mode,
                               uint32_t flags, const Caller& caller);
Result<OpenFilePtr> open_file(const Namespace& ns, OpenFileTable& opens, OpenAhead& ahead, ContentCache& contents,
                              const NodePtr& node, uint32_t flags, const Caller& caller);

// volume_attr.cc
Result<Entry> get_attr(const Namespace& ns, const NodePtr& node, const OpenFilePtr& file, const Caller& caller);
Result<Entry> set_attr(const Namespace& ns, const NodePtr& node, const OpenFilePtr& file, const wire::Attr& attr,
                       uint32_t valid, const Caller& caller);
Result<std::string> read_link(const Namespace& ns, const NodePtr& node, const Caller& caller);
Result<uint32_t> get_inode_flags(const Namespace& ns, const NodePtr& node, const Caller& caller);
Result<void> set_inode_flags(const Namespace& ns, const NodePtr& node, uint32_t flags, const Caller& caller);
Result<wire::StatfsReply> stat_volume(const Namespace& ns, const Caller& caller);

// volume_xattr.cc
Result<std::vector<std::byte>> get_xattr(const Namespace& ns, const NodePtr& node, std::string_view name,
                                         const Caller& caller, bool* is_granted);
Result<std::vector<std::byte>> list_xattrs(const Namespace& ns, const NodePtr& node, const Caller& caller);
Result<void> set_xattr(const Namespace& ns, const NodePtr& node, std::string_view name,
                       std::span<const std::byte> value, uint32_t flags, const Caller& caller);
Result<void> remove_xattr(const Namespace& ns, const NodePtr& node, std::string_view name, const Caller& caller);

// volume_io.cc
Result<size_t> read_file(Rpc& rpc, const OpenFilePtr& file, uint64_t offset, std::span<std::byte> into,
                         const Caller& caller, uint32_t io_flags);
Result<wire::WriteReply> write_file(Rpc& rpc, const OpenFilePtr& file, uint64_t offset, std::span<const std::byte> data,
                                    uint32_t io_flags, const Caller& caller, Grant& write_grant);
Result<uint64_t> seek_file(Rpc& rpc, const OpenFilePtr& file, uint64_t offset, uint32_t whence, const Caller& caller);
Result<wire::WriteReply> copy_between(Rpc& rpc, const OpenFilePtr& from, uint64_t offset_from, const OpenFilePtr& to,
                                      uint64_t offset_to, uint64_t size, const Caller& caller);
Result<Entry> allocate_file(const Namespace& ns, const OpenFilePtr& file, uint32_t mode, uint64_t offset,
                            uint64_t length, const Caller& caller);
Result<void> sync_file(const Namespace& ns, const OpenFilePtr& file, bool data_only, const Caller& caller);
Result<void> sync_directory(const Namespace& ns, const NodePtr& dir, const Caller& caller);

// volume_lock.cc
Result<LockRequest> find_conflict(Rpc& rpc, const LockWaits& locks, const OpenFilePtr& file, const LockRequest& request,
                                  const Caller& caller);

}  // namespace voldfs::dht
