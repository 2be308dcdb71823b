#include "mgmt/host/local_mounts.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <linux/limits.h>
#include <poll.h>
#include <sys/wait.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <csignal>
#include <fstream>
#include <map>
#include <set>
#include <sstream>
#include <string_view>

#include "brick/base/clock.h"
#include "brick/base/disk/mount_entry.h"
#include "brick/base/status/operation_metrics.h"
#include "brick/base/unique_fd.h"
#include "mgmt/host/examine.h"
#include "mgmt/host/metrics.h"
#include "mgmt/host/task_status.h"

namespace voldfs::mgmt {
namespace {

constexpr int kMountMetricsMs = 500;
constexpr int64_t kMountProbeMs = 1'500;
constexpr unsigned kMountProbeLifeS = 3;
constexpr size_t kMountProbesMax = 64;

// Returns the directories of each voldfs mount. Bind mounts give it several.
std::map<dev_t, std::vector<std::string>> mounted_volumes() {
  std::ostringstream table;
  table << std::ifstream("/proc/self/mountinfo").rdbuf();
  std::map<dev_t, std::vector<std::string>> mounts;
  for (const MountEntry& entry : parse_mountinfo(table.str())) {
    if (entry.type == "fuse.voldfs") mounts[entry.number].push_back(entry.directory);
  }
  return mounts;
}

// Asks a mount for an attribute that it answers without any brick. If the mount is broken, the returned pipe gets its
// BrokenMount::State. A request to a frozen mount may not be killable, and would then keep this process from exiting.
// So an orphaned process makes it. If none can be started, the pipe just ends.
unique_fd start_mount_probe(const std::string& directory) {
  std::array<int, 2> ends{};
  if (::pipe2(ends.data(), O_CLOEXEC) != 0) return {};
  unique_fd answer(ends[0]);
  const unique_fd writer(ends[1]);
  std::string status(XATTR_SIZE_MAX, '\0');
  const pid_t child = ::fork();
  if (child != 0) {
    while (child > 0 && ::waitpid(child, nullptr, 0) < 0 && errno == EINTR) {
    }
    return answer;
  }
  // Other threads were running at the fork, so only system calls are safe from here on.
  ::dup2(writer.get(), STDIN_FILENO);
  ::closefrom(STDIN_FILENO + 1);
  if (::_Fork() != 0) ::_exit(0);
  sigset_t none;
  ::sigemptyset(&none);
  ::pthread_sigmask(SIG_SETMASK, &none, nullptr);
  ::alarm(kMountProbeLifeS);
  const bool has_failed = ::getxattr(directory.c_str(), "trusted.voldfs.status", status.data(), status.size()) < 0;
  const bool is_dead = has_failed && (errno == ENOTCONN || errno == ECONNABORTED);
  if (!is_dead && status.find(R"("trouble_unreported":true)") == std::string::npos) ::_exit(0);
  const BrokenMount::State state = is_dead ? BrokenMount::State::kDead : BrokenMount::State::kUnreported;
  ::_exit(::write(STDIN_FILENO, &state, 1) == 1 ? 0 : 1);
}

void probe_mounts(const std::vector<std::string>& directories, std::vector<BrokenMount>& broken) {
  std::vector<unique_fd> answers;
  for (size_t i = 0; i < std::min(directories.size(), kMountProbesMax); ++i)
    answers.push_back(start_mount_probe(directories[i]));
  const int64_t until_ms = boottime_ms() + kMountProbeMs;
  for (size_t i = 0; i < answers.size(); ++i) {
    if (!answers[i]) continue;
    pollfd ready{answers[i].get(), POLLIN, 0};
    const int count = ::poll(&ready, 1, static_cast<int>(std::max<int64_t>(until_ms - boottime_ms(), 0)));
    BrokenMount::State state = BrokenMount::State::kSilent;
    if (count == 0 || (count > 0 && ::read(ready.fd, &state, 1) == 1)) broken.push_back({directories[i], state});
  }
}

// Returns the value of a series that an exposition has at most once. It is empty if the series is missing.
std::string_view sample_value(std::string_view exposition, const std::string& name) {
  const size_t begin = exposition.find("\n" + name + "{");
  if (begin == std::string_view::npos) return {};
  const std::string_view line = exposition.substr(0, exposition.find('\n', begin + 1));
  return line.substr(line.rfind(' ') + 1);
}

// After `umount -l`, a process can outlive its mount and still name the directory. Only releases before 0.5.0, which do
// not tell their device, are therefore recognized by the directory alone.
bool is_of_mount(const std::string& exposition, dev_t device, const std::string& directory) {
  const std::string_view told = sample_value(exposition, "voldfs_mount_device");
  return exposition.find(label("directory", directory) + "}") != std::string::npos &&
         (told.empty() || told == std::to_string(device));
}

Json broken_mount_finding(const BrokenMount& mount) {
  const std::string directory = printable(mount.directory), subject = "The mount at " + directory;
  const std::string again = fmt::format("umount -l {0} && mount {0}", directory);
  if (mount.state == BrokenMount::State::kDead) {
    return finding("error", "mounts",
                   subject +
                       " is dead, because its voldfs process has exited. Programs that use it get \"Transport endpoint "
                       "is not connected\".",
                   "Look for the cause in its log in /var/log/voldfs and in dmesg. To mount it again: " + again);
  }
  if (mount.state == BrokenMount::State::kSilent) {
    return finding("error", "mounts", subject + " does not respond, so programs that use it hang.",
                   "Check whether its voldfs process is stopped or the host is out of memory. If the mount still does "
                   "not respond, kill that process, and mount it again: " +
                       again);
  }
  return finding(
      "error", "mounts", subject + " has system calls that hang or fail, and could not report this to any brick.",
      "Read its log in /var/log/voldfs. Check that the volume is started, that the mount has the volume's secret, and "
      "that it can reach the bricks. Bricks older than release 0.5.0 do not accept such reports.");
}

}  // namespace

std::vector<BrokenMount> broken_mounts(const std::vector<std::string>& expositions) {
  std::vector<BrokenMount> broken;
  std::vector<std::string> unheard;  // They are dead, frozen, or in another network namespace.
  for (const auto& [device, directories] : mounted_volumes()) {
    bool is_heard = false;
    for (const std::string& directory : directories) {
      for (const std::string& text : expositions) {
        if (!is_of_mount(text, device, directory)) continue;
        is_heard = true;
        if (sample_value(text, "voldfs_mount_trouble_unreported") == "1")
          broken.push_back({directory, BrokenMount::State::kUnreported});
      }
    }
    if (!is_heard) unheard.push_back(directories.front());
  }
  probe_mounts(unheard, broken);
  // Mounts may cover each other.
  std::set<std::string> seen;
  std::erase_if(broken, [&](const BrokenMount& mount) { return !seen.insert(mount.directory).second; });
  return broken;
}

Json examine_local_mounts() {
  Json findings = Json::array();
  if (mounted_volumes().empty()) return findings;
  for (const BrokenMount& mount : broken_mounts(local_metrics(kMountMetricsMs)))
    findings.push_back(broken_mount_finding(mount));
  return findings;
}

std::string broken_mount_metrics(const std::vector<std::string>& expositions) {
  constexpr std::array kWords{"dead", "silent", "unreported"};
  Exposition text("voldfs_mgmt_", "");
  for (const BrokenMount& mount : broken_mounts(expositions)) {
    text.add("mount_broken", "Always 1. A mount of this host is dead, is silent, or has trouble that it cannot report.",
             1,
             label("directory", mount.directory) + "," + label("state", kWords.at(static_cast<size_t>(mount.state))));
  }
  return text.take();
}

}  // namespace voldfs::mgmt
