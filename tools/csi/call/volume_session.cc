#include "tools/csi/call/volume_session.h"

#include "brick/base/text/user_text.h"
#include "brick/client/routes.h"
#include "dht/components.h"
#include "dht/snapshot/reader.h"

namespace voldfs::csi {
namespace {

// Follows `path` from the directory `top`. `look_up` takes a directory and a name, and gives ENOTDIR for anything but a
// directory. `tree` is for messages.
template <class Directory>
Answer<Directory> walk(Directory top, const std::string& path, const std::string& tree, const auto& look_up) {
  std::string walked;
  for (const std::string& name : names_of(path)) {
    walked += "/" + name;
    Result<Directory> next = look_up(top, name);
    const std::string place = quote_for_message(walked) + " in " + tree;
    if (!next && next.error().code == ENOENT) return refuse(Code::NOT_FOUND, "There is no " + place + ".");
    if (!next && next.error().code == ENOTDIR)
      return refuse(Code::FAILED_PRECONDITION, place + " is not a directory. Symbolic links are not followed.");
    if (!next) return refuse(failure("look up " + place, next.error()));
    top = std::move(*next);
  }
  return top;
}

}  // namespace

VolumeSession::VolumeSession(Credentials credentials, const Deadline& deadline)
    : credentials_(std::move(credentials)), deadline_(deadline) {
  timer_.start("deadline", [this] {
    while (this->deadline().left_ms() != 0)
      if (!timer_.wait(this->deadline().left_ms())) return;
    cut_.request_stop();
  });
}

Answer<std::unique_ptr<VolumeSession>> VolumeSession::open(const Credentials& credentials, const Deadline& deadline) {
  auto found = search_map(credentials, deadline);
  return found ? open(credentials, std::move(*found), deadline) : refuse(found.error());
}

Answer<std::unique_ptr<VolumeSession>> VolumeSession::open(const Credentials& credentials, FoundMap found,
                                                           const Deadline& deadline) {
  std::unique_ptr<VolumeSession> session(new VolumeSession(credentials, deadline));
  session->first_server_ = std::move(found.server);
  dht::VolumeOptions options;
  options.client.client = wire::client_without_cache();
  options.client.use_unix_sockets = false;  // they are root's
  options.client.routes = std::make_shared<client::Routes>(credentials.servers);
  options.client.cancel = session->cut_.get_token();
  auto volume = dht::Volume::open(std::move(found.map), credentials.secret, std::move(options),
                                  static_cast<uint32_t>(deadline.left_ms()));
  if (volume) session->volume_ = std::move(*volume);
  else if (deadline.left_ms() != 0) return refuse(Code::UNAVAILABLE, volume.error());
  else return refuse(failure("reach volume " + credentials.volume, Error(ETIMEDOUT)));
  return session;
}

std::vector<std::string> VolumeSession::servers() const {
  std::vector<std::string> all{first_server_};
  const auto add = [&](const std::string& server) {
    if (std::ranges::count(all, server) == 0) all.push_back(server);
  };
  std::ranges::for_each(credentials_.servers, add);
  const auto map = volume_->map();
  for (const dht::BrickEntry& brick : map->bricks) {
    if (brick.state == dht::BrickState::kGone) continue;
    for (const ReplicaEntry& member : brick.members()) add(member.host);
  }
  return all;
}

Answer<dht::NodePtr> VolumeSession::find(const ClaimId& id) {
  const auto map = volume_->map();
  if (auto ours = id.check_is_in(*map); !ours) return refuse(ours.error());
  return walk(volume_->root(), id.path, "volume " + map->name,
              [&](const dht::NodePtr& parent, const std::string& name) -> Result<dht::NodePtr> {
                const auto entry = volume_->lookup(parent, name, {});
                if (!entry) return fail(entry.error());
                if (!entry->node->is_directory()) return fail(ENOTDIR);
                return entry->node;
              });
}

Answer<FoundDirectory> VolumeSession::find_directory(const ClaimId& id) {
  if (!id.snapshot.empty()) return find_in_snapshot(id);
  return find(id).map([&](const dht::NodePtr& node) {
    return FoundDirectory{id.path, volume_->map()->volume, dht::inode_number(node->id())};
  });
}

// The literal path comes first, so that the id of an earlier release keeps its directory.
Answer<FoundDirectory> VolumeSession::resolve(const ClaimId& id) {
  auto literal = find_directory(id);
  const std::optional<ClaimId> shorter = id.without_suffix();
  if (literal || literal.error().code != Code::NOT_FOUND || !shorter) return literal;
  return find_directory(*shorter);
}

Answer<FoundDirectory> VolumeSession::find_in_snapshot(const ClaimId& id) {
  const auto map = volume_->map();
  if (auto ours = id.check_is_in(*map); !ours) return refuse(ours.error());
  dht::Components& parts = volume_->components();
  const auto list = dht::SnapshotReader::list_snapshots(parts.topology, parts.rpc, {});
  if (!list) return refuse(failure("list the snapshots of volume " + map->name, list.error()));
  const Snapshot* const snapshot = list->find(id.snapshot);
  if (snapshot == nullptr)
    return refuse(Code::NOT_FOUND,
                  fmt::format("Volume {0} has no snapshot {1}. On a server, run: voldctl snapshot list {0}", map->name,
                              id.snapshot));
  const std::string tree = "snapshot " + id.snapshot;
  if (list->is_broken(snapshot->number))
    return refuse(Code::FAILED_PRECONDITION, "The " + tree + " is broken and cannot be read.");
  const dht::SnapshotReader reader(parts.topology, parts.rpc, *list, *snapshot);
  auto root = reader.directory(kRootId, {});
  if (!root) return refuse(failure("read " + tree, root.error()));
  const auto look_up = [&](const dht::SnapshotObject& parent, const std::string& name) -> Result<dht::SnapshotObject> {
    auto found = reader.lookup(parent, name, {});
    if (found && !found->is_directory()) return fail(ENOTDIR);
    return found;
  };
  return walk(std::move(*root), id.path, tree, look_up).map([&](const dht::SnapshotObject& found) {
    return FoundDirectory{id.path, snapshot->id, dht::inode_number(found.id())};
  });
}

Answer<std::shared_ptr<const dht::VolumeMap>> VolumeSession::current_map() {
  dht::Topology& topology = volume_->components().topology;
  do {
    for (const dht::SubvolumeId ordinal : topology.all_ordinals())
      if (topology.is_up(ordinal) && topology.fetch_map(ordinal)) return topology.map();
  } while (deadline().pause());
  return refuse(failure("read the configuration of volume " + credentials_.volume, Error(ETIMEDOUT)));
}

}  // namespace voldfs::csi
