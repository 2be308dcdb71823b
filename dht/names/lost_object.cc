#include "dht/names/lost_object.h"

#include <spdlog/spdlog.h>
#include <sys/stat.h>

#include "dht/names/directory_attr.h"
#include "dht/names/volume_lookup.h"
#include "dht/util/by_id.h"
#include "dht/names/object_path.h"

namespace voldfs::dht {
namespace {

constexpr uint32_t kPlaceholderPermissions = S_IRUSR | S_IWUSR;  // tar does not open an empty file that all may read
constexpr uint32_t kPlaceholderBlockSize = 4096;
constexpr int kTypeToModeShift = 12;  // DTTOIF

// The file's owner is lost with it. The directory's owner takes that place, who may remove the name in any case.
Result<Entry> make_placeholder(const Namespace& ns, const NodePtr& dir, std::string_view name, const Resolved& stub,
                               const Caller& caller) {
  const auto above = stat_directory(ns, dir, caller);
  if (!above) return fail(above.error());
  wire::EntryBody body{};
  body.kind = wire::EntryKind::kObject;
  body.type = stub.type;
  body.object = stub.object;
  body.attr.mode = static_cast<uint32_t>(stub.type) << kTypeToModeShift | kPlaceholderPermissions;
  body.attr.nlink = 1;
  body.attr.uid = above->attr.uid;
  body.attr.gid = above->attr.gid;
  body.attr.blksize = kPlaceholderBlockSize;
  auto entry = ns.cache.entry_from(body, dir, name, stub.brick);  // without a grant, so that nothing is cached
  if (entry) entry->lost = true;
  return entry;
}

// Whether a brick has the directory. Home is asked by path first, which puts a directory back into a damaged index.
Result<bool> is_on_any_brick(const Namespace& ns, const NodePtr& dir, std::string_view name, const Resolved& stub,
                             const Caller& caller) {
  auto by_path = entry_at(ns, stub.brick, dir->id(), name, caller);
  if (!by_path && by_path.error().code == wire::kDirAbsent) {
    if (auto made = ns.directories.make_skeleton(dir, stub.brick, caller); !made) return fail(made.error());
    by_path = entry_at(ns, stub.brick, dir->id(), name, caller);
  }
  if (!by_path && !is_gone(by_path.error())) return fail(by_path.error());
  const wire::DirBody body{by_id(stub.object.id)};
  const auto make = [&body](uint16_t /*ordinal*/) { return wire::Request(wire::Op::kDirGet, body); };
  bool is_there = false;
  for (const Answer& answer : ns.rpc.ask(ns.topology.all_ordinals(), make, caller)) {
    if (!answer.status && !is_gone(answer.status.error())) return fail(answer.status.error());
    is_there |= answer.status.has_value();
  }
  return is_there;
}

Result<Entry> remove_directory_stub(const Namespace& ns, const NodePtr& dir, std::string_view name,
                                    const Resolved& stub, const Caller& caller) {
  const auto is_there = is_on_any_brick(ns, dir, name, stub, caller);
  if (!is_there) return fail(is_there.error());
  if (*is_there) return fail(ESTALE);
  const NameChange change(ns.coherence, dir, name);
  const auto make = [&](const wire::DirRef& ref) {
    return wire::Request(wire::Op::kUnlink, wire::UnlinkBody{ref, stub.object.id, wire::kUnlinkStub, 0, {}}, name);
  };
  const auto removed = ns.router.call_name(dir, name, IfAbsent::kNoEntry, make, caller);
  ns.coherence.side_effect(dir);
  if (!removed) return fail(removed.error().is_errno() ? removed.error() : Error(ESTALE));
  spdlog::warn("directory_lost brick={} dir={} name=\"{}\"", stub.brick, dir->id().hex(), name);
  return fail(ENOENT);
}

}  // namespace

Result<Entry> lost_entry(const Namespace& ns, const NodePtr& dir, std::string_view name, const Resolved& stub,
                         const Caller& caller) {
  return stub.is_directory() ? remove_directory_stub(ns, dir, name, stub, caller)
                             : make_placeholder(ns, dir, name, stub, caller);
}

std::optional<Entry> placeholder_of(const Namespace& ns, const NodePtr& node, const Error& error,
                                    const wire::Reply& refusal, const Caller& caller) {
  const auto status = static_cast<int>(refusal.header.status);
  if (error.code != EIO || (status != wire::kStaleHandle && status != wire::kDirAbsent)) return std::nullopt;
  const Node::Name name = node->name();
  if (!name.parent) return std::nullopt;
  auto found = lookup_at_bricks(ns, name.parent, name.name, caller);
  if (!found || !found->lost || found->node != node) return std::nullopt;
  return std::move(*found);
}

}  // namespace voldfs::dht
