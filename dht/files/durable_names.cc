#include "dht/files/durable_names.h"

#include <map>
#include <vector>

namespace voldfs::dht {

namespace {

// Directories to sync, by brick, from below. One a brick would not do: an fsync writes down what was done before that
// inode's own last change, and no more (ext4_fsync_journal in fs/ext4/fsync.c, xfs_file_fsync in fs/xfs/xfs_file.c).
class Places {
 public:
  void add(uint16_t brick, const Id& dir) {
    std::vector<Id>& dirs = dirs_[brick];
    if (dirs.empty() || dirs.back() != dir) dirs.push_back(dir);
  }
  // The uppermost that is left of each brick.
  std::map<uint16_t, Id> take() {
    std::map<uint16_t, Id> taken;
    for (auto& [brick, dirs] : dirs_) taken[brick] = dirs.back(), dirs.pop_back();
    std::erase_if(dirs_, [](const auto& at) { return at.second.empty(); });
    return taken;
  }

 private:
  std::map<uint16_t, std::vector<Id>> dirs_;  // none is empty
};

struct Pending {
  NodePtr node;
  uint64_t change = 0;
};

uint64_t change_of(const NodePtr& node) { return node->is_directory() ? node->record().change : 0; }

wire::Request sync_request(const Id& dir) {
  wire::IoBody body{};
  body.object.id = dir;
  return wire::Request(wire::Op::kFsync, body);
}

// A brick in whose set the directory is and that has not made it yet has nothing to sync.
bool is_done(const Result<void>& status) {
  return status || status.error().code == wire::kDirAbsent || status.error().code == wire::kDirRemoved;
}

// Home's word of a directory while home is down is its backup's.
Result<void> sync_instead(const Namespace& ns, uint16_t ordinal, const Id& dir, const Caller& caller) {
  const NodePtr node = ns.nodes.find(dir);
  const uint16_t backup = node && node->is_directory() ? node->record().backup : uint16_t{0};
  auto reply = backup != 0 && backup != ordinal ? ns.rpc.call(backup, sync_request(dir), caller)
                                                : ns.rpc.call(ordinal, sync_request(dir), caller);
  const Result<void> status = reply ? Result<void>{} : fail(reply.error());
  return is_done(status) ? Result<void>{} : status;
}

Result<void> sync_each(const Namespace& ns, const std::map<uint16_t, Id>& dirs, const Caller& caller) {
  Caller quick = caller;
  quick.only_if_up = true;
  std::vector<uint16_t> ordinals;
  for (const auto& [ordinal, dir] : dirs) ordinals.push_back(ordinal);
  for (const Answer& answer : ns.rpc.ask(
           ordinals, [&](uint16_t ordinal) { return sync_request(dirs.at(ordinal)); }, quick)) {
    if (is_done(answer.status)) continue;
    if (answer.status.error().code != EHOSTDOWN) return answer.status;
    if (auto done = sync_instead(ns, answer.ordinal, dirs.at(answer.ordinal), caller); !done) return done;
  }
  return {};
}

}  // namespace

Result<void> make_name_durable(const Namespace& ns, const NodePtr& node, uint16_t synced, const Caller& caller) {
  Places places;
  std::vector<Pending> pending;
  NodePtr at = node;
  // To the root: what is above a durable name may have been renamed since.
  for (size_t depth = 0; depth < kAncestorsMax; ++depth) {
    const uint64_t change = change_of(at);
    const bool is_durable = at->is_name_durable(change);
    const Node::Name name = at->name();
    if (!is_durable) {
      pending.push_back({at, change});
      // Its own fsync has written down what was done with the object itself there; above it something may be newer.
      const auto add = [&](uint16_t brick, const Id& dir) {
        if (at != node || brick != synced) places.add(brick, dir);
      };
      if (at->is_directory()) add(at->record().home, at->id());
      const bool has_only_grown = at->is_name_durable(0);
      const uint16_t authority =
          name.parent && !has_only_grown ? ns.topology.hashed(name.parent, name.name) : uint16_t{0};
      if (authority != 0) add(authority, name.parent->id());
    }
    if (at == ns.root || !name.parent) break;
    at = name.parent;
  }
  for (auto dirs = places.take(); !dirs.empty(); dirs = places.take())
    if (auto done = sync_each(ns, dirs, caller); !done) return done;
  for (const Pending& each : pending) each.node->set_name_durable(each.change);
  return {};
}

}  // namespace voldfs::dht
