#include "fuse/ops/reply.h"

#include <spdlog/spdlog.h>
#include <sys/statvfs.h>

#include <algorithm>
#include <cstring>

#include "brick/base/clock.h"
#include "brick/base/disk/disk_health.h"
#include "fuse/ops/request.h"
#include "fuse/protocol/rate_limit.h"

namespace voldfs::fuse {

int to_errno(Error error) {
  if (is_unreadable(error)) return EIO;  // it is not this mount's file system that needs cleaning
  if (error.is_errno() && error.code > 0) return error.code;
  static RateLimit limit(1'000'000);
  if (uint64_t skipped = 0; limit.allow(&skipped))
    spdlog::warn("status_unknown status={} answered=EIO skipped={}", error.code, skipped);
  return EIO;
}

namespace {

// The kernel gave the request up before it had the reply: what the reply handed over is not its own.
Result<void> sent(int result) {
  if (result == 0) return {};
  return fail(-result);
}

void set_validity(fuse_entry_param& param, const Validity& valid) {
  param.entry_timeout = valid.name_s;
  param.attr_timeout = valid.attr_s;
}

// Seconds as the protocol has them.
uint64_t whole(double seconds) { return static_cast<uint64_t>(seconds); }
uint32_t rest(double seconds) { return static_cast<uint32_t>((seconds - static_cast<double>(whole(seconds))) * 1e9); }

}  // namespace

Result<void> Request::reply_ok() { return sent(fuse_reply_err(finish(), 0)); }

Result<void> Request::reply_error(Error error) {
  const int code = to_errno(error);
  const bool is_shut_out = code == EACCES && std::ranges::any_of(volume().brick_use(), &dht::BrickUse::is_refused);
  if (is_shut_out) mount_.failed_calls.note_failure(raw->opcode, code, boottime_ms());
  else mount_.failed_calls.note(raw->opcode, code, boottime_ms());
  const bool is_outcome_unknown = code == EIO || code == EINTR || code == ENOTCONN || code == EHOSTDOWN;
  if (is_outcome_unknown) await_changed_names();
  if (code == ESTALE) mount_.second_looks.note(*mount_.volume, mount_.later, caller().pid);
  return sent(fuse_reply_err(finish(), code));
}

Result<void> Request::reply_none() {
  fuse_reply_none(finish());
  return {};
}

void Request::count(const dht::NodePtr& node) {
  if (volume().nodes().count(node, 1)) mount_.node_limit->note_new();
}

Result<void> Request::reply_entry(const dht::Entry& entry, const NameRef& name) {
  mount_.caches->drop_if_longer(entry, caller());
  fuse_entry_param param = entry_param(entry);
  count(entry.node);
  Result<void> result;
  {
    const dht::Grants::Delivery delivery(volume().grants());
    set_validity(param, mount_.validities->issue(entry, caller().pid, delivery, name));
    result = sent(fuse_reply_entry(finish(), &param));
  }
  if (!result) volume().nodes().forget(entry.node.get(), 1);
  return result;
}

Result<void> Request::reply_negative(const NameRef& name, const dht::Grant& missing) {
  fuse_entry_param param{};
  const dht::Grants::Delivery delivery(volume().grants());
  param.entry_timeout = mount_.validities->issue_negative(name, missing, delivery);
  if (param.entry_timeout == 0) return reply_error(Error(ENOENT));
  return sent(fuse_reply_entry(finish(), &param));
}

Result<void> Request::reply_attr(const dht::Entry& entry) {
  struct stat attributes = to_stat(entry.node->id(), entry.attr);
  attributes.st_ino = mount_.shown_inode(attributes.st_ino);
  const dht::Grants::Delivery delivery(volume().grants());
  const Validity valid = mount_.validities->issue(entry, caller().pid, delivery);
  return sent(fuse_reply_attr(finish(), &attributes, valid.attr_s));
}

Result<void> Request::reply_open(const fuse_file_info& info, std::unique_ptr<FileHandle> handle) {
  const dht::Caller who = caller();
  fuse_file_info out = info;
  out.fh = reinterpret_cast<uint64_t>(handle.get());
  const auto result = sent(fuse_reply_open(finish(), &out));
  if (result) static_cast<void>(handle.release());  // the kernel's, until its RELEASE
  else release(*handle, who);
  return result;
}

Result<void> Request::reply_open(const fuse_file_info& info, std::unique_ptr<DirectoryHandle> handle) {
  fuse_file_info out = info;
  out.fh = reinterpret_cast<uint64_t>(handle.get());
  const auto result = sent(fuse_reply_open(finish(), &out));
  if (result) static_cast<void>(handle.release());
  return result;
}

Result<void> Request::reply_create(const dht::Entry& entry, const fuse_file_info& info,
                                   std::unique_ptr<FileHandle> handle) {
  const dht::Caller who = caller();
  fuse_entry_param param = entry_param(entry);
  fuse_file_info out = info;
  out.fh = reinterpret_cast<uint64_t>(handle.get());
  count(entry.node);
  Result<void> result;
  {
    const dht::Grants::Delivery delivery(volume().grants());
    set_validity(param, mount_.validities->issue(entry, who.pid, delivery, made_name()));
    result = sent(fuse_reply_create(finish(), &param, &out));
  }
  if (result) {
    static_cast<void>(handle.release());
  } else {
    release(*handle, who);
    volume().nodes().forget(entry.node.get(), 1);
  }
  return result;
}

Result<void> Request::reply_entry(const fuse_entry_param& entry) { return sent(fuse_reply_entry(finish(), &entry)); }

Result<void> Request::reply_attr(const struct stat& attributes, double valid_s) {
  return sent(fuse_reply_attr(finish(), &attributes, valid_s));
}

Result<void> Request::reply_open(const fuse_file_info& info) { return sent(fuse_reply_open(finish(), &info)); }

Result<void> Request::reply_readlink(const std::string& target) {
  return sent(fuse_reply_readlink(finish(), target.c_str()));
}

Result<void> Request::reply_data(std::span<const std::byte> data) {
  return sent(fuse_reply_buf(finish(), reinterpret_cast<const char*>(data.data()), data.size()));
}

Result<void> Request::reply_directory(const Id& dir, std::span<std::byte> page, std::span<const Looked> looked) {
  for (const Looked& each : looked) mount_.caches->drop_if_longer(each.entry, caller());
  Result<void> result;
  {
    const dht::Grants::Delivery delivery(volume().grants());
    for (const Looked& each : looked) {
      const Validity valid = mount_.validities->issue(each.entry, caller().pid, delivery, {dir, each.name});
      const protocol::EntryValidity out{whole(valid.name_s), whole(valid.attr_s), rest(valid.name_s),
                                        rest(valid.attr_s)};
      std::memcpy(page.data() + each.offset + protocol::kEntryValidityOffset, &out, sizeof out);
    }
    result = reply_data(page);
  }
  if (result) return {};
  for (const Looked& each : looked) volume().nodes().forget(each.entry.node.get(), 1);
  return result;
}

Result<void> Request::reply_written(size_t size) { return sent(fuse_reply_write(finish(), size)); }

Result<void> Request::reply_offset(uint64_t offset) {
  return sent(fuse_reply_lseek(finish(), static_cast<off_t>(offset)));
}

Result<void> Request::reply_xattr_size(size_t size) { return sent(fuse_reply_xattr(finish(), size)); }

Result<void> Request::reply_statfs(const wire::StatfsReply& statfs) {
  struct statvfs out {};
  out.f_bsize = out.f_frsize = statfs.block_size;
  out.f_blocks = statfs.blocks;
  out.f_bfree = statfs.blocks_free;
  out.f_bavail = statfs.blocks_available;
  out.f_files = statfs.files;
  out.f_ffree = out.f_favail = statfs.files_free;
  out.f_namemax = statfs.name_max;
  return sent(fuse_reply_statfs(finish(), &out));
}

Result<void> Request::reply_lock(const struct flock& lock) { return sent(fuse_reply_lock(finish(), &lock)); }

Result<void> Request::reply_ioctl(const void* data, size_t size) {
  return sent(fuse_reply_ioctl(finish(), 0, data, size));
}

}  // namespace voldfs::fuse
