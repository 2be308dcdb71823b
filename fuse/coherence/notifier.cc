#include "fuse/coherence/notifier.h"

#include <sys/uio.h>

#include <array>
#include <cerrno>

#include "fuse/protocol/fuse_protocol.h"

namespace voldfs::fuse {
namespace {

// The kernel does not have the object, or the connection has ended (fs/fuse/dev.c, fuse_notify).
bool is_not_cached(const Error& error) { return error.code == ENOENT || error.code == ENODEV; }

}  // namespace

template <class Body>
Result<void> Notifier::send(int32_t code, const Body& body, std::span<const std::byte> data) const {
  protocol::OutHeader header{static_cast<uint32_t>(sizeof header + sizeof body + data.size()), code, 0};
  const std::array<iovec, 3> parts = {{{&header, sizeof header},
                                       {const_cast<Body*>(&body), sizeof body},
                                       {const_cast<std::byte*>(data.data()), data.size()}}};
  // The kernel takes a message whole or not at all.
  while (::writev(device_.get(), parts.data(), parts.size()) < 0)
    if (errno != EINTR) return fail_errno();
  return {};
}

Result<bool> Notifier::invalidate_inode(uint64_t node, int64_t start, int64_t size) const {
  const auto sent = send(protocol::kNotifyInvalInode, protocol::NotifyInvalInode{node, start, size});
  if (!sent && !is_not_cached(sent.error())) return fail(sent.error());
  return sent.has_value();
}

Result<void> Notifier::invalidate_entry(uint64_t directory, const std::string& name, Entry how) const {
  const protocol::NotifyInvalEntry body{directory, static_cast<uint32_t>(name.size()),
                                        how == Entry::kExpire ? protocol::kExpireOnly : 0};
  const auto sent = send(protocol::kNotifyInvalEntry, body, std::as_bytes(std::span(name.c_str(), name.size() + 1)));
  if (!sent && !is_not_cached(sent.error())) return fail(sent.error());
  return {};
}

Result<void> Notifier::store(uint64_t node, uint64_t offset, std::span<const std::byte> data) const {
  return send(protocol::kNotifyStore, protocol::NotifyStore{node, offset, static_cast<uint32_t>(data.size()), 0}, data);
}

Result<void> Notifier::prune(std::span<const uint64_t> nodes) const {
  return send(protocol::kNotifyPrune, protocol::NotifyPrune{static_cast<uint32_t>(nodes.size()), 0, 0},
              std::as_bytes(nodes));
}

}  // namespace voldfs::fuse
