#include "mgmt/host/hung_disks.h"

#include <sys/stat.h>

#include <condition_variable>
#include <memory>
#include <mutex>
#include <thread>

namespace voldfs::mgmt {
namespace {

constexpr std::chrono::seconds kPatience{2};

// Of the process. Shared with the threads, which may outlive main().
struct Disks {
  std::mutex mutex;  // guards `hung` and all searches
  std::condition_variable search_ended;
  std::multiset<std::string> hung;  // once for each thread that was left behind
};

struct Search {
  std::vector<std::string> left;  // the last one is being looked at
  bool has_begun = false, is_left_behind = false;
};

void look(const std::shared_ptr<Disks>& disks, const std::shared_ptr<Search>& search) {
  std::unique_lock lock(disks->mutex);
  for (search->has_begun = true; !search->left.empty(); search->left.pop_back()) {
    const std::string path = search->left.back();
    if (disks->hung.contains(path)) continue;
    lock.unlock();
    struct stat ignored;
    static_cast<void>(::stat((path + "/.voldfs/brick.json").c_str(), &ignored));  // an error is an answer too
    lock.lock();
    if (!search->is_left_behind) continue;
    disks->hung.erase(disks->hung.find(path));
    return;
  }
  disks->search_ended.notify_all();
}

}  // namespace

std::set<std::string> find_hung(const std::vector<std::string>& brick_paths) {
  static const auto disks = std::make_shared<Disks>();
  std::unique_lock lock(disks->mutex);
  for (std::vector<std::string> left = brick_paths; !left.empty();) {
    const auto search = std::make_shared<Search>(Search{std::move(left)});
    std::thread(look, disks, search).detach();
    while (!search->left.empty() && !search->is_left_behind) {
      const size_t before = search->left.size();
      disks->search_ended.wait_for(lock, kPatience, [&] { return search->left.empty(); });
      search->is_left_behind = search->has_begun && search->left.size() == before;
    }
    if (search->is_left_behind) disks->hung.insert(search->left.back());
    left = search->left;
  }
  std::set<std::string> hung;
  for (const std::string& path : brick_paths)
    if (disks->hung.contains(path)) hung.insert(path);
  return hung;
}

}  // namespace voldfs::mgmt
