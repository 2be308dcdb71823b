#include "tools/csi/node/daemon.h"

#include <fcntl.h>
#include <linux/magic.h>
#include <spdlog/spdlog.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <unistd.h>

#include <csignal>
#include <cstring>
#include <filesystem>

#include "brick/base/text/input_file.h"
#include "brick/base/text/user_text.h"
#include "brick/base/unique_fd.h"
#include "fuse/daemon/mount_table.h"
#include "fuse/protocol/kernel_version.h"
#include "tools/csi/node/child.h"

namespace voldfs::csi {
namespace {

constexpr int kMountedAlready = 32;  // voldfs's exit status, as mount(8)'s
constexpr char kOomScoreFile[] = "/proc/self/oom_score_adj";
constexpr char kStillStarting[] = "The mount is still starting. The servers are slow or unreachable.";

enum class StartByte : uint8_t { kStarting, kRunning };

struct flock lock_on(StartByte byte, short type) {
  return {.l_type = type, .l_whence = SEEK_SET, .l_start = static_cast<off_t>(byte), .l_len = 1, .l_pid = 0};
}

Result<bool> is_locked(const ClaimFolder& folder, StartByte byte) {
  const std::string path = folder.start_file();
  const unique_fd file(::open(path.c_str(), O_RDONLY | O_CLOEXEC));
  if (!file && errno == ENOENT) return false;
  struct flock holder = lock_on(byte, F_WRLCK);
  if (!file || ::fcntl(file.get(), F_GETLK, &holder) < 0) return fail_errno();
  return holder.l_type != F_UNLCK;
}

// What a child does before it becomes voldfs. The texts are made beforehand, for it may not allocate.
class Escape {
 public:
  explicit Escape(std::string cgroup) : cgroup_(std::move(cgroup)) {}

  bool leave_cgroup() const {
    if (cgroup_.empty()) return true;
    return (::mkdir(cgroup_.c_str(), 0755) == 0 || errno == EEXIST) && put(processes_.c_str(), "0");
  }
  // The pod's score may be 1000, and all pods of a claim depend on its daemon. To go below 0 needs CAP_SYS_RESOURCE.
  bool lower_oom_score() const {
    if (put(kOomScoreFile, oom_score_)) return true;
    put(kOomScoreFile, "0");
    return false;
  }

 private:
  static bool put(const char* path, std::string_view text) {
    const unique_fd file(::open(path, O_WRONLY | O_CLOEXEC));
    return file && ::write(file.get(), text.data(), text.size()) >= 0;
  }

  const std::string cgroup_;
  const std::string processes_ = cgroup_ + "/cgroup.procs";
  const std::string oom_score_ = std::to_string(kDaemonOomScoreAdj);
};

int report_failed(std::string_view step) {
  for (const std::string_view text : {step, std::string_view(": "), std::string_view(::strerrordesc_np(errno))})
    if (::write(STDERR_FILENO, text.data(), text.size()) < 0) break;
  return 1;
}

int become_voldfs(const Escape& escape, const char* start_file, char* const* words) {
  ::setsid();
  const int null = ::open("/dev/null", O_RDWR), file = ::open(start_file, O_WRONLY | O_CREAT | O_APPEND, 0600);
  if (null < 0 || file < 0 || ::dup2(null, STDIN_FILENO) < 0 || ::dup2(null, STDOUT_FILENO) < 0 ||
      ::dup2(file, STDERR_FILENO) < 0)
    return report_failed("cannot open its start file");
  ::closefrom(STDERR_FILENO + 1);  // before the lock, which any close would end
  const struct flock starting = lock_on(StartByte::kStarting, F_WRLCK), running = lock_on(StartByte::kRunning, F_RDLCK);
  if (::fcntl(STDERR_FILENO, F_SETLKW, &starting) < 0 || ::ftruncate(STDERR_FILENO, 0) < 0 ||
      ::fcntl(::open(start_file, O_RDONLY), F_OFD_SETLK, &running) < 0)
    return report_failed("cannot lock its start file");
  if (!escape.leave_cgroup()) return report_failed("cannot leave the plugin's cgroup");
  escape.lower_oom_score();  // check_daemons_can_run() has warned
  sigset_t none;
  ::sigemptyset(&none);
  if (::pthread_sigmask(SIG_SETMASK, &none, nullptr) == 0 && ::chdir("/") == 0) ::execv(words[0], words);
  return report_failed("cannot run voldfs");
}

// The user's options come first, so that the later ones count.
std::string options_for(const DaemonOptions& options, const ClaimId& id, const ClaimRecord& record,
                        const ClaimFolder& folder) {
  return fmt::format(R"(server-port={},{},volume-id={},secret="{}",map-cache="{}/{}",log-file="{}",log-file-mib={}{})",
                     record.port, record.options, id.volume, folder.secret_file(), options.maps, id.volume,
                     folder.log_file(), kDaemonLogMib, id.snapshot.empty() ? "" : ",snapshot=" + id.snapshot);
}

Explained<void> check_cgroup(const std::string& cgroup) {
  struct statfs above {};
  if (::statfs(std::filesystem::path(cgroup).parent_path().c_str(), &above) < 0 || above.f_type != CGROUP2_SUPER_MAGIC)
    return explain(
        cgroup +
        " is not in a cgroup2 file system. The node requires cgroup v2. With an empty --cgroup=, the mounts stay in "
        "the plugin's cgroup and are terminated with the plugin.");
  // Process 1 then is the pod's own, or lies outside of the cgroups that the pod sees.
  if (::getpid() == 1 ||
      read_at_most("/proc/1/cgroup", kStatusSizeMax).value_or("").find("0::/..") != std::string::npos)
    return explain(
        "The mounts would be terminated when this container stops. Run the container with hostPID and the host's "
        "cgroup namespace.");
  return {};
}

}  // namespace

Explained<void> check_daemons_can_run(const DaemonOptions& options) {
  const auto cause = [](int error) { return ": " + std::generic_category().message(error) + "."; };
  if (::access(options.program.c_str(), X_OK) < 0) return explain("Cannot run " + options.program + cause(errno));
  if (auto kernel = fuse::check_running_kernel(); !kernel) return kernel;
  if (!options.cgroup.empty()) {
    if (auto usable = check_cgroup(options.cgroup); !usable) return usable;
  }
  const Escape escape(options.cgroup);
  if (auto left = run_in_child(Deadline::in_ms(kCallMsMax), [&] { return escape.leave_cgroup() ? 0 : errno; }); !left)
    return explain("Cannot move a process into " + options.cgroup + cause(left.error().code) +
                   " Run the plugin in a privileged container.");
  if (!run_in_child(Deadline::in_ms(kCallMsMax), [&] { return escape.lower_oom_score() ? 0 : EACCES; }))
    spdlog::warn("oom_score_not_lowered wanted={} reason=\"it needs CAP_SYS_RESOURCE\"", kDaemonOomScoreAdj);
  return {};
}

Answer<void> start_daemon(const DaemonOptions& options, const ClaimId& id, const ClaimRecord& record,
                          const ClaimFolder& folder, const Deadline& deadline) {
  std::vector<std::string> words{options.program, record.source + "/" + record.path_of(id), record.staging, "-o",
                                 options_for(options, id, record, folder)};
  std::vector<char*> pointers(words.size() + 1);
  std::ranges::transform(words, pointers.begin(), [](std::string& word) { return word.data(); });
  const Escape escape(options.cgroup);
  const std::string start_file = folder.start_file();
  auto child = Child::start([&] { return become_voldfs(escape, start_file.c_str(), pointers.data()); });
  if (!child) return refuse(failure("start voldfs", child.error()));
  const std::optional<int> status = child->wait(deadline);
  if (!status) return refuse(Code::UNAVAILABLE, kStillStarting);
  if (*status == 0 || *status == kMountedAlready) return {};
  const std::string said(trim_blanks(read_at_most(start_file, kStatusSizeMax).value_or("")));
  return refuse(Code::UNAVAILABLE, fmt::format("The mount failed with status {}. {}", *status, said));
}

bool has_daemon(const ClaimFolder& folder) { return is_locked(folder, StartByte::kRunning).value_or(false); }

Result<void> disown_daemon(const ClaimFolder& folder) {
  return ::unlink(folder.start_file().c_str()) < 0 && errno != ENOENT ? fail_errno() : Result<void>();
}

Answer<void> await_start(const ClaimFolder& folder, const std::string& staging, const Deadline& deadline) {
  do {
    const auto is_starting = is_locked(folder, StartByte::kStarting);
    if (!is_starting) return refuse(failure("inspect " + folder.start_file(), is_starting.error()));
    if (!*is_starting || fuse::mount_on(staging.c_str())) return {};
  } while (deadline.pause());
  return refuse(Code::UNAVAILABLE, kStillStarting);
}

}  // namespace voldfs::csi
