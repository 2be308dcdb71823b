#include "fuse/ops/file_handles.h"

#include "fuse/protocol/limits.h"

namespace voldfs::fuse {
namespace {

// The handles of a brick's files change when a mover takes them away, or when it gains or loses its replicas.
bool may_have_moved(const dht::VolumeMap& map, const dht::Node& file) {
  const dht::BrickEntry* const brick = map.brick(file.location().brick);
  return map.newest_layout().epoch() > 1 || brick == nullptr || brick->set_version != 0;
}

// Bricks have no index of files, but most renames stay in the directory. Empty: it was not found there.
std::string search_beside_former_name(dht::Volume& volume, const dht::NodePtr& dir, const dht::Node& file,
                                      dht::Caller caller) {
  caller.only_if_up = true;  // most likely the file has been removed, and that answer must not wait for other bricks
  std::string name;
  size_t seen = 0;
  const auto listed = volume.open_directory(dir, caller).and_then([&](const auto& stream) {
    return volume.read_directory(*stream, 0, 0, caller, [&](const dht::ListedEntry& entry) {
      if (entry.inode == dht::inode_number(file.id())) name = entry.name;
      return name.empty() && ++seen < kNamesSearchedMax;
    });
  });
  return listed ? name : std::string();
}

Result<void> reply_found_by_handle(Request& request, const dht::NodePtr& node) {
  const auto found = getattr_without_path(request.volume(), node, request.caller());
  if (!found) return fail(found.error().code == ENOENT ? Error(ESTALE) : found.error());
  if (found->attr.nlink == 0) return fail(ESTALE);
  return request.reply_entry(*found, {});
}

}  // namespace

Result<dht::Entry> getattr_without_path(dht::Volume& volume, const dht::NodePtr& node, const dht::Caller& caller) {
  auto found = volume.getattr(node, nullptr, caller);
  if (found || found.error().code != ESTALE || node->is_directory()) return found;
  const dht::NodePtr dir = node->name().parent;
  if (!dir || !may_have_moved(*volume.map(), *node)) return found;
  const std::string name = search_beside_former_name(volume, dir, *node, caller);
  if (name.empty()) return found;
  auto named = volume.lookup(dir, name, caller);
  if (named ? named->node != node : named.error().code == ENOENT) return found;
  return named;
}

Result<void> lookup_by_number(Request& request, fuse_ino_t number) {
  Mount& mount = request.mount();
  mount.handles.keep_all();  // it is exported, whatever its options say
  // In this order, because a node leaves its trace before it ends.
  dht::NodePtr node =
      number == FUSE_ROOT_ID ? mount.root : request.volume().nodes().find(dht::NodeTable::ByNumber{number});
  if (node && node->location().brick != 0) return reply_found_by_handle(request, node);
  const auto trace = mount.handles.find(number);
  if (!trace) return fail(ESTALE);
  const auto again = request.volume().retrace(*trace, request.caller());
  return again ? reply_found_by_handle(request, *again) : fail(again.error());
}

Result<void> lookup_parent(Request& request, fuse_ino_t number) {
  const dht::NodePtr dir = request.node(number);
  if (dir == request.mount().root) return fail(ESTALE);
  const auto parent = request.volume().parent_of(dir, request.caller());
  if (!parent) return fail(parent.error());
  // Another mount has moved it out of the subdirectory that is mounted here.
  if (*parent == request.volume().root() && *parent != request.mount().root) return fail(ESTALE);
  return reply_found_by_handle(request, *parent);
}

}  // namespace voldfs::fuse
