#pragma once

#include <sys/socket.h>

#include "brick/replica/net/socket_link.h"

namespace voldfs::replica {

using LinkPair = std::pair<std::unique_ptr<Link>, std::unique_ptr<Link>>;

// Both ends of a link within this process. The first is that of the replica `first`, so its peer() is `second`.
inline Result<LinkPair> make_link_pair(const Id& first = {}, const Id& second = {}, uint64_t features = kLinkFeatures) {
  int ends[2];
  if (::socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) != 0) return fail_errno();
  auto one = SocketLink::make(unique_fd(ends[0]), second);
  auto other = SocketLink::make(unique_fd(ends[1]), first);
  if (!one || !other) return fail(one ? other.error() : one.error());
  (*one)->set_features(features);
  (*other)->set_features(features);
  return LinkPair(std::move(*one), std::move(*other));
}

}  // namespace voldfs::replica
