#include "mgmt/host/supervisor.h"

#include <fcntl.h>
#include <signal.h>
#include <spdlog/spdlog.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cstring>
#include <utility>

#include "brick/base/clock.h"
#include "brick/base/disk/write_protection.h"
#include "mgmt/util/fault_point.h"
#include "mgmt/util/files.h"

namespace voldfs::mgmt {

namespace {

constexpr int64_t kFirstDelayMs = 500, kDelayMaxMs = 30'000;
constexpr int64_t kStopTimeoutMs = 15'000;  // then it is killed

}  // namespace

std::string brick_log(const std::string& log_dir, const Id& brick) {
  return log_dir + "/brick-" + brick.uuid() + ".log";
}

Explained<std::string> Supervisor::rotate_log(const Id& id, const std::string& path) const {
  if (options_.systemd) return std::string("the journal, which is rotated by journald (journalctl --rotate)");
  const std::string log = brick_log(options_.log_dir, id);
  // Twice in a second: the first one's log stays.
  std::string aside;
  for (int64_t stamp = ::time(nullptr);; ++stamp) {
    aside = log + "." + std::to_string(stamp);
    if (::mknod(aside.c_str(), S_IFREG | 0640, 0) == 0) break;
    if (errno != EEXIST) return explain("Could not create " + aside + ": " + std::strerror(errno) + ".");
  }
  // The log is missing if it was deleted, or if the brick has not yet reopened it after an earlier rotation.
  if (::rename(log.c_str(), aside.c_str()) != 0 && errno != ENOENT)
    return explain("Could not rename " + log + ": " + std::strerror(errno) + ".");
  if (const auto server = process_of_brick(path)) ::kill(*server, SIGHUP);  // it opens its log anew
  return aside;
}

void Supervisor::reap(Brick& brick) {
  int status = 0;
  if (brick.child == 0 || ::waitpid(brick.child, &status, WNOHANG) != brick.child) return;
  const pid_t pid = std::exchange(brick.child, 0);
  if (WIFSIGNALED(status)) spdlog::warn("brick_died pid={} signal={}", pid, WTERMSIG(status));
  if (brick.asked_ms != 0) return;  // as it was told to
  brick.delay_ms = std::min(std::max(kFirstDelayMs, brick.delay_ms * 2), kDelayMaxMs);
  brick.next_try_ms = boottime_ms() + brick.delay_ms;
  brick.last_error = WIFSIGNALED(status) ? "was killed by signal " + std::to_string(WTERMSIG(status))
                                         : "exited with status " + std::to_string(WEXITSTATUS(status));
}

Explained<void> Supervisor::keep_up(const Id& id, std::optional<pid_t> server, const std::string& path,
                                    const std::string& conf) {
  Brick& brick = bricks_[id];
  reap(brick);
  if (brick.child == 0) brick.asked_ms = 0;  // a brick gives up its lock before it ends, and that end is no failure
  if (server) {
    if (brick.next_try_ms && boottime_ms() > brick.next_try_ms + kDelayMaxMs)
      brick.delay_ms = brick.next_try_ms = 0;  // it stays up
    return {};
  }
  if (brick.child) return {};  // on its way
  unprotected_ms_.erase(id);
  const std::string log = brick_log(options_.log_dir, id);
  const std::string unit = "voldbrick@" + id.uuid() + ".service";
  if (boottime_ms() < brick.next_try_ms) {
    if (options_.systemd)
      return explain("The brick " + path + " is offline. For the cause, see systemctl status " + unit + ".");
    return explain("The brick " + path + " " + brick.last_error + "; see " + log + ".");
  }
  // Enabled: after a reboot it starts without voldmgmt.
  const std::vector<std::string> command =
      options_.systemd ? std::vector<std::string>{"systemctl", "enable", "--now", "--no-block", unit}
                       : std::vector<std::string>{options_.program, "--flagfile=" + conf};
  const auto child = spawn(command, options_.systemd ? "/dev/null" : log);
  if (!child) return explain(child.error());
  fault_point("brick.spawned");
  brick.child = *child;
  spdlog::info("brick_started id={} path={} pid={}", id.uuid(), path, *child);
  return {};
}

bool Supervisor::bring_down(const Id& id, std::optional<pid_t> server, const std::string& path, bool for_good) {
  Brick& brick = bricks_[id];
  reap(brick);
  brick.next_try_ms = brick.delay_ms = 0;
  const bool may_wait = for_good && options_.systemd && brick.asked_ms == 0;
  if (!server && brick.child == 0 && !may_wait) {
    bricks_.erase(id);
    return true;
  }
  const int64_t now = boottime_ms();
  const pid_t pid = server.value_or(brick.child);  // 0: asked below, for the first time
  if (brick.asked_ms == 0) {
    brick.asked_ms = now;
    fault_point("brick.stopping");
    spdlog::info("brick_stopping id={} path={} pid={}", id.uuid(), path, pid);
    if (options_.systemd) {
      const auto child =
          spawn({"systemctl", "disable", "--now", "--no-block", "voldbrick@" + id.uuid() + ".service"}, "/dev/null");
      if (child) brick.child = *child;
      else brick.asked_ms = 0;
    } else {
      ::kill(pid, SIGTERM);
    }
  } else if (now > brick.asked_ms + kStopTimeoutMs) {
    spdlog::warn("brick_killed id={} path={} pid={} reason=\"did not end in time\"", id.uuid(), path, pid);
    ::kill(pid, SIGKILL);
    brick.asked_ms = now;
  }
  return false;
}

// Under systemd, voldmgmt has a mount namespace of its own. There, stopping the brick's unit has
// voldbrick-protection@.service lift the protection.
void Supervisor::unprotect(const Id& id, const std::string& path) {
  std::erase_if(unprotected_ms_, [](const auto& each) { return boottime_ms() > each.second + kStopTimeoutMs; });
  if (unprotected_ms_.contains(id) || !is_write_protected(path)) return;
  if (options_.systemd) bring_down(id, std::nullopt, path, /*for_good=*/true);
  else if (const auto lifted = lift_write_protection(path); lifted) return;
  else spdlog::warn("write_protection_stays id={} path={} error={}", id.uuid(), path, lifted.error().code);
  unprotected_ms_[id] = boottime_ms();
}

Explained<pid_t> Supervisor::spawn(const std::vector<std::string>& arguments, const std::string& log) {
  if (auto made = make_directories(options_.log_dir, 0755); !made) return explain(made.error());
  std::vector<char*> argv;
  for (const std::string& argument : arguments) argv.push_back(const_cast<char*>(argument.c_str()));
  argv.push_back(nullptr);
  const pid_t pid = ::fork();
  if (pid < 0) return explain(std::string("Could not start ") + arguments[0] + ": " + std::strerror(errno) + ".");
  if (pid > 0) return pid;
  // The child: nothing but async-signal-safe calls until exec (fork(2) in a program with threads).
  ::setsid();
  sigset_t none;
  ::sigemptyset(&none);
  ::pthread_sigmask(SIG_SETMASK, &none, nullptr);
  const int in = ::open("/dev/null", O_RDONLY);
  const int out = ::open(log.c_str(), O_WRONLY | O_CREAT | O_APPEND, 0640);
  if (in >= 0) ::dup2(in, 0);
  if (out >= 0) {
    ::dup2(out, 1);
    ::dup2(out, 2);
  }
  ::closefrom(3);
  ::execvp(argv[0], argv.data());
  ::_exit(127);
}

}  // namespace voldfs::mgmt
