#pragma once

#include <set>

#include "dht/names/namespace.h"

namespace voldfs::dht {

// Whether a directory's backup may answer for a name's authority that is down, so that a path can be followed. It may
// not have heard of the last changes, so nothing may be changed on its word.
enum class StandIn : uint8_t { kWillNotDo, kWillDo };

// The request for what a name's authority has under the name, marks and all.
wire::Request ask_name(const wire::DirRef& dir, std::string_view name);

// The ordinals of the bricks for which a scrub runs.
struct ScrubbedBricks {
  std::set<uint16_t> all;
  std::set<uint16_t> damaged;  // the stubs of their lost files stay
};

// What a scrub mends beyond a lookup (name_mend.h).
struct MendOptions {
  const ScrubbedBricks* scrubbed = nullptr;  // null: a lookup
  bool follows_stubs = false;  // their objects get the places that stubs say, and stubs that lead to nothing go
  bool may_drop_stubs = true;  // otherwise EAGAIN
  bool names_homes = false;    // a directory gets back a name that a clean authority has removed
};

// Asks the name's authority: one round trip if no transaction is in the way. ENOENT: the name does not exist.
Result<Resolved> resolve(const Namespace& ns, const NodePtr& dir, std::string_view name, const Caller& caller,
                         StandIn stand_in = StandIn::kWillNotDo, Grant* missing = nullptr, const MendOptions& mend = {});

// Asks the brick to which a stub leads for the object, with attributes. ESTALE: it is not there.
Result<wire::EntryBody> object_behind(const Namespace& ns, const NodePtr& dir, std::string_view name,
                                      const Resolved& name_is, const Caller& caller, Grant* grant = nullptr,
                                      uint32_t getattr_flags = 0);

// A whole lookup result of what resolve() found.
Result<Entry> entry_of(const Namespace& ns, const NodePtr& dir, std::string_view name, const Resolved& found,
                       const Caller& caller);

// A lookup past the caches, which it fills. `missing`: as of lookup(const Namespace& ns, ).
Result<Entry> lookup_at_bricks(const Namespace& ns, const NodePtr& dir, std::string_view name, const Caller& caller,
                               Grant* missing = nullptr);

}  // namespace voldfs::dht
