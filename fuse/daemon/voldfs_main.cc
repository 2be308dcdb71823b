#include <fcntl.h>
#include <gflags/gflags.h>
#include <linux/capability.h>
#include <malloc.h>
#include <openssl/crypto.h>
#include <spdlog/sinks/basic_file_sink.h>
#include <spdlog/sinks/rotating_file_sink.h>
#include <spdlog/sinks/stdout_sinks.h>
#include <spdlog/spdlog.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <systemd/sd-daemon.h>
#include <unistd.h>

#include <algorithm>
#include <csignal>
#include <cstdio>
#include <cstring>
#include <fstream>
#include <iostream>
#include <string>
#include <thread>

#include "brick/base/config/command_line.h"
#include "brick/base/config/migration_mark.h"
#include "brick/base/config/volume_options.h"
#include "brick/base/descriptors.h"
#include "brick/base/status/metrics_server.h"
#include "brick/client/limits.h"
#include "brick/client/routes.h"
#include "dht/volume.h"
#include "fuse/coherence/kernel_inode.h"
#include "fuse/daemon/guard.h"
#include "fuse/daemon/mount_point.h"
#include "fuse/daemon/session.h"
#include "fuse/daemon/shutdown.h"
#include "fuse/daemon/trouble_reporter.h"
#include "fuse/daemon/under_systemd.h"
#include "fuse/options/mount_options.h"
#include "fuse/options/mount_paths.h"
#include "fuse/options/mount_source.h"
#include "fuse/options/option_list.h"
#include "fuse/protocol/kernel_version.h"
#include "fuse/protocol/limits.h"

DEFINE_string(o, "", "Mount options, separated by commas, such as ro,log-level=debug. See mount.voldfs(8)");
DEFINE_bool(foreground, false, "Stay in the foreground, and log to standard error unless log-file= is set");
DEFINE_bool(sloppy, false, "Ignore mount options that are unknown or unsupported");
DEFINE_bool(fake, false, "Check the source and the options, but do not mount");
DEFINE_string(namespace, "", "Mount in the mount namespace of this process id or namespace file");

namespace voldfs::fuse {
namespace {

constexpr int kFailed = 1, kAlreadyMounted = 32;  // of mount(8)
constexpr int kWrongCommandLine = 2;

struct Job {
  std::string source_text, directory;
  MountNamespace space;  // of the directory
  MountSource source;
  MountOptions options;
  std::optional<std::string> subdirectory;  // of subdir-mount=, which overrides the source's
};

Explained<void> start_log(const Job& job) {
  std::shared_ptr<spdlog::logger> logger;
  if (FLAGS_foreground && job.options.log_file.empty()) {
    logger = spdlog::stderr_logger_mt("voldfs");
  } else {
    const std::string path = job.options.log_file.empty() ? default_log_file(job.directory) : job.options.log_file;
    const auto refuse = [&path](int error) {
      return explain("cannot write the log file " + path +
                     " (use log-file=FILE to choose another): " + std::strerror(error));
    };
    if (path.ends_with('/')) return refuse(EISDIR);  // spdlog would make that directory
    try {
      const size_t size_max = size_t{job.options.log_file_mib} << 20;
      logger = size_max == 0 ? spdlog::basic_logger_mt("voldfs", path)
                             : spdlog::rotating_logger_mt("voldfs", path, size_max, 1);
    } catch (const spdlog::spdlog_ex&) {
      const unique_fd again(::open(path.c_str(), O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0644));
      return refuse(again ? EIO : errno);
    }
    logger->flush_on(spdlog::level::info);
  }
  logger->set_level(spdlog::level::from_str(job.options.log_level.value_or(kClientLogLevelOption.default_value)));
  spdlog::set_default_logger(std::move(logger));
  return {};
}

// The directory of the volume that is to be the mount's root.
Explained<dht::NodePtr> find_root(dht::Volume& volume, const std::string& path) {
  dht::NodePtr node = volume.root();
  for (size_t start = 0; start < path.size();) {
    const size_t end = std::min(path.find('/', start), path.size());
    const std::string name = path.substr(start, end - start);
    start = end + 1;
    if (name.empty()) continue;
    const auto found = volume.lookup(node, name, {});
    if (!found) return explain("directory " + path + " in the volume: " + std::strerror(found.error().code));
    if (!found->node->is_directory()) return explain(path + " in the volume is not a directory");
    node = found->node;
  }
  return node;
}

// The volume's option, when the mount has none of its own.
void heed_log_level(const dht::VolumeMap& map) {
  const auto level = kClientLogLevelOption.in(map.options);
  if (level == spdlog::get_level()) return;
  spdlog::set_level(level);
  spdlog::info("log_level level={}", spdlog::level::to_string_view(level));
}

Explained<std::unique_ptr<dht::Volume>> open_volume(const Job& job, FoundVolume found, uint32_t wait_ms) {
  dht::VolumeOptions options;
  options.make_node = make_kernel_inode;
  options.rests_between_limits = true;
  options.client.connections_max = job.options.connections;
  options.client.use_unix_sockets = job.options.unix_sockets;
  options.client.secret_source = follow_secret(found, job.directory);
  if (!found.servers.empty()) options.client.routes = std::make_shared<client::Routes>(found.servers);
  options.on_brick_down = job.options.on_brick_down;
  if (job.options.brick_timeout_s) options.down_timeout_ms = *job.options.brick_timeout_s * 1000;
  options.write_behind = job.options.write_behind;
  if (job.options.write_behind_mib) options.write_behind_bytes = *job.options.write_behind_mib << 20;
  if (!job.options.log_level) options.heed_map = heed_log_level;
  const std::string& name = job.source.volume;  // empty: a map file was named
  if (!found.cached_map.empty()) {
    options.save_map = [path = found.cached_map, name](std::string_view json) {
      // Renamed, it leaves the copy to the volume that has the name now.
      if (const auto map = dht::VolumeMap::parse(json); map && map->name == name) save_map(path, json);
    };
  }
  if (const auto mark = found.map.options.find(kMigrationMark); mark != found.map.options.end())
    return explain("Volume " + found.map.name + " cannot be mounted during its " + mark->second +
                   ". For the next step, run this on a server: voldctl volume " + mark->second + "-glusterfs " +
                   found.map.name + " status.");
  auto volume = dht::Volume::open(std::move(found.map), std::move(found.secret), std::move(options), wait_ms);
  // Its bricks know of a rename that the map was too old for.
  if (volume && !name.empty() && (*volume)->map()->name != name)
    return explain("Volume " + name + " has been renamed to " + (*volume)->map()->name + ".");
  return volume;
}

Explained<std::unique_ptr<dht::Volume>> open_volume(const Job& job) {
  auto found = find_volume(job.source, job.options);
  if (!found) return explain(std::move(found.error()));
  // The bricks of this machine do not see a mount in another namespace.
  if (job.space.is_own())
    if (auto apart = check_hides_nothing(job.directory, found->map); !apart) return explain(std::move(apart.error()));
  const bool from_copy = found->from_copy;
  // The named server may just have died, so that the copy is all there is, and its sets are still electing.
  const uint32_t copy_wait_ms = kMountWaitCopyMs + (found->map.is_replicated() ? uint32_t{client::kSetDownMs} : 0);
  auto volume = open_volume(job, std::move(*found), from_copy ? copy_wait_ms : kMountWaitMs);
  if (volume || !from_copy) return volume;
  found = find_volume(job.source, job.options, Copies::kNot);
  if (!found)
    return explain(volume.error() + " Fetching the current volume configuration also failed: " + found.error());
  return open_volume(job, std::move(*found), kMountWaitMs);
}

// Gives the mount its volume and its root, which is live or a snapshot's.
Explained<void> open_tree(Job& job, Mount& mount) {
  std::string& snapshot = job.options.snapshot;
  if (snapshot.empty()) snapshot = take_snapshot_name(job.source, job.options);
  const std::string path = job.subdirectory.value_or(job.source.subdirectory);
  auto volume = open_volume(job);
  if (!volume) return explain(std::move(volume.error()));
  mount.volume = std::move(*volume);
  if (snapshot.empty() && has_snapshots_key(*mount.volume))
    return explain("This key can only read the snapshots of volume " + mount.volume->map()->name +
                   ". Mount a snapshot with -o snapshot=NAME, or use a key with full rights.");
  auto root = find_root(*mount.volume, snapshot.empty() ? path : "");
  if (!root) return explain(std::move(root.error()));
  mount.root = *root;
  mount.snapshots = std::make_unique<Snapshots>(*mount.volume, mount.root->id(), mount.behaviour.is_exported);
  if (snapshot.empty()) return {};
  const auto top = mount.snapshots->root_to_mount(snapshot, path);
  if (!top) return explain(top.error());
  mount.snapshots->nodes.count(FUSE_ROOT_ID, *top);
  return {};
}

// What the kernel does for an application by passthrough, it does with this process's rights. So no reserved blocks and
// no quota beyond its limit for anybody, and a write takes suid and sgid away whoever writes.
void give_up_rights() {
  __user_cap_header_struct header{_LINUX_CAPABILITY_VERSION_3, 0};
  __user_cap_data_struct sets[2]{};
  const bool known = ::syscall(SYS_capget, &header, sets) == 0;
  sets[0].effective &= ~(1u << CAP_SYS_RESOURCE | 1u << CAP_FSETID);
  if (!known || ::syscall(SYS_capset, &header, sets) < 0)
    spdlog::warn("rights_not_given_up error=\"{}\"", std::strerror(errno));
}

Explained<void> adjust_oom_score(int score) {
  const unique_fd file(::open("/proc/self/oom_score_adj", O_WRONLY | O_CLOEXEC));
  const std::string text = std::to_string(score);
  if (file && ::write(file.get(), text.data(), text.size()) >= 0) return {};
  const int error = errno;
  return explain("cannot set oom-score-adj=" + text + ": " + std::strerror(error) +
                 (error == EACCES ? "; lowering it requires CAP_SYS_RESOURCE" : ""));
}

// Ends the mount at SIGTERM or SIGINT.
class Terminator {
 public:
  // Before any other thread is made: they inherit the mask.
  Terminator() {
    ::sigemptyset(&signals_);
    for (const int signal : {SIGTERM, SIGINT, SIGHUP}) ::sigaddset(&signals_, signal);
    ::pthread_sigmask(SIG_BLOCK, &signals_, nullptr);
    ::signal(SIGPIPE, SIG_IGN);
    ::signal(SIGXFSZ, SIG_IGN);  // it writes files for applications, whose limit is not its own
  }
  ~Terminator() { stop(); }
  // Whether the mount is to end before it has begun. REQUIRES: nobody watches yet.
  bool signalled_early() const {
    sigset_t pending;
    ::sigpending(&pending);
    for (const int signal : {SIGTERM, SIGINT, SIGHUP})
      if (::sigismember(&pending, signal) == 1) return true;
    return false;
  }
  void watch(std::function<void()> end_mount) {
    thread_ = std::thread([this, end_mount = std::move(end_mount)] {
      int signal = 0;
      ::sigwait(&signals_, &signal);
      if (over_) return;
      signalled_ = true;
      spdlog::info("mount_ending signal={}", signal);
      end_mount();
    });
  }
  bool signalled() const { return signalled_; }
  void stop() {
    if (!thread_.joinable()) return;
    over_ = true;
    ::pthread_kill(thread_.native_handle(), SIGTERM);
    thread_.join();
  }

 private:
  sigset_t signals_;
  std::atomic<bool> over_ = false, signalled_ = false;
  std::thread thread_;
};

// What may make the mount faster; empty: nothing that is a setting.
std::string advice(const Mount& mount) {
  std::string setting;  // none before kernel 6.14
  std::ifstream("/sys/module/fuse/parameters/enable_uring") >> setting;
  if (mount.over_io_uring || mount.behaviour.over_io_uring == OverIoUring::kOff || setting != "N") return {};
  return "mounted. FUSE over io_uring may be faster, but is disabled on this machine. To enable it, run `echo Y > "
         "/sys/module/fuse/parameters/enable_uring` and mount again (see IO_URING in mount.voldfs(8))";
}

// Mounts and serves until the end. `ready` is called once the kernel answers for the mount, with advice or nothing.
Explained<void> serve(Job& job, const std::function<void(const std::string&)>& ready) {
  if (const auto room = make_room_for_descriptors(); !room)
    spdlog::warn("descriptor_limit_low error=\"{}\"", std::strerror(room.error().code));
  Terminator terminator;
  if (job.options.oom_score_adj)
    if (auto adjusted = adjust_oom_score(*job.options.oom_score_adj); !adjusted) return adjusted;
  give_up_rights();
  Mount mount;
  mount.behaviour = job.options.behaviour;
  mount.options = FLAGS_o;
  if (job.options.ino32) mount.ino32 = std::make_unique<Ino32Table>();
  if (auto opened = open_tree(job, mount); !opened) return opened;
  if (terminator.signalled_early()) return {};

  MountPointOptions how;
  how.source = job.source_text;
  how.flags = job.options.mount_flags;
  if (mount.snapshots->nodes.find(FUSE_ROOT_ID)) how.flags |= MS_RDONLY | MS_NOSUID | MS_NODEV;
  how.allow_other = job.options.allow_other;
  how.contexts = job.options.contexts;
  auto point = MountPoint::mount(job.space, job.directory, how);
  if (!point) return explain(std::move(point.error()));
  auto session = Session::start(mount, point->take_device());
  if (!session) {
    point->disconnect();
    return explain(std::move(session.error()));
  }
  const Guard guard(*point, job.options.auto_unmount);
  terminator.watch([&] { shut_down(*point, mount, **session); });
  point->set_readahead(kReadaheadKib);
  if (auto works = point->check(); !works) {
    const bool ended = terminator.signalled();  // told to end by a signal, before it was ready
    if (!ended) point->disconnect();
    terminator.stop();
    (*session)->wait(kUnmountWaitMs);
    if (!ended) return works;
    return {};
  }
  spdlog::info("mount_begun source={} directory={} bricks={}", job.source_text, point->directory(),
               mount.volume->map()->bricks.size());
  const TroubleReporter troubles(mount, point->directory(), point->id().device);
  const auto metrics = MetricsServer::start(
      "voldfs/mount/" + std::to_string(::getpid()),
      [&, labels = label("volume", mount.volume->map()->name) + "," + label("directory", point->directory())] {
        return mount.metrics.prometheus(labels, mount.volume->brick_use(), mount.backings.get()) +
               troubles.prometheus(labels);
      });
  if (!metrics) spdlog::warn("metrics_not_served error=\"{}\"", std::strerror(metrics.error().code));
  const std::string faster = advice(mount);
  if (!faster.empty()) spdlog::info("mount_advice text=\"{}\"", faster);
  ready(faster);
  (*session)->wait_over();
  terminator.stop();
  send_gathered_writes(*point, mount);
  if (!(*session)->wait(kUnmountWaitMs)) {
    // They wait for a brick that is down: nobody is left to hear the answer.
    spdlog::warn("mount_ended_with_requests directory={}", point->directory());
    spdlog::shutdown();
    std::_Exit(0);
  }
  spdlog::info("mount_ended directory={}", point->directory());
  return {};
}

// The child that serves tells by a plus, and advice for people behind it, that the mount works, or by a sentence that
// it does not.
int serve_in_background(Job& job) {
  int ends[2];
  if (::pipe2(ends, O_CLOEXEC) < 0) return std::perror("voldfs: pipe"), kFailed;
  const pid_t child = ::fork();
  if (child < 0) return std::perror("voldfs: fork"), kFailed;
  if (child > 0) {
    ::close(ends[1]);
    std::string told;
    char buffer[512];
    for (ssize_t size; (size = ::read(ends[0], buffer, sizeof buffer)) > 0;)
      told.append(buffer, static_cast<size_t>(size));
    if (told.starts_with('+')) {
      if (told.size() > 1 && ::isatty(STDERR_FILENO)) std::cerr << "voldfs: " << told.substr(1) << "\n";
      return 0;
    }
    std::cerr << "voldfs: "
              << (told.empty() ? "the mount process exited before the mount was ready; see its log" : told) << "\n";
    ::waitpid(child, nullptr, 0);
    return kFailed;
  }
  ::close(ends[0]);
  if (::chdir("/") < 0) std::perror("voldfs: chdir /");
  unique_fd tell(ends[1]);
  const auto say = [&tell](const std::string& what) {
    if (::write(tell.get(), what.data(), what.size()) < 0) spdlog::warn("nobody_waits_for_mount");
    tell.reset();
  };
  // Not before the mount is there: autofs lets whoever makes it pass by the process group, and all others wait for it
  // (autofs_oz_mode() in fs/autofs/autofs_i.h). And who gives up waiting by Ctrl-C ends this too.
  const auto detach = [] {
    ::setsid();
    const int null = ::open("/dev/null", O_RDWR);
    for (const int fd : {STDIN_FILENO, STDOUT_FILENO, STDERR_FILENO}) ::dup2(null, fd);
    if (null > STDERR_FILENO) ::close(null);
  };
  auto logging = start_log(job);
  leave_login(job.directory);
  auto done = logging ? serve(job, [&](const std::string& faster) { detach(), say("+" + faster); }) : logging;
  if (done) return 0;
  if (!tell) {
    spdlog::error("mount_failed reason=\"{}\"", done.error());
  } else {
    say(done.error());
  }
  return kFailed;
}

int serve_in_foreground(Job& job) {
  if (auto logging = start_log(job); !logging) return std::cerr << "voldfs: " << logging.error() << "\n", kFailed;
  const auto done = serve(job, [](const std::string&) { ::sd_notify(0, "READY=1"); });
  if (done) return 0;
  std::cerr << "voldfs: " << done.error() << "\n";
  return kFailed;
}

int refuse(const std::string& why) {
  std::cerr << "voldfs: " << why << "\n";
  return kFailed;
}

int remount(const Job& job) {
  if (auto changed = change_flags(job.space, job.directory, job.options.mount_flags); !changed)
    return refuse(changed.error());
  // mount(8) hands on those of fstab too, which the mount has.
  std::optional<std::string> has;
  static_cast<void>(job.space.run([&] { has = options_of(job.directory); }));
  if (const std::string options = has ? without_effect(FLAGS_o, *has) : ""; !options.empty())
    std::cerr
        << "voldfs: a remount cannot change these options: " << options
        << ". Unmount and mount again, or set the corresponding volume option, which takes effect immediately (for "
           "example, `voldctl volume set VOLUME client.on-brick-down error`).\n";
  return 0;
}

// Reads what is to be mounted, and makes the paths of the options absolute.
Explained<void> read_source(const std::string& text, Job& job) {
  auto source = MountSource::parse(text);
  if (!source) return explain(std::move(source.error()));
  job.source = std::move(*source);
  job.source_text = job.source.map_file.empty() ? text : job.source.map_file;
  if (!job.options.subdirectory.empty()) {
    auto subdirectory = normal_subdirectory(job.options.subdirectory);
    if (!subdirectory) return explain(std::move(subdirectory.error()));
    job.subdirectory = std::move(*subdirectory);
  }
  for (std::string* file : {&job.options.secret, &job.options.map_cache, &job.options.log_file}) {
    auto path = absolute_path(*file);
    if (!path) return explain(std::move(path.error()));
    *file = std::move(*path);
  }
  return {};
}

int run(const std::string& source, const std::string& directory) {
  Job job;
  if (auto parsed = parse_mount_options(FLAGS_o, FLAGS_sloppy, job.options); !parsed) return refuse(parsed.error());
  const auto read = job.options.remount ? Explained<void>() : read_source(source, job);
  if (FLAGS_fake) return read ? 0 : refuse(read.error());
  auto space = MountNamespace::find(FLAGS_namespace);
  if (!space) return refuse(space.error());
  job.space = std::move(*space);
  auto where = find_directory(job.space, directory);
  if (!where) return refuse(where.error());
  job.directory = std::move(*where);
  if (job.options.remount) return remount(job);
  if (is_mounted(job.space, job.directory))
    return std::cerr << "voldfs: " << directory << " is already mounted\n", kAlreadyMounted;
  if (auto kernel = check_running_kernel(); !kernel) return refuse(kernel.error());
  if (!read) return refuse(read.error());
  ::mkdir("/var/log/voldfs", 0755);
  return FLAGS_foreground ? serve_in_foreground(job) : serve_in_background(job);
}

}  // namespace
}  // namespace voldfs::fuse

int main(int argc, char** argv) {
  // Any worker makes nodes, and they live long. With an arena for each, what one has been given back would be of no use
  // to the next. What a request needs for itself comes from the thread's own cache, without a lock.
  ::mallopt(M_ARENA_MAX, 1);
  // Workers are detached. One that is still ending frees its OpenSSL state, which a cleanup at exit would free too.
  if (::OPENSSL_init_crypto(OPENSSL_INIT_NO_ATEXIT, nullptr) != 1)
    return voldfs::fuse::refuse("cannot initialize OpenSSL");
  std::vector<std::string> words = voldfs::fuse::join_option_flags({argv, argv + argc});
  std::vector<char*> pointers;
  for (std::string& word : words) pointers.push_back(word.data());
  pointers.push_back(nullptr);
  argc = static_cast<int>(words.size());
  argv = pointers.data();
  voldfs::parse_command_line(
      "mounts a volume.\n\n  voldfs [--foreground] MAPFILE DIRECTORY [-o OPTIONS]\n"
      "  voldfs [--foreground] SERVER[,SERVER..]:/VOLUME[/SUBDIRECTORY] DIRECTORY [-o OPTIONS]",
      &argc, &argv);
  if (argc != 3) {
    std::cerr << "voldfs: expected a volume and a mount point: voldfs MAPFILE|SERVER:/VOLUME DIRECTORY [-o OPTIONS]\n";
    return voldfs::fuse::kWrongCommandLine;
  }
  const int status = voldfs::fuse::run(argv[1], argv[2]);
#if !defined(__SANITIZE_ADDRESS__) && !defined(__SANITIZE_THREAD__)  // those report at exit
  // Detached threads may still use what the destructors of statics would free.
  std::fflush(nullptr);
  std::_Exit(status);
#endif
  return status;
}
