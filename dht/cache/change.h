#pragma once

#include <cstdint>
#include <functional>
#include <string_view>

#include "brick/wire/effects.h"
#include "brick/wire/ops.h"
#include "dht/lease/grant.h"
#include "dht/node/node.h"

namespace voldfs::dht {

// The acknowledgement of a recall, as the caches see it. Valid during CacheListener::changed().
class RecallReply {
 public:
  // Holds the acknowledgement back until the result has been called: once, on any thread.
  virtual std::function<void()> defer() = 0;
  // Asks the brick to go on recalling the directory's names, because some are still cached.
  virtual void keep_names() = 0;

 protected:
  ~RecallReply() = default;
};

// Something that a cache may hold is out of date. This mount's own changes and other mounts' are the same event.
struct Change {
  enum class Origin : uint8_t {
    kOwn,       // this mount has made it
    kRecall,    // a brick has recalled its grant, or all its grants are void
    kObserved,  // another mount has made it, and its recall has not arrived yet; a cache may block until it has
  };
  // The bits of `what`.
  static constexpr uint32_t kAttributes = 1;    // with them a file's content, or a directory's listing
  static constexpr uint32_t kGrant = 2;         // the grant has ended, and with it all that relies on it
  static constexpr uint32_t kRights = 4;        // a file's mode, owner or ACL; a directory's too, or its names
  static constexpr uint32_t kOwner = 8;         // the owner or the group
  static constexpr uint32_t kName = 16;         // what `name` in the directory leads to
  static constexpr uint32_t kXattr = 32;        // the extended attribute `name`
  static constexpr uint32_t kMoved = 64;        // the directory's place, and so its ctime and perhaps ".."
  static constexpr uint32_t kWriteGrant = 128;  // alone, of kRecall: the brick wants the gathered writes

  Origin origin = Origin::kOwn;
  const NodePtr& node;  // null: everything that the subvolume `when.brick` has granted
  uint32_t what = 0;
  std::string_view name = {};
  Grant when = {};  // its place among the subvolume's replies; no subvolume: unknown

  // Of kOwn.
  wire::Visibility visibility = wire::Visibility::kHidden;
  uint32_t thread = 0;                     // the application's; 0: unknown
  const wire::DirAfter* after = nullptr;   // the directory's new attributes on that subvolume, if it has sent them
  const wire::Attr* file_after = nullptr;  // the file's new attributes, if `when` is their grant
  // Of kRecall; null if nobody waits for an acknowledgement.
  RecallReply* reply = nullptr;
  // Of kObserved: what the name leads to now.
  Id leads_to = {};
};

// A cache. It is called on the threads that make changes and on those that receive recalls. Except for kObserved, it
// must not wait for anything but short locks.
class CacheListener {
 public:
  virtual ~CacheListener() = default;
  // After an error the cache may keep the old state until its grants end.
  virtual Result<void> changed(const Change& change) = 0;
};

}  // namespace voldfs::dht
