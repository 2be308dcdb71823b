#include "fuse/coherence/kernel.h"

#include <spdlog/spdlog.h>

#include <system_error>

#include "fuse/protocol/rate_limit.h"

namespace voldfs::fuse {

Result<bool> KernelLink::invalidate(const dht::Node& node, int64_t start, int64_t size) const {
  auto found = kernel.invalidate_inode(number_of(node), start, size);
  static RateLimit limit(1'000'000);
  if (uint64_t skipped = 0; !found && limit.allow(&skipped))
    spdlog::error("inode_not_invalidated error=\"{}\" skipped={}", std::generic_category().message(found.error().code),
                  skipped);
  return found;
}

}  // namespace voldfs::fuse
