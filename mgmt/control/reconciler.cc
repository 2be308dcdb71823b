#include "mgmt/control/reconciler.h"

#include <spdlog/spdlog.h>
#include <fcntl.h>
#include <malloc.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>
#include <xxhash.h>

#include <algorithm>
#include <cstring>
#include <filesystem>

#include "brick/base/clock.h"
#include "brick/base/config/flag_file.h"
#include "brick/base/config/keyring.h"
#include "brick/base/config/secret_text.h"
#include "brick/base/config/servers_key.h"
#include "brick/base/text/user_text.h"
#include "brick/base/unique_fd.h"
#include "mgmt/host/brick_path.h"
#include "mgmt/host/brick_pids.h"
#include "mgmt/host/hung_disks.h"
#include "mgmt/host/replica_directory.h"
#include "mgmt/state/interim_replica.h"
#include "mgmt/util/address.h"
#include "mgmt/util/fault_point.h"
#include "mgmt/util/files.h"

namespace voldfs::mgmt {

namespace fs = std::filesystem;

namespace {

constexpr std::chrono::milliseconds kPassPeriod{1'000}, kSoonPeriod{100};
constexpr int64_t kAllMinMs = 900, kAllMaxMs = 5'000;  // between two passes of everything
constexpr int64_t kAllFactor = 15;                     // times what the last one took, within those bounds
constexpr size_t kLargeState = 1 << 20;
constexpr int64_t kStateGapFactor = 10,
                  kStateGapMaxMs = 1'000;  // between writes of a large state.json, by what the last one took
// A brick of a volume that is stopped goes once it has been able to tell its clients so, or they would wait for it.
constexpr int64_t kFarewellMs = 300, kFarewellMaxMs = 3'000;

bool is_brick(const std::string& path) { return ::access((path + "/.voldfs/brick.json").c_str(), F_OK) == 0; }

bool is_initialized(const BrickInstance& brick) {
  return brick.is_replica ? is_same_replica(voter_at(brick.path), brick.id) : is_brick(brick.path);
}

// The flags that make the directory what the map says. A founder that was a plain brick never gets --init, because the
// flag file may be read after a reboot without the disk, and would then found an empty set.
const char* init_flags(const Volume& volume, const BrickInstance& brick) {
  const bool is_converting = volume.converting.contains(brick.id);
  if ((volume.ready.contains(brick.id) && !is_converting) || is_initialized(brick)) return "";
  if (!brick.is_founder()) return "--init\n";
  return is_converting || is_brick(brick.path) ? "--convert\n" : "--init\n--first_replica\n";
}

std::string path_in_conf(const std::string& conf) {
  const size_t at = conf.find("--path=");
  return at == std::string::npos ? "" : conf.substr(at + 7, conf.find('\n', at) - at - 7);
}

// Tells a directory from what is seen in its place with another file system mounted, also after a reboot. Empty: there
// is none.
std::string directory_identity(const std::string& path) {
  struct stat st {};
  struct statfs fs {};
  if (::stat(path.c_str(), &st) != 0 || !S_ISDIR(st.st_mode) || ::statfs(path.c_str(), &fs) != 0) return "";
  return std::to_string(st.st_ino) + " " + std::to_string(fs.f_fsid.__val[0]) + ":" +
         std::to_string(fs.f_fsid.__val[1]) + "\n";
}

// On the disk when it returns. Its mode is that of the volume's root: whoever uses the volume goes through it.
Result<void> make_brick_directory(const std::string& path) {
  const bool is_new = ::mkdir(path.c_str(), 0755) == 0;
  if (!is_new && errno != EEXIST) return fail_errno();
  if (is_new && ::chmod(path.c_str(), 0755) != 0) return fail_errno();  // whatever the daemon's umask is
  const unique_fd above(::open(fs::path(path).parent_path().c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (!above || ::fsync(above.get()) != 0) return fail_errno();
  return {};
}

bool has_brick_on(const Volume& volume, const Id& peer) {
  return std::ranges::any_of(volume.owners, [&](const auto& owner) { return owner.second == peer; });
}

// Such a peer's bricks have the same ports, on another address.
bool shares_host_with_peer(const Node& node) {
  const auto state = node.state();
  const Id me = node.identity().node;
  return std::ranges::any_of(state->peers, [&](const auto& entry) {
    const Peer& peer = entry.second;
    return peer.id != me && peer.address != node.options().address && has_address(peer.address);
  });
}

std::string keyring_text(const Volume& volume) {
  const auto bytes = [](const std::string& digits) { return parse_secret_text(digits, "").value_or(Secret()); };
  return Keyring{bytes(volume.secret), bytes(volume.previous.secret), volume.previous.until}.text();
}

}  // namespace

Reconciler::Reconciler(Node& node, Supervisor::Options supervisor)
    : node_(node), supervisor_(std::move(supervisor)), pusher_(node.options().address) {
  thread_.start("reconciler", [this] { run(); });
}

std::map<Id, std::string> Reconciler::troubles() const {
  const std::lock_guard lock(mutex_);
  return troubles_;
}

void Reconciler::run() {
  for (;;) {
    pass();
    const bool soon = !stopping_since_ms_.empty() || !pusher_.is_idle() || boottime_ms() < state_next_ms_;
    const std::chrono::milliseconds to_all(all_next_ms_ + 1 - boottime_ms());
    const auto period = to_all.count() > 0 ? std::min(to_all, kPassPeriod) : kPassPeriod;
    const int64_t idle_at_ms = boottime_ms() + period.count();
    if (!thread_.wait((soon ? kSoonPeriod : period).count())) return;
    // The documents that files are made of leave holes all over the heap.
    if (!soon && boottime_ms() >= idle_at_ms && files_.take_generated()) ::malloc_trim(0);
  }
}

// Everything is looked at once a second. In between, woken by a change, it is what has changed, and what is not there
// yet: thousands of volumes that are as they should be cost a change nothing.
//
// Until the log has been read, what is known may be older than what runs: nothing is ended for it, and what knows
// better is left alone.
void Reconciler::pass() {
  is_current_ = node_.state_is_current();  // before the state is taken
  const auto state = node_.state();
  if (state->cluster.is_none()) return;  // knows nothing yet: nothing is wrong, nothing is stray
  const int64_t begun = boottime_ms();
  const bool all = begun >= all_next_ms_;
  Volumes volumes = all ? state->volumes : changed_volumes(*state);
  if (!is_current_) std::erase_if(volumes, [&](const auto& entry) { return is_outdated(entry.second->map); });
  const bool gone = std::ranges::any_of(seen_, [&](const auto& entry) {
    const VolumePtr now = state->volume(entry.first);
    return !now || (now != entry.second && now->owners != entry.second->owners);
  });
  unsettled_.clear();
  write_state(*state);
  if (all) write_state_copy(*state);
  write_authority();
  tell_first_port(*state);
  fault_point("pass.state");
  write_maps(volumes);
  const OwnBricks bricks = reachable_bricks(volumes);
  locks_ = BrickProcesses::look();
  write_confs(bricks);
  note_disks(bricks);
  files_.flush();
  fault_point("pass.files");
  for (const auto& [volume, brick] : bricks) run_brick(volume, brick);
  if (is_current_ && (all || gone)) remove_strays(*state);
  fault_point("pass.bricks");
  tell_bricks(bricks);
  fault_point("pass.told");
  seen_ = state->volumes;
  if (all) all_next_ms_ = boottime_ms() + std::clamp((boottime_ms() - begun) * kAllFactor, kAllMinMs, kAllMaxMs);
}

Reconciler::Volumes Reconciler::changed_volumes(const ClusterState& state) const {
  Volumes changed;
  for (const auto& [name, volume] : state.volumes) {
    const auto seen = seen_.find(name);
    if (seen == seen_.end() || seen->second != volume || unsettled_.contains(name)) changed.emplace(name, volume);
  }
  return changed;
}

// Those of this node, but for any whose disk hangs: a look at its directory would hold up all others.
Reconciler::OwnBricks Reconciler::reachable_bricks(const Volumes& volumes) {
  const Id me = node_.identity().node;
  OwnBricks own, reachable;
  std::vector<std::string> paths;
  for (const auto& [name, volume] : volumes) {
    for (const BrickInstance& brick : volume->instances_on(me)) {
      if (is_interim(*volume, brick.id)) continue;
      own.push_back({*volume, brick});
      paths.push_back(brick.path);
    }
  }
  const std::set<std::string> hung = find_hung(paths);
  for (const auto& [volume, brick] : own) {
    if (hung.contains(brick.path)) {
      note_trouble(brick, "The disk of " + brick.path + " does not respond. Check the kernel log (dmesg).");
      if (is_current_ && !volume.should_run(brick))
        supervisor_.bring_down(brick.id, process_with_flag_file(conf_path(brick.id)), brick.path);
    } else if (leave_former_path(brick)) {
      reachable.push_back({volume, brick});
    }
  }
  return reachable;
}

// A brick's id can move to another directory on this node: to a stand-in, to a replacement, or from the founder of a
// set to its last replica. Only the id's flag file leads to the former directory, to its write protection, and to a
// founder's process. Returns true when the file may be overwritten.
bool Reconciler::leave_former_path(const BrickInstance& brick) {
  const std::string former = path_in_conf(read_file(conf_path(brick.id)).value_or(""));
  if (former.empty() || former == brick.path) return true;
  if (!brick.is_replica && brick.set_version != 0) {
    auto server = process_with_flag_file(conf_path(brick.id));
    if (!server && find_hung({former}).empty()) server = process_of_brick(former);
    if (!is_current_ || !supervisor_.bring_down(brick.id, server, former, /*for_good=*/true)) return false;
  }
  if (is_current_ && find_hung({former}).empty() && !process_of_brick(former)) supervisor_.unprotect(brick.id, former);
  return true;
}

// Whether this node had a later one, which it wrote for mounts and bricks.
bool Reconciler::is_outdated(const dht::VolumeMap& map) const {
  const std::string file = node_.options().state_dir + "/maps/" + map.name + ".json";
  const auto there = dht::VolumeMap::parse(read_file(file).value_or(""));
  return there && there->volume == map.volume && there->version > map.version;
}

std::string Reconciler::state_text(const ClusterState& state) const {
  return document_text_of("{\"node\":\"" + node_.identity().node.uuid() + "\",\"state\":" + state.snapshot() + "}");
}

// For when all nodes have lost their state directories. Nobody waits for it, so that it costs a change nothing.
void Reconciler::write_state_copy(const ClusterState& state) {
  files_.write(node_.options().conf_dir + "/state.json", state.version, 0600, [&] { return state_text(state); });
}

// A large one is not written for each of many changes: the pass after the last of them writes it.
void Reconciler::write_state(const ClusterState& state) {
  const int64_t now = boottime_ms();
  if (now < state_next_ms_) return;
  size_t size = 0;
  files_.write(node_.options().state_dir + "/state.json", state.version, 0600, [&] {
    std::string text = state_text(state);
    size = text.size();
    return text;
  });
  if (size < kLargeState) return;  // its flush is shared with that of the other files
  files_.flush();
  state_next_ms_ = boottime_ms() + std::min(kStateGapMaxMs, (boottime_ms() - now) * kStateGapFactor);
}

void Reconciler::write_authority() {
  const std::string pem = node_.credentials().tls->authority_pem();
  files_.write(node_.options().conf_dir + "/authority.pem", XXH3_64bits(pem.data(), pem.size()), 0644,
               [&] { return pem; });
}

// The cluster chooses the ports of new bricks, and this node's flag says from where on: an edited one is told. Without
// a majority: said again in the next pass.
void Reconciler::tell_first_port(const ClusterState& state) {
  const Peer* me = state.peer(node_.identity().node);
  const uint16_t first = node_.options().brick_port_first;
  if (!me || me->brick_port_first == first || !node_.knowledge().led) return;
  const Json told = node_.commit(new_command(PeerSetAddress{.peer = me->id, .brick_port_first = Json(first)}));
  if (told.value("ok", false)) spdlog::info("ports_of_new_bricks first={} before={}", first, me->brick_port_first);
}

void Reconciler::write_maps(const Volumes& volumes) {
  const std::string directory = node_.options().state_dir + "/maps/";
  const Id me = node_.identity().node;
  for (const auto& [name, volume] : volumes) {
    const uint64_t source = map_fingerprint(volume->map);
    // The bricks must know a new secret before this node's mounts show it.
    if (has_brick_on(*volume, me))
      files_.write(keyring_path(directory + name + ".json", volume->map.volume), source, 0600,
                   [&volume = volume] { return keyring_text(*volume); });
    if (has_brick_on(*volume, me) && !volume->servers_key.empty())
      files_.write(servers_key_path(directory + name + ".json", volume->map.volume), source, 0600,
                   [&volume = volume] { return volume->servers_key + "\n"; });
    for (const std::string& stem : {volume->map.volume.uuid(), name + ".json"})
      files_.write(directory + stem + ".secret", source, 0600, [&volume = volume] { return volume->secret + "\n"; });
    files_.write(directory + name + ".json", source, 0644, [&volume = volume] { return volume->map.to_json(); });
  }
}

// A stand-in must not find the note of the brick that it replaces.
std::string Reconciler::prepared_path(const BrickInstance& brick) const {
  const std::string generation = brick.generation == 0 ? "" : "-" + std::to_string(brick.generation);
  return node_.options().conf_dir + "/bricks/" + brick.id.uuid() + ".prepared" + generation;
}

std::string Reconciler::conf_path(const Id& brick) const {
  return node_.options().conf_dir + "/bricks/" + brick.uuid() + ".conf";
}

// Before any brick is started that reads them. A volume that was never started has no bricks yet.
void Reconciler::write_confs(const OwnBricks& bricks) {
  const bool all_addresses = node_.options().all_addresses && !bricks.empty() && !shares_host_with_peer(node_);
  for (const auto& [volume, brick] : bricks) {
    if (!volume.map.started && volume.ready.empty()) continue;
    if (!fits_flag_file(brick.path)) continue;  // bring_up() reports it
    const std::string conf = conf_text(volume, brick, all_addresses);
    files_.write(conf_path(brick.id), XXH3_64bits(conf.data(), conf.size()), 0644, [&] { return conf; });
  }
}

// Where a brick is to be made is noted as soon as its volume is there: when that is started, perhaps after a reboot,
// the disk may be missing. It may be so already, if the daemon was killed before this: then the log tells.
void Reconciler::note_disks(const OwnBricks& bricks) {
  for (const auto& [volume, brick] : bricks) {
    if (volume.ready.contains(brick.id)) continue;
    if (!is_current_ && !is_brick(brick.path)) continue;
    std::string disk = node_.take_disk(brick.id);
    const std::string note = prepared_path(brick);
    if (::access(note.c_str(), F_OK) == 0) continue;
    if (disk.empty()) disk = mount_point_of(brick.path);
    if (const auto noted = files_.write_once(note, disk + "\n", 0644); !noted)
      spdlog::error("disk_of_new_brick_not_noted path={} reason=\"{}\"", brick.path, noted.error());
  }
}

std::string Reconciler::conf_text(const Volume& volume, const BrickInstance& brick, bool all_addresses) const {
  std::string conf =
      "--path=" + brick.path + "\n--map=" + node_.options().state_dir + "/maps/" + volume.map.name + ".json\n";
  conf += "--listen=" + endpoint_of(brick) + "\n--brick=" + brick.brick_id.uuid() + "\n";
  // The voldbrick of e75e22b1 refuses a flag that it does not know, unless --undefok lists it.
  if (all_addresses) conf += "--undefok=all_addresses\n--all_addresses\n";
  if (brick.is_replica) conf += "--replica=" + brick.id.uuid() + "\n";
  if (!brick.unix_socket.empty()) conf += "--unix=" + brick.unix_socket + "\n";
  if (node_.options().map_port) conf += "--map_port=" + std::to_string(node_.options().map_port) + "\n";
  if (const std::string log = supervisor_.log_of(brick.id); !log.empty()) conf += "--log_file=" + log + "\n";
  // Not a moment longer than needed: whoever starts the brick next may find another disk there.
  return conf + init_flags(volume, brick);
}

void Reconciler::run_brick(const Volume& volume, const BrickInstance& brick) {
  std::string trouble;
  if (volume.should_run(brick)) {
    stopping_since_ms_.erase(brick.id);
    trouble = bring_up(volume, brick);
  } else if (is_current_) {
    bring_down(volume, brick);
  }
  // The brick has been made, whether it runs or not. Without a majority: said again in the next pass.
  if (volume.ready.contains(brick.id) && !volume.converting.contains(brick.id)) {
    ::unlink(prepared_path(brick).c_str());
  } else if (is_initialized(brick) && node_.knowledge().led) {
    BrickReady made{volume.map.volume, brick.id};
    if (brick.generation != 0) made.generation = brick.generation;
    if (brick.is_replica) made.as_replica = true;
    node_.commit(new_command(made));
  }
  if (!trouble.empty() || stopping_since_ms_.contains(brick.id)) unsettled_.insert(volume.map.name);
  note_trouble(brick, trouble);
}

// Empty: there is none.
void Reconciler::note_trouble(const BrickInstance& brick, const std::string& trouble) {
  const std::lock_guard lock(mutex_);
  if (!trouble.empty() && troubles_[brick.id] != trouble)
    spdlog::error("brick_not_served id={} reason=\"{}\"", brick.id.uuid(), trouble);
  if (!trouble.empty()) troubles_[brick.id] = trouble;
  else if (troubles_.erase(brick.id)) spdlog::info("brick_trouble_over id={} path={}", brick.id.uuid(), brick.path);
}

// A sentence: why it is down.
std::string Reconciler::bring_up(const Volume& volume, const BrickInstance& brick) {
  // An earlier release has accepted such paths.
  if (!fits_flag_file(brick.path))
    return "The brick path " + quote_for_message(brick.path) +
           " contains a line break, so the brick cannot be started. Create the volume again with a different path.";
  const bool ready = volume.ready.contains(brick.id);
  if (!ready) {
    if (!end_predecessor(brick)) return "";  // the next pass goes on
    if (std::string trouble = prepare(brick); !trouble.empty()) return trouble;
  }
  struct stat st {};
  if (::stat(brick.path.c_str(), &st) != 0)
    return "The brick directory " + brick.path + " is missing. Is its disk mounted?";
  if (ready && ::stat((brick.path + "/.voldfs").c_str(), &st) != 0)
    return "The directory " + brick.path +
           " is not a brick, because it contains no .voldfs directory. Is its disk mounted?";
  const auto server = locks_.process_of_brick(brick.path);
  // It is ended, and started again where the map has it. Its clients know where that is, and wait for it meanwhile.
  if (server && pusher_.listens_at_old_address(brick.id, *server)) {
    supervisor_.bring_down(brick.id, server, brick.path);
    return "The brick " + brick.path + " is moving to its new address, " + endpoint_of(brick) + ".";
  }
  if (server && pusher_.awaits_unmount(brick.id, *server))
    return "The brick " + brick.path +
           " cannot switch between plain and replicated while the volume is mounted. Unmount it on the clients " +
           "that this command lists: voldctl volume status " + volume.map.name + " clients.";
  if (server && pusher_.is_of_other_kind(brick.id, *server)) {  // it converts its directory when it starts
    supervisor_.bring_down(brick.id, server, brick.path);
    stopping_since_ms_[brick.id] = boottime_ms();
    return "";
  }
  if (const auto up = supervisor_.keep_up(brick.id, server, brick.path, conf_path(brick.id)); !up) return up.error();
  return "";
}

// A stand-in has the id, and so the unit, of the lost brick. That unit may still be waiting for the lost disk, with the
// old flags. Returns true when it has ended.
bool Reconciler::end_predecessor(const BrickInstance& brick) {
  if (brick.generation == 0) return true;
  uint32_t& cleared = cleared_generations_[brick.id];
  if (cleared == brick.generation) return true;
  if (!locks_.process_of_brick(brick.path) &&
      !supervisor_.bring_down(brick.id, process_with_flag_file(conf_path(brick.id)), brick.path, /*for_good=*/true))
    return false;
  cleared = brick.generation;
  return true;
}

// The directory of a brick that is not known to have been made yet. It is made at most once, on the disk that was there
// when the volume was made, and noted before anything is put into it: later a missing one is an unmounted disk, which
// is said and not papered over; nor is what lies under the mount point then taken for it.
std::string Reconciler::prepare(const BrickInstance& brick) {
  const std::string note = prepared_path(brick);
  const auto noted = read_file(note);
  if (!noted) return "Could not read " + note + ": " + std::strerror(noted.error().code) + ".";
  const bool is_made = !noted->starts_with('/');  // else it is the mount point that is noted
  if (!is_made) {
    const std::string disk = noted->substr(0, noted->find('\n'));
    if (mount_point_of(brick.path).size() < disk.size())
      return "The brick directory " + brick.path + " must be created on the file system at " + disk +
             ", which is not mounted. Mount the disk. To create the brick without that disk, run: rm " + note;
    if (const auto made = make_brick_directory(brick.path); !made)
      return "Could not create " + brick.path + ": " + std::strerror(made.error().code) + ".";
  }
  const std::string now = directory_identity(brick.path);
  if (now.empty()) return "The brick directory " + brick.path + " is missing. Is its disk mounted?";
  if (!is_made) {
    fault_point("brick.directory");
    const auto written = ensure_file(note, now, 0644);
    return written ? "" : written.error();
  }
  if (now == *noted || is_brick(brick.path)) return "";
  return "The directory " + brick.path +
         " is not the same directory as when the volume was first started. Is its disk mounted? To use this directory "
         "as the brick anyway, run: rm " +
         note;
}

// On a disk that has failed or is gone, the lock cannot be found.
std::optional<pid_t> Reconciler::process_to_end(const Id& brick, const std::string& path) const {
  if (const auto server = locks_.process_of_brick(path)) return server;
  struct stat st {};
  return ::stat((path + "/.voldfs/lock").c_str(), &st) == 0 ? std::nullopt : process_with_flag_file(conf_path(brick));
}

void Reconciler::bring_down(const Volume& volume, const BrickInstance& brick) {
  if (locks_.process_of_brick(brick.path)) {
    const int64_t now = boottime_ms();
    const int64_t since = stopping_since_ms_.try_emplace(brick.id, now).first->second;
    const auto told_ms = pusher_.accepted_ms(brick.id, volume.map);
    const bool farewell = told_ms && now >= *told_ms + kFarewellMs;
    if (!farewell && now < since + kFarewellMaxMs) return;
  }
  if (!supervisor_.bring_down(brick.id, process_to_end(brick.id, brick.path), brick.path)) return;
  stopping_since_ms_.erase(brick.id);
  supervisor_.unprotect(brick.id, brick.path);
}

// Running bricks of this node get the newest map, and tell their clients. One that does not take it is asked again
// later; one that hangs is left to itself meanwhile, for other changes do not wait for it.
void Reconciler::tell_bricks(const OwnBricks& bricks) {
  for (const auto& [volume, brick] : bricks) {
    const auto pid = locks_.process_of_brick(brick.path);
    if (pid && !pusher_.push(volume, brick, *pid)) unsettled_.insert(volume.map.name);
  }
  if (pusher_.collect()) wake();
}

// Files of volumes and bricks that are no more. A brick that runs without being in the state is stopped first: only its
// own conf file tells where it is.
void Reconciler::remove_strays(const ClusterState& state) {
  const Id me = node_.identity().node;
  std::set<Id> bricks;
  std::set<std::string> files_by_id;
  std::set<std::string> served;  // by one of these, even where a stray was before
  for (const auto& [name, volume] : state.volumes) {
    files_by_id.insert(volume->map.volume.uuid() + ".secret");
    for (const BrickInstance& brick : volume->instances_on(me)) {
      bricks.insert(brick.id);
      files_by_id.insert(volume->map.volume.uuid() + ".keyring");
      files_by_id.insert(volume->map.volume.uuid() + "." + kServersKeyFile);
      served.insert(brick.path);
    }
  }
  std::error_code ignored;
  for (const auto& file : fs::directory_iterator(node_.options().state_dir + "/maps", ignored)) {
    std::string name = file.path().filename();
    if (files_by_id.contains(name)) continue;
    for (const char* suffix : {".secret", ".json"}) {
      if (name.ends_with(suffix)) name.erase(name.size() - std::strlen(suffix));
    }
    if (state.volumes.contains(name)) continue;
    files_.remove(file.path());
  }
  for (const auto& file : fs::directory_iterator(node_.options().conf_dir + "/bricks", ignored)) {
    const auto id = Id::parse(file.path().stem().string());
    if (!id || bricks.contains(*id)) continue;
    const auto text = read_file(file.path());
    if (!text && text.error().code != ENOENT) {  // it alone tells which process to end
      spdlog::warn("stray_brick_not_read path={} error={}", file.path().string(), text.error().code);
      continue;
    }
    const std::string path = path_in_conf(text.value_or(""));
    auto server = path.empty() ? std::nullopt : process_with_flag_file(file.path());
    const bool answers = find_hung({path}).empty();
    if (answers) {
      const auto holder = locks_.process_of_brick(path);
      if (!server || server == holder) server = served.contains(path) ? std::nullopt : holder;
    } else if (!server) {
      continue;
    }
    if (!path.empty() && !supervisor_.bring_down(*id, server, path, /*for_good=*/true)) continue;
    if (answers && !path.empty() && !process_of_brick(path)) supervisor_.unprotect(*id, path);
    files_.remove(file.path());
  }
}

}  // namespace voldfs::mgmt
