// voldbrick: serves one brick's directory, and looks after it as a client of its volume.

#include <arpa/inet.h>
#include <fcntl.h>
#include <gflags/gflags.h>
#include <signal.h>
#include <spdlog/sinks/stdout_sinks.h>
#include <spdlog/sinks/systemd_sink.h>
#include <spdlog/spdlog.h>
#include <sys/un.h>
#include <systemd/sd-daemon.h>
#include <unistd.h>

#include <chrono>
#include <condition_variable>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <mutex>
#include <optional>
#include <string>
#include <thread>

#include "brick/base/config/command_line.h"
#include "brick/base/config/volume_options.h"
#include "brick/base/descriptors.h"
#include "brick/base/disk/brick_processes.h"
#include "brick/base/disk/disk_health.h"
#include "brick/base/disk/write_protection.h"
#include "brick/base/host.h"
#include "brick/base/journal.h"
#include "brick/base/text/user_text.h"
#include "brick/client/secret_source.h"
#include "brick/replica/replica.h"
#include "brick/replica/role/setup.h"
#include "brick/server/brick_server.h"
#include "brick/store/disk/calls/disk.h"
#include "dht/mirror/supervisor.h"
#include "dht/quota/quota_agent.h"
#include "dht/rebalance/mover.h"
#include "dht/repair/maintenance.h"
#include "dht/snapshot/agent.h"

DEFINE_string(path, "", "Directory of the brick");
DEFINE_string(map, "", "Volume map file. Its secret is read from FILE.secret. Required with --init");
DEFINE_string(listen, "",
              "ADDRESS:PORT to listen on, such as 192.0.2.1:24200 or [2001:db8::1]:24200. Port 0 picks a free port");
DEFINE_bool(all_addresses, false, "Also listen on all other addresses of this server, for clients on other networks");
DEFINE_string(unix, "", "Also listen on this unix socket, for mounts on this server");
DEFINE_bool(init, false, "Initialize the directory as a brick if it is not one yet");
DEFINE_string(brick, "", "Id of the brick in the map. --init requires it unless the path identifies the brick");
DEFINE_string(replica, "", "Id of the replica in the map. --init requires it unless the path identifies the replica");
DEFINE_bool(first_replica, false,
            "With --init: start a new replica set with the files in this directory. Use it only once");
DEFINE_bool(convert, false, "Convert an existing brick without replicas into the first replica of its set");
DEFINE_bool(unprotect, false,
            "Remove the write protection left by a crash, and exit. Does nothing if the brick is running");
DEFINE_uint32(
    election_timeout_ms, voldfs::replica::kElectionTimeoutMsDefault,
    "Milliseconds without a primary before a new one is elected, 250 to 60000. Must be equal on all replicas");
DEFINE_string(log_file, "", "File to append the log to. SIGHUP reopens it. If empty, log to standard error");
DEFINE_string(log_level, voldfs::kBrickLogLevelOption.default_value,
              "Lowest level that is logged: debug, info, warn or error");
DEFINE_uint32(lease_ms, 20'000, "Milliseconds to keep the session of a client that does not respond, 1000 to 600000");
DEFINE_uint32(min_free, voldfs::kMinFreeOption.in({}),
              "Refuse new files below this percentage of free space or inodes, 0 to 50");
DEFINE_bool(maintenance, true,
            "Finish the operations of crashed clients, restore names after a power failure, and adopt existing files");
DEFINE_bool(mirror_worker, false, "Copy the files of a mirror. A brick starts this process by itself");
DEFINE_uint32(map_port, 0,
              "Also serve the volume map on this port, which the bricks share; usually 24108. 0 disables it");

namespace {

constexpr int kExitRefused = 1;
constexpr std::chrono::seconds kStartWaitMax{2};  // for which the boot waits for a brick

bool in_range(const char* flag, uint32_t value, uint32_t least, uint32_t most) {
  if (value >= least && value <= most) return true;
  std::fprintf(stderr, "voldbrick: --%s must be from %u to %u.\n", flag, least, most);
  return false;
}

bool check_lease(const char* flag, uint32_t value) { return in_range(flag, value, 1'000, 600'000); }
bool check_election(const char* flag, uint32_t value) { return in_range(flag, value, 250, 60'000); }
bool check_min_free(const char* flag, uint32_t value) { return in_range(flag, value, 0, voldfs::kMinFreeOption.range.high); }
bool check_port(const char* flag, uint32_t value) { return in_range(flag, value, 0, 65'535); }

bool check_log_level(const char* flag, const std::string& value) {
  if (voldfs::kLogLevelRange.find(value)) return true;
  std::fprintf(stderr, "voldbrick: --%s must be debug, info, warn or error.\n", flag);
  return false;
}

DEFINE_validator(lease_ms, check_lease);
DEFINE_validator(election_timeout_ms, check_election);
DEFINE_validator(min_free, check_min_free);
DEFINE_validator(map_port, check_port);
DEFINE_validator(log_level, check_log_level);

int usage(const char* sentence) {
  std::fprintf(stderr, "voldbrick: %s See `voldbrick --help`.\n", sentence);
  return voldfs::kExitWrongFlags;
}

// The zone of an IPv6 address is not looked at, because its interface may come later.
bool is_address_literal(const std::string& host) {
  in_addr address{};
  return voldfs::is_ipv6_address(host) || ::inet_aton(host.c_str(), &address) != 0;
}

int unprotect() {
  if (voldfs::process_of_brick(FLAGS_path)) return 0;
  const auto lifted = voldfs::lift_write_protection(FLAGS_path);
  if (lifted) return 0;
  std::fprintf(stderr, "voldbrick: the write protection of %s cannot be removed: %s. Run this as root.\n",
               FLAGS_path.c_str(), std::strerror(lifted.error().code));
  return kExitRefused;
}

int refuse(const std::string& sentence) {
  if (FLAGS_log_file.empty() && !voldfs::is_read_by_journal())
    std::fprintf(stderr, "voldbrick: %s\n", sentence.c_str());
  else spdlog::error("brick_refused reason={}", sentence);
  // A disk that takes no writes needs no protection, and has to be unmounted for its repair.
  if (voldfs::is_write_protected(FLAGS_path) && voldfs::disk_health(FLAGS_path) != voldfs::DiskHealth::kOk) unprotect();
  return kExitRefused;
}

// Standard output and error become the log's file, so that also what a library says last is in it.
bool open_log_file() {
  const int fd = ::open(FLAGS_log_file.c_str(), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0640);
  if (fd < 0) return false;
  const bool done = ::dup2(fd, STDOUT_FILENO) >= 0 && ::dup2(fd, STDERR_FILENO) >= 0;
  ::close(fd);
  return done;
}

bool open_log() {
  if (!FLAGS_log_file.empty() && !open_log_file()) {
    std::fprintf(stderr, "voldbrick: the log %s cannot be written: %s. Specify another --log_file.\n",
                 FLAGS_log_file.c_str(), std::strerror(errno));
    return false;
  }
  // The journal gets the priority beside the text, and stamps the time itself.
  spdlog::set_default_logger(voldfs::is_read_by_journal() ? spdlog::systemd_logger_mt("voldbrick", "voldbrick")
                                                          : spdlog::stderr_logger_mt("voldbrick"));
  spdlog::set_pattern("%Y-%m-%dT%H:%M:%S.%e%z %l %v");
  spdlog::set_level(spdlog::level::from_str(FLAGS_log_level));
  spdlog::flush_on(spdlog::level::info);
  return true;
}

// Waits for the end; SIGHUP means that the log was put aside.
void wait_for_end(const sigset_t& signals) {
  for (int signal = 0; ::sigwait(&signals, &signal) != 0 || signal == SIGHUP;) {
    if (signal == SIGHUP && !FLAGS_log_file.empty() && !open_log_file())
      spdlog::error("log_not_opened_anew file={} error={}", FLAGS_log_file, errno);
  }
}

// Tells systemd how far the start is. This host's mounts are ordered after its bricks, and its logins after the mounts.
// So a brick that is slow, or whose disk hangs, counts as ready after kStartWaitMax. For the main thread.
class StartReport {
 public:
  StartReport() {
    if (!::getenv("NOTIFY_SOCKET")) return;
    timer_ = std::jthread([](const std::stop_token& stop) {
      std::mutex mutex;
      std::unique_lock lock(mutex);
      if (std::condition_variable_any().wait_for(lock, stop, kStartWaitMax, [&] { return stop.stop_requested(); }))
        return;
      ::sd_notify(0, "READY=1\nSTATUS=Not serving yet: the brick is being checked, or its disk does not respond.");
    });
  }

  void ready(const std::string& status) {
    timer_ = {};
    ::sd_notifyf(0, "READY=1\nSTATUS=%s", status.c_str());
  }

 private:
  std::jthread timer_;
};

// Under systemd a brick whose disk is not mounted waits for it, and says so once: to end and to be started again each
// second would fill the journal for as long as the disk is away. It counts as ready meanwhile, or the boot would wait
// with it. False: it was told to end.
bool await_disk(const sigset_t& signals, StartReport& report) {
  const std::string mark = FLAGS_path + "/.voldfs";
  if (FLAGS_init || !::getenv("NOTIFY_SOCKET") || ::access(mark.c_str(), F_OK) == 0) return true;
  spdlog::error("brick_waits reason=\"{} has no .voldfs: is the brick's disk mounted?\"", FLAGS_path);
  report.ready("Waiting for the brick in " + FLAGS_path + ". Is its disk mounted?");
  while (::access(mark.c_str(), F_OK) != 0) {
    const timespec period{1, 0};
    const int signal = ::sigtimedwait(&signals, nullptr, &period);
    if (signal == SIGTERM || signal == SIGINT) return false;
  }
  spdlog::info("brick_found path={}", FLAGS_path);
  report.ready("Not serving yet: the disk was found, and the brick is starting.");
  return true;
}

// The volume's option wins over the flag, as long as it is set.
void heed_log_level(const std::map<std::string, std::string>& options) {
  const auto level = voldfs::kBrickLogLevelOption.stored(options).value_or(spdlog::level::from_str(FLAGS_log_level));
  if (level == spdlog::get_level()) return;
  spdlog::set_level(level);
  spdlog::info("log_level level={}", spdlog::level::to_string_view(level));
}

// The brick's own clients use its secrets. The previous one serves for a brick that has not heard of the rotation.
class BrickSecrets final : public voldfs::client::SecretSource {
 public:
  explicit BrickSecrets(const voldfs::server::BrickServer& server) : server_(server) {}
  std::vector<voldfs::Secret> candidates(const voldfs::Id& /*brick*/) const override {
    const voldfs::Keyring keyring = server_.keyring();
    if (keyring.previous.empty()) return {keyring.current};
    return {keyring.current, keyring.previous};
  }

 private:
  const voldfs::server::BrickServer& server_;
};

// Once there is a servers' key, the mover offers nothing else: it must not take a map from a peer without that key.
class MoverSecrets final : public voldfs::client::SecretSource {
 public:
  explicit MoverSecrets(const voldfs::server::BrickServer& server) : server_(server) {}
  std::vector<voldfs::Secret> candidates(const voldfs::Id& brick) const override {
    const voldfs::Secret key = server_.servers_key();
    return key.empty() ? BrickSecrets(server_).candidates(brick) : std::vector<voldfs::Secret>{key};
  }

 private:
  const voldfs::server::BrickServer& server_;
};

voldfs::dht::Maintenance::Brick looked_after(voldfs::server::BrickServer& server) {
  constexpr uint32_t kOverdueMs = 10'000;
  return voldfs::dht::maintained_brick(server, kOverdueMs);
}

voldfs::dht::Mover::Brick moved_from(voldfs::server::BrickServer& server) {
  return {.ordinal = server.identity().ordinal,
          .generation = server.identity().generation,
          .map_version = [&server] { return server.map_version(); },
          .map = [&server] { return server.map(); },
          .secret = server.keyring().current,
          .pacer = server.pacer(),
          .report = [&server] { return server.mover_report(); }};
}

voldfs::dht::UsageExchange::Brick counted_on(voldfs::server::BrickServer& server) {
  return {server.identity().ordinal, [&server] { return server.maps_taken(); }, [&server] { return server.map(); }};
}

voldfs::dht::SnapshotAgent::Brick scheduled_on(voldfs::server::BrickServer& server,
                                               voldfs::dht::MirrorSupervisor& mirror) {
  return {.ordinal = server.identity().ordinal,
          .maps_taken = [&server] { return server.maps_taken(); },
          .map = [&server] { return server.map(); },
          .servers_key = [&server] { return server.servers_key(); },
          .supervise_mirror = [&mirror](auto& volume, const auto& list) { return mirror.supervise(volume, list); },
          .stop_mirror = [&mirror] { mirror.stop(); }};
}

// The brick's own clients of the volume.
class InternalClients final : public voldfs::replica::Companion {
 public:
  InternalClients(voldfs::server::BrickServer& server, const std::string& address) {
    voldfs::dht::Maintenance::Options internal;
    internal.client.secret_source = std::make_shared<BrickSecrets>(server);
    internal.client.source_address = address;
    quotas_.emplace(counted_on(server), internal.client);
    server.set_quota_peers(quotas_->peers());
    voldfs::dht::SnapshotAgentOptions of_snapshots;
    of_snapshots.client.source_address = address;
    snapshots_.emplace(scheduled_on(server, mirror_), of_snapshots);
    if (!FLAGS_maintenance) return;
    maintenance_.emplace(looked_after(server), internal);
    internal.client.secret_source = std::make_shared<MoverSecrets>(server);
    mover_.emplace(moved_from(server), internal.client);
  }

  void ask_to_stop() override {
    if (snapshots_) snapshots_->ask_to_stop();
    if (quotas_) quotas_->ask_to_stop();
    if (mover_) mover_->ask_to_stop();
    if (maintenance_) maintenance_->ask_to_stop();
  }

 private:
  std::optional<voldfs::dht::Maintenance> maintenance_;
  std::optional<voldfs::dht::Mover> mover_;
  std::optional<voldfs::dht::QuotaAgent> quotas_;
  voldfs::dht::MirrorSupervisor mirror_{
      {"voldbrick", "--mirror_worker", "--log_level=" + FLAGS_log_level, "--log_file=" + FLAGS_log_file}};
  std::optional<voldfs::dht::SnapshotAgent> snapshots_;
};

void announce(const std::string& address, uint16_t port, StartReport& report) {
  std::printf("voldbrick: serving %s on %s:%u\n", FLAGS_path.c_str(), address.c_str(), port);
  std::fflush(stdout);
  report.ready("Serving the brick.");
}

int serve_brick(const voldfs::server::BrickServerOptions& options, const sigset_t& ends, StartReport& report) {
  const auto server = voldfs::server::BrickServer::start(options);
  if (!server) return refuse(server.error());
  announce(options.listen_address, (*server)->port(), report);
  InternalClients clients(**server, options.listen_address);
  wait_for_end(ends);
  ::sd_notify(0, "STOPPING=1");
  clients.ask_to_stop();
  (*server)->stop();
  return 0;
}

int serve_replica(const voldfs::server::BrickServerOptions& options, const sigset_t& ends, StartReport& report) {
  const auto start_clients = [&options](voldfs::server::BrickServer& server) {
    return std::make_unique<InternalClients>(server, options.listen_address);
  };
  voldfs::store::require_disk_scopes();
  const auto replica =
      voldfs::replica::Replica::start({options, FLAGS_first_replica, FLAGS_election_timeout_ms, start_clients, true});
  if (!replica) return refuse(replica.error());
  announce(options.listen_address, (*replica)->port(), report);
  wait_for_end(ends);
  ::sd_notify(0, "STOPPING=1");
  (*replica)->stop();
  return 0;
}

}  // namespace

int main(int argc, char** argv) {
  voldfs::parse_command_line(
      "serves one brick of a voldfs volume.\n  voldbrick --path=DIR --map=FILE --listen=ADDRESS:PORT", &argc, &argv);
  if (argc > 1) return usage("Only flags are accepted, not other arguments.");
  if (FLAGS_mirror_worker) return open_log() ? voldfs::dht::run_supervised_worker() : kExitRefused;
  if (FLAGS_path.empty()) return usage("--path is required. It specifies the brick's directory.");
  if (FLAGS_unprotect) return unprotect();
  const auto listen = voldfs::parse_endpoint(FLAGS_listen);
  if (!listen) return usage("--listen=ADDRESS:PORT is required.");
  if (!is_address_literal(listen->host))
    return usage("--listen requires a numeric IPv4 or IPv6 address and a port, such as 192.0.2.1:24200.");
  if (FLAGS_unix.size() >= sizeof sockaddr_un::sun_path) return usage("--unix is too long. The limit is 107 bytes.");
  const auto brick = voldfs::Id::parse(FLAGS_brick);
  if (!FLAGS_brick.empty() && !brick) return usage("--brick is not a valid id.");
  const auto replica = voldfs::Id::parse(FLAGS_replica);
  if (!FLAGS_replica.empty() && !replica) return usage("--replica is not a valid id.");
  if (FLAGS_first_replica && !FLAGS_init) return usage("--first_replica requires --init.");
  if (FLAGS_convert && FLAGS_init) return usage("--convert and --init cannot be used together.");
  if (::geteuid() != 0) {
    std::fprintf(stderr, "voldbrick: this program must run as root, because it creates files for all users.\n");
    return kExitRefused;
  }
  if (!open_log()) return kExitRefused;
  // Each connection needs two, each open file one.
  if (const auto room = voldfs::make_room_for_descriptors(); !room)
    spdlog::warn("descriptor_limit_low error={}", room.error().code);

  // Blocked before any thread is made, so that they all leave these to sigwait() below.
  sigset_t ends;
  ::sigemptyset(&ends);
  ::sigaddset(&ends, SIGTERM);
  ::sigaddset(&ends, SIGINT);
  ::sigaddset(&ends, SIGHUP);
  ::pthread_sigmask(SIG_BLOCK, &ends, nullptr);
  ::signal(SIGPIPE, SIG_IGN);

  StartReport report;  // before anything touches the disk
  FLAGS_path = voldfs::absolute_path(FLAGS_path);
  if (!await_disk(ends, report)) return 0;
  voldfs::server::BrickServerOptions options;
  options.store.path = FLAGS_path;
  options.store.init = FLAGS_init;
  options.store.map_file = FLAGS_map;
  if (brick) options.store.brick = *brick;
  if (replica) options.store.replica = *replica;
  options.store.min_free_percent = FLAGS_min_free;
  options.store.grace_ms = FLAGS_lease_ms;  // who does not come back for so long has lost its session anyway
  options.listen_address = listen->host;
  options.port = listen->port;
  options.all_addresses = FLAGS_all_addresses;
  options.unix_socket = FLAGS_unix;
  options.map_port = static_cast<uint16_t>(FLAGS_map_port);
  options.lease_ms = FLAGS_lease_ms;
  options.watches_damage = FLAGS_maintenance;  // nobody else would scrub
  options.heed_options = heed_log_level;
  if (FLAGS_convert) {
    if (const auto converted = voldfs::replica::convert_brick(options.store); !converted)
      return refuse(converted.error());
  }
  const auto is_replica = voldfs::replica::prepare_directory(options.store);
  if (!is_replica) return refuse(is_replica.error());
  options.store.heeds_write_protect = true;
  return *is_replica ? serve_replica(options, ends, report) : serve_brick(options, ends, report);
}
