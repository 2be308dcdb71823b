#include "fuse/options/mount_source.h"

#include <fcntl.h>
#include <spdlog/spdlog.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <climits>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <optional>

#include "brick/base/config/server_list.h"
#include "brick/base/host.h"
#include "brick/base/unique_fd.h"
#include "dht/map/map_file.h"
#include "dht/map/secret_file.h"
#include "dht/subvolume/ask_servers.h"
#include "fuse/protocol/limits.h"
#include "fuse/options/map_copies.h"
#include "fuse/options/mount_paths.h"

namespace voldfs::fuse {
namespace {

constexpr char kCacheDirectory[] = "/var/lib/voldfs/mounts";
constexpr char kNodeStateDirectory[] = "/var/lib/voldfs";  // voldmgmt's, on the nodes of the cluster
constexpr char kSecretDirectory[] = "/etc/voldfs/secrets";
constexpr uint16_t kGlusterdPort = 24007;

bool path_exists(const std::string& path) { return ::access(path.c_str(), F_OK) == 0; }

// `is_of_node`: the volume is known to be one of this node's cluster.
std::string secret_of(const MountSource& source, const MountOptions& options, bool is_of_node) {
  if (!options.secret.empty()) return options.secret;
  if (!source.map_file.empty()) {
    const std::string beside_file = source.map_file + ".secret", beside_link = source.map_link + ".secret";
    return !path_exists(beside_file) && path_exists(beside_link) ? beside_link : beside_file;
  }
  const std::string given = std::string(kSecretDirectory) + "/" + source.volume;
  const std::string of_node = std::string(kNodeStateDirectory) + "/maps/" + source.volume + ".json.secret";
  return (is_of_node || !path_exists(given)) && path_exists(of_node) ? of_node : given;
}

Explained<FoundVolume> find_named_volume(const MountSource& source, const MountOptions& options, Copies copies) {
  std::vector<std::string> servers = source.servers;
  servers.insert(servers.end(), options.servers.begin(), options.servers.end());
  const std::string cache = options.map_cache.empty() ? kCacheDirectory : options.map_cache;
  auto copy = find_map_copy(source.volume, servers, {cache, kNodeStateDirectory});
  const bool is_certain = copy && copy->is_certain;
  FoundVolume out;
  out.servers = servers;
  out.secret_file = secret_of(source, options, is_certain && copy->is_of_node);
  auto secret = dht::read_secret(out.secret_file);
  if (!secret) return explain(std::move(secret.error()));
  if (copies == Copies::kNot) copy.reset();

  out.cached_map = cache + "/" + source.volume + ".json";
  // Of a volume that was stopped when the copy was made, somebody may know more.
  if (!copy || !is_certain || !copy->map.started) {
    bool met_others = false;
    auto map = dht::ask_servers(servers, source.volume, options.map_port, *secret, met_others);
    // A line of fstab that was written for GlusterFS may spell out its default port.
    if (!map && !met_others && options.map_port == kGlusterdPort)
      map = dht::ask_servers(servers, source.volume, kMapPort, *secret, met_others);
    if (map) {
      out.map = std::move(*map);
      out.secret = std::move(*secret);
      save_map(out.cached_map, out.map.to_json());
      return out;
    }
    // The bricks that have answered may be another cluster's, unless they are this node's.
    if (!copy || (!is_certain && met_others && !copy->is_named_node)) return explain(std::move(map.error()));
    if (!copy->map.started) return explain(dht::stopped_text(source.volume));
    if (copy->is_of_node) {
      out.secret_file = secret_of(source, options, true);
      secret = dht::read_secret(out.secret_file);
    }
    if (!secret) return explain(std::move(secret.error()));
  }
  out.map = std::move(copy->map);
  out.secret = std::move(*secret);
  out.from_copy = true;
  return out;
}

Explained<FoundVolume> find_mapped_volume(const MountSource& source, const MountOptions& options) {
  FoundVolume out;
  auto map = dht::read_map_file(source.map_file);
  if (!map) return explain(std::move(map.error()));
  out.secret_file = secret_of(source, options, false);
  auto secret = dht::read_secret(out.secret_file);
  if (!secret) return explain(std::move(secret.error()));
  out.map = std::move(*map);
  out.secret = std::move(*secret);
  return out;
}

Explained<MountSource> map_file_source(const std::string& text) {
  MountSource source;
  char path[PATH_MAX];
  if (!::realpath(text.c_str(), path)) {
    const int error = errno;
    return explain("volume map " + text + ": " + std::strerror(error) +
                   (text.starts_with('/') ? "" : "; to mount a volume by name, use SERVER:/VOLUME"));
  }
  source.map_file = path;
  source.map_link = absolute_path(text).value_or(source.map_file);
  return source;
}

}  // namespace

Explained<MountSource> MountSource::parse(const std::string& text) {
  // A server has no slash in it, and a volume's name has no colon. A subdirectory may have both.
  const size_t colon = text.substr(0, text.find('/')).rfind(':');
  struct stat found {};
  if (colon == std::string::npos || (::stat(text.c_str(), &found) == 0 && S_ISREG(found.st_mode)))
    return map_file_source(text);
  const auto refuse = [&text](const std::string& why) {
    return explain("\"" + text + "\" is not a valid mount source: " + why + "; use SERVER:/VOLUME");
  };
  MountSource source;
  auto servers = parse_servers(std::string_view(text).substr(0, colon));
  if (!servers) return refuse(servers.error());
  source.servers = std::move(*servers);
  const std::string path = text.substr(std::min(text.find_first_not_of('/', colon + 1), text.size()));
  source.volume = path.substr(0, path.find('/'));
  if (source.volume.empty() || source.volume.starts_with('.')) return refuse("the volume name is missing");
  auto subdirectory = normal_subdirectory(path.substr(source.volume.size()));
  if (!subdirectory) return explain(std::move(subdirectory.error()));
  source.subdirectory = std::move(*subdirectory);
  return source;
}

Explained<FoundVolume> find_volume(const MountSource& source, const MountOptions& options, Copies copies) {
  auto found =
      source.map_file.empty() ? find_named_volume(source, options, copies) : find_mapped_volume(source, options);
  if (!found) return found;
  for (const std::string& name : options.volume_names) {
    if (name != found->map.name && Id::parse(name) != found->map.volume)
      return explain("volume-name or volume-id is \"" + name + "\", but the source is volume " + found->map.name);
  }
  return found;
}

std::string take_snapshot_name(MountSource& source, const MountOptions& options) {
  const std::string path = source.subdirectory;
  const size_t name_end = path.find('/');
  if (source.volume != "snaps" || name_end == std::string::npos || find_volume(source, options)) return {};
  const size_t volume_end = std::min(path.find('/', name_end + 1), path.size());
  source.volume = path.substr(name_end + 1, volume_end - name_end - 1);
  source.subdirectory = path.substr(std::min(volume_end + 1, path.size()));
  return path.substr(0, name_end);
}

std::shared_ptr<client::SecretSource> follow_secret(const FoundVolume& found, const std::string& mount_point) {
  // voldmgmt keeps a copy under the volume's id, which stays when the volume is renamed.
  const auto by_id = std::filesystem::path(found.secret_file).replace_filename(found.map.volume.uuid() + ".secret");
  const std::string file = dht::read_secret(by_id) == found.secret ? by_id.string() : found.secret_file;
  const std::string inside = mount_point.ends_with('/') ? mount_point : mount_point + '/';
  // A symbolic link anywhere in the path may lead there.
  for (std::filesystem::path part = file; part.has_relative_path(); part = part.parent_path()) {
    std::error_code error;
    const std::string real = std::filesystem::canonical(part, error).string() + '/';
    if (!error && !real.starts_with(inside)) continue;
    spdlog::warn("secret_not_followed file={} reason=\"it is out of reach; mount again after a rotation\"", file);
    return nullptr;
  }
  return std::make_shared<dht::SecretFile>(file, found.secret);
}

void save_map(const std::string& path, std::string_view json) {
  const size_t slash = path.rfind('/');
  ::mkdir("/var/lib/voldfs", 0700);  // voldmgmt's, where there is one, with secrets in it
  std::error_code ignored;  // the open below tells
  std::filesystem::create_directories(path.substr(0, slash), ignored);
  const std::string fresh = path + ".new." + std::to_string(::getpid());
  {
    unique_fd file(::open(fresh.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0644));
    if (file && ::write(file.get(), json.data(), json.size()) == static_cast<ssize_t>(json.size()) &&
        ::fsync(file.get()) == 0 && ::rename(fresh.c_str(), path.c_str()) == 0)
      return;
  }
  spdlog::warn("map_not_saved path={} error=\"{}\"", path, std::strerror(errno));
  ::unlink(fresh.c_str());
}

}  // namespace voldfs::fuse
