#include <signal.h>

#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <memory>

#include "brick/client/brick_client.h"

namespace voldfs::client {
namespace {

constexpr uint64_t bit(int signal) { return uint64_t{1} << (signal - 1); }

// signal(7): what they do by default does not end a process.
constexpr uint64_t kHarmless = bit(SIGCHLD) | bit(SIGCONT) | bit(SIGSTOP) | bit(SIGTSTP) | bit(SIGTTIN) | bit(SIGTTOU) |
                               bit(SIGURG) | bit(SIGWINCH);

struct Signals {
  uint64_t pending = 0, blocked = 0, ignored = 0, caught = 0;
  char state = 0;  // of the thread
};

// Of /proc/THREAD/status, proc(5).
bool read_signals(uint32_t thread, Signals& signals) {
  char path[32], line[256];
  std::snprintf(path, sizeof path, "/proc/%u/status", thread);
  const std::unique_ptr<FILE, int (*)(FILE*)> file(std::fopen(path, "re"), std::fclose);
  if (!file) return false;
  while (std::fgets(line, sizeof line, file.get())) {
    const auto is = [&](const char* name) { return std::strncmp(line, name, 7) == 0; };
    const auto mask = [&] { return std::strtoull(line + 7, nullptr, 16); };
    if (is("State:\t")) signals.state = line[7];
    if (is("SigPnd:") || is("ShdPnd:")) signals.pending |= mask();
    if (is("SigBlk:")) signals.blocked = mask();
    if (is("SigIgn:")) signals.ignored = mask();
    if (is("SigCgt:")) signals.caught = mask();
  }
  return true;
}

bool is_deadly(const Signals& signals) {
  // A signal that ends a process becomes a SIGKILL for each of its threads (kernel/signal.c, complete_signal), but for
  // those that dump core.
  if (signals.pending & bit(SIGKILL)) return true;
  return (signals.pending & ~signals.blocked & ~signals.ignored & ~signals.caught & ~kHarmless) != 0;
}

// It closes its files: of SIGKILL there is nothing to be seen any more.
bool is_exiting(uint32_t thread) {
  constexpr unsigned long kExiting = 4;  // PF_EXITING, include/linux/sched.h
  char path[48], line[512];
  // For /proc/THREAD/stat the kernel adds up all threads of the process, and all of them may be waiting here.
  std::snprintf(path, sizeof path, "/proc/%u/task/%u/stat", thread, thread);
  const std::unique_ptr<FILE, int (*)(FILE*)> file(std::fopen(path, "re"), std::fclose);
  if (!file || !std::fgets(line, sizeof line, file.get())) return false;
  const char* const name_end = std::strrchr(line, ')');  // the name may contain anything
  char state = 0;
  unsigned long flags = 0;
  if (!name_end || std::sscanf(name_end + 1, " %c %*d %*d %*d %*d %*d %lu", &state, &flags) != 2) return false;
  return (flags & kExiting) && state != 'Z' && state != 'X';
}

}  // namespace

// What is pending may be another thread's of the process. The one that it has woken waits on in the kernel, and from
// then on without heed to signals (fs/fuse/dev.c, request_wait_answer): D, of proc(5).
bool has_signal(uint32_t thread) {
  Signals signals;
  return thread != 0 && read_signals(thread, signals) && signals.state == 'D' &&
         (signals.pending & ~signals.blocked & ~signals.ignored) != 0;
}

bool is_being_killed(uint32_t thread) {
  Signals signals;
  return thread != 0 && ((read_signals(thread, signals) && is_deadly(signals)) || is_exiting(thread));
}

bool Caller::gives_up() const {
  if (interrupted == nullptr || !interrupted->load(std::memory_order_relaxed)) return false;
  if (!only_if_killed) return true;
  Signals signals;
  return pid != 0 && (!read_signals(pid, signals) || is_deadly(signals));  // it may have gone already
}

bool Caller::is_being_killed() const {
  return interrupted != nullptr && only_if_killed && client::is_being_killed(pid);
}

}  // namespace voldfs::client
