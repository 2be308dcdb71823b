#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "brick/base/mutex.h"
#include "brick/base/status/mirror.h"
#include "dht/restore/restore_job.h"

// The work of one round or verification, as a queue of tasks (docs/design/mirrors.md, "Tasks and the cursor").
namespace voldfs::dht {

// Stands for any failure to read the source, so that it can be told from a failure of the mirror's own bricks.
inline constexpr int kSourceFailed = EREMOTEIO;
// The mirror's tree lacks something that the base has, so the changes cannot be applied.
inline constexpr int kNotAsBase = EUCLEAN;
// A verification has found that an object would have to be changed.
inline constexpr int kWouldChange = EDOM;

template <class T>
Result<T> from_source(Result<T> result) {
  if (result || result.error().code == ENOMEM) return result;
  return fail(kSourceFailed);
}

// A position in the queue. Everything before it is complete.
struct Cursor {
  std::string key{};
  uint64_t offset = 0;

  friend bool operator==(const Cursor&, const Cursor&) = default;
};

class CopyTask;
using CopyTasks = std::vector<std::unique_ptr<CopyTask>>;

// What the tasks of a round or a verification share. The tasks may use it from any thread.
class Transfer {
 public:
  struct Options {
    // The live tree of the mirror.
    Volume& volume;
    // The source's snapshot that the tree is to equal.
    const SnapshotReader& goal;
    // If it is not null, the mirror's tree has equaled `changes->older`, and `changes->newer` is the goal.
    const SnapshotPair* changes = nullptr;
    // If true, nothing is changed, and the differences are only counted.
    bool is_verification = false;
    // How much file data the tasks may compare between two cursors.
    uint64_t step_bytes = 0;
    // It is called for each new cursor, while further tasks run. If `is_needed` is true, it must make the work durable
    // and store the cursor, and otherwise it may. An error ends the transfer.
    std::function<Result<void>(const Cursor& cursor, bool is_needed)> checkpoint{};
    // If true, a walk only removes the names that the goal does not have.
    bool only_removes = false;
  };

  explicit Transfer(Options given) : options(std::move(given)) {}

  // Runs `first`, and all tasks that result from it.
  PathResult<void> run(std::unique_ptr<CopyTask> first);

  // Call this before any change of the tree. It fails with kWouldChange in a verification.
  Result<void> may_change() const { return options.is_verification ? fail(kWouldChange) : Result<void>(); }
  void note_difference(const std::string& path);
  // Adds the differences that have been noted since the last call.
  void move_differences_to(status::MirrorVerification& verification);

  const Options options;
  // The seed for the hashes of blocks. A new one for each transfer keeps a collision from lasting.
  const uint64_t seed = IdHash()(Id::random());
  // The number of files and directories that have been compared.
  std::atomic<uint64_t> objects = 0;
  // The file data of the tasks that are known so far.
  std::atomic<uint64_t> bytes_left = 0;

 private:
  PathResult<void> run_step(const CopyTasks& step, const std::optional<Cursor>& cursor, std::vector<CopyTasks>& added);

  Mutex<LockLevel::kLeaf> mutex_;
  uint64_t differences_ GUARDED_BY(mutex_) = 0;
  std::vector<std::string> paths_ GUARDED_BY(mutex_);
};

// Brings one file or directory up to date, or produces the tasks for that. Transfer::run() repeatedly takes some tasks
// from the front of the queue, and runs them in parallel. A task stays in its place until it is done.
class CopyTask {
 public:
  enum class Kind : uint8_t {
    kListing,  // It adds tasks.
    kObject,
    kClosing,  // It runs only after each task before it has run at least once, and has thus created its name.
  };

  // `path` is absolute within the volume.
  explicit CopyTask(std::string path) : path_(std::move(path)) {}
  virtual ~CopyTask() = default;
  CopyTask(const CopyTask&) = delete;
  CopyTask& operator=(const CopyTask&) = delete;

  virtual Kind kind() const = 0;
  // The file data that is left in all, and that the next run() may compare.
  virtual uint64_t bytes_left() const { return 0; }
  virtual uint64_t next_bytes() const { return 0; }
  // Where to continue if all earlier tasks are done. It is empty if the task has no such position.
  virtual std::optional<Cursor> cursor() const = 0;
  // Does the next part of the work. New tasks go into `added`, and are queued before this one.
  virtual Result<void> run(CopyTasks& added) = 0;

  const std::string& path() const { return path_; }
  bool is_done() const { return is_done_; }
  void set_done() { is_done_ = true; }

 private:
  const std::string path_;
  bool is_done_ = false;
};

// A listing task adds at most this many tasks in one run.
inline constexpr size_t kTasksPerListing = 1'024;

}  // namespace voldfs::dht
