#include "dht/mirror/supervisor.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <spawn.h>
#include <spdlog/spdlog.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <csignal>
#include <cstdlib>
#include <ctime>
#include <fstream>
#include <iostream>
#include <thread>

#include "brick/base/status/mirror_note.h"
#include "brick/wire/mirror.h"
#include "dht/mirror/mirror_state.h"
#include "dht/mirror/worker.h"
#include "dht/restore/snapshot_pair.h"

namespace voldfs::dht {
namespace {

// Runs this program again, even if its file has been replaced by an update. Returns an errno.
int spawn_self(std::vector<std::string> arguments, int input, pid_t& child) {
  std::vector<char*> argv;
  argv.reserve(arguments.size() + 1);
  for (std::string& argument : arguments) argv.push_back(argument.data());
  argv.push_back(nullptr);
  posix_spawn_file_actions_t actions;
  posix_spawnattr_t attributes;
  sigset_t none;
  ::sigemptyset(&none);
  int error = ::posix_spawn_file_actions_init(&actions);
  if (error != 0) return error;
  ::posix_spawnattr_init(&attributes);
  ::posix_spawnattr_setsigmask(&attributes, &none);
  ::posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSIGMASK);
  error = ::posix_spawn_file_actions_adddup2(&actions, input, STDIN_FILENO);
  if (error == 0) error = ::posix_spawn_file_actions_addclosefrom_np(&actions, STDERR_FILENO + 1);
  if (error == 0) error = ::posix_spawn(&child, "/proc/self/exe", &actions, &attributes, argv.data(), environ);
  ::posix_spawnattr_destroy(&attributes);
  ::posix_spawn_file_actions_destroy(&actions);
  return error;
}

// Reads one of the texts that spawn() has sent.
std::string read_field() {
  std::string text;
  std::getline(std::cin, text, '\0');
  return text;
}

}  // namespace

Explained<void> MirrorSupervisor::supervise(Volume& volume, const SnapshotList& list) {
  const std::string failure = reap();
  if (child_ != 0 && list.mirroring.writer == writer_) return {};
  stop();
  if (!list.mirroring.is_read_only || mirroring_of(list).mirror->state != status::MirrorState::kStarted) return {};

  writer_ = wire::new_mirror_writer();
  const auto claimed = change_mirror_state(volume, [&](MirrorState& state) {
    if (!state.mirror.held || state.mirror->state != status::MirrorState::kStarted) return Explained<void>();
    state.writer = writer_;
    if (status::Mirror& mirror = *state.mirror.held; !failure.empty() && mirror.error.empty())
      mirror.error = failure, mirror.error_since = std::time(nullptr);
    return Explained<void>();
  });
  if (!claimed) return explain(claimed.error());
  return claimed->writer == writer_ ? spawn(volume) : Explained<void>();
}

std::string MirrorSupervisor::reap() {
  int status = 0;
  if (child_ == 0 || ::waitpid(child_, &status, WNOHANG) == 0) return {};
  child_ = 0;
  // SIGHUP reaches all processes of the brick when its log is rotated.
  if (WIFEXITED(status) ? WEXITSTATUS(status) == 0 : WTERMSIG(status) == SIGTERM || WTERMSIG(status) == SIGHUP)
    return {};
  spdlog::warn("mirror_worker_ended status={}", status);
  return fmt::format(
      "The process that copies the files has ended with {} {}, and was started again. If this persists, check the log "
      "of the mirror's first brick.",
      WIFEXITED(status) ? "exit code" : "signal", WIFEXITED(status) ? WEXITSTATUS(status) : WTERMSIG(status));
}

Explained<void> MirrorSupervisor::spawn(const Volume& volume) {
  const auto failed = [](int error) {
    return explain("Cannot start the process that copies the mirror's files: " + errno_message(Error(error)) + ".");
  };
  std::array<int, 2> ends{};
  if (::pipe2(ends.data(), O_CLOEXEC) != 0) return failed(errno);
  unique_fd input(ends[0]);
  to_child_ = unique_fd(ends[1]);
  if (const int error = spawn_self(arguments_, input.get(), child_); error != 0) {
    child_ = 0;
    return failed(error);
  }
  input = {};
  const client::ClientOptions& options = volume.client_options();
  const std::string key = to_hex(std::string(options.secret.begin(), options.secret.end()));
  const std::string text = fmt::format("{1}{0}{2}{0}{3}{0}{4}{0}", '\0', writer_.hex(), key, options.source_address,
                                       volume.map()->to_json());
  for (std::string_view rest = text; !rest.empty();) {
    const ssize_t written = ::write(to_child_.get(), rest.data(), rest.size());
    if (written < 0 && errno != EINTR) return failed(errno);
    rest.remove_prefix(static_cast<size_t>(std::max<ssize_t>(written, 0)));
  }
  spdlog::info("mirror_worker_started pid={}", child_);
  return {};
}

void MirrorSupervisor::stop() {
  to_child_ = {};
  if (child_ == 0) return;
  ::kill(child_, SIGKILL);
  while (::waitpid(child_, nullptr, 0) < 0 && errno == EINTR) continue;
  child_ = 0;
}

int run_supervised_worker() {
  ::prctl(PR_SET_NAME, "voldmirror");
  // If the server runs out of memory, this process is the one to end. It inherits the brick's protection from that.
  std::ofstream("/proc/self/oom_score_adj") << 1000;
  client::ClientOptions options;
  options.client = Id::parse(read_field()).value_or(Id());
  const std::string key = from_hex(read_field());
  options.secret.assign(key.begin(), key.end());
  options.source_address = read_field();
  auto map = VolumeMap::parse(read_field());
  if (!map || !wire::is_mirror_writer(options.client)) {
    spdlog::error("mirror_worker_refused reason=\"Only a brick can start this process.\"");
    return EXIT_FAILURE;
  }
  std::thread([] {
    for (char byte = 0; ::read(STDIN_FILENO, &byte, 1) > 0 || errno == EINTR;) errno = 0;
    ::_exit(EXIT_SUCCESS);
  }).detach();
  const auto done = run_mirror_worker(std::move(*map), std::move(options));
  if (!done) spdlog::warn("mirror_worker_failed reason=\"{}\"", done.error());
  return done ? EXIT_SUCCESS : EXIT_FAILURE;
}

}  // namespace voldfs::dht
