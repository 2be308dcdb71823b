#include "dht/mirror/transfer.h"

#include <algorithm>
#include <deque>
#include <utility>

#include "brick/base/text/user_text.h"

namespace voldfs::dht {
namespace {

constexpr size_t kStepTasksMax = 2'048, kStepListingsMax = 32;
// Beyond this length of the queue, a step lists only one directory.
constexpr size_t kLongQueue = 30'000;
constexpr size_t kDifferingPathsMax = 5;

CopyTasks take_step(std::deque<std::unique_ptr<CopyTask>>& queue, uint64_t step_bytes) {
  const size_t listings_max = queue.size() < kLongQueue ? kStepListingsMax : 1;
  CopyTasks step;
  for (uint64_t bytes = 0, listings = 0;
       !queue.empty() && step.size() < kStepTasksMax && bytes < step_bytes && listings < listings_max;
       queue.pop_front()) {
    bytes += queue.front()->next_bytes();
    listings += queue.front()->kind() == CopyTask::Kind::kListing ? 1 : 0;
    step.push_back(std::move(queue.front()));
  }
  return step;
}

}  // namespace

PathResult<void> Transfer::run(std::unique_ptr<CopyTask> first) {
  std::deque<std::unique_ptr<CopyTask>> queue;
  queue.push_back(std::move(first));
  while (!queue.empty()) {
    uint64_t bytes = 0;
    for (const auto& task : queue) bytes += task->bytes_left();
    bytes_left = bytes;

    const std::optional<Cursor> cursor = queue.front()->cursor();
    CopyTasks step = take_step(queue, options.step_bytes);
    std::vector<CopyTasks> added(step.size());
    if (auto done = run_step(step, cursor, added); !done) return done;
    for (size_t i = step.size(); i-- > 0;) {
      if (!step[i]->is_done()) queue.push_front(std::move(step[i]));
      std::move(added[i].rbegin(), added[i].rend(), std::front_inserter(queue));
    }
  }
  bytes_left = 0;
  return {};
}

PathResult<void> Transfer::run_step(const CopyTasks& step, const std::optional<Cursor>& cursor,
                                    std::vector<CopyTasks>& added) {
  std::vector<Result<void>> outcomes(step.size());
  const auto run_task = [&](size_t index) {
    CopyTask& task = *step[index];
    outcomes[index] = task.run(added[index]);
    if (outcomes[index] == fail(kWouldChange)) {
      note_difference(task.path());
      task.set_done();
      outcomes[index] = {};
    }
    if (task.is_done()) ++objects;
    return outcomes[index];
  };
  std::vector<size_t> early, late;
  for (size_t i = 0; i < step.size(); ++i) (step[i]->kind() == CopyTask::Kind::kClosing ? late : early).push_back(i);

  // The checkpoint runs beside the tasks, so that the link is not idle while the bricks sync.
  auto done = options.goal.for_all(early.size() + 1, [&](size_t item) {
    if (item > 0) return run_task(early[item - 1]);
    return cursor ? options.checkpoint(*cursor, /*is_needed=*/false) : Result<void>();
  });
  if (done) done = options.goal.for_all(late.size(), [&](size_t item) { return run_task(late[item]); });
  return done.map_error([&](Error error) {
    const auto failed = std::ranges::find_if(outcomes, [&](const auto& each) { return each == fail(error); });
    return PathError{error, failed == outcomes.end() ? "/" : step[failed - outcomes.begin()]->path()};
  });
}

void Transfer::note_difference(const std::string& path) {
  const MutexLock lock(mutex_);
  ++differences_;
  if (paths_.size() < kDifferingPathsMax) paths_.push_back(path);
}

void Transfer::move_differences_to(status::MirrorVerification& verification) {
  const MutexLock lock(mutex_);
  verification.differences += std::exchange(differences_, 0);
  for (const std::string& path : std::exchange(paths_, {})) {
    // The quotes make no sense in a list.
    const std::string quoted = quote_for_message(path), text = quoted.substr(1, quoted.size() - 2);
    if (verification.paths.size() < kDifferingPathsMax && std::ranges::count(verification.paths, text) == 0)
      verification.paths.push_back(text);
  }
}

}  // namespace voldfs::dht
