#include "mgmt/host/brick_pids.h"

#include <atomic>
#include <condition_variable>
#include <memory>
#include <mutex>
#include <thread>

#include "brick/base/disk/brick_processes.h"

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

}  // namespace

BrickPids find_brick_pids(std::vector<std::string> paths, int64_t timeout_ms) {
  if (paths.empty() || searches >= kSearchesMax) return {};
  const auto search = std::make_shared<PidSearch>();
  std::thread(&PidSearch::run, search, std::move(paths)).detach();
  std::unique_lock lock(search->mutex);
  search->done.wait_for(lock, std::chrono::milliseconds(timeout_ms), [&] { return search->is_done; });
  return search->found;
}

}  // namespace voldfs::mgmt
