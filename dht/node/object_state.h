#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>

#include "brick/wire/types.h"
#include "dht/lease/grant.h"
#include "dht/node/known_attr.h"
#include "dht/util/small_mutex.h"

namespace voldfs::dht {

class Durability;
class OwnWrites;

// The cached attributes of one object, and whether this mount has it open. Of a directory
// it holds only the extended attributes; the others are in BrickAttrs. Any thread; the mutex is a leaf.
class ObjectState {
 public:
  // The attributes of the last lookup or stat. They are true while the grant holds.
  struct Attr {
    wire::Attr attr;
    Grant grant;
  };
  void note_attr(const Attr& told);
  // What the brick has reported before `since` is out of date.
  void forget_attr(const Grant& since);
  // The time of access may have changed.
  void forget_attr();
  // An open is used in a way that may change the attributes at any time. None are cached until all opens have ended.
  void suspend_attr();
  // Empty once this mount has changed the attributes.
  std::optional<Attr> attr() const;
  // Whether the brick has reported something after the reply that one of these grants came with.
  bool has_newer(std::span<const Grant> grants) const;

  // While the grant holds, a file has no extended attributes that a client can see, and a directory no access ACL.
  void note_no_xattrs(const Grant& grant);
  Grant no_xattrs() const;
  // While the grant holds, the file has no security.capability, which is asked for before writes. Remembered while the
  // file is open.
  void note_no_capability(const Grant& grant);
  Grant no_capability() const;
  // This mount has changed extended attributes, so replies before `when` are void. `capability`: security.capability
  // may be among them.
  void note_xattrs_changed(const Grant& when, bool capability);

  // Shared by all opens of the file through this mount. The file is open while somebody holds it.
  std::shared_ptr<Durability> durability();
  // Shared likewise. REQUIRES: the caller holds durability()
  std::shared_ptr<OwnWrites> own_writes();
  bool is_open() const;
  // An open has ended. `used`: what it had from durability(). Call it through Node::end_open().
  void end_open(std::shared_ptr<Durability> used);
  // A close(2) has begun; the end of its open may still have to come.
  void note_close();
  bool was_closed_lately() const;

 private:
  // Allocated on first use, because a mount knows very many files and has few of them open.
  struct InUse {
    std::shared_ptr<Durability> durability;
    std::weak_ptr<OwnWrites> own_writes;
    Grant xattrs_changed, no_capability;
    bool suspends_attr = false;
  };

  // These REQUIRE mutex_.
  InUse& in_use();
  bool is_open_locked() const { return in_use_ && in_use_->durability.use_count() > 1; }
  bool is_newer_than_xattrs(const Grant& told) const;

  std::atomic<uint32_t> closed_ms_ = 0;  // CLOCK_BOOTTIME; wraps around
  mutable SmallMutex mutex_;             // guards all below
  KnownAttr attr_;
  Grant no_xattrs_;
  std::unique_ptr<InUse> in_use_;
};

}  // namespace voldfs::dht
