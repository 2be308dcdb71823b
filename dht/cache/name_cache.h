#pragma once

#include <functional>
#include <string_view>

#include "brick/base/id.h"
#include "dht/node/node.h"

namespace voldfs::dht {

// The names that the kernel caches, as the volume sees them. Invalidating a name may wait for a call of this mount, so
// a recall completes later: `done` is called once, on any thread, perhaps before the function returns. Call
// Grants::recalled() first, so that no older answer reaches the kernel afterwards. Any thread.
class NameCache {
 public:
  using Done = std::function<void()>;
  virtual ~NameCache() = default;

  // Another mount has changed what the name leads to. What is mounted on the name is unmounted.
  virtual void drop(const NodePtr& dir, std::string_view name, Done done) = 0;
  // Another mount has changed the owner. The kernel looks the node's names up again, and they stay.
  virtual void expire_names_of(const NodePtr& node, Done done) = 0;
  // Whether the kernel may still cache any name of the directory.
  virtual bool has_names_in(const Id& dir) = 0;
  // Blocks until the kernel no longer takes the name to lead to anything but `object`: a recall has dropped the name,
  // or its validity has ended.
  virtual void await_current(const Id& dir, std::string_view name, const Id& object) = 0;
};

}  // namespace voldfs::dht
