#pragma once

#include <functional>
#include <span>
#include <vector>

#include "brick/server/net/handshake.h"
#include "brick/server/net/lane_cpu.h"
#include "brick/wire/read_grant.h"

namespace voldfs::replica {

// As read_copy().
using CopyReader = std::function<Result<size_t>(const wire::CopyReadBody& request, std::span<std::byte> into)>;

// Answers the kRead requests of one connection without a session. That connection's thread only.
class ReadService {
 public:
  // `read` is empty at a witness.
  ReadService(const CopyReader& read, const server::Peer& peer, server::ConnectionInfo info);

  // The reply's payload is valid until the next call. EPERM: the client is on another host, or there is no copy.
  // EACCES: the primary would not keep such a connection of a mount.
  Result<void> answer(const wire::RequestView& request, const server::AccessPolicy& policy, wire::ReplyBuilder& reply);

 private:
  const CopyReader& read_;
  const bool is_offered_;
  server::ConnectionInfo info_;
  server::LaneCpu cpu_;
  std::vector<std::byte> buffer_;
};

}  // namespace voldfs::replica
