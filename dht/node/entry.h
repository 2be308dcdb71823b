#pragma once

#include <vector>

#include "brick/wire/types.h"
#include "dht/lease/grant.h"
#include "dht/node/node.h"

namespace voldfs::dht {

// The result of a lookup or a stat.
struct Entry {
  NodePtr node;
  wire::Attr attr{};
  // What may be cached, subject to Grants::Delivery: the name, by a grant on its directory's id; the attributes, by
  // grants on the node's id, for a directory one from each brick of its set. Without a grant nothing may.
  Id directory;
  Grant name_grant;
  std::vector<Grant> attr_grants;
  // A process on the brick's host can change the file without a request (wire-protocol.md, "Descriptors"), so neither
  // attributes nor data may be cached. Owner and permissions change by requests alone: while owner_grant (on the node's
  // id) holds, the name may be cached.
  bool pinned = false;
  Grant owner_grant;
  // The file is gone from its brick, and `attr` is that of a placeholder (lost_object.h). Its name can be removed,
  // renamed and replaced; all else fails with EIO.
  bool lost = false;
};

// What a name's authority says of the name, with marks and transactions resolved.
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

// For the reply of a name's authority that has the object itself.
inline Resolved resolved_from(const wire::EntryBody& body, uint16_t asked) {
  Resolved found;
  found.authority = asked;
  found.body = body;
  found.type = body.type;
  found.object = body.object;
  found.brick = body.type == wire::ObjectType::kDirectory && body.dir.home != 0 ? body.dir.home : asked;
  return found;
}

// What a rename has moved.
struct Renamed {
  Id moved;    // to the new name; none: both names led to one file, and stay
  Id swapped;  // to the old name, by an exchange
};

}  // namespace voldfs::dht
