#include "tests/lib/mount.h"

#include <arpa/inet.h>
#include <fcntl.h>
#include <gtest/gtest.h>
#include <linux/capability.h>
#include <sched.h>
#include <signal.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/un.h>
#include <sys/vfs.h>
#include <sys/wait.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <fstream>
#include <numeric>
#include <sstream>
#include <thread>

#include "brick/base/unique_fd.h"
#include "brick/client/connection.h"
#include "dht/map/secret.h"
#include "dht/map/volume_map.h"
#include "tests/lib/endless_rebalance.h"
#include "tests/lib/eventually.h"
#include "tests/lib/fuse_transport.h"
#include "tests/lib/loopback.h"
#include "tests/lib/machine.h"
#include "tests/lib/programs.h"
#include "tests/lib/replica_processes.h"
#include "tests/lib/seed.h"
#include "tests/lib/servers_key.h"
#include "tests/lib/time_scale.h"

namespace voldfs::test {
namespace {

constexpr int kStartMs = 30'000;   // of a brick or a mount, on a busy machine
constexpr int kCheckMs = 120'000;  // voldcheck(8) on all bricks of a test
constexpr long kFuseMagic = 0x65735546;

[[noreturn]] void give_up(const std::string& why) {
  std::fprintf(stderr, "mount harness: %s\n", why.c_str());
  std::abort();
}

// After a system call.
[[noreturn]] void die(const std::string& what) { give_up(what + ": " + std::strerror(errno)); }

// What `process` was started for has not come.
[[noreturn]] void give_up_on(Process& process, const std::string& what, const std::string& logs) {
  const std::string why = process.is_running() ? "does not serve after " + std::to_string(kStartMs) + " ms"
                                               : "has ended " + process.how_it_ended();
  give_up(what + " " + why + ":\n" + logs);
}

// Mounts are the test's own, and end with it.
void enter_private_namespace() {
  static thread_local bool entered = false;
  if (entered) return;
  if (::unshare(CLONE_NEWNS) < 0) die("unshare(CLONE_NEWNS)");
  if (::mount("none", "/", nullptr, MS_REC | MS_PRIVATE, nullptr) < 0) die("mount --make-rprivate /");
  entered = true;
}

bool is_accepted_at(int socket, const std::string& path) {
  sockaddr_un own{};
  int listens = 0;
  socklen_t own_size = sizeof own, flag_size = sizeof listens;
  return ::getsockname(socket, reinterpret_cast<sockaddr*>(&own), &own_size) == 0 && own.sun_family == AF_UNIX &&
         path == own.sun_path && ::getsockopt(socket, SOL_SOCKET, SO_ACCEPTCONN, &listens, &flag_size) == 0 && !listens;
}

// The connections that a process has accepted at a unix socket; returns how many they were.
size_t shut_down_accepted(pid_t pid, const std::string& path) {
  const unique_fd process(static_cast<int>(::syscall(SYS_pidfd_open, pid, 0)));
  size_t count = 0;
  std::error_code gone;
  for (const auto& entry : std::filesystem::directory_iterator("/proc/" + std::to_string(pid) + "/fd", gone)) {
    if (!entry.is_socket(gone)) continue;
    const int number = std::stoi(entry.path().filename());
    const unique_fd copy(static_cast<int>(::syscall(SYS_pidfd_getfd, process.get(), number, 0)));
    count += is_accepted_at(copy.get(), path) && ::shutdown(copy.get(), SHUT_RDWR) == 0;
  }
  return count;
}

bool accepts(uint16_t port) {
  unique_fd socket(::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0));
  sockaddr_in address{};
  address.sin_family = AF_INET;
  address.sin_port = htons(port);
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  return ::connect(socket.get(), reinterpret_cast<sockaddr*>(&address), sizeof address) == 0;
}

std::string contents(const std::filesystem::path& path) {
  std::ostringstream out;
  out << std::ifstream(path).rdbuf();
  return out.str();
}

// VOLDFS_TEST_DAEMONS names a directory with other builds of the two daemons, such as those with a sanitizer.
std::string path_of_program(const std::string& program) {
  const char* const daemons = ::getenv("VOLDFS_TEST_DAEMONS");
  return (daemons && (program == "voldbrick" || program == "voldfs") ? daemons : programs()) / program;
}

std::string end_of(const std::string& text) { return text.substr(text.size() - std::min<size_t>(text.size(), 8192)); }

bool is_fuse(const std::filesystem::path& path) {
  struct statfs found {};
  return ::statfs(path.c_str(), &found) == 0 && found.f_type == kFuseMagic;
}

}  // namespace

uint64_t resident_kib(pid_t pid) {
  std::ifstream status("/proc/" + std::to_string(pid) + "/status");
  for (std::string line; std::getline(status, line);)
    if (line.starts_with("VmRSS:")) return std::strtoull(line.c_str() + 6, nullptr, 10);
  return 0;
}

std::string mount_options(const std::string& own) {
  const std::string common = common_mount_options();
  return common + (common.empty() || own.empty() ? "" : ",") + own;
}

bool mounts_are_over_io_uring() { return must_use_io_uring("") && kernel_has_fuse_over_io_uring(); }

bool wait_until(int deadline_ms, const std::function<bool()>& condition) {
  const auto deadline = std::chrono::steady_clock::now() + std::chrono::milliseconds(deadline_ms) * time_scale();
  while (!condition()) {
    if (std::chrono::steady_clock::now() > deadline) return false;
    std::this_thread::sleep_for(std::chrono::milliseconds(5));
  }
  return true;
}

Process::Process(const std::string& program, const std::vector<std::string>& arguments,
                 const std::filesystem::path& log, size_t descriptors, const std::string& network)
    : log_(log) {
  const std::string path = path_of_program(program);
  std::vector<char*> argv = {const_cast<char*>(path.c_str())};
  for (const std::string& argument : arguments) argv.push_back(const_cast<char*>(argument.c_str()));
  argv.push_back(nullptr);
  const pid_t parent = ::getpid();
  pid_ = ::fork();
  if (pid_ < 0) die("fork");
  if (pid_ > 0) return;
  ::prctl(PR_SET_PDEATHSIG, SIGKILL);
  if (::getppid() != parent) ::_exit(1);
  ::setsid();
  if (!network.empty() && ::setns(::open(network.c_str(), O_RDONLY | O_CLOEXEC), CLONE_NEWNET) != 0) ::_exit(1);
  const rlimit limit{descriptors, descriptors};
  if (descriptors != 0 && ::setrlimit(RLIMIT_NOFILE, &limit) != 0) ::_exit(1);
  if (descriptors != 0) ::prctl(PR_CAPBSET_DROP, CAP_SYS_RESOURCE);  // by which it would have more
  const int out = ::open(log.c_str(), O_WRONLY | O_CREAT | O_APPEND, 0644);
  ::dup2(out, STDOUT_FILENO), ::dup2(out, STDERR_FILENO);
  ::execv(path.c_str(), argv.data());
  std::fprintf(stderr, "cannot run %s: %s\n", path.c_str(), std::strerror(errno));
  ::_exit(127);
}

Process::~Process() { kill_hard(); }

bool Process::reap(int options) {
  if (pid_ < 0) return true;
  if (::waitpid(pid_, &status_, options) != pid_) return false;
  pid_ = -1;
  EXPECT_FALSE(has_crashed(status_)) << "the end of " << log_ << ":\n" << end_of(contents(log_));
  return true;
}

bool Process::is_running() { return !reap(WNOHANG); }

void Process::kill_hard() {
  if (pid_ < 0) return;
  ::kill(pid_, SIGKILL);
  reap(0);
}

int Process::terminate(int deadline_ms) {
  if (pid_ >= 0) ::kill(pid_, SIGTERM);
  if (!wait_until(deadline_ms, [this] { return reap(WNOHANG); })) return kill_hard(), -1;
  return WIFEXITED(status_) ? WEXITSTATUS(status_) : -1;
}

std::string Process::how_it_ended() const {
  return WIFSIGNALED(status_) ? "by signal " + std::to_string(WTERMSIG(status_))
                              : "with status " + std::to_string(WEXITSTATUS(status_));
}

Child::Child(const std::function<int()>& run) : pid_(::fork()) {
  if (pid_ < 0) die("fork");
  if (pid_ == 0) ::_exit(run());
}

Child::~Child() {
  if (pid_ > 0) ::kill(pid_, SIGKILL), ::waitpid(pid_, nullptr, 0);
}

void Child::signal(int number) { ::kill(pid_, number); }

int Child::wait(int deadline_ms) {
  int status = 0;
  if (!wait_until(deadline_ms, [&] { return ::waitpid(pid_, &status, WNOHANG) == pid_; })) return -1;
  pid_ = -1;
  return WIFEXITED(status) ? WEXITSTATUS(status) : 256;
}

namespace {

MountedVolume::Options with_file_system(MountedVolume::Options options) {
  constexpr uint64_t kAmpleMib = 16'384;
  if (!options.file_system.empty()) return options;
  const char* const chosen = std::getenv("VOLDFS_TEST_FILE_SYSTEM");
  options.file_system = chosen != nullptr ? chosen : "ext4";
  if (chosen != nullptr && options.disk_mib.empty()) options.disk_mib.resize(options.bricks, kAmpleMib);
  return options;
}

std::string mkfs_command(const MountedVolume::Options& options) {
  if (options.file_system == "zfs") return "zfs-disk make ";
  if (options.file_system != "ext4") return "mkfs." + options.file_system + " -q -f >/dev/null ";
  return "mkfs.ext4 -q -F -b 4096 -m " + std::to_string(options.reserve_percent) + " ";
}

// A power cut of btrfs is a copy of its image, during which it must not commit by itself.
std::string mount_command(const MountedVolume::Options& options) {
  if (options.file_system == "zfs") return "zfs-disk mount ";
  return options.file_system == "btrfs" ? "mount -o loop,commit=3600 " : "mount -o loop ";
}

}  // namespace

MountedVolume::MountedVolume(const Options& options) : options_(with_file_system(options)) {
  enter_private_namespace();
  spawner_.emplace();
  std::filesystem::permissions(directory_, std::filesystem::perms(0755));
  std::filesystem::create_directory(native());
  if (options.disks_in_memory) {
    const uint64_t mib = std::accumulate(options.disk_mib.begin(), options.disk_mib.end(), uint64_t{4});
    const std::string size = "size=" + std::to_string(mib) + "M";
    std::filesystem::create_directory(disk_memory());
    if (::mount("none", disk_memory().c_str(), "tmpfs", 0, size.c_str()) < 0) die("mount tmpfs");
    disks_.push_back(disk_memory());
  }

  dht::VolumeMap map;
  map.volume = Id::random(), map.incarnation = Id::random();
  map.name = "test";
  volume_ = map.volume;
  map.root_home = 1;
  std::vector<dht::Target> targets;
  for (size_t i = 0; i < options.bricks; i++) {
    dht::BrickEntry entry = add_brick();
    targets.push_back({entry.ordinal, entry.id, entry.weight});
    map.bricks.push_back(std::move(entry));
  }
  map.layouts.emplace_back(1, dht::HashRule::kXxh3Rendezvous1, std::move(targets));
  std::ofstream(map_file()) << map.to_json();
  if (auto made = dht::make_secret(map_file().string() + ".secret"); !made) give_up(made.error());
  write_servers_key(map_file(), map.volume);
  for (const Brick& brick : bricks_)
    if (brick.replicas) brick.replicas->start_all();  // the sets form side by side
  for (size_t i = 0; i < options.bricks; i++) start_brick(i);
  start_rebalance_ = [this, map] { rebalance_ = std::make_unique<EndlessRebalance>(map, map_file()); };
  if (options.rebalances || environment("VOLDFS_TEST_REBALANCE", 0) != 0) start_rebalance();
}

MountedVolume::~MountedVolume() {
  if (connections_cut_ == 0u) ADD_FAILURE() << "connections were to be cut, and none was";
  for (Mount& mount : mounts_) end(mount);
  mounts_.clear();
  stop_rebalance();
  if (!is_checked_ && !testing::Test::HasFailure() && check_bricks(client_was_killed_) != 0)
    ADD_FAILURE() << "the bricks are not as they should:\n" << logs();
  bricks_.clear();
  for (const auto& disk : disks_) ::umount2(disk.c_str(), MNT_DETACH);
}

dht::BrickEntry MountedVolume::add_brick() {
  const size_t i = bricks_.size();
  Brick& brick = bricks_.emplace_back();
  brick.path = directory_ / ("brick" + std::to_string(i + 1));
  brick.reserved = bind_loopback();
  std::filesystem::create_directory(brick.path);
  if (i < options_.disk_mib.size() && options_.disk_mib[i] != 0) make_disk(brick.path, options_.disk_mib[i]);
  if (options_.fill) options_.fill(i, brick.path);
  dht::BrickEntry entry;
  entry.id = Id::random();
  entry.ordinal = static_cast<uint16_t>(i + 1);
  entry.unix_socket = brick.unix_socket = directory_ / ("brick" + std::to_string(i + 1) + ".sock");
  entry.node = "local", entry.host = "127.0.0.1", entry.port = brick.reserved.port, entry.path = brick.path;
  if (is_replicated()) add_replicas(i, entry);
  return entry;
}

void MountedVolume::replicate(dht::VolumeMap& map, Replicas replicas) {
  options_.replicas = replicas;
  for (size_t i = 0; i < bricks_.size(); i++) add_replicas(i, map.bricks.at(i));
}

// The loop device goes with the mount, and that with the test's namespace.
void MountedVolume::make_disk(const std::filesystem::path& at, uint64_t mib) {
  const bool in_memory = options_.disks_in_memory;
  const std::string image = (in_memory ? disk_memory() / at.filename() : at).string() + ".img";
  const std::string size = std::to_string(mib) + "M ";
  std::string make = "truncate -s " + size + image + " && " + mkfs_command(options_) + image;
  if (in_memory) make += " && fallocate -l " + size + image;  // the journal too has its place
  make += " && " + mount_command(options_) + image + " " + at.string();
  if (in_memory) make += " && fstrim " + at.string();  // and what is free has none
  if (std::system(make.c_str()) != 0) die("no loop file system at " + at.string());
  disks_.push_back(at);
}

void MountedVolume::mount_disk(const std::filesystem::path& at, bool is_new) const {
  const std::string image = at.string() + ".img ";
  const Output output =
      shell((is_new ? mkfs_command(options_) + image + "&& " : "") + mount_command(options_) + image + at.string());
  EXPECT_EQ(output.code, 0) << output;
}

void MountedVolume::add_replicas(size_t index, dht::BrickEntry& entry) {
  ReplicaProcesses::Options options{volume_, options_.brick_flags, options_.brick_descriptors, options_.hosts};
  options.flags.push_back("--map=" + map_file().string());
  bricks_[index].replicas = std::make_unique<ReplicaProcesses>(entry, options_.replicas, *spawner_, std::move(options));
  entry.replicas = replicas(index).entries();
  entry.host = entry.replicas.front().host;
  if (index >= options_.disk_mib.size() || options_.disk_mib[index] == 0) return;
  for (size_t i = 1; i < entry.replicas.size(); i++) make_disk(entry.replicas[i].path, options_.disk_mib[index]);
}

std::filesystem::path MountedVolume::brick_path(size_t index) const {
  return is_replicated() ? replicas(index).path(replicas(index).last_primary()) : bricks_[index].path;
}

Process& MountedVolume::brick(size_t index) {
  if (!is_replicated()) return *bricks_[index].process;
  return replicas(index).process(replicas(index).last_primary());  // the same one for SIGSTOP and SIGCONT
}

void MountedVolume::start_brick(size_t index) {
  Brick& brick = bricks_[index];
  if (brick.replicas) {
    brick.replicas->start_all();
    if (!brick.replicas->await_settled()) give_up("a set does not settle:\n" + brick.replicas->describe() + logs());
    return;
  }
  std::vector<std::string> flags{"--path=" + brick.path.string(), "--map=" + map_file().string(), "--init",
                                 "--listen=127.0.0.1:" + std::to_string(brick.reserved.port),
                                 "--unix=" + brick.unix_socket};
  flags.insert(flags.end(), options_.brick_flags.begin(), options_.brick_flags.end());
  spawner_->run([&] {
    brick.process = std::make_unique<Process>(
        "voldbrick", flags, directory_ / ("brick" + std::to_string(index + 1) + ".log"), options_.brick_descriptors);
  });
  const auto is_decided = [&] { return accepts(brick.reserved.port) || !brick.process->is_running(); };
  if (!wait_until(kStartMs, is_decided) || !brick.process->is_running()) give_up_on(*brick.process, "a brick", logs());
}

// ss(8) needs a kernel with CONFIG_INET_DIAG_DESTROY, and cannot cut unix sockets.
void MountedVolume::cut_connections(size_t index) {
  const ReplicaEntry* const primary = is_replicated() ? &replicas(index).entries()[replicas(index).primary()] : nullptr;
  const uint16_t port = primary ? primary->port : bricks_[index].reserved.port;
  const Output cut = shell("ss --kill --tcp --numeric --no-header dport = " + std::to_string(port));
  EXPECT_EQ(cut.code, 0) << cut;
  connections_cut_ = connections_cut_.value_or(0) + static_cast<size_t>(std::ranges::count(cut.out, '\n')) +
                     shut_down_accepted(brick(index).pid(), primary ? primary->unix_socket : bricks_[index].unix_socket);
}

void MountedVolume::kill_brick(size_t index) {
  if (is_replicated()) replicas(index).kill(replicas(index).primary());
  else brick(index).kill_hard();
}

void MountedVolume::take_down(size_t index) {
  if (is_replicated()) replicas(index).kill_all();
  else brick(index).kill_hard();
}

void MountedVolume::stop_brick(size_t index) {
  for (size_t i = 0; is_replicated() && i < replicas(index).size(); i++)
    if (i != replicas(index).last_primary()) replicas(index).stop(i);
  EXPECT_EQ(brick(index).terminate(kStartMs), 0);
}

void MountedVolume::stop_rebalance() { rebalance_.reset(); }

std::optional<std::vector<std::string>> MountedVolume::kill_and_check(const std::filesystem::path& log) {
  std::vector<std::string> arguments{"--map=" + map_file().string()};
  if (is_replicated()) arguments.emplace_back("--compare");
  for (size_t i = 0; is_replicated() && i < bricks_.size(); i++) replicas(i).start_all();
  for (size_t i = 0; i < bricks_.size(); i++) {
    EXPECT_TRUE(!is_replicated() || replicas(i).await_idle()) << replicas(i).describe() << logs();
    take_down(i);
    arguments.push_back(bricks_[i].path);
    for (size_t other = 1; is_replicated() && other < replicas(i).size(); other++)
      arguments.push_back(replicas(i).path(other));
  }
  Process check("voldcheck", arguments, log);
  if (!wait_until(kCheckMs, [&check] { return !check.is_running(); })) return std::nullopt;
  std::vector<std::string> errors;
  if (check.terminate(1'000) == 0) return errors;
  std::ifstream lines(log);
  for (std::string line; std::getline(lines, line);)
    if (line.starts_with("error ")) errors.push_back(line);
  if (errors.empty()) return std::nullopt;  // it complains of something else
  return errors;
}

int MountedVolume::check_bricks(bool may_have_orphans) {
  stop_rebalance();
  is_checked_ = true;
  auto errors = kill_and_check(directory_ / "voldcheck.log");
  if (!errors) return -1;
  if (may_have_orphans) std::erase_if(*errors, [](const auto& line) { return line.starts_with("error orphan "); });
  // An idle primary may store the cursor of its search for orphans between the others' death and its own. The next
  // start must end that difference.
  const auto is_cursor = [](const std::string& line) { return line.ends_with(" in: trusted.voldfs.orphans"); };
  if (std::ranges::any_of(*errors, is_cursor)) {
    const auto again = kill_and_check(directory_ / "voldcheck-again.log");
    if (again && std::ranges::none_of(*again, is_cursor)) std::erase_if(*errors, is_cursor);
  }
  return static_cast<int>(errors->size());
}

std::filesystem::path MountedVolume::mount(const std::string& options, const std::string& source) {
  return options_.hosts ? mount_on(options_.hosts->size() - 1, options) : start_mount(options, source, "");
}

// By TCP, because it sees the unix sockets of all hosts.
std::filesystem::path MountedVolume::mount_on(size_t host, const std::string& options) {
  return start_mount("transport=tcp" + (options.empty() ? "" : "," + options), "", options_.hosts->namespace_file(host));
}

std::filesystem::path MountedVolume::start_mount(const std::string& options, const std::string& source,
                                                 const std::string& network) {
  Mount mount;
  mount.path = directory_ / ("mnt" + std::to_string(mounts_.size() + 1));
  std::filesystem::create_directory(mount.path);
  std::vector<std::string> arguments = {"--foreground", source.empty() ? map_file().string() : source, mount.path};
  if (const std::string all = mount_options(options); !all.empty()) arguments.insert(arguments.begin(), {"-o", all});
  const std::filesystem::path log = directory_ / (mount.path.filename().string() + ".log");
  mount.process = std::make_unique<Process>("voldfs", arguments, log, 0, network);
  // It looks itself whether the mount works, and gives up if a brick is killed meanwhile.
  const auto is_ready = [&] { return is_fuse(mount.path) && contents(log).find("mount_begun") != std::string::npos; };
  if (!wait_until(kStartMs, [&] { return is_ready() || !mount.process->is_running(); }) || !mount.process->is_running())
    give_up_on(*mount.process, "the mount", logs());
  expect_fuse_transport(mount.path, options);
  mounts_.push_back(std::move(mount));
  return mounts_.back().path;
}

void MountedVolume::unmount(size_t index) { end(mounts_[index]); }

void MountedVolume::end(Mount& mount) {
  client_was_killed_ |= mount.process->terminate(5'000) != 0;
  ::umount2(mount.path.c_str(), MNT_DETACH);
}

nlohmann::json MountedVolume::brick_status(size_t index) const {
  if (is_replicated()) {
    nlohmann::json status;
    // The primary may hand over before it answers. Only a replica that serves has leases.
    EXPECT_TRUE(eventually([&] {
      status = replicas(index).brick_status(replicas(index).primary());
      return status.contains("leases");
    }));
    return status;
  }
  client::BrickAddress address;
  address.host = "127.0.0.1";
  address.port = bricks_[index].reserved.port;
  address.unix_socket = bricks_[index].unix_socket;
  client::ClientOptions options;
  options.volume = volume_;
  auto status = client::ask(address, options, wire::Op::kStatus);
  wait_until(kStartMs, [&] {
    return status || (status = client::ask(address, options, wire::Op::kStatus));
  });  // it may have just come back
  if (!status) give_up("no status of a brick:\n" + logs());
  const auto* text = reinterpret_cast<const char*>(status->data());
  return nlohmann::json::parse(text, text + status->size());
}

nlohmann::json MountedVolume::mount_status(size_t index) const {
  std::string status(64 << 10, 0);
  const ssize_t size = ::getxattr(mounts_[index].path.c_str(), "trusted.voldfs.status", status.data(), status.size());
  if (size < 0) die("no status of a mount:\n" + logs());
  return nlohmann::json::parse(status.substr(0, static_cast<size_t>(size)));
}

uint64_t MountedVolume::requests(size_t index, const std::string& operation) const {
  return mount_status(index)["requests"].value(operation, uint64_t{0});
}

std::string MountedVolume::logs() const {
  std::ostringstream out;
  for (const auto& entry : std::filesystem::directory_iterator(directory_))
    if (entry.path().extension() == ".log")
      out << "--- " << entry.path().filename() << "\n" << contents(entry.path());
  return out.str();
}

}  // namespace voldfs::test
