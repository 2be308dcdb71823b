#include <sys/sysmacros.h>

#include <cstdio>
#include <string_view>
#include <utility>

#include "fuse/limits.h"
#include "fuse/operations.h"
#include "fuse/permissions.h"

// Names: looking up, making, removing, renaming.
namespace voldfs::fuse {
namespace {

// A device number as statx(2) says it: what the wire carries.
uint64_t wire_device(dev_t device) { return uint64_t{major(device)} << 32 | minor(device); }

Result<void> reply_made(Request& request, const Result<dht::Entry>& made) {
  if (!made) return fail(made.error());
  return request.sync_names().and_then([&] { return request.reply_entry(*made); });
}

// By a file handle (open_by_handle_at(2), knfsd): "." of a number that the kernel knows no more, ".." of a directory
// that it does.
Result<void> lookup_by_handle(Request& request, fuse_ino_t number, bool is_above) {
  dht::NodePtr node = is_above ? request.node(number)->name().parent
                               : request.mount().forgotten_nodes.find(request.volume().nodes(), number);
  if (!node) return fail(ESTALE);
  const auto found = request.volume().getattr(node, nullptr, request.caller());
  if (!found) return fail(found.error());
  if (found->attr.nlink == 0) return fail(ESTALE);
  return request.reply_entry(*found);
}

// `change` gets the id of what the caller may take the name from, and is repeated if the name leads elsewhere by then.
template <class Change>
Result<void> take_name(Request& request, const dht::NodePtr& dir, const char* name, const Change& change) {
  for (int tries = 0; tries < kReplacedMax; ++tries) {
    const Result<void> done = removable(request, dir, name).and_then(change);
    if (done) return request.sync_names().and_then([&] { return request.reply_ok(); });
    if (done.error().code != ESTALE) return done;
  }
  return fail(ESTALE);
}

void forget_node(Request& request, fuse_ino_t ino, uint64_t count) {
  if (ino == FUSE_ROOT_ID) return;
  dht::NodePtr node = request.node(ino);
  dht::NodeTable& nodes = request.volume().nodes();
  nodes.forget(node.get(), count);
  request.mount().forgotten_nodes.note(nodes, std::move(node));
}

}  // namespace

Result<void> lookup(Request& request, fuse_ino_t parent, const char* name) {
  const std::string_view wanted = name;
  if (wanted == "." || wanted == "..") return lookup_by_handle(request, parent, wanted == "..");
  const dht::NodePtr dir = request.node(parent);
  dht::Grant missing;
  const auto found = request.mount().second_looks.lookup(request.volume(), dir, name, request.caller(), &missing);
  if (found) return request.reply_entry(*found);
  if (found.error().code == ENOENT) return request.reply_negative(dir, missing);
  return fail(found.error());
}

Result<void> forget(Request& request, fuse_ino_t ino, uint64_t count) {
  forget_node(request, ino, count);
  return request.reply_none();
}

Result<void> forget_multi(Request& request, size_t count, fuse_forget_data* forgets) {
  for (const fuse_forget_data& each : std::span(forgets, count)) forget_node(request, each.ino, each.nlookup);
  return request.reply_none();
}

Result<void> mknod(Request& request, fuse_ino_t parent, const char* name, mode_t mode, dev_t device) {
  const dht::NodePtr dir = request.node_to_change(parent);
  return reply_made(request, request.volume().mknod(dir, name, mode, wire_device(device), request.maker(dir, mode)));
}

Result<void> mkdir(Request& request, fuse_ino_t parent, const char* name, mode_t mode) {
  return reply_made(request, request.volume().mkdir(request.node_to_change(parent), name, mode, request.caller()));
}

Result<void> symlink(Request& request, const char* target, fuse_ino_t parent, const char* name) {
  return reply_made(request, request.volume().symlink(request.node_to_change(parent), name, target, request.caller()));
}

Result<void> unlink(Request& request, fuse_ino_t parent, const char* name) {
  const dht::NodePtr dir = request.node_to_change(parent);
  request.mount().kept_opens->end_name(*dir, name);
  return take_name(request, dir, name,
                   [&](const Id& file) { return request.volume().unlink(dir, name, request.caller(), file); });
}

Result<void> rmdir(Request& request, fuse_ino_t parent, const char* name) {
  const dht::NodePtr dir = request.node_to_change(parent);
  return take_name(request, dir, name,
                   [&](const Id& victim) { return request.volume().rmdir(dir, name, request.caller(), victim); });
}

Result<void> rename(Request& request, fuse_ino_t parent, const char* name, fuse_ino_t new_parent, const char* new_name,
                    unsigned flags) {
  const dht::NodePtr from = request.node_to_change(parent), to = request.node_to_change(new_parent);
  request.mount().kept_opens->end_name(*to, new_name);
  dht::Volume& volume = request.volume();
  return take_name(request, from, name, [&](const Id& source) -> Result<void> {
    const auto target = flags & RENAME_NOREPLACE ? Id{} : removable(request, to, new_name);
    if (target) return volume.rename(from, name, to, new_name, flags, request.caller(), source, *target);
    if (target.error().code != ENOENT || (flags & RENAME_EXCHANGE)) return fail(target.error());
    const auto done = volume.rename(from, name, to, new_name, flags | RENAME_NOREPLACE, request.caller(), source);
    return !done && done.error().code == EEXIST ? fail(ESTALE) : done;
  });
}

Result<void> link(Request& request, fuse_ino_t ino, fuse_ino_t new_parent, const char* new_name) {
  return reply_made(request, request.volume().link(request.node(ino), request.node_to_change(new_parent), new_name,
                                                   request.caller()));
}

}  // namespace voldfs::fuse
