#include "brick/store/store_init.h"

#include <fcntl.h>
#include <spdlog/spdlog.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>
#include <filesystem>
#include <memory>
#include <optional>
#include <span>
#include <vector>

#include "brick/base/config/secret_text.h"
#include "brick/base/disk/exists_at.h"
#include "brick/base/disk/former_use.h"
#include "brick/base/disk/write_protection.h"
#include "brick/base/disk/listing.h"
#include "brick/base/disk/mtime_guard.h"
#include "brick/base/text/input_file.h"
#include "brick/base/text/json_limits.h"
#include "brick/base/unique_fd.h"
#include "brick/store/disk/state/boot.h"
#include "brick/store/disk/calls/credentials.h"
#include "brick/store/disk/calls/disk.h"
#include "brick/store/disk/handles/handle.h"
#include "brick/store/disk/handles/handle_key.h"
#include "brick/store/disk/state/identity.h"
#include "brick/store/disk/state/map_document.h"
#include "brick/store/disk/attributes/record.h"
#include "brick/store/disk/calls/small_file.h"
#include "brick/store/disk/attributes/xattr.h"
#include "brick/store/entry/names_entry.h"
#include "brick/store/file_system_probe.h"
#include "brick/store/tables/directories.h"
#include "brick/store/tables/store.h"

namespace voldfs::store {
namespace {

constexpr int kOpenDirectory = O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC;

uint16_t next_ordinal(const MapDocument& map, uint16_t after) {
  for (const auto& brick : map.first_bricks) {
    if (brick.ordinal > after) return brick.ordinal;
  }
  const uint16_t first = map.first_bricks.front().ordinal;
  return first == after ? uint16_t{0} : first;
}

// The root is on every brick of the volume: home on one, backup on the next, member on all. Bricks that were added
// later do not count for the backup, so that all bricks agree on it whenever they are made. Only home may put those
// into the set.
wire::DirRecord root_record(const MapDocument& map, uint16_t ordinal, bool adopted) {
  wire::DirRecord record{};
  record.id = record.parent = kRootId;
  record.epoch = adopted ? 0 : 1;  // also on a brick that joins later: the root does not move by that
  record.home = map.root_home;
  record.backup = next_ordinal(map, map.root_home);
  record.change = adopted || ordinal == record.home ? 1 : 0;  // behind home, whose mode, owner and ACLs it is to get
  record.role = wire::kRoleMember;
  if (ordinal == record.home) record.role |= wire::kRoleHome;
  if (ordinal == record.backup) record.role |= wire::kRoleBackup;
  for (const auto& brick : ordinal == record.home ? map.bricks : map.first_bricks) record.set.add(brick.ordinal);
  if (adopted) record.set.add(ordinal);
  if (adopted && ordinal != record.home) record.role |= wire::kRoleFound;  // home is to hear of it
  return record;
}

std::string sentence(const std::string& path, const char* what, int error) {
  if (error == EROFS) {
    return "The brick " + path + " is on a read-only file system. Remount it read-write (mount -o remount,rw).";
  }
  return "The brick " + path + " cannot be created: " + what + ": " + std::strerror(error) + ".";
}

Result<void> write_root(int root, int dot, const StoreOptions& options, const MapDocument& map,
                        const Identity& identity) {
  const std::string text = brick_mark(identity.volume, identity.brick);
  const auto mark = std::as_bytes(std::span(text));
  const auto had = read_xattr(root, kXattrBrick);
  const bool was_brick = had && std::ranges::equal(*had, mark) && read_xattr(root, kXattrDir) && get_id(root);
  if (!was_brick) {
    const auto record = root_record(map, identity.ordinal, holds_files(options.path));
    // Of another volume, whose files are gone.
    if (auto gone = remove_xattr(root, kXattrDir); !gone && gone.error().code != ENODATA) return gone;
    // Before the rest: who is cut off behind it may begin again (former_use()).
    if (auto set = set_xattr(root, kXattrBrick, mark); !set) return set;
    if (auto set = set_xattr(root, kXattrDir, encode_directory(record)); !set) return set;
    if (auto set = set_id(root, kRootId); !set) return set;
  }
  const std::array<uint8_t, 16> no_key{};
  const Handles handles(root, no_key);
  Directories directories(root, dot, handles, {identity.volume, identity.ordinal, 16});
  // `.voldfs` was lost: what is in the tree is known by its attributes.
  return was_brick ? directories.rebuild_index() : directories.index_root();
}

// As if its host had gone down while it served, before anything that others have was made: so the scrub looks for all
// that the brick has had.
Result<void> write_lost_state(int dot) {
  const std::string text = "unclean " + Id{}.uuid() + " 0000000000000000";
  if (auto written = write_small_file(dot, "state", text, 0600); !written) return written;
  const timespec never[2] = {};
  return utimensat(dot, "state", never, AT_SYMLINK_NOFOLLOW) == 0 ? Result<void>{} : fail_errno();
}

Explained<void> write_all(int root, int dot, const StoreOptions& options, const MapDocument& map,
                          const Identity& identity) {
  if (auto fit = probe_for_new_brick(dot, options.path, options.min_free_percent); !fit) {
    unlinkat(root, ".voldfs", AT_REMOVEDIR);  // if it is empty, for it would pass for a former brick's
    return fit;
  }
  const auto secret = read_secret_text(options.map_file + ".secret");
  if (!secret) return explain(secret.error());
  const std::string secret_line = secret_digits(*secret) + "\n";
  if (auto done = renew_handle_key(dot); !done) return explain(sentence(options.path, "key", done.error().code));
  struct File {
    const char* name;
    std::string_view content;
  };
  const File files[] = {{"secret", secret_line}, {"map.json", map.text}};
  for (const File& file : files) {
    auto written = write_small_file(dot, file.name, file.content, 0600);
    if (!written) return explain(sentence(options.path, file.name, written.error().code));
  }
  if (auto done = write_root(root, dot, options, map, identity); !done) {
    return explain(sentence(options.path, "extended attributes of its root directory", done.error().code));
  }

  const bool is_lost = options.is_lost || identity.generation != 0;  // a stand-in begins as a lost disk does
  if (auto done = is_lost ? write_lost_state(dot) : Result<void>{}; !done)
    return explain(sentence(options.path, "state", done.error().code));
  if (auto done = sync_names(root); !done) return explain(sentence(options.path, "syncfs", done.error().code));
  // Last: only now it is a brick.
  if (auto done = write_identity(dot, identity); !done) {
    return explain(sentence(options.path, "brick.json", done.error().code));
  }
  return {};
}

// A copy of a brick is to be served. Its index leads to the inodes of the original.
Explained<void> move_here(int root, int dot, const StoreOptions& options, Identity identity) {
  if (auto fit = probe_for_existing_brick(dot, options.path); !fit) return fit;
  const std::array<uint8_t, 16> no_key{};
  const Handles handles(root, no_key);
  Directories directories(root, dot, handles, {identity.volume, identity.ordinal, 16});
  if (auto done = directories.rebuild_index(); !done)
    return explain(sentence(options.path, "its directory index", done.error().code));
  identity.file_system = file_system_of(root);
  if (auto done = write_identity(dot, identity); !done)
    return explain(sentence(options.path, "brick.json", done.error().code));
  return {};
}

// Those that the options' ids leave.
std::vector<PlaceInMap> places_by_id(const MapDocument& map, const StoreOptions& options) {
  std::vector<PlaceInMap> places;
  for (const MapDocument::Brick& brick : map.bricks) {
    if (!options.brick.is_none() && brick.id != options.brick) continue;
    const bool is_meant = options.replica.is_none() || options.replica == brick.id || !options.brick.is_none();
    if (brick.replicas.empty() && is_meant) places.push_back({&brick, nullptr});
    for (const ReplicaEntry& replica : brick.replicas)
      if (options.replica.is_none() || replica.id == options.replica) places.push_back({&brick, &replica});
  }
  return places;
}

const std::string& path_of(const PlaceInMap& place) { return place.replica ? place.replica->path : place.brick->path; }

void keep_places_at(std::string path, std::vector<PlaceInMap>& places) {
  const auto is_elsewhere = [&path](const PlaceInMap& place) { return path_of(place) != path; };
  std::error_code error;
  if (std::ranges::all_of(places, is_elsewhere)) path = std::filesystem::canonical(path, error).string();
  if (error) places.clear();
  std::erase_if(places, is_elsewhere);
}

// Several servers may have a brick at one path. Only a directory that is one of them already tells which it is.
Explained<PlaceInMap> choose_among_namesakes(const std::vector<PlaceInMap>& places, const StoreOptions& options) {
  if (const unique_fd dot(::open((options.path + "/.voldfs").c_str(), kOpenDirectory)); dot) {
    const auto have = read_identity(dot.get(), options.path);
    if (!have) return explain(have.error());
    for (const PlaceInMap& place : places) {
      if (!*have || place.brick->id != (*have)->brick) continue;
      if (!place.replica || is_same_replica(place.replica->id, (*have)->replica)) return place;
    }
  }
  const std::string kind = places.front().replica ? "replica" : "brick";
  return explain("The volume map " + options.map_file + " has several " + kind + "s at " + path_of(places.front()) +
                 ". Select one with --" + kind + "=ID. `voldctl map show` lists their ids and hosts.");
}

}  // namespace

Explained<PlaceInMap> find_in_map(const MapDocument& map, const StoreOptions& options) {
  std::vector<PlaceInMap> places = places_by_id(map, options);
  if (places.empty() && !options.replica.is_none()) {
    return explain("The volume map " + options.map_file + " has no replica " + options.replica.uuid() +
                   ". Correct --replica or --map.");
  }
  if (places.size() > 1 || (options.brick.is_none() && options.replica.is_none())) keep_places_at(options.path, places);
  if (places.empty()) {
    return explain("The volume map " + options.map_file + " has no brick at " + options.path +
                   ". Correct --path or --map, or select the brick with --brick=ID or --replica=ID.");
  }
  return places.size() == 1 ? places.front() : choose_among_namesakes(places, options);
}

Result<void> empty_folder(int dir, int parked) {
  auto names = names_in(dir);
  if (!names) return fail(names.error());
  for (const std::string& name : *names) {
    if (disk().unlinkat(dir, name.c_str(), 0) == 0) continue;
    if (errno != EISDIR) return fail_errno();
    if (disk().unlinkat(dir, name.c_str(), AT_REMOVEDIR) == 0) continue;
    if (errno != ENOTEMPTY) return fail_errno();
    if (auto kept = park(parked, dir, name, name); !kept) return kept;
  }
  return {};
}

bool has_files(int dir) {
  if (dir < 0) return false;
  auto names = names_in(dir);
  return !names || !names->empty();
}

Explained<void> Store::init(const StoreOptions& options) {
  RootScope scope;
  auto opened = open_underneath_protection(options.path);
  if (!opened && opened.error().code == ENOENT) {
    return explain("The directory " + options.path + " does not exist. Create it, or correct --path.");
  }
  if (!opened) return explain(sentence(options.path, "open", opened.error().code));
  unique_fd root = std::move(*opened);
  if (options.map_file.empty()) return explain("Creating a brick requires a volume map. Specify --map=FILE.");
  const auto text = read_text_file(options.map_file, kSmallJson.size_max);
  if (!text) return explain("The volume map " + text.error());
  auto map = MapDocument::parse(*text);
  if (!map) return explain(options.map_file + ": " + map.error());
  const auto place = find_in_map(*map, options);
  if (!place) return explain(place.error());
  const MapDocument::Brick* const brick = place->brick;
  // Of a directory that is a brick already read_identity() tells more.
  const std::string mark = brick_mark(map->volume, brick->id);
  const auto is_brick = exists_at(root.get(), ".voldfs/brick.json", 0);
  if (!is_brick) return explain(sentence(options.path, ".voldfs", is_brick.error().code));
  if (!*is_brick) {
    if (const std::string use = former_use(options.path, mark); !use.empty())
      return explain("The directory " + options.path + " cannot become a brick: " + use);
    // The newest time of all copies is the directory's, and adding a brick does not change the root.
    const auto is_this = [&](const MapDocument::Brick& each) { return each.id == brick->id; };
    constexpr timespec kNever[2] = {};
    if (std::ranges::none_of(map->first_bricks, is_this) && futimens(root.get(), kNever) != 0)
      return explain(sentence(options.path, "timestamps of its root directory", errno));
  }
  std::optional<MtimeGuard> times;  // of a root that is adopted; one that is a brick already may be in use
  if (!*is_brick) times.emplace(root.get());
  if (mkdirat(root.get(), ".voldfs", 0700) != 0 && errno != EEXIST) {
    if (is_full(Error::from_errno()))
      return explain("The file system of the brick " + options.path + " is full. Free some space.");
    return explain(sentence(options.path, ".voldfs", errno));
  }
  unique_fd dot(openat(root.get(), ".voldfs", kOpenDirectory));
  if (!dot) return explain(sentence(options.path, ".voldfs", errno));
  auto have = read_identity(dot.get(), options.path);
  if (!have) return explain(have.error());
  if (*have && (*have)->brick == brick->id && (*have)->volume == map->volume) {
    // The copy of a replica stays a copy, which BrickDirectory refuses.
    if (!(*have)->replica.is_none()) return {};
    if (is_copy_beside_original(root.get(), dot.get())) {
      if (auto done = renew_handle_key(dot.get()); !done) return explain(sentence(options.path, "key", done.error().code));
    } else if (is_on(root.get(), (*have)->file_system)) {
      return {};
    }
    return move_here(root.get(), dot.get(), options, **have);
  }
  if (*have) {
    return explain(
        "The directory " + options.path + " is already the brick " + (*have)->brick.uuid() + " of the volume " +
        (*have)->volume.uuid() +
        ". Choose another directory. If its files are no longer needed, you can instead empty it, including .voldfs.");
  }
  return write_all(root.get(), dot.get(), options, *map,
                   {map->volume, brick->id, brick->ordinal, file_system_of(root.get()), brick->generation});
}

}  // namespace voldfs::store
