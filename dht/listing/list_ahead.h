#pragma once

#include <atomic>
#include <deque>
#include <list>
#include <memory>
#include <string>
#include <vector>

#include "brick/base/mutex.h"
#include "brick/base/task_pool.h"
#include "dht/names/namespace.h"

namespace voldfs::dht {

// Whether a brick of the directory's set is on another host. Then a request costs more than a wrong guess.
bool has_remote_brick(const Topology& topology, const NodePtr& dir);

// Recognizes a process that lists a directory and then its subdirectories in that order (find, du, tar, rm -r), and
// looks up and lists the next ones in the background. It only fills the mount's caches, which judge what is still
// valid. Any thread; mutex_ comes before the locks of TaskPool, Topology and NodeTable.
class ListAhead {
 public:
  static constexpr size_t kAhead = 8;        // subdirectories of one directory
  static constexpr size_t kInOrderMin = 2;   // subdirectories that make a walk; one is enough below a walk
  static constexpr size_t kSkippedMax = 32;  // subdirectories between two that still count as in order
  static constexpr size_t kLevelsMax = 16;   // directories that are watched; beyond, the least recently used one goes
  static constexpr size_t kNamesMax = 4096;  // of one directory; further ones are not fetched
  static constexpr size_t kTasksMax = 128;   // beyond, nothing is fetched

  explicit ListAhead(const Namespace& ns) : ns_(ns) {}

  // Call before the first page of a listing is read.
  void entered(const Node& dir);
  // Call after each page, with its subdirectories.
  void listed(const NodePtr& dir, std::vector<std::string> names);
  void stop() { pool_.stop(); }
  bool is_idle() const { return tasks_ == 0; }

 private:
  struct Subdirectory {
    std::string name;
    // Set when the fetch is queued. It keeps the node, which holds what the lookup has found.
    std::shared_ptr<NodePtr> fetched{};
  };
  struct Level {
    Id dir;
    size_t in_order = 0;
    std::deque<Subdirectory> rest{};  // behind the one that was entered last
  };

  Level* find(const NodePtr& dir) REQUIRES(mutex_);  // Also moves the level to the front.
  void fetch(const NodePtr& parent, Subdirectory& next);
  // Runs the task in the background, unless the walk has passed the subdirectory by then.
  void run(SubvolumeId brick, std::weak_ptr<NodePtr> fetched, std::function<void(NodePtr&)> task);

  const Namespace& ns_;
  std::atomic<size_t> tasks_ = 0;
  Mutex<LockLevel::kUnordered> mutex_;
  std::list<Level> levels_ GUARDED_BY(mutex_);  // the one used last comes first
  TaskPool pool_{kThreadsPerBrick};
};

}  // namespace voldfs::dht
