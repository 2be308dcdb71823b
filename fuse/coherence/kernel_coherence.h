#pragma once

#include <string_view>
#include <vector>

#include "dht/volume.h"
#include "fuse/coherence/kernel_attributes.h"
#include "fuse/coherence/kernel_names.h"

namespace voldfs::fuse {

// The kernel as one of the volume's caches: turns each dht::Change into the invalidations that the kernel needs. Any
// thread.
class KernelCoherence final : public dht::CacheListener {
 public:
  KernelCoherence(const KernelLink& link, dht::Grants& grants, dht::NodeTable& nodes, KernelNames::Options options)
      : attributes(link, grants, nodes), names(link, std::move(options)) {}

  Result<void> changed(const dht::Change& change) override;

  // As Volume::getxattr(), for a reply to the kernel. The kernel keeps every ACL that it is given, so one that no brick
  // would recall is invalidated at once.
  Result<std::vector<std::byte>> read_xattr(dht::Volume& volume, const dht::NodePtr& node, std::string_view name,
                                            const dht::Caller& caller);

  KernelAttributes attributes;
  KernelNames names;

 private:
  Result<void> changed_by_this_mount(const dht::Change& change);
  Result<void> recalled(const dht::Change& change);
};

}  // namespace voldfs::fuse
