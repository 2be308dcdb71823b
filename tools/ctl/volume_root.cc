#include "tools/ctl/volume_root.h"

#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>

#include "brick/client/connection.h"
#include "dht/components.h"
#include "dht/util/by_id.h"
#include "dht/map/map_file.h"
#include "dht/volume.h"

namespace voldfs::ctl {
namespace {

constexpr uint32_t kRootAnswerMs = 1'000;  // of a brick that serves
constexpr uint32_t kMountMs = 5'000;

bool answers(const dht::BrickEntry& brick, const Id& volume, const std::vector<uint8_t>& secret) {
  client::BrickAddress address;
  address.brick = brick.id;
  address.host = brick.host;
  address.port = brick.port;
  client::ClientOptions options;
  options.volume = volume;
  options.client = Id::random();
  options.secret = secret;
  options.connect_timeout_ms = kRootAnswerMs;
  return client::ask(address, options, wire::Op::kMapGet).has_value();
}

// All names in the root may have been the lost disk's, and what is below them not.
bool has_directories(dht::Components& volume) {
  dht::Caller caller;
  caller.only_if_up = true;
  const auto next_to_root = [](uint16_t) { return wire::Request(wire::Op::kDirList, dht::by_id(kRootId)); };
  const std::vector<dht::Answer> answers = volume.rpc.ask(volume.topology.all_ordinals(), next_to_root, caller);
  return std::any_of(answers.begin(), answers.end(),
                     [](const dht::Answer& answer) { return answer.status && !answer.reply.data.empty(); });
}

bool has_names(dht::Volume& volume) {
  bool has = false;
  const auto take = [&has](const dht::ListedEntry& entry) {
    has |= entry.name != "." && entry.name != "..";
    return !has;
  };
  const auto stream = volume.open_directory(volume.root(), {});
  // The error of a brick that is down comes behind the others' names.
  if (stream) static_cast<void>(volume.read_directory(**stream, 0, 0, {}, take));
  return has;
}

}  // namespace

Explained<FoundRoot> find_volume_root(const std::string& map_file) {
  const auto map = dht::read_map_file(map_file);
  const auto secret = dht::read_secret(map_file + ".secret");
  if (!map || !secret) return FoundRoot{};  // who makes the brick says what is wrong with them
  const auto serves = [&](const dht::BrickEntry& brick) { return answers(brick, map->volume, *secret); };
  if (std::none_of(map->bricks.begin(), map->bricks.end(), serves)) {
    // A map that has changed is that of a volume that was served.
    if (map->version == 1 || map->bricks.size() == 1) return FoundRoot{std::nullopt, map->bricks.size() > 1};
    return explain("No brick of volume " + map->name +
                   " responds. Start the volume first, because this brick must be rebuilt from the others.");
  }
  dht::VolumeOptions options;
  options.client.client = wire::client_without_cache();
  options.on_brick_down = client::OnBrickDown::kError;
  const auto volume = dht::Volume::open(*map, *secret, std::move(options), kMountMs);
  if (!volume) return explain(volume.error());
  if (!has_names(**volume) && !has_directories((*volume)->components())) return FoundRoot{};
  const auto entry = (*volume)->getattr((*volume)->root(), nullptr, {});
  const auto names = (*volume)->listxattr((*volume)->root(), {});
  const std::string unreadable = "The root directory of volume " + map->name + " cannot be read. Check its bricks.";
  if (!entry || !names) return explain(unreadable);
  VolumeRoot root{entry->attr, {}};
  const std::string list(reinterpret_cast<const char*>(names->data()), names->size());
  for (size_t at = 0; at < list.size(); at += std::strlen(list.c_str() + at) + 1) {
    const char* const name = list.c_str() + at;
    const auto value = (*volume)->getxattr((*volume)->root(), name, {});
    if (value) root.xattrs.emplace_back(name, *value);
    else if (value.error().code != ENODATA) return explain(unreadable);
  }
  return FoundRoot{std::move(root)};
}

Explained<void> take_over(const std::string& directory, const VolumeRoot& root) {
  bool taken = ::chown(directory.c_str(), root.attr.uid, root.attr.gid) == 0 &&
               ::chmod(directory.c_str(), root.attr.mode & 07777) == 0;
  for (const auto& [name, value] : root.xattrs)
    taken = taken && ::setxattr(directory.c_str(), name.c_str(), value.data(), value.size(), 0) == 0;
  if (taken) return {};
  return explain("Cannot apply the owner, permissions and attributes of the volume's root to " + directory + ": " +
                 std::strerror(errno) + ".");
}

}  // namespace voldfs::ctl
