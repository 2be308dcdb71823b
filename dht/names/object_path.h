#pragma once

#include "dht/names/volume_lookup.h"

// A file that is not on its name's authority lies on another brick, under the same path, and a stub leads there. So an
// object at such a path belongs to the name; or to a name that is being made, to which no stub leads yet; or to one
// that has been removed, and will go or make way. The authority knows which, and the transaction by which the file got
// the name tells it from a later file.
namespace voldfs::dht {

// Call with the answer to an unlink or to what replaces a name. If that was the file's last name, notes it in the
// file's node, for processes that still have it open.
void note_unlinked(const Namespace& ns, const wire::EntryBody& gone);

// Removes the object that a stub has led to, after the stub. `txn`: the stub's. Success also if the object is gone
// already, or if the file has been given the name once more. `replaced_at`: as in wire::UnlinkBody.
Result<void> remove_object(const Namespace& ns, uint16_t brick, const NodePtr& dir, std::string_view name,
                           const wire::ObjectRef& object, const Id& txn, const Caller& caller, uint32_t replaced_at = 0);

// Clears the path, at which the brick has met something (`met`). Waits for a client that is giving it the name at the
// moment; parks it if no name leads to it. Success: it has gone, or may have, repeat the request. EEXIST: the name
// exists. `txn`: the caller's own.
Result<void> make_way(const Namespace& ns, uint16_t brick, const NodePtr& dir, std::string_view name,
                      const wire::EntryBody& met, const Id& txn, const Caller& caller);
// The same after the brick has refused to put a file there (`refusal`, EEXIST).
Result<void> make_way(const Namespace& ns, uint16_t brick, const NodePtr& dir, std::string_view name,
                      const wire::Reply& refusal, const Id& txn, const Caller& caller);

// What each of the bricks has at the path, in the order of their ordinals. One that does not answer is an error.
struct Part {
  uint16_t ordinal = 0;
  wire::EntryBody body{};
};
Result<std::vector<Part>> ask_all(const Namespace& ns, const NodePtr& dir, std::string_view name,
                                  std::vector<uint16_t> ordinals, const Caller& caller);

// What a brick has at the path, for park(). ENOENT.
Result<wire::EntryBody> entry_at(const Namespace& ns, uint16_t brick, const Id& dir, std::string_view name,
                                 const Caller& caller);

}  // namespace voldfs::dht
