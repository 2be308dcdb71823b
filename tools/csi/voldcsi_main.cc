#include <gflags/gflags.h>
#include <spdlog/sinks/dist_sink.h>
#include <spdlog/sinks/stdout_sinks.h>
#include <spdlog/spdlog.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include <climits>
#include <csignal>
#include <filesystem>

#include "brick/base/config/command_line.h"
#include "brick/base/descriptors.h"
#include "brick/base/text/user_text.h"
#include "tools/csi/call/grpc.h"
#include "tools/csi/controller/controller_service.h"
#include "tools/csi/identity_service.h"
#include "tools/csi/node/node_service.h"
#include "tools/csi/registration_service.h"

// voldcsi: the CSI driver (docs/design/csi.md). It may be killed at any time, and so needs no orderly end.

DEFINE_string(endpoint, "",
              "Socket for CSI calls, as unix:///PATH. If empty, CSI_ENDPOINT from the environment is used");
DEFINE_string(services, "controller,node", "CSI services besides Identity: controller, node, or controller,node");
DEFINE_string(node_id, "", "Name of this node. If empty, the host name is used");
DEFINE_string(state_dir, "/var/lib/kubelet/plugins/voldfs", "Directory for the mounts' secrets, maps and logs");
DEFINE_string(registration, "",
              "Path of the registration socket in kubelet's plugins_registry. If empty, the plugin does not register");
DEFINE_string(cgroup, "/sys/fs/cgroup/voldfs",
              "The cgroup v2 for the mounts' daemons. If empty, they stay in the plugin's cgroup and are terminated "
              "with its pod");
DEFINE_string(voldfs, "", "Path of the mount program. If empty, voldfs in the directory of this program is used");

DEFINE_validator(services, [](const char*, const std::string& value) {
  return value == "controller" || value == "node" || value == "controller,node" || value == "node,controller";
});
// It goes into a list of mount options, between double quotes.
DEFINE_validator(state_dir, [](const char*, const std::string& value) {
  return !value.empty() && value.find('"') == std::string::npos;
});

namespace voldfs::csi {
namespace {

// Each call that opens a volume finds its primaries anew, and kubelet repeats Publish about once a minute for each pod.
// That is no news, unlike in a mount, so this leaves it out of the log.
class DriverLog : public spdlog::sinks::dist_sink_mt {
 public:
  DriverLog() { add_sink(std::make_shared<spdlog::sinks::stderr_sink_mt>()); }

 private:
  void sink_it_(const spdlog::details::log_msg& message) override {
    if (!std::string_view(message.payload.data(), message.payload.size()).starts_with("primary_found "))
      dist_sink::sink_it_(message);
  }
};

std::string socket_path(const std::string& flag, const std::string& given) {
  const size_t scheme = given.starts_with("unix://") ? 7 : given.starts_with("unix:") ? 5 : 0;
  std::string path = given.substr(scheme);
  if (!path.starts_with('/') || path.ends_with('/') || path.size() >= sizeof sockaddr_un::sun_path)
    exit_for_wrong_flags(fmt::format("--{} must be an absolute socket path of at most 107 bytes, not {}.", flag,
                                     quote_for_message(given)));
  return path;
}

std::string node_id() {
  std::array<char, HOST_NAME_MAX + 1> host{};
  return FLAGS_node_id.empty() && ::gethostname(host.data(), host.size() - 1) == 0 ? host.data() : FLAGS_node_id;
}

NodeOptions node_options() {
  NodeOptions options{absolute_path(FLAGS_state_dir), absolute_path(FLAGS_voldfs), absolute_path(FLAGS_cgroup),
                      !FLAGS_registration.empty()};
  std::error_code unknown;  // then voldfs is not found
  if (options.voldfs.empty())
    options.voldfs = std::filesystem::read_symlink("/proc/self/exe", unknown).replace_filename("voldfs");
  return options;
}

// The chart names the directory that kubelet makes for the plugin's own pod. If that is missing, the plugin was given
// another folder than kubelet's, and would wait there for calls that never come.
Explained<void> check_pod_directory() {
  const char* const directory = ::secure_getenv("VOLDCSI_POD_DIR");
  if (directory == nullptr || ::access(directory, F_OK) == 0) return {};
  const std::string cause = std::generic_category().message(errno);
  return explain(fmt::format(
      "Cannot find {}, kubelet's directory for this pod: {}. Set the chart's value kubeletDir to kubelet's --root-dir.",
      directory, cause));
}

// Replaces a socket that is there.
Explained<std::unique_ptr<grpc::Server>> listen_at(const std::string& path,
                                                   const std::vector<grpc::Service*>& services) {
  std::error_code ignored;  // the bind fails then
  std::filesystem::create_directories(std::filesystem::path(path).parent_path(), ignored);
  grpc::ServerBuilder builder;
  builder.AddListeningPort("unix:" + path, grpc::InsecureServerCredentials());
  builder.SetResourceQuota(grpc::ResourceQuota().SetMaxThreads(kCallsMax));
  for (grpc::Service* service : services) builder.RegisterService(service);
  if (auto server = builder.BuildAndStart()) return server;
  return explain("Cannot listen on " + path + ".");
}

// Calls that still run are cut, and their callers repeat them.
[[noreturn]] void exit_now(const std::string& error) {
  if (!error.empty()) spdlog::error("failed reason=\"{}\"", error);
  std::fflush(nullptr);
  std::_Exit(error.empty() ? 0 : 1);
}

template <class T>
T or_exit(Explained<T> result) {
  if (!result) exit_now(result.error());
  return std::move(*result);
}

[[noreturn]] void serve_until_signal(const std::string& endpoint, const std::string& registry) {
  const bool has_node = FLAGS_services.find("node") != std::string::npos;
  if (auto found = check_pod_directory(); !found) exit_now(found.error());
  const NodeOptions options = node_options();
  [[maybe_unused]] const unique_fd state_lock =
      has_node ? or_exit(NodeClaims::lock_state(options.state_dir)) : unique_fd();
  sigset_t ends;
  ::sigemptyset(&ends);
  ::sigaddset(&ends, SIGTERM);
  ::sigaddset(&ends, SIGINT);
  ::pthread_sigmask(SIG_BLOCK, &ends, nullptr);  // before the first thread

  IdentityService identity;
  ControllerService controller;
  const auto claims = has_node ? or_exit(NodeClaims::open(options)) : nullptr;
  const auto node = claims ? std::make_unique<NodeService>(*claims, node_id()) : nullptr;
  std::vector<grpc::Service*> services{&identity};
  if (FLAGS_services.find("controller") != std::string::npos) services.push_back(&controller);
  if (node) services.push_back(node.get());
  [[maybe_unused]] const auto server = or_exit(listen_at(endpoint, services));
  // The pod's restart shows the failure, and makes kubelet try again.
  RegistrationService registration(endpoint,
                                   [](const std::string& why) { exit_now("kubelet rejected the plugin: " + why); });
  const auto registrar = registry.empty() ? nullptr : or_exit(listen_at(registry, {&registration}));
  spdlog::info("serving version={} services={} endpoint={}", VOLDFS_VERSION, FLAGS_services, endpoint);

  int signal = 0;
  ::sigwait(&ends, &signal);
  spdlog::info("ending signal={}", signal);
  if (registrar) ::unlink(registry.c_str());
  ::unlink(endpoint.c_str());
  exit_now("");
}

[[noreturn]] void run(int argc, char** argv) {
  parse_command_line("the CSI driver for Kubernetes.\n  voldcsi --endpoint=unix:///PATH [--services=controller|node]",
                     &argc, &argv);
  if (argc > 1) exit_for_wrong_flags(quote_for_message(argv[1]) + " was not understood; see voldcsi --help.");
  const char* const variable = ::secure_getenv("CSI_ENDPOINT");
  const std::string endpoint =
      socket_path("endpoint", FLAGS_endpoint.empty() && variable != nullptr ? variable : FLAGS_endpoint);
  const std::string registry = FLAGS_registration.empty() ? "" : socket_path("registration", FLAGS_registration);
  if (!registry.empty() && FLAGS_services == "controller")
    exit_for_wrong_flags("--registration requires the node service.");
  spdlog::set_default_logger(spdlog::create<DriverLog>("voldcsi"));
  ::umask(077);  // the sockets and all state are this user's alone
  std::signal(SIGPIPE, SIG_IGN);
  if (const auto room = make_room_for_descriptors(); !room)
    spdlog::warn("descriptor_limit_low error=\"{}\"", std::generic_category().message(room.error().code));
  serve_until_signal(endpoint, registry);
}

}  // namespace
}  // namespace voldfs::csi

int main(int argc, char** argv) { voldfs::csi::run(argc, argv); }
