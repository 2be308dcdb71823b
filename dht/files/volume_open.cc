#include <fcntl.h>

#include "brick/wire/file_state.h"
#include "dht/files/file_call.h"
#include "dht/files/file_ops.h"
#include "dht/files/lock_waits.h"
#include "dht/names/file_ids.h"
#include "dht/names/lost_object.h"
#include "dht/names/name_ops.h"
#include "dht/names/object_call.h"
#include "dht/names/volume_create.h"

// Creating and opening files.
namespace voldfs::dht {
namespace {

// O_TRUNC gives up the content, so a lost file may go. After ESTALE the kernel looks the name up again, and creates it.
Error remove_lost(const Namespace& ns, const Entry& lost, const Caller& caller) {
  const Node::Name name = lost.node->name();
  if (!name.parent || (caller.uid != 0 && caller.uid != lost.attr.uid)) return Error(EIO);
  const auto removed = remove_file(ns, name.parent, name.name, caller, lost.node->id());
  ns.coherence.side_effect(name.parent);
  return removed || removed.error().code == ENOENT ? Error(ESTALE) : removed.error();
}

}  // namespace

Result<Created> create_file(const Namespace& ns, OpenFileTable& opens, const NodePtr& dir, std::string_view name,
                            uint32_t mode, uint32_t flags, const Caller& caller) {
  Id id = next_file_id();
  flags |= O_EXCL;
  const auto make = [&](const wire::DirRef& ref) {
    return wire::Request(wire::Op::kCreate, wire::CreateBody{ref, id, mode, flags}, name);
  };
  const uint64_t changes = dir->directory().changes.count();
  auto made = make_object(ns, dir, name, id, wire::ObjectType::kFile, make, caller);
  if (!made) return fail(made.error());
  auto& [reply, body, brick, entry] = *made;
  if (brick == ns.topology.hashed(dir, name))  // otherwise the name is a stub
    ns.cache.recent_names.note(dir, name, resolved_from(body, brick), grant_of(reply));
  if (reply.descriptor) ns.cache.entries.note_made(dir, name, entry, changes);  // for has_name()
  if (reply.descriptor && body.existed) ns.coherence.handed_out(reply, entry.node->id(), flags);
  OpenFilePtr file = opens.add(entry.node, reply, body, flags, caller);
  if (!body.existed) entry.node->state().note_no_capability(grant_of(reply));
  return Created{std::move(entry), std::move(file), write_grant_of(reply)};
}

Result<Created> create_tmpfile(const Namespace& ns, OpenFileTable& opens, const NodePtr& dir, uint32_t mode,
                               uint32_t flags, const Caller& caller) {
  const Id id = next_file_id();
  uint16_t asked = 0;
  const auto make = [&](const wire::DirRef& ref) {
    return wire::Request(wire::Op::kTmpfile, wire::CreateBody{ref, id, mode, flags});
  };
  auto reply = make_anywhere(ns, dir, id, make, caller, asked);
  if (!reply) return fail(reply.error());
  auto body = reply->body<wire::EntryBody>();
  if (!body) return fail(body.error());
  auto entry = ns.cache.entry_from(*body, nullptr, {}, asked);
  if (entry) return Created{*entry, opens.add(entry->node, *reply, *body, flags, caller)};
  ns.releases.abandon(std::move(*reply));
  return fail(entry.error());
}

namespace {

Result<wire::Reply> ask_to_open(const Namespace& ns, const NodePtr& node, uint32_t flags, const Caller& caller) {
  wire::OpenBody body{};
  body.flags = caller.needs_name ? flags | wire::kOpenIfNamed : flags;
  // Only a brick that knows wire::kIoWasRead is asked for the content of a file that may be written.
  const bool asks_by_header = (flags & wire::kOpenWithContent) && (flags & O_ACCMODE) != O_RDONLY;
  if (asks_by_header) body.flags &= ~wire::kOpenWithContent;
  const auto make = [&](const wire::ObjectRef& object) {
    body.object = object;
    wire::Request request(wire::Op::kOpen, body);
    if (asks_by_header) request.header().flags |= wire::kRequestFlagFileState;
    return request;
  };
  wire::Reply refusal;
  auto reply = call_object(ns, node, make, caller, &refusal);
  if (!reply && (flags & O_TRUNC))
    if (const auto lost = placeholder_of(ns, node, reply.error(), refusal, caller))
      return fail(remove_lost(ns, *lost, caller));
  // What was opened in a session that has ended has ended with it. What was truncated is not to be truncated again.
  for (int tries = 0; tries < kRetriesMax && !reply && reply.error().code == wire::kUnsettled && !(flags & O_TRUNC);
       ++tries)
    reply = call_object(ns, node, make, caller);
  return reply;
}

}  // namespace

Result<OpenFilePtr> open_file(const Namespace& ns, OpenFileTable& opens, OpenAhead& ahead, ContentCache& contents,
                              const NodePtr& node, uint32_t flags, const Caller& caller) {
  if (node->is_directory()) return fail(EISDIR);
  const bool has_room = contents.has_room();
  if (!has_room) flags &= ~wire::kOpenWithContent;
  auto at_hand = ahead.take(node, flags, caller);
  const bool is_scanned = at_hand.has_value();
  auto reply = is_scanned ? Result<wire::Reply>(std::move(*at_hand)) : ask_to_open(ns, node, flags, caller);
  if (!reply) return fail(reply.error());
  const auto entry = reply->body<wire::EntryBody>();
  if (!entry) return fail(entry.error());
  if (reply->descriptor) ns.coherence.handed_out(*reply, node->id(), flags);
  const bool may_scan = (flags & wire::kOpenWithContent) && (flags & O_ACCMODE) == O_RDONLY;
  if (may_scan && (is_scanned || !reply->descriptor)) ahead.opened(*node, flags, caller);
  auto file = opens.add(node, *reply, *entry, flags, caller);
  if (has_room && (reply->header.flags & wire::kReplyFlagContent))
    contents.keep(*file, std::move(reply->owned_data), is_scanned);
  file->durability().note(reply->header.verifier, false);
  return file;
}

}  // namespace voldfs::dht
