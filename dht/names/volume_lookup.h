#pragma once

#include "dht/route/volume_impl.h"

namespace voldfs::dht {

// What a name's authority says of it, marks and transactions resolved.
struct Resolved {
  uint16_t authority = 0;  // the brick that answered
  uint16_t brick = 0;      // where the object is; a directory's home
  bool stub = false;       // the authority has a stub only
  bool marked = false;     // the name is marked by a transaction that is not decided
  wire::ObjectType type{};
  wire::ObjectRef object{};
  Id pending;              // a stub whose transaction is not cleaned up
  Grant grant;             // of the authority's answer
  wire::EntryBody body{};  // with attributes and record, when the object is at the authority

  bool is_other_than(const Id& expected) const { return !expected.is_none() && object.id != expected; }
  bool is_directory() const { return type == wire::ObjectType::kDirectory; }
};

// For the answer of a name's authority that has the object itself.
Resolved resolved_from(const wire::EntryBody& body, uint16_t asked);

// Whether a directory's backup may answer for a name's authority that is down, so that a path can be followed. It may
// not have heard of the last changes, so nothing may be changed on its word.
enum class StandIn : uint8_t { kWillNotDo, kWillDo };

// The request for what a name's authority has under the name, marks and all.
wire::Request ask_name(const wire::DirRef& dir, std::string_view name);

// Asks the name's authority: one round trip if no transaction is in the way. ENOENT: the name does not exist.
Result<Resolved> resolve(Volume::Impl& volume, const NodePtr& dir, std::string_view name, const Caller& caller,
                         StandIn stand_in = StandIn::kWillNotDo, Grant* missing = nullptr);

// Asks the brick to which a stub leads for the object, with attributes. ESTALE: it is not there.
Result<wire::EntryBody> object_behind(Volume::Impl& volume, const NodePtr& dir, std::string_view name,
                                      const Resolved& name_is, const Caller& caller, Grant* grant = nullptr);

// A whole lookup result of what resolve() found.
Result<Entry> entry_of(Volume::Impl& volume, const NodePtr& dir, std::string_view name, const Resolved& found,
                       const Caller& caller);

}  // namespace voldfs::dht
