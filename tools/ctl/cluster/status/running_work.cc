#include "tools/ctl/cluster/status/running_work.h"

#include <fmt/format.h>

#include <algorithm>
#include <cmath>
#include <map>

#include "brick/base/disk/pacer.h"
#include "tools/ctl/cluster/client/instances.h"
#include "tools/ctl/cluster/replicas/heal_report.h"
#include "tools/ctl/cluster/tasks/task_text.h"
#include "tools/ctl/table.h"

namespace voldfs::ctl {
namespace {

using BrickJobs = std::vector<status::Job>;

RunningWork with_figures_of(const status::Job& job, RunningWork work) {
  work.done = std::clamp(job.done, 0.0, 1.0);
  work.seconds_left = job.seconds_left;
  work.progress +=
      fmt::format("{}{}%", work.progress.empty() ? "" : "; ", std::min(static_cast<int>(100 * *work.done), 99));
  if (job.seconds_left.has_value()) work.progress += ", " + duration_text(*job.seconds_left) + " left";
  return work;
}

// Takes the job of the work's kind out of `jobs`, if there is one. A job does not name the replica that it heals, so
// of several it takes the one whose progress is nearest to `done`.
RunningWork joined_with_its_job(RunningWork work, BrickJobs& jobs, double done = 0) {
  const auto distance = [&](const status::Job& job) {
    return std::pair(job.kind != work.kind, std::abs(job.done - done));
  };
  const auto nearest = std::ranges::min_element(jobs, {}, distance);
  if (nearest == jobs.end() || nearest->kind != work.kind) return work;
  work = with_figures_of(*nearest, std::move(work));
  jobs.erase(nearest);
  return work;
}

void add_work_of_set(const std::string& volume, const HealSet& set, BrickJobs& of_primary,
                     std::vector<RunningWork>& all) {
  for (const HealReplica& replica : set.replicas) {
    // No heal runs for a provisional replica. It waits until the set can spare it, and then leaves for an ordinary one.
    const bool has_job = replica.state == CopyState::kHealing;
    if (!has_job && replica.state != CopyState::kCatchingUp) continue;
    const status::Heal& heal = *replica.heal;
    const RunningWork work{volume, to_string(JobKind::kHeal), replica.brick,
                           fmt::format("{} items done, about {} left, {} sent", heal.items_done, *replica.items_pending,
                                       bytes_text(heal.bytes_sent))};
    const auto items = static_cast<double>(heal.items_done);
    const double done = items / std::max(items + static_cast<double>(heal.items_left), 1.0);
    all.push_back(has_job ? joined_with_its_job(work, of_primary, done) : work);
  }
  if (const status::Verification& check = *set.verification; check.running) {
    const std::string progress = fmt::format("{} inodes and {} compared", check.inodes, bytes_text(check.bytes));
    all.push_back(joined_with_its_job({volume, to_string(JobKind::kVerification), *set.primary, progress}, of_primary));
  }
}

}  // namespace

std::optional<RunningWork> running_task(const std::string& name, const Json& volume, const status::Bricks& bricks) {
  const auto task = task_of(volume, bricks);
  if (!task || task->state() != mgmt::TaskState::kInProgress) return std::nullopt;
  RunningWork work{name, task->to_json().at("kind"), "", task_progress_text(*task), task_share_done(*task)};
  work.seconds_left.held = task->seconds_left();
  return work;
}

std::vector<RunningWork> running_jobs(const std::string& name, const Json& volume, const status::Bricks& bricks) {
  const Json& map = volume.at("map");
  std::map<std::string, BrickJobs> unlisted;
  for (const Json& instance : instances_in(map)) unlisted[host_and_path(instance)] = *live_in(bricks, instance).jobs;
  std::vector<RunningWork> all;
  for (const HealSet& set : heal_report(map, bricks)) add_work_of_set(name, set, unlisted[*set.primary], all);
  for (const Json& instance : instances_in(map)) {
    const std::string brick = host_and_path(instance), scrub = to_string(JobKind::kScrub);
    const BrickJobs& jobs = unlisted[brick];
    if (*live_in(bricks, instance).unclean && std::ranges::count(jobs, scrub, &status::Job::kind) == 0)
      all.push_back({name, scrub, brick, "pending"});
    for (const status::Job& job : jobs) {
      if (job.kind == to_string(JobKind::kRebalance)) continue;  // a part of the task
      all.push_back(with_figures_of(job, {name, mgmt::printable(job.kind), brick, ""}));
    }
  }
  return all;
}

}  // namespace voldfs::ctl
