#include <fcntl.h>
#include <gflags/gflags.h>
#include <malloc.h>
#include <signal.h>
#include <spdlog/sinks/systemd_sink.h>
#include <spdlog/spdlog.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <systemd/sd-daemon.h>
#include <unistd.h>

#include <chrono>
#include <climits>
#include <thread>

#include "brick/base/config/command_line.h"
#include "brick/base/config/flag_file.h"
#include "brick/base/config/ports.h"
#include "brick/base/host.h"
#include "brick/base/journal.h"
#include "brick/base/text/user_text.h"
#include "brick/base/unique_fd.h"
#include "mgmt/api/api.h"
#include "mgmt/api/claim_limits.h"
#include "mgmt/control/events.h"
#include "mgmt/control/watch.h"
#include "mgmt/net/map_service.h"
#include "mgmt/util/address.h"
#include "mgmt/util/files.h"

// voldmgmt: the management daemon of a node. Bricks that it started outlive it, however it ends.

DEFINE_string(listen, "",
              "IP address and port of the HTTP API, as ADDRESS:PORT. Clients and other servers reach this server at "
              "that address. If empty, the address and port recorded in the cluster are used. A new server uses the "
              "source address of its default route, and port 24107");
DEFINE_int32(raft_port, 0,
             "Port of the replicated cluster log (Raft), on the same address. 0 means the API port minus 1");
DEFINE_int32(brick_port_first, voldfs::kBrickPortFirst, "Lowest port for new bricks on this server");
DEFINE_int32(map_port, voldfs::kMapPort,
             "Port on which the bricks of this server provide their volume's configuration to mounts. This daemon "
             "provides the configuration of all volumes on the next port. 0 disables both");
DEFINE_bool(all_addresses, true,
            "Serve mounts on all addresses of this server. The API and the cluster log use only the --listen address");
DEFINE_string(name, "",
              "Name of this server, which is the HOST in HOST:/PATH. If empty, the host name is used, or the address "
              "if it is in 127.0.0.0/8");
DEFINE_string(state_dir, "/var/lib/voldfs", "Directory for the cluster log and the files derived from it");
DEFINE_string(conf_dir, "/etc/voldfs",
              "Directory for the server's identity, the cluster's secret and the flag files of the bricks");
DEFINE_string(run_dir, "/run/voldfs", "Directory for the control socket, voldmgmt.socket");
DEFINE_string(log_dir, "/var/log/voldfs", "Directory for the logs of bricks that run without systemd");
DEFINE_string(voldbrick, "",
              "Program that serves a brick. If empty, the voldbrick in the same directory as this program is used");
DEFINE_string(brick_manager, "auto",
              "How bricks are started: systemd (as voldbrick@ID.service), fork (each in its own session), or auto "
              "(systemd if this daemon runs under systemd)");
DEFINE_int32(voter_lost_s, 600, "Seconds after which a standby replaces a voter that does not respond, 1 to 604800");
DEFINE_int32(election_ms, 1000, "Milliseconds without a leader before an election starts, 100 to 60000");

static bool valid_port(const char*, int32_t value) { return value >= 0 && value <= 65535; }
DEFINE_validator(raft_port, &valid_port);
DEFINE_validator(map_port, &valid_port);
DEFINE_validator(brick_port_first, [](const char*, int32_t value) { return value >= 1 && value <= 65535; });
DEFINE_validator(brick_manager, [](const char*, const std::string& value) {
  return value == "auto" || value == "systemd" || value == "fork";
});
DEFINE_validator(voter_lost_s, [](const char*, int32_t value) { return value >= 1 && value <= 604'800; });
DEFINE_validator(election_ms, [](const char*, int32_t value) { return value >= 100 && value <= 60'000; });

namespace {

using namespace voldfs;

constexpr auto kAddressWait = std::chrono::seconds(30);  // systemd gives a start 90

// Where its peers look for this node, whichever way the default route goes by now. A host that does not get that
// address any more has moved, and `voldctl doctor` says what to do.
mgmt::KnownPlace own_place() {
  mgmt::KnownPlace place = mgmt::known_place(FLAGS_conf_dir + "/node.json", FLAGS_state_dir + "/node.json");
  const auto deadline = std::chrono::steady_clock::now() + kAddressWait;
  const auto is_missing = [&] { return !place.address.empty() && !mgmt::has_address(place.address); };
  if (is_missing()) {
    spdlog::warn("address_missing known={} next=\"waits {} s for it, then takes that of the default route\"",
                 place.address, kAddressWait.count());
    ::sd_notify(0, ("STATUS=Waiting for this server's address " + place.address + " to be configured.").c_str());
  }
  while (is_missing() && std::chrono::steady_clock::now() < deadline)
    std::this_thread::sleep_for(std::chrono::milliseconds(100));
  if (place.address.empty() || is_missing()) place.address = mgmt::route_address();
  return place;
}

// The directories go into the flag files of bricks, which start in another working directory.
void normalize_directory(const char* flag, std::string& directory) {
  directory = absolute_path(directory);
  if (directory.empty() || !fits_flag_file(directory))
    exit_for_wrong_flags(std::string("--") + flag + " must be a directory path without line breaks.");
  if (struct stat found{}; ::stat(directory.c_str(), &found) == 0 && !S_ISDIR(found.st_mode))
    exit_for_wrong_flags(std::string("--") + flag + ": " + quote_for_message(directory) + " is not a directory.");
}

std::string control_socket() { return FLAGS_run_dir + "/voldmgmt.socket"; }

void check_run_dir() {
  if (control_socket().size() >= sizeof sockaddr_un::sun_path)
    exit_for_wrong_flags("--run_dir is too long. The path of a socket can have at most 107 bytes.");
  // The sockets of bricks lie there, and maps name them.
  if (!is_utf8(FLAGS_run_dir))
    exit_for_wrong_flags("--run_dir: " + quote_for_message(FLAGS_run_dir) + " is not UTF-8.");
}

Explained<mgmt::NodeOptions> node_options() {
  mgmt::NodeOptions options;
  options.state_dir = FLAGS_state_dir;
  options.conf_dir = FLAGS_conf_dir;
  options.run_dir = FLAGS_run_dir;
  if (FLAGS_listen.empty()) {
    const auto [address, api_port, raft_port] = own_place();
    if (address.empty())
      return explain(
          "Cannot determine the address of this server, because it has no default route. Specify "
          "--listen=ADDRESS:24107.");
    FLAGS_listen = (address.find(':') == std::string::npos ? address : "[" + address + "]") + ":" +
                   std::to_string(api_port ? api_port : kApiPort);
    if (!FLAGS_raft_port) FLAGS_raft_port = raft_port;
  }
  const auto listen = parse_endpoint(FLAGS_listen);
  if (!listen || listen->port < 2)
    exit_for_wrong_flags("--listen=" + FLAGS_listen +
                         " is invalid. Use ADDRESS:PORT with a port from 2 to 65535, such as 192.0.2.1:24107.");
  // Addresses are compared as text, so the spelling that the cluster has for this node stays.
  const std::string stored = mgmt::known_place(FLAGS_conf_dir + "/node.json", FLAGS_state_dir + "/node.json").address;
  options.address = canonical_host(stored) == canonical_host(listen->host) ? stored : canonical_host(listen->host);
  if (const auto known = mgmt::check_address(options.address); !known)
    exit_for_wrong_flags("--listen: " + known.error());
  options.api_port = listen->port;
  options.raft_port = static_cast<uint16_t>(FLAGS_raft_port ? FLAGS_raft_port : listen->port - 1);
  options.brick_port_first = static_cast<uint16_t>(FLAGS_brick_port_first);
  options.map_port = static_cast<uint16_t>(FLAGS_map_port);
  options.all_addresses = FLAGS_all_addresses && !options.address.starts_with("127.") && options.address != "::1";
  if (options.raft_port == options.api_port) exit_for_wrong_flags("--listen and --raft_port must use different ports.");
  options.election_ms = static_cast<uint32_t>(FLAGS_election_ms);
  options.voter_lost_ms = static_cast<uint32_t>(FLAGS_voter_lost_s) * 1000;
  char host[HOST_NAME_MAX + 1] = {};
  ::gethostname(host, sizeof host - 1);
  options.name = !FLAGS_name.empty() ? FLAGS_name : options.address.starts_with("127.") ? options.address : host;
  if (!FLAGS_name.empty() && !mgmt::valid_name(FLAGS_name))
    exit_for_wrong_flags("--name: " + quote_for_message(FLAGS_name) + " is not a valid server name.");
  if (!mgmt::valid_name(options.name))
    return explain("\"" + options.name + "\" is not a valid server name. Specify --name=NAME.");
  return options;
}

mgmt::Supervisor::Options supervisor_options() {
  mgmt::Supervisor::Options options;
  options.log_dir = FLAGS_log_dir;
  options.program = FLAGS_voldbrick;
  if (options.program.empty()) {
    char self[PATH_MAX] = {};
    const ssize_t n = ::readlink("/proc/self/exe", self, sizeof self - 1);
    options.program = std::string(self, n > 0 ? static_cast<size_t>(n) : 0);
    options.program.resize(options.program.rfind('/') + 1);
    options.program += "voldbrick";
  }
  // A daemon that systemd itself runs leaves the bricks to it.
  options.systemd = FLAGS_brick_manager == "systemd" ||
                    (FLAGS_brick_manager == "auto" && ::sd_booted() > 0 && ::getenv("INVOCATION_ID"));
  return options;
}

// One daemon a state directory.
Explained<unique_fd> lock_state(const std::string& directory) {
  if (auto made = mgmt::make_directories(directory, 0700); !made) return explain(made.error());
  unique_fd fd(::open((directory + "/lock").c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0600));
  if (!fd || ::flock(fd.get(), LOCK_EX | LOCK_NB) != 0)
    return explain("Another voldmgmt is already using " + directory + ".");
  return fd;
}

// Null: there is no port for it. The node works all the same.
std::unique_ptr<mgmt::MapService> serve_maps(const mgmt::Node& node, mgmt::ClaimLimits& claim_limits) {
  const mgmt::NodeOptions& options = node.options();
  const uint16_t port = daemon_map_port(options.map_port);
  if (port == 0) return nullptr;
  const bool is_reserved = port == options.api_port || port == options.raft_port || port == options.brick_port_first;
  auto service =
      is_reserved ? explain("This server already uses that port for another purpose. Specify a different --map_port.")
                  : mgmt::MapService::start(
                        options.address, port, options.all_addresses, [&node] { return node.state(); },
                        std::bind_front(&mgmt::ClaimLimits::raise, &claim_limits));
  if (service) return std::move(*service);
  spdlog::warn("maps_not_served port={} reason=\"{}\"", port, service.error());
  return nullptr;
}

Explained<void> serve(const mgmt::NodeOptions& options, const sigset_t& ends) {
  if (auto prepared = mgmt::Tls::prepare_openssl(); !prepared) return prepared;
  const auto lock = lock_state(options.state_dir);
  if (!lock) return explain(lock.error());
  auto node = mgmt::Node::start(options);
  if (!node) return explain(node.error());
  mgmt::Reconciler reconciler(**node, supervisor_options());
  (*node)->on_change([&] { reconciler.wake(); });
  mgmt::Events events(**node);
  (*node)->on_event([&](const std::string& type, mgmt::Json data, bool of_the_state) {
    of_the_state ? events.changed(type, std::move(data)) : events.seen(type, std::move(data));
  });
  struct Unhook {  // however this ends, nobody is called who is gone
    mgmt::Node& node;
    ~Unhook() {
      node.on_change(nullptr);
      node.on_event(nullptr);
    }
  };
  const Unhook unhook{**node};
  const mgmt::Watch watch(**node, reconciler, events);
  mgmt::Api api(**node, reconciler, events, VOLDFS_VERSION);
  const auto handler = [&](const mgmt::HttpRequest& request) { return api.handle(request); };
  auto remote = mgmt::HttpServer::on_tcp(
      options.address, options.api_port, [&] { return (*node)->credentials(); }, handler);
  if (!remote) return explain(remote.error());
  mgmt::ClaimLimits claim_limits(api.commands());
  const auto maps = serve_maps(**node, claim_limits);
  // Last: who is answered there may give a command, for which nodes ask each other, and this one itself.
  auto local = mgmt::HttpServer::on_unix_socket(control_socket(), handler);
  if (!local) return explain(local.error());
  spdlog::info("serving node={} name={} listen={} raft_port={}", (*node)->identity().node.uuid(), options.name,
               FLAGS_listen, options.raft_port);
  ::sd_notify(0, "READY=1\nSTATUS=");
  int signal = 0;
  ::sigwait(&ends, &signal);
  ::sd_notify(0, "STOPPING=1");
  spdlog::info("ending signal={}", signal);
  events.stop();  // who follows them does not hold up the end
  return {};
}

}  // namespace

int main(int argc, char** argv) {
  parse_command_line("the management daemon of a voldfs server.\n  voldmgmt [--listen=ADDRESS:PORT]", &argc, &argv);
  if (argc > 1) {
    std::fprintf(stderr, "voldmgmt: unexpected argument \"%s\"; see voldmgmt --help.\n", argv[1]);
    return kExitWrongFlags;
  }
  normalize_directory("state_dir", FLAGS_state_dir);
  normalize_directory("conf_dir", FLAGS_conf_dir);
  normalize_directory("run_dir", FLAGS_run_dir);
  normalize_directory("log_dir", FLAGS_log_dir);
  check_run_dir();
  // With priorities, where the journal takes it.
  const bool journal = is_read_by_journal();
  if (journal) spdlog::set_default_logger(spdlog::systemd_logger_mt("voldmgmt", "voldmgmt"));
  ::mallopt(M_ARENA_MAX, 2);  // many threads, of which few work at a time: an arena for each would hold on to memory
  // Large texts go back to the system when they are freed. Set, it stays: else each of them would raise it.
  ::mallopt(M_MMAP_THRESHOLD, 128 << 10);
  ::signal(SIGPIPE, SIG_IGN);
  const auto options = node_options();
  sigset_t ends;
  ::sigemptyset(&ends);
  ::sigaddset(&ends, SIGTERM);
  ::sigaddset(&ends, SIGINT);
  ::pthread_sigmask(SIG_BLOCK, &ends, nullptr);  // before the first thread
  if (const auto served = options ? serve(*options, ends) : explain(options.error()); !served) {
    std::fprintf(stderr, "%svoldmgmt: %s\n", journal ? SD_ERR : "", served.error().c_str());
    return 1;
  }
  return 0;
}
