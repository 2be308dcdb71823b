#include "fuse/snapshot/snapshot_nodes.h"

#include <sys/stat.h>
#include <xxhash.h>

#include <algorithm>
#include <initializer_list>

namespace voldfs::fuse {
namespace {

uint64_t number_from_ids(std::initializer_list<Id> ids) {
  constexpr uint64_t kFirstAfterRoot = 2;
  return std::max<uint64_t>(XXH3_64bits(ids.begin(), ids.size() * sizeof(Id)), kFirstAfterRoot);
}

}  // namespace

bool SnapshotView::has_closed_way() const {
  constexpr uint32_t kAllMaySearch = S_IXUSR | S_IXGRP | S_IXOTH;
  return std::ranges::any_of(way, [](const PassedDirectory& passed) {
    return (passed.attr.mode & kAllMaySearch) != kAllMaySearch || !passed.acl.empty();
  });
}

uint64_t SnapshotView::node_number(const Id& id, bool is_directory) const {
  const Id kind = is_directory ? kRootId : Id{};  // a client can give a directory a file's id
  return number_from_ids({reader.snapshot().id, entrance, kind, id});
}

uint64_t SnapshotView::inode_number(const Id& id) const {
  return is_mounted() ? dht::inode_number(id) : number_from_ids({reader.snapshot().id, id});
}

bool SnapshotNode::has_privileges() const {
  if (!view || view->is_mounted() || object.is_directory()) return false;
  return (object.attr.mode & (S_ISUID | S_ISGID)) != 0 || S_ISCHR(object.attr.mode) || S_ISBLK(object.attr.mode);
}

uint64_t SnapshotNode::node_number() const {
  if (is_roots) return number_from_ids({view->reader.snapshot().id, view->entrance, object.id()});
  return view ? view->node_number(object.id(), object.is_directory()) : number_from_ids({snaps_of->id()});
}

std::shared_ptr<const SnapshotNode> SnapshotNodes::search(uint64_t number) const {
  const ReaderLock lock(mutex_);
  const auto found = nodes_.find(number);
  return found == nodes_.end() ? nullptr : found->second.node;
}

uint64_t SnapshotNodes::count(uint64_t number, const SnapshotNode& node) {
  auto fresh = std::make_shared<const SnapshotNode>(node);
  const WriterLock lock(mutex_);
  Counted& counted = nodes_[number];
  counted.node.swap(fresh);
  size_ = nodes_.size();
  return ++counted.lookups == 1 ? ++added_ : 0;
}

bool SnapshotNodes::forget(uint64_t number, uint64_t lookups) {
  const auto node = find(number);  // ends outside of the lock, and perhaps a live node with it
  if (!node) return false;
  const WriterLock lock(mutex_);
  uint64_t& left = nodes_[number].lookups;
  left -= std::min(left, lookups);
  if (left == 0) nodes_.erase(number);
  size_ = nodes_.size();
  return true;
}

std::vector<uint64_t> SnapshotNodes::numbers() const {
  const ReaderLock lock(mutex_);
  std::vector<uint64_t> all;
  all.reserve(nodes_.size());
  for (const auto& [number, counted] : nodes_) all.push_back(number);
  return all;
}

std::vector<uint64_t> SnapshotNodes::some_files(size_t max) const {
  const ReaderLock lock(mutex_);
  std::vector<uint64_t> files;
  for (auto each = nodes_.begin(); each != nodes_.end() && files.size() < max; ++each)
    if (each->second.node->object.type == wire::ObjectType::kFile) files.push_back(each->first);
  return files;
}

}  // namespace voldfs::fuse
