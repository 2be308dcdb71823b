#include "brick/replica/role/setup.h"

#include <fcntl.h>
#include <spdlog/spdlog.h>
#include <sys/stat.h>

#include <filesystem>
#include <nlohmann/json.hpp>

#include "brick/base/config/secret_text.h"
#include "brick/base/disk/former_use.h"
#include "brick/base/disk/listing.h"
#include "brick/base/text/input_file.h"
#include "brick/base/text/json_input.h"
#include "brick/client/ask_replicas.h"
#include "brick/replica/log/journal.h"
#include "brick/replica/role/open_writers.h"
#include "brick/replica/tree/tree.h"
#include "brick/replica/verify/sweep_schedule.h"
#include "brick/replica/view/voter.h"
#include "brick/store/disk/calls/credentials.h"
#include "brick/store/disk/calls/magic_link.h"
#include "brick/store/disk/state/boot.h"
#include "brick/store/disk/state/brick_directory.h"
#include "brick/store/disk/state/service_record.h"
#include "brick/store/past/records.h"
#include "brick/store/store_init.h"
#include "brick/store/tables/store.h"

namespace voldfs::replica {

namespace {

unique_fd open_folder(int dir, const std::string& path) {
  return unique_fd(::openat(dir, path.c_str(), O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC));
}

// Returns no value if the directory is not a brick.
Explained<std::optional<store::Identity>> identity_at(const std::string& path) {
  const unique_fd dot = open_folder(AT_FDCWD, path + "/.voldfs");
  if (dot) return store::read_identity(dot.get(), path);
  if (errno == ENOENT || errno == ENOTDIR) return std::nullopt;
  const std::string cause = std::generic_category().message(errno);
  return explain("The brick " + path + " cannot be read: " + cause + ". Check its disk.");
}

struct Listed {
  Id brick;
  ReplicaEntry replica;
  Id volume;
  std::vector<ReplicaEntry> set;
};

// Finds the replica that the options refer to in the volume map.
Explained<Listed> find_replica(const store::StoreOptions& options) {
  if (options.map_file.empty()) return explain("Creating a replica requires a volume map. Specify --map=FILE.");
  const auto text = read_text_file(options.map_file, kSmallJson.size_max);
  if (!text) return explain("The volume map " + text.error());
  auto map = store::MapDocument::parse(*text);
  if (!map) return explain(options.map_file + ": " + map.error());
  const auto place = store::find_in_map(*map, options);
  if (!place) return explain(place.error());
  if (place->replica == nullptr)
    return explain("The brick " + options.path + " has no replicas in " + options.map_file + ".");
  return Listed{place->brick->id, *place->replica, map->volume, place->brick->replicas};
}

// Returns whether any replica that responds has a view. An unreadable secret is reported later, when the replica is
// created.
bool has_set_begun(const store::StoreOptions& options, const Listed& listed) {
  constexpr uint32_t kAskSetMs = 2'000;
  const auto secret = read_secret_text(options.map_file + ".secret");
  if (!secret) return false;
  client::ClientOptions asking;
  asking.volume = listed.volume;
  asking.client = Id::random();
  asking.secret = *secret;
  asking.connect_timeout_ms = kAskSetMs;
  client::BrickAddress address;
  address.brick = listed.brick;
  for (const ReplicaEntry& each : listed.set)
    address.replicas.push_back({each.id, each.host, each.port, "", each.is_witness});
  return std::ranges::any_of(client::ask_replicas(address, asking, wire::Op::kStatus), [](const auto& answer) {
    return answer && parse_json_or_null({reinterpret_cast<const char*>(answer->data()), answer->size()}, kSmallJson)
                         .contains(nlohmann::json::json_pointer("/replica/view/term"));
  });
}

// A brick that has been in use may also contain parked files and snapshots, which are stored in .voldfs.
bool may_have_data(const std::string& path) {
  const auto has = [&](const char* folder, const auto& is_data) {
    const auto names = names_in(AT_FDCWD, (path + "/.voldfs/" + folder).c_str());
    return names ? std::ranges::any_of(*names, is_data) : names.error().code != ENOENT;
  };
  return holds_files(path) || has("parked", [](const std::string&) { return true; }) ||
         has(store::past::kFolder, [](const std::string& name) { return store::past::parse_number(name).has_value(); });
}

Result<void> remove_replica_files(const store::BrickDirectory& directory) {
  std::error_code error;
  std::filesystem::remove_all(store::MagicLink(directory.dot(), kReplicaFolder).c_str(), error);
  return error ? fail(error.value()) : Result<void>();
}

Explained<void> check_convertible(const store::BrickDirectory& directory) {
  if (directory.replicas().empty())
    return explain(directory.complaint(
        "has already stored a newer volume map, in which it has no replicas. Use the newest map of the volume."));
  const auto file = find_file_with_writer(directory.root());
  if (!file) return {};
  return explain(directory.complaint(fmt::format(
      "cannot become a replica while {:?} is open for writing, because those writes would not reach the other "
      "replicas. Stop the program that has the file open, and unmount the volume on this server.",
      *file)));
}

Result<void> make_replica(store::BrickDirectory& directory, const ReplicaEntry& entry, bool is_first, const Id& boot) {
  store::Identity identity = directory.identity();
  identity.replica = make_voter_id(entry.id);
  identity.is_witness = entry.is_witness;
  if (auto removed = remove_replica_files(directory); !removed) return removed;
  if (::mkdirat(directory.dot(), kReplicaFolder, 0700) != 0) return fail_errno();
  const unique_fd folder = open_folder(directory.dot(), kReplicaFolder);
  if (!folder) return fail_errno();
  if (!entry.is_witness) {
    if (auto made = Tree::create(directory.root(), directory.dot()); !made) return made;
    if (auto made = Journal::create(folder.get(), is_first); !made) return made;
    if (auto made = SweepSchedule::create(folder.get()); !made) return made;
  }
  // The first view gets the server's boot id, so that the sessions of a converted plain brick stay valid.
  if (auto made = Voter::create(folder.get(), identity.replica, is_first, store::boot_of(directory.root(), boot));
      !made)
    return made;
  return directory.set_identity(identity);
}

Explained<void> make_plain(store::BrickDirectory& directory, const Id& boot) {
  const unique_fd folder = open_folder(directory.dot(), kReplicaFolder);
  const auto view = folder ? Voter::read_view(folder.get()) : fail_errno();
  if (!view) return explain(directory.complaint("cannot read its view", view.error()));
  store::Identity identity = directory.identity();
  if (!*view || (*view)->voters != std::vector{identity.replica} || !(*view)->old_voters.empty()) {
    return explain(directory.complaint(
        "has no replicas in the volume map, but is not the only voter of its replica set, so another replica may "
        "have newer files. Start it with a map that lists its replica set, and remove the other replicas first."));
  }
  const auto tree = Journal::peek(folder.get(), store::boot_of(directory.root(), boot));
  if (!tree) return explain(tree.error());
  const bool is_clean = tree->condition > Condition::kLostCache && !(*view)->owes_scrub;
  if (const auto noted = store::ServiceRecord::return_to_plain(directory.dot(), is_clean); !noted)
    return explain(directory.complaint("cannot be written", noted.error()));
  identity.replica = {};
  if (const auto noted = directory.set_identity(identity); !noted)
    return explain(directory.complaint("cannot write brick.json", noted.error()));
  spdlog::info("replica_is_plain_brick path={}", directory.path());
  if (const auto removed = remove_replica_files(directory); !removed)
    spdlog::warn("replica_files_left path={} error={}", directory.path(), removed.error().code);
  return {};
}

}  // namespace

Explained<void> init_replica(const store::StoreOptions& options, bool is_first) {
  const store::RootScope root;
  const auto identity = identity_at(options.path);
  if (!identity) return explain(identity.error());
  if (*identity && !(*identity)->replica.is_none()) {
    if (options.replica.is_none() || is_same_replica(options.replica, (*identity)->replica)) return {};
    return explain("The directory " + options.path +
                   " already belongs to another replica. If its files are not needed, empty it, including .voldfs.");
  }
  const auto listed = find_replica(options);
  if (!listed) return explain(listed.error());
  const ReplicaEntry& entry = listed->replica;
  if (is_first && entry.is_witness)
    return explain(
        "An arbiter stores no files, so it cannot be the first replica of a set. Initialize a data replica first.");
  if (is_first && has_set_begun(options, *listed))
    return explain(
        "Nothing was changed: the replica set already exists, so this directory cannot be its first replica. An "
        "empty directory can join the set as an additional replica.");
  if (!is_first && may_have_data(options.path)) {
    return explain("The directory " + options.path +
                   " contains files, which a heal would remove. Empty it, or make it the first replica of its set.");
  }

  store::StoreOptions own = options;
  own.brick = listed->brick;
  own.replica = entry.id;
  own.heeds_write_protect = false;  // The directory is closed again before the replica serves.
  if (auto made = store::Store::init(own); !made) return made;
  const auto directory = store::BrickDirectory::open(own);
  if (!directory) return explain(directory.error());
  if (*identity) {
    if (auto fit = check_convertible(**directory); !fit) return fit;
  }
  if (const auto made = make_replica(**directory, entry, is_first, options.boot); !made)
    return explain((*directory)->complaint("cannot become a replica", made.error()));
  return {};
}

Explained<void> convert_brick(const store::StoreOptions& options) {
  const store::RootScope root;
  const auto identity = identity_at(options.path);
  if (!identity) return explain(identity.error());
  if (!*identity) return explain("The directory " + options.path + " is not a brick to convert. Is its disk mounted?");
  return init_replica(options, /*is_first=*/true);
}

Explained<bool> prepare_directory(const store::StoreOptions& options) {
  const store::RootScope root;
  const auto identity = identity_at(options.path);
  if (!identity) return explain(identity.error());
  // If the map is invalid, the directory is treated as a plain brick, whose start reports the error.
  if (!*identity || (*identity)->replica.is_none()) return options.init && find_replica(options).has_value();
  const auto directory = store::BrickDirectory::open(options);
  if (!directory) return explain(directory.error());
  if (!(*directory)->replicas().empty()) return true;
  if (const auto made = make_plain(**directory, options.boot); !made) return explain(made.error());
  return false;
}

}  // namespace voldfs::replica
