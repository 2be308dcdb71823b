#include "fuse/snapshot/snapshots.h"

#include <sys/stat.h>

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <sstream>
#include <system_error>
#include <utility>

#include "brick/base/config/volume_options.h"
#include "dht/components.h"
#include "fuse/protocol/limits.h"

namespace voldfs::fuse {
namespace {

Result<void> add_to_way(SnapshotView& view, const dht::SnapshotObject& dir, const dht::Caller& caller) {
  auto xattrs = view.reader.xattrs(dir, caller);
  if (!xattrs) return fail(xattrs.error());
  view.way.push_back({dir.attr, std::move((*xattrs)["system.posix_acl_access"])});
  return {};
}

// Finds a directory by its id, and sets the view's way to it. ENOENT also if it lay outside of `root`.
Result<dht::SnapshotObject> find_below(SnapshotView& view, const Id& root, const Id& id, const dht::Caller& caller) {
  view.way.clear();
  auto found = view.reader.directory(id, caller);
  if (!found) return found;
  for (auto above = found; above->id() != root;) {
    if (above->id() == kRootId || view.way.size() == dht::kAncestorsMax) return fail(ENOENT);
    above = view.reader.directory(above->dir, caller);
    if (!above) return above;
    if (const auto added = add_to_way(view, *above, caller); !added) return fail(added.error());
  }
  return found;
}

// The time of `.snaps` for a list that follows `before`, which is null for the first. The list does not say when a
// snapshot was deleted, so that counts from the moment at which the mount hears of it.
std::chrono::nanoseconds time_of_list(const SnapshotList& list, const SnapshotList* before,
                                      std::chrono::nanoseconds time_before) {
  using std::chrono::nanoseconds;
  const nanoseconds newest = std::chrono::seconds(list.snapshots.empty() ? 0 : list.snapshots.back().created_s);
  // The number of deletions lets the time differ from that of an earlier mount.
  if (before == nullptr) return newest + nanoseconds(list.next - 1 - list.snapshots.size());
  if (list.snapshots == before->snapshots) return time_before;
  const auto is_lost = [&list](const Snapshot& each) { return list.is_deleted(each.number); };
  const nanoseconds now = std::chrono::system_clock::now().time_since_epoch();
  return std::max(std::ranges::any_of(before->snapshots, is_lost) ? now : newest, time_before + nanoseconds(1));
}

// By the field `flags` of proc_pid_stat(5). Of a thread outside of our PID namespace nothing is known.
bool is_kernel_thread(uint32_t thread) {
  constexpr uint64_t kKernelThreadFlag = 0x00200000;  // PF_KTHREAD
  constexpr int kFieldsAfterName = 6;                 // that come before it
  std::string line;
  if (thread == 0 || !std::getline(std::ifstream("/proc/" + std::to_string(thread) + "/stat"), line)) return false;
  std::istringstream fields(line.substr(line.rfind(')') + 1));
  std::string skipped;
  for (int field = 0; field < kFieldsAfterName; ++field) fields >> skipped;
  uint64_t flags = 0;
  return fields >> flags && (flags & kKernelThreadFlag) != 0;
}

}  // namespace

// An NFS server in user space cannot be told from root's other programs.
bool Snapshots::sees_privileges(const dht::Caller& caller) const {
  return caller.uid == 0 && !is_exported_ && !is_kernel_thread(caller.pid);
}

bool Snapshots::are_browsable() const {
  const auto map = volume_.map();
  return kHasSnapshotsOption.in(map->options) && kUssOption.in(map->options);
}

// A client cannot tell which key it has, but a brick refuses its status to no other client that has a session.
bool has_snapshots_key(dht::Volume& volume) {
  if (!volume.map()->keys.was_ever_used()) return false;
  dht::Components& parts = volume.components();
  dht::Caller quick;
  quick.only_if_up = true;
  for (const dht::SubvolumeId ordinal : parts.topology.all_ordinals()) {
    if (!parts.topology.is_up(ordinal)) continue;
    const auto status = parts.rpc.call(ordinal, wire::Request(wire::Op::kStatus), quick);
    if (status || status.error().code == EPERM) return !status;
  }
  return false;
}

Result<std::shared_ptr<const SnapshotList>> Snapshots::list(int64_t age_max_ms, const dht::Caller& caller) {
  if (const MutexLock lock(mutex_); list_ && boottime_ms() - listed_ms_ < age_max_ms) return list_;
  dht::Components& parts = volume_.components();
  auto fresh = dht::SnapshotReader::list_snapshots(parts.topology, parts.rpc, caller);
  if (!fresh) return fail(fresh.error());
  const MutexLock lock(mutex_);
  if (list_) fresh->merge(*list_);  // the brick that knew most may be down now
  list_time_ = time_of_list(*fresh, list_.get(), list_time_);
  list_ = std::make_shared<const SnapshotList>(std::move(*fresh));
  listed_ms_ = boottime_ms();
  return list_;
}

dht::SnapshotReader Snapshots::reader_of(const SnapshotList& list, const Snapshot& snapshot) const {
  return {volume_.components().topology, volume_.components().rpc, list, snapshot};
}

Result<SnapshotNode> Snapshots::enter(const dht::NodePtr& dir, const SnapshotList& list, const Snapshot& snapshot,
                                      const dht::Caller& caller) const {
  const auto view = std::make_shared<SnapshotView>(SnapshotView{reader_of(list, snapshot), dir->id()});
  if (const auto known = nodes.find(view->node_number(dir->id(), /*is_directory=*/true))) return *known;

  // Up to the nearest directory that was there, and down again by today's names.
  std::vector<std::string> names;
  auto found = find_below(*view, root_, dir->id(), caller);
  for (dht::NodePtr at = dir; !found && found.error().code == ENOENT;) {
    dht::Node::Name name = at->name();
    if (at->id() == root_ || !name.parent || names.size() == dht::kAncestorsMax) return fail(ENOENT);
    names.push_back(std::move(name.name));
    at = std::move(name.parent);
    found = find_below(*view, root_, at->id(), caller);
  }
  for (; found && !names.empty(); names.pop_back()) {
    if (const auto added = add_to_way(*view, *found, caller); !added) return fail(added.error());
    found = view->reader.lookup(*found, names.back(), caller);
    if (found && !found->is_directory()) return fail(ENOENT);
  }
  if (!found) return fail(found.error());
  return SnapshotNode{.view = view, .object = std::move(*found), .is_top = true};
}

Explained<SnapshotNode> Snapshots::root_to_mount(const std::string& name, const std::string& path) {
  const std::string volume = volume_.map()->name;
  const auto all = list(0, {});
  if (!all)
    return explain("cannot get the list of snapshots from any brick of volume " + volume +
                   "; run voldctl doctor on a server");
  const Snapshot* const snapshot = (*all)->find(name);
  if (!snapshot)
    return explain("volume " + volume + " has no snapshot \"" + name +
                   "\"; to list its snapshots, run this on a server: voldctl snapshot list " + volume);
  if ((*all)->is_broken(snapshot->number)) return explain("snapshot " + name + " is broken and cannot be read");
  const auto view = std::make_shared<const SnapshotView>(SnapshotView{reader_of(**all, *snapshot)});
  auto found = view->reader.directory(kRootId, {});
  for (const std::filesystem::path& part : std::filesystem::path(path))
    if (found) found = view->reader.lookup(*found, part.native(), {});
  if (found && found->is_directory()) {
    used.begin(snapshot->number);  // until the mount ends
    return SnapshotNode{view, std::move(*found)};
  }
  return explain("directory /" + path + " of snapshot " + name + ": " +
                 std::generic_category().message(found ? ENOTDIR : found.error().code));
}

Result<void> Snapshots::check(const SnapshotNode& node, const dht::Caller& caller) {
  if (!(node.view && node.view->is_mounted()) && !are_browsable()) return fail(ESTALE);
  if (!node.view) return {};
  const auto all = list(kSnapshotNewsMs, caller);
  if (!all) return fail(all.error());
  const uint32_t number = node.view->reader.snapshot().number;
  if ((*all)->is_deleted(number)) return fail(ESTALE);
  if ((*all)->is_broken(number)) return fail(EIO);
  return {};
}

Result<wire::Attr> Snapshots::attributes(const SnapshotNode& node, const dht::Caller& caller) {
  if (const auto there = check(node, caller); !there) return fail(there.error());
  wire::Attr attr = node.object.attr;
  if (node.snaps_of) {
    if (const auto all = list(kSnapshotNewsMs, caller); !all) return fail(all.error());
    const MutexLock lock(mutex_);
    const auto seconds = std::chrono::floor<std::chrono::seconds>(list_time_);
    attr.mode = S_IFDIR | 0555;
    attr.nlink = 1;  // to find(1): the subdirectories are not counted
    attr.size = list_->snapshots.size();
    attr.atime = attr.mtime = attr.ctime = seconds.count();
    attr.atime_ns = attr.mtime_ns = attr.ctime_ns = static_cast<uint32_t>((list_time_ - seconds).count());
    return attr;
  }
  if (node.object.is_partial) {
    const auto again = node.view->reader.directory(node.object.id(), caller);
    if (!again) return fail(again.error());
    attr = again->attr;
    if (again->is_partial) attr.nlink = 1;
  }
  if (!node.has_privileges() || node.is_roots) return attr;  // a mounted snapshot has nosuid and nodev
  attr.mode &= ~static_cast<uint32_t>(S_ISUID | S_ISGID);
  attr.rdev = 0;
  return attr;
}

Result<dht::SnapshotXattrs> Snapshots::xattrs(const SnapshotNode& node, const dht::Caller& caller) {
  if (const auto there = check(node, caller); !there) return fail(there.error());
  if (node.snaps_of) return dht::SnapshotXattrs();
  auto all = node.view->reader.xattrs(node.object, caller);
  // The kernel does not cache it, and asks in the name of whoever runs the program.
  constexpr const char* kCapability = "security.capability";
  if (all && !node.view->is_mounted() && all->contains(kCapability) && !sees_privileges(caller))
    all->erase(kCapability);
  return all;
}

}  // namespace voldfs::fuse
