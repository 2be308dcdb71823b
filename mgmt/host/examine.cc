#include "mgmt/host/examine.h"

#include <fmt/format.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/statvfs.h>
#include <sys/xattr.h>

#include <cstring>
#include <filesystem>
#include <fstream>
#include <sstream>

#include "brick/base/config/snapshot_list.h"
#include "brick/base/disk/disk_health.h"
#include "brick/base/disk/former_use.h"
#include "brick/base/disk/xattr_names.h"
#include "brick/base/text/json_input.h"
#include "mgmt/host/brick_link.h"
#include "mgmt/host/examine_space.h"
#include "mgmt/host/file_system_advice.h"
#include "mgmt/host/hung_disks.h"
#include "mgmt/host/listened_ports.h"
#include "mgmt/host/local_mounts.h"
#include "mgmt/host/replica_directory.h"
#include "mgmt/host/set_status.h"
#include "mgmt/host/supervisor.h"
#include "mgmt/host/task_status.h"
#include "mgmt/state/interim_replica.h"
#include "mgmt/util/address.h"
#include "mgmt/util/files.h"
#include "mgmt/util/secret.h"

namespace voldfs::mgmt {

namespace fs = std::filesystem;

namespace {

constexpr uint64_t kStateSpaceMin = 256u << 20;  // for the log, its snapshots and a new state.json beside the old one
constexpr uint32_t kMapTimeoutMs = 300;

class Examination {
 public:
  Examination(const ClusterState& state, const ExamineOptions& options) : state_(state), options_(options) {}

  Json run() {
    examine_files();
    examine_address();
    for (const auto& [name, volume] : state_.volumes) {
      for (const BrickInstance& brick : volume->instances_on(options_.node)) examine_brick(volume, brick);
    }
    for (Json& each : examine_local_mounts()) findings_.push_back(std::move(each));
    return std::move(findings_);
  }

 private:
  void say(const char* severity, const char* area, std::string what, std::string mend) {
    findings_.push_back(finding(severity, area, std::move(what), std::move(mend)));
  }

  void examine_files();
  void examine_address();
  void examine_brick(const VolumePtr& volume, const BrickInstance& brick);
  bool examine_directory(const Volume& volume, const BrickInstance& brick, const std::string& name);
  void examine_process(const Volume& volume, const BrickInstance& brick, const std::string& name);
  void examine_port(const BrickInstance& brick, const std::string& name, bool served);
  void examine_map(const VolumePtr& volume, const BrickInstance& brick, const std::string& name);
  void examine_task(const Volume& volume, const BrickInstance& brick, const std::string& name);

  const ClusterState& state_;
  const ExamineOptions& options_;
  Json findings_ = Json::array();
  std::map<std::string, std::set<uint16_t>> listened_;  // ports, by address; looked at once
};

void Examination::examine_files() {
  struct stat st {};
  const std::string secret = options_.conf_dir + "/secret";
  if (::stat(secret.c_str(), &st) != 0)
    say("error", "state", "The cluster's secret " + secret + " cannot be read: " + std::strerror(errno) + ".",
        "Copy it from another node of the cluster (scp -p).");
  else if ((st.st_mode & 077) != 0)
    say("error", "state", secret + " can be read by others than root.", "chmod 600 " + secret);
  struct statvfs space {};
  if (::statvfs(options_.state_dir.c_str(), &space) != 0)
    say("error", "state",
        "The state directory " + options_.state_dir + " cannot be looked at: " + std::strerror(errno) + ".",
        "Start voldmgmt, which makes it, or mount its disk.");
  else if (space.f_flag & ST_RDONLY)
    say("error", "state",
        "The file system of " + options_.state_dir +
            " is read-only: no change of the cluster can be kept on this node.",
        "Look at the kernel's log (dmesg), then mount it writable.");
  else if (uint64_t{space.f_bavail} * space.f_frsize < kStateSpaceMin)
    say("error", "state",
        "The file system of " + options_.state_dir + " is nearly full (" +
            std::to_string(uint64_t{space.f_bavail} * space.f_frsize >> 20) + " MiB left).",
        "Make room there: without it this node takes no part in changes.");
  std::error_code ignored;
  const std::string aside = options_.state_dir + "/log.lost";
  if (fs::exists(aside, ignored))
    say("warning", "state", "A log that was lost or damaged was set aside as " + aside + ".",
        "This node has taken everything from its peers again. Look for the cause (a full or failing disk?); then: rm -r " +
            aside);
  if (const auto state = read_document(options_.state_dir + "/state.json"); !state && state.error().code == EBADMSG)
    say("error", "state", options_.state_dir + "/state.json is damaged or was edited.",
        "Start voldmgmt: it writes it again.");
}

void Examination::examine_address() {
  if (state_.cluster.is_none())
    return say("error", "peers", "This node waits for the cluster's log, and knows nothing yet.",
               "Its peers send it. If this stays: is port " + std::to_string(options_.raft_port) +
                   " open between all nodes? If none of them has the log any more: voldctl restore.");
  const Peer* me = state_.peer(options_.node);
  if (!me)
    return say("error", "peers", "This node is not a peer of the cluster that it knows.",
               "Take it in again, on another node: voldctl peer probe ADDRESS.");
  if (options_.address.empty()) return;
  const auto place = [](const std::string& address, uint16_t api_port, uint16_t raft_port) {
    const bool six = address.find(':') != std::string::npos;
    return (six ? "[" + address + "]" : address) + ":" + std::to_string(api_port) +
           (raft_port == api_port - 1 ? "" : " --raft-port=" + std::to_string(raft_port));
  };
  const std::string here = place(options_.address, options_.api_port, options_.raft_port);
  const std::string known = place(me->address, me->api_port, me->raft_port);
  // It came late, or other flags were given.
  const bool can_return = me->address != options_.address && has_address(me->address);
  if (here != known)
    say("error", "peers", "The daemon listens on " + here + ", and the cluster looks for it at " + known + ".",
        (can_return ? "This host has that address: systemctl restart voldmgmt, without another --listen in "
                      "/etc/voldfs/voldmgmt.conf. If the node is to stay where it is now: "
                    : "") +
            std::string("voldctl peer set-address ") + me->name + " " + here +
            ". If other nodes have moved too, set their addresses here as well.");
}

void Examination::examine_brick(const VolumePtr& volume, const BrickInstance& brick) {
  const std::string name = "Brick " + brick.node + ":" + brick.path + " of volume " + volume->map.name;
  if (!volume->ready.contains(brick.id) && !volume->map.started) return;  // not made yet
  if (volume->offline.contains(brick.id))
    return say("warning", "bricks", name + ": reset-brick has stopped it.",
               "When its disk is ready: voldctl volume reset-brick " + volume->map.name + " " + name_of(brick) + " " +
                   name_of(brick) + " commit");
  if (!find_hung({brick.path}).empty())
    return say("error", "bricks", name + ": its disk does not answer.",
               "Look at the kernel's log (dmesg). The brick is neither started nor stopped until it does.");
  const DiskHealth health = disk_health(brick.path);
  if (health != DiskHealth::kOk) say("error", "bricks", name + ": " + disk_fault(health) + ".", kDiskFaultRemedy);
  if (health == DiskHealth::kFailed) return;  // nothing on it can be read
  if (!examine_directory(*volume, brick, name)) return;
  examine_process(*volume, brick, name);
  examine_map(volume, brick, name);
  examine_task(*volume, brick, name);
}

void Examination::examine_task(const Volume& volume, const BrickInstance& brick, const std::string& name) {
  if (!volume.map.has_running_task()) return;
  const std::string status = "voldctl volume rebalance " + volume.map.name + " status";
  const std::string commit =
      "voldctl volume remove-brick " + volume.map.name + " " + leaving_names(volume.map) + " commit";
  // Snapshots that need the brick hold up an automatic commit. The command's refusal names them.
  const bool goes_by_itself = volume.task_notes.auto_commit && !volume.map.options.contains(kSnapshotsOption);
  if (is_leaving(brick))
    say("warning", "bricks", name + ": it is leaving the volume, and takes no new files.",
        goes_by_itself ? "It goes by itself when it is empty: " + status
                       : "When `" + status + "` says completed: " + commit);
  if (!volume.map.started) return;
  const status::Brick live = ask_bricks({{volume.map.volume, volume.secret, brick}}, kMapTimeoutMs).of(brick.id);
  if (brick.is_replica && !live.replica->serves) return;  // only the primary has a mover
  const MoverStatus mover = MoverStatus::of(brick, live, volume.map.task->id);
  const std::string task = std::string("the task ") + to_string(volume.map.task->kind);
  if (mover.state == TaskState::kNotStarted)
    say("warning", "bricks", name + ": it has not begun " + task + ".",
        "It begins within seconds. If this stays, look at the brick's log.");
  if (mover.state == TaskState::kInProgress && !mover.waiting.empty())
    say("warning", "bricks",
        name + ": " + task + " is held up (" + std::to_string(mover.waiting_count) +
            " waiting). First: " + describe(mover.waiting.front()),
        "This names all that waits, and why: " + status);
}

// False: there is nothing more to look at.
bool Examination::examine_directory(const Volume& volume, const BrickInstance& brick, const std::string& name) {
  if (is_interim(volume, brick.id)) {
    say("error", "bricks", name + ": its reset is not finished.",
        "Give the command again: voldctl volume reset-brick " + volume.map.name + " " + name_of(brick) + " " +
            name_of(brick) + " commit");
    return false;
  }
  struct stat st {};
  if (::stat(brick.path.c_str(), &st) != 0) {
    say("error", "bricks", name + ": its directory is missing (" + std::strerror(errno) + ").",
        "Mount its disk. It is never made again by itself, so that no empty brick takes the place of a full one.");
    return false;
  }
  const auto identity = read_file(brick.path + "/.voldfs/brick.json");
  if (!identity) {
    if (!volume.ready.contains(brick.id)) examine_process(volume, brick, name);  // it is to make the brick
    else
      say("error", "bricks",
          name + ": the directory is not a brick (" + brick.path +
              "/.voldfs/brick.json: " + std::strerror(identity.error().code) + ").",
          "Is another disk, or none, mounted there? With the right disk there, the brick starts by itself. "
          "If that is lost: " +
              std::string(brick.is_replica ? "voldctl volume reset-brick." : "see \"A lost disk\" in docs/recovery.md."));
    return false;
  }
  const Json json = parse_json_or_null(*identity, kSmallJson);
  const bool has_id = json.contains("brick") && json.at("brick").is_string();
  if (!has_id || json.value("brick", "") != brick.brick_id.uuid())
    say("error", "bricks",
        name + ": the directory holds another brick (" +
            (has_id ? json.value("brick", "?") : "damaged brick.json") + ", not " + brick.brick_id.uuid() + ").",
        "Mount the disk that belongs there.");
  else if (const Id voter = voter_at(brick.path);
           brick.is_replica && !voter.is_none() && !is_same_replica(voter, brick.id))
    say("error", "bricks", name + ": the directory holds another replica of its set.",
        "Mount the disk that belongs there.");
  struct statvfs space {};
  if (::statvfs(brick.path.c_str(), &space) == 0) {
    for (Json& each : examine_space(volume.map, brick, space)) findings_.push_back(std::move(each));
  }
  if (brick.is_witness) return true;
  std::vector<FileSystemAdvice> advice = advise_on_dataset(brick.path);
  if (lacks_acls(brick.path)) advice.push_back(advice_on_acls());
  for (const auto& [lack, remedy] : advice)
    say("warning", "attributes", fmt::format("{}: its file system {}.", name, lack), remedy);
  char value[64];
  const int failed = ::getxattr(brick.path.c_str(), store::kXattrId, value, sizeof value) < 0 ? errno : 0;
  if (failed == ENOTSUP || failed == EOPNOTSUPP)
    say("error", "attributes", name + ": its file system has no extended attributes of the trusted kind.",
        "Use ext4, xfs, btrfs or ZFS; an overlay or network file system will not do.");
  else if (failed == ENODATA && !may_see_trusted())
    say("warning", "attributes", name + ": the attributes of its root cannot be read without CAP_SYS_ADMIN.",
        "Run this as root; a unit of systemd that takes it away is to have it in CapabilityBoundingSet=.");
  else if (failed == ENODATA)
    say("error", "attributes",
        name + ": its root has lost its attributes (" + std::string(store::kXattrId) +
            "); were its files copied without them?",
        "Copy them again with their attributes (rsync -aHAX, cp -a), or adopt them as new files in a new volume.");
  return true;
}

void Examination::examine_process(const Volume& volume, const BrickInstance& brick, const std::string& name) {
  const auto server = process_of_brick(brick.path);
  const auto trouble = options_.troubles.find(brick.id);
  if (trouble != options_.troubles.end())
    say("error", "bricks", name + ": " + trouble->second,
        "Look at the brick's log, /var/log/voldfs/brick-" + brick.id.uuid() + ".log or journalctl -u voldbrick@" +
            brick.id.uuid());
  else if (volume.map.started && !server)
    say("error", "bricks", name + ": nobody serves it.",
        options_.address.empty()
            ? "Start voldmgmt, or the brick by hand: systemctl start voldbrick@" + brick.id.uuid()
            : "voldmgmt starts it within seconds; if this stays: journalctl -u voldbrick@" + brick.id.uuid());
  if (!volume.map.started && server)
    say("warning", "bricks",
        name + ": it is served (process " + std::to_string(*server) + "), though its volume is stopped.",
        "voldmgmt ends it; if this stays: kill " + std::to_string(*server));
  if (server) {
    std::string program;
    std::ifstream("/proc/" + std::to_string(*server) + "/comm") >> program;
    if (!program.empty() && program.find("voldbrick") == std::string::npos &&
        program.find("brick") == std::string::npos)
      say("warning", "locks",
          name + ": its lock is held by process " + std::to_string(*server) + " (" + program +
              "), which is not a voldbrick.",
          "End that process: as long as it holds the lock, the brick cannot be served.");
  }
  examine_port(brick, name, server.has_value());
}

// Of a list as "24200,24300-24310", which is how the kernel writes ports.
bool in_ranges(const std::string& list, uint16_t port) {
  std::istringstream ranges(list);
  for (std::string range; std::getline(ranges, range, ',');) {
    int first = 0, last = 0;
    const int numbers = std::sscanf(range.c_str(), "%d-%d", &first, &last);
    if (numbers > 0 && port >= first && port <= (numbers == 2 ? last : first)) return true;
  }
  return false;
}

void Examination::examine_port(const BrickInstance& brick, const std::string& name, bool served) {
  const std::string port = std::to_string(brick.port);
  const auto [at, is_new] = listened_.try_emplace(brick.host);
  if (is_new) at->second = listened_ports(brick.host);
  const bool listened = at->second.contains(brick.port);
  if (!served && listened)
    say("error", "ports", name + ": another program listens on its port " + port + ".",
        "ss -ltnp 'sport = :" + port + "' names it. End it, or give it another port.");
  if (served && !listened)
    say("warning", "ports", name + ": it runs, and does not listen on its port " + port + " yet.",
        "It may just be starting; if this stays, look at its log.");
  int low = 0, high = 0;
  std::ifstream("/proc/sys/net/ipv4/ip_local_port_range") >> low >> high;
  if (low > 0 && brick.port >= low && brick.port <= high) {
    std::string reserved;
    std::getline(std::ifstream("/proc/sys/net/ipv4/ip_local_reserved_ports"), reserved);
    if (!in_ranges(reserved, brick.port))
      say("warning", "ports",
          name + ": its port " + port + " is one that the kernel gives to outgoing connections (" +
              std::to_string(low) + " to " + std::to_string(high) + "), so that it may be taken when the brick starts.",
          "sysctl net.ipv4.ip_local_reserved_ports=" + (reserved.empty() ? "" : reserved + ",") + port);
  }
}

void Examination::examine_map(const VolumePtr& volume, const BrickInstance& brick, const std::string& name) {
  std::string text =
      call_brick({volume->map.volume, volume->secret, brick}, kMapTimeoutMs, wire::Op::kMapGet).value_or("");
  if (text.empty()) text = read_file(brick.path + "/.voldfs/map.json").value_or("");
  const auto map = dht::VolumeMap::parse(text);
  if (!map)
    return say("error", "maps", name + ": the map that it has cannot be read: " + map.error(),
               "Remove " + brick.path + "/.voldfs/map.json while the brick is down; it takes the map of --map.");
  switch (dht::compare_maps(volume->map, *map)) {
    case MapOrder::kSame:
    case MapOrder::kOlder: break;  // it is handed the newer one
    case MapOrder::kNewer:
      say("warning", "maps",
          name + ": its map (version " + std::to_string(map->version) +
              ") is newer than the one that this node knows (" + std::to_string(volume->map.version) + ").",
          "This node is behind its cluster, or was restored from an old copy. It catches up when it reaches a majority.");
      break;
    case MapOrder::kSibling:
      say("error", "maps",
          name + ": its map (incarnation " + map->incarnation.uuid() + ") and the cluster's (" +
              volume->map.incarnation.uuid() +
              ") come from two recoveries or restores that know nothing of each other. Mounts refuse one of them.",
          "Decide which cluster is the right one, and detach or stop the nodes of the other. To give this brick the cluster's map: stop it, remove " +
              brick.path + "/.voldfs/map.json, start it.");
      break;
    case MapOrder::kOtherVolume:
      say("error", "maps",
          name + ": what listens on " + brick.host + ":" + std::to_string(brick.port) +
              " or lies in its directory is of another volume (" + map->name + ").",
          "Mount the disk that belongs there, and end what listens in its place.");
      break;
  }
}

}  // namespace

Json finding(const char* severity, const char* area, std::string what, std::string mend) {
  return {{"severity", severity}, {"area", area}, {"what", std::move(what)}, {"mend", std::move(mend)}};
}

Json examine_node(const ClusterState& state, const ExamineOptions& options) {
  return Examination(state, options).run();
}

}  // namespace voldfs::mgmt
