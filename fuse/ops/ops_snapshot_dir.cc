#include <algorithm>
#include <bit>
#include <chrono>
#include <optional>
#include <utility>

#include "fuse/ops/permissions.h"
#include "fuse/ops/snapshot_operations.h"
#include "fuse/transport/workers.h"

// Looking up and listing, in `.snaps` and in snapshots.
namespace voldfs::fuse::in_snapshot {
namespace {

// Names in a snapshot never change. The kernel learns of a deletion when it renews attributes.
constexpr double kNameValidityS = 3600;

// Asks the kernel to forget the nodes that nobody uses. One before 6.18 does that only when it needs the memory.
void prune_nodes(const Mount& mount) {
  constexpr size_t kBatch = 4096;
  const std::vector<uint64_t> numbers = mount.snapshots->nodes.numbers();
  for (size_t at = 0; at < numbers.size(); at += kBatch)
    if (!mount.notifier->prune(std::span(numbers).subspan(at, std::min(kBatch, numbers.size() - at)))) return;
}

// Call before a reply that tells the kernel of the node.
void count_lookup(Mount& mount, const Node& node) {
  const uint64_t added = mount.snapshots->nodes.count(node.node_number(), node);
  const uint32_t limit = mount.behaviour.nodes_max.value_or(kSnapshotNodesMax);
  if (added != 0 && limit != 0 && added % limit == 0)
    mount.later.run(std::chrono::seconds(1), [&mount] { prune_nodes(mount); });
}

Result<fuse_entry_param> entry_of(Request& request, const Node& node, double name_validity_s) {
  const auto attr = stat_of(request, node);
  if (!attr) return fail(attr.error());
  return fuse_entry_param{node.node_number(), 0, *attr, attr_validity_s(node), name_validity_s};
}

Result<void> reply_node(Request& request, const Node& node, double name_validity_s) {
  const auto entry = entry_of(request, node, name_validity_s);
  if (!entry) return fail(entry.error());
  count_lookup(request.mount(), node);
  const auto replied = request.reply_entry(*entry);
  if (!replied) request.mount().snapshots->nodes.forget(entry->ino, 1);
  return replied;
}

Result<Node> enter_by_name(Request& request, const Node& snaps, std::string_view name, int64_t list_age_max_ms) {
  const auto list = request.mount().snapshots->list(list_age_max_ms, request.caller());
  if (!list) return fail(list.error());
  const Snapshot* const snapshot = (*list)->find(name);
  if (!snapshot) return fail(ENOENT);
  return request.mount().snapshots->enter(snaps.snaps_of, **list, *snapshot, request.caller());
}

// The name gets no validity, because the snapshot may be deleted. So each use of the path comes here, and a recent list
// will do if one brick confirms it. No user is refused here: the kernel would drop the name for all users, and those
// who are inside would lose their working directory. getattr() refuses instead.
Result<void> lookup_snapshot(Request& request, const Node& snaps, std::string_view name) {
  const auto is_confirmed = [&request](const Node& node) {
    const wire::SnapshotReadBody query{.query = wire::SnapshotQuery::kStat, .object = node.object.ref};
    return node.view->reader.ask(node.object.brick, query, {}, request.caller()).has_value();
  };
  auto top = enter_by_name(request, snaps, name, kSnapshotNewsMs);
  if (!top || !is_confirmed(*top)) top = enter_by_name(request, snaps, name, 0);
  if (!top) return fail(top.error());
  return reply_node(request, *top, 0);
}

struct Listed {
  std::string name{};
  uint64_t inode = 0;
  wire::ObjectType type = wire::ObjectType::kDirectory;
  std::optional<dht::SnapshotObject> object{};  // if the listing has brought its attributes
};

// An open directory. An offset counts entries, so it holds for every open. One request at a time, as in ops_dir.cc.
class OpenDirectory {
 public:
  // Null: behind the end. Valid until the next call.
  Result<const Listed*> at(Request& request, const Node& dir, uint64_t offset) {
    if (offset < first_ || (first_ == 0 && page_.empty())) rewind(dir);
    while (offset - first_ >= page_.size()) {
      if (is_last_) return nullptr;
      auto next = dir.view ? next_names(request, dir) : snapshot_names(request, dir);
      if (!next) return fail(next.error());
      first_ += page_.size();
      page_ = std::move(*next);
      is_last_ = resolved_ == candidates_.names.size() && candidates_.next.empty();
    }
    return &page_[offset - first_];
  }

 private:
  static constexpr size_t kPageNames = 1024;

  void rewind(const Node& dir) {
    const uint64_t parent = dir.view ? dir.view->inode_number(dir.object.dir) : dht::inode_number(dir.snaps_of->id());
    *this = {};
    page_ = {Listed{".", dir.inode_number()}, Listed{"..", parent}};
  }

  // What cannot be read is listed, here and below, and its lookup gives the error.
  Result<std::vector<Listed>> next_names(Request& request, const Node& dir) {
    const dht::SnapshotReader& reader = dir.view->reader;
    if (resolved_ == candidates_.names.size()) {
      auto more = reader.candidates(dir.object, candidates_.next, request.caller());
      if (!more) return fail(more.error());
      candidates_ = std::move(*more);
      resolved_ = 0;
    }
    const auto rest = std::span(candidates_.names).subspan(resolved_);
    const auto names = reader.resolve(dir.object, rest.first(std::min(rest.size(), kPageNames)), request.caller());
    if (!names) return fail(names.error());
    std::vector<Listed> page;
    for (const dht::SnapshotName& each : *names) {
      Listed listed{each.name, dir.view->inode_number(each.entry.object.id), each.entry.type};
      // A directory's attributes cost a round trip. So does a stub, but it may have led to nothing.
      if (each.entry.type != wire::ObjectType::kDirectory || each.entry.kind == wire::EntryKind::kStub) {
        auto object = reader.follow(dir.object, each, request.caller());
        if (!object && object.error().code == ENOENT) continue;
        if (object) listed.object = std::move(*object);
      }
      page.push_back(std::move(listed));
    }
    resolved_ += names->size();
    return page;
  }

  static Result<std::vector<Listed>> snapshot_names(Request& request, const Node& snaps) {
    const auto list = request.mount().snapshots->list(0, request.caller());
    if (!list) return fail(list.error());
    std::vector<Listed> page;
    for (const Snapshot& snapshot : (*list)->snapshots) {
      const auto top = request.mount().snapshots->enter(snaps.snaps_of, **list, snapshot, request.caller());
      if (top ? !check_way(request, *top) : top.error().code == ENOENT || top.error().code == ESTALE) continue;
      page.push_back({snapshot.name, top ? top->inode_number() : dht::inode_number(snapshot.id)});
    }
    return page;
  }

  std::vector<Listed> page_;
  uint64_t first_ = 0;  // the offset of page_
  dht::SnapshotCandidates candidates_;
  size_t resolved_ = 0;  // of those
  bool is_last_ = false;
};

OpenDirectory* open_directory_of(const fuse_file_info* info) { return std::bit_cast<OpenDirectory*>(info->fh); }

void close_directory(const Mount& mount, const Node& dir, const fuse_file_info* info) {
  delete open_directory_of(info);
  if (dir.view) mount.snapshots->used.end(dir.view->reader.snapshot().number);
}

Result<void> reply_listing(Request& request, const Node& dir, OpenDirectory& opened, size_t size, off_t offset,
                           bool is_plus) {
  const auto room = WorkerBuffers::current().payload().first(std::min(size, kPayloadMax));
  size_t used = 0;
  std::vector<uint64_t> counted;
  for (;;) {
    const auto next = opened.at(request, dir, static_cast<uint64_t>(offset++));
    if (!next && used == 0) return fail(next.error());
    if (!next || !*next) break;  // an error comes again with the next request
    const Listed& listed = **next;
    fuse_entry_param entry{};  // ino 0: a name alone
    entry.attr.st_ino = request.mount().shown_inode(listed.inode);
    entry.attr.st_mode = static_cast<mode_t>(listed.type) << 12;  // DT_* to S_IF*
    const Node node = is_plus && listed.object ? Node{dir.view, *listed.object} : Node{};
    if (node.view && !node.has_privileges()) entry = entry_of(request, node, kNameValidityS).value_or(entry);
    char* const into = reinterpret_cast<char*>(room.data()) + used;
    const size_t left = room.size() - used;
    const char* const name = listed.name.c_str();
    const size_t needed = is_plus ? fuse_add_direntry_plus(request.handle(), into, left, name, &entry, offset)
                                  : fuse_add_direntry(request.handle(), into, left, name, &entry.attr, offset);
    if (needed > left) break;
    used += needed;
    if (entry.ino == 0) continue;
    count_lookup(request.mount(), node);
    counted.push_back(entry.ino);
  }
  const auto replied = request.reply_data(room.first(used));
  if (!replied)
    for (const uint64_t number : counted) request.mount().snapshots->nodes.forget(number, 1);
  return replied;
}

}  // namespace

// The kernel checks today's way to `.snaps`, and all below the snapshot's name. It never sees the way of that time.
Result<void> check_way(const Request& request, const Node& node) {
  if (!node.is_guarded()) return {};
  for (const PassedDirectory& passed : node.view->way)
    if (!may_search(request, passed.attr, passed.acl)) return fail(EACCES);
  return {};
}

// Neither answer gets a validity, because no brick would recall it when the volume's options change.
Result<void> lookup_snaps(Request& request, const dht::NodePtr& dir) {
  if (!request.mount().snapshots->are_browsable()) return fail(ENOENT);
  return reply_node(request, {.snaps_of = dir}, 0);
}

Result<void> lookup(Request& request, const Node& dir, fuse_ino_t, const char* name) {
  const std::string_view wanted = name;
  if (wanted == "." || wanted == "..") return fail(ESTALE);  // a file handle that has outlasted the kernel's inode
  if (const auto there = request.mount().snapshots->check(dir, request.caller()); !there) return there;
  if (dir.snaps_of) return lookup_snapshot(request, dir, wanted);
  auto found = dir.view->reader.lookup(dir.object, wanted, request.caller());
  if (!found) return fail(found.error());
  Node node{dir.view, std::move(*found)};
  if (!node.has_privileges()) return reply_node(request, node, kNameValidityS);
  node.is_roots = request.mount().snapshots->sees_privileges(request.caller());
  return reply_node(request, node, 0);  // the next user of the name may have to get the other node
}

Result<void> opendir(Request& request, const Node& dir, fuse_ino_t, fuse_file_info* info) {
  if (const auto there = request.mount().snapshots->check(dir, request.caller()); !there) return there;
  info->fh = reinterpret_cast<uint64_t>(new OpenDirectory);  // the kernel's, until its RELEASEDIR
  if (dir.view) request.mount().snapshots->used.begin(dir.view->reader.snapshot().number);
  const auto replied = request.reply_open(*info);
  if (!replied) close_directory(request.mount(), dir, info);
  return replied;
}

Result<void> readdir(Request& request, const Node& dir, fuse_ino_t, size_t size, off_t offset, fuse_file_info* info) {
  return reply_listing(request, dir, *open_directory_of(info), size, offset, false);
}

Result<void> readdirplus(Request& request, const Node& dir, fuse_ino_t, size_t size, off_t offset,
                         fuse_file_info* info) {
  return reply_listing(request, dir, *open_directory_of(info), size, offset, true);
}

Result<void> releasedir(Request& request, const Node& dir, fuse_ino_t, fuse_file_info* info) {
  close_directory(request.mount(), dir, info);
  return request.reply_ok();
}

}  // namespace voldfs::fuse::in_snapshot
