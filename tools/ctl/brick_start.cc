#include "tools/ctl/brick_start.h"

#include <fcntl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <chrono>
#include <cstring>
#include <filesystem>
#include <thread>
#include <vector>

#include "brick/base/clock.h"
#include "brick/base/disk/brick_processes.h"
#include "brick/base/host.h"
#include "brick/base/text/user_text.h"
#include "brick/client/connection.h"
#include "dht/map/volume_map.h"
#include "tools/ctl/brick_conf.h"

namespace voldfs::ctl {
namespace {

namespace fs = std::filesystem;

constexpr int64_t kStartTimeoutMs = 15'000;
constexpr uint32_t kAnswerMs = 1'000;  // of a brick that serves
constexpr std::chrono::milliseconds kLookDelay{20};

Explained<BrickConf> find_conf(const std::string& conf_dir, const std::string& which) {
  std::string troubles;
  for (const BrickConf& conf : brick_confs(conf_dir)) {
    const bool has_id = conf.id == which || (Id::parse(which) && Id::parse(which) == Id::parse(conf.id));
    if (has_id && !conf.trouble.empty()) return explain(conf.trouble);
    if (!conf.trouble.empty()) troubles += " " + conf.trouble;
    std::error_code missing;
    const bool has_path = absolute_path(conf.path()) == absolute_path(which) || fs::equivalent(conf.path(), which, missing);
    if (has_id || (has_path && !which.empty())) return conf;
  }
  return explain("There is no brick " + which + " on this server. The files in " + conf_dir +
                 "/bricks describe its bricks." + troubles);
}

// Whether the brick answers. Its directory's lock tells less: who holds it may be a brick that is still starting, and
// may not come to serve, or one that was killed and has not quite ended.
bool is_served(const BrickConf& conf) {
  const auto listens = parse_endpoint(conf.flag("listen"));
  client::BrickAddress address;
  address.brick = Id::parse(conf.flag("replica").empty() ? conf.id : conf.flag("brick")).value_or(Id{});
  address.unix_socket = conf.flag("unix");
  if (listens) address.host = listens->host, address.port = listens->port;
  client::ClientOptions options;
  options.connect_timeout_ms = kAnswerMs;
  if (auto secret = dht::read_secret(conf.path() + "/.voldfs/secret")) options.secret = std::move(*secret);
  return client::ask(address, options, wire::Op::kMapGet).has_value();
}

std::string voldbrick() {
  std::error_code none;
  const fs::path beside = fs::read_symlink("/proc/self/exe", none).parent_path() / "voldbrick";
  return fs::exists(beside, none) ? beside.string() : "voldbrick";
}

// In a session of its own, and with nothing of the shell's, so that it outlives it.
pid_t spawn(const std::vector<std::string>& words, const std::string& log) {
  std::vector<char*> argv;
  for (const std::string& word : words) argv.push_back(const_cast<char*>(word.c_str()));
  argv.push_back(nullptr);
  const pid_t pid = ::fork();
  if (pid != 0) return pid;
  ::setsid();
  const int null = ::open("/dev/null", O_RDWR);
  const int out = ::open(log.c_str(), O_WRONLY | O_CREAT | O_APPEND, 0640);
  ::dup2(null, 0);
  ::dup2(out < 0 ? null : out, 1), ::dup2(out < 0 ? null : out, 2);
  ::closefrom(3);
  ::execvp(argv[0], argv.data());
  ::_exit(127);
}

std::string log_of(const BrickConf& conf) {
  return conf.flag("log_file").empty() ? "journalctl -u voldbrick@" + conf.id : conf.flag("log_file");
}

// Whoever holds the brick's lock comes to serve it, true, or ends.
Explained<bool> await_holder(const BrickConf& conf) {
  const int64_t deadline = boottime_ms() + kStartTimeoutMs;
  while (!is_served(conf)) {
    const auto holder = process_of_brick(conf.path());
    if (!holder) return false;
    if (boottime_ms() >= deadline)
      return explain("Process " + std::to_string(*holder) + " has locked the brick " + conf.path() +
                     ", but does not respond; see " + log_of(conf) + ".");
    std::this_thread::sleep_for(kLookDelay);
  }
  return true;
}

// Until somebody serves the brick; or the child has ended without that.
Explained<void> await_served(const BrickConf& conf, pid_t child) {
  const int64_t deadline = boottime_ms() + kStartTimeoutMs;
  while (boottime_ms() < deadline) {
    int status = 0;
    if (child > 0 && ::waitpid(child, &status, WNOHANG) == child && (!WIFEXITED(status) || WEXITSTATUS(status) != 0))
      return explain("The brick " + conf.path() + " did not start; see " + log_of(conf) + ".");
    if (is_served(conf)) return {};
    std::this_thread::sleep_for(kLookDelay);
  }
  return explain("The brick " + conf.path() + " has not started yet; see " + log_of(conf) + ".");
}

}  // namespace

Explained<Report> start_brick(const std::string& conf_dir, const std::string& which) {
  // Nobody else sees whether it is served already.
  if (::geteuid() != 0) return explain("Only root can start a brick. Run voldctl as root.");
  const auto conf = find_conf(conf_dir, which);
  if (!conf) return explain(conf.error());
  if (::access(conf->path().c_str(), F_OK) != 0)
    return explain("The brick directory " + conf->path() + " is missing. Is its disk mounted?");
  const nlohmann::json json = {{"brick", conf->id}, {"path", conf->path()}};
  const auto served = await_holder(*conf);
  if (!served) return explain(served.error());
  if (*served) return Report{"The brick " + conf->path() + " is already running.\n", json};
  // The default place is the one that the units read. As sd_booted(3) looks for systemd, whose library would be a fifth
  // of the time that voldctl takes to start.
  const bool unit = ::access("/run/systemd/system", F_OK) == 0 && conf_dir == "/etc/voldfs";
  const pid_t child = unit ? spawn({"systemctl", "start", "voldbrick@" + conf->id + ".service"}, "/dev/null")
                           : spawn({voldbrick(), "--flagfile=" + conf->file}, conf->flag("log_file"));
  if (child < 0) return explain(std::string("Cannot start the brick process: ") + std::strerror(errno) + ".");
  if (const auto started = await_served(*conf, child); !started) return explain(started.error());
  return Report{"The brick " + conf->path() + " has started.\n", json};
}

}  // namespace voldfs::ctl
