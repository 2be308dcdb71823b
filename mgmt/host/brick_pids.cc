#include "mgmt/host/brick_pids.h"

#include <fcntl.h>
#include <unistd.h>

#include <atomic>
#include <condition_variable>
#include <fstream>
#include <memory>
#include <mutex>
#include <thread>

#include "brick/base/disk/brick_processes.h"
#include "brick/base/disk/listing.h"

namespace voldfs::mgmt {
namespace {

constexpr int kSearchesMax = 256;  // as many as the API has threads
std::atomic<int> searches = 0;

// Shared by the caller and the thread, either of which may end first.
struct PidSearch {
  PidSearch() { ++searches; }
  ~PidSearch() { --searches; }

  void run(const std::vector<std::string>& paths) {
    const BrickProcesses processes = BrickProcesses::look();
    for (const std::string& path : paths) {
      const auto pid = processes.process_of_brick(path);
      const std::lock_guard lock(mutex);
      found[path] = pid;
    }
    const std::lock_guard lock(mutex);
    is_done = true;
    done.notify_one();
  }

  std::mutex mutex;  // guards all below
  std::condition_variable done;
  BrickPids found;
  bool is_done = false;
};

bool has_record(const std::string& file, const std::string& wanted, char separator) {
  std::ifstream records(file);
  for (std::string record; std::getline(records, record, separator);) {
    if (record == wanted) return true;
  }
  return false;
}

}  // namespace

BrickPids find_brick_pids(std::vector<std::string> paths, int64_t timeout_ms) {
  if (paths.empty() || searches >= kSearchesMax) return {};
  const auto search = std::make_shared<PidSearch>();
  std::thread(&PidSearch::run, search, std::move(paths)).detach();
  std::unique_lock lock(search->mutex);
  search->done.wait_for(lock, std::chrono::milliseconds(timeout_ms), [&] { return search->is_done; });
  return search->found;
}

// /proc/PID/fd would need CAP_SYS_PTRACE. A process of a container has several ids in NSpid, and other files.
std::optional<pid_t> process_with_flag_file(const std::string& flag_file) {
  if (::access(flag_file.c_str(), F_OK) != 0) return std::nullopt;
  for (const std::string& pid : names_in(AT_FDCWD, "/proc").value_or(std::vector<std::string>())) {
    const std::string process = "/proc/" + pid;
    if (has_record(process + "/comm", "voldbrick", '\n') &&
        has_record(process + "/cmdline", "--flagfile=" + flag_file, '\0') &&
        has_record(process + "/status", "NSpid:\t" + pid, '\n'))
      return std::stoi(pid);
  }
  return std::nullopt;
}

}  // namespace voldfs::mgmt
