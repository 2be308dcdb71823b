#pragma once

#include <functional>
#include <span>
#include <vector>

#include "brick/server/net/handshake.h"
#include "brick/server/net/lane_cpu.h"
#include "brick/wire/read_grant.h"

namespace voldfs::replica {

// Reads from this replica's copy of a file, and returns the number of bytes read. Fails with ESTALE if the copy is not
// known to have the requested version. The implementation is read_copy() in stream/copy_read.h.
using CopyReader = std::function<Result<size_t>(const wire::CopyReadBody& request, std::span<std::byte> into)>;

// Answers the kRead requests with which a mount (a client) reads file data from a secondary on its own server, so that
// the data does not cross the network (docs/design/local-reads.md). A secondary runs no brick server, so these requests
// arrive on a connection without a session. This class checks the client's access and manages the buffer. The
// CopyReader checks that the copy has the requested version.
//
// GatewayConnection creates one ReadService for each such connection, and uses it only on that connection's thread.
class ReadService {
 public:
  // `read` must outlive this object. The function is unset on an arbiter, which stores no files.
  ReadService(const CopyReader& read, const server::Peer& peer, server::ConnectionInfo info);

  // Reads the requested data into `reply`, whose payload is valid until the next call. Fails with EPERM if the client
  // is on another host or has connected to the map port (at which any brick of the server may answer queries), or if
  // this replica stores no files. Fails with EACCES if `policy` would not allow a mount on this connection, and with
  // EINVAL if the read is too large. Errors of the CopyReader are passed on.
  Result<void> answer(const wire::RequestView& request, const server::AccessPolicy& policy, wire::ReplyBuilder& reply);

 private:
  const CopyReader& read_;
  const bool is_offered_;
  server::ConnectionInfo info_;
  server::LaneCpu cpu_;  // For small reads, this makes the thread follow the client's CPU.
  std::vector<std::byte> buffer_;
};

}  // namespace voldfs::replica
