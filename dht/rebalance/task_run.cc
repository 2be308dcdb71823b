#include "dht/rebalance/task_run.h"

#include <fmt/format.h>

#include <algorithm>
#include <system_error>
#include <spdlog/spdlog.h>

#include "brick/base/config/volume_options.h"
#include "dht/util/by_id.h"
#include "dht/util/retry.h"

namespace voldfs::dht {
namespace {

constexpr std::chrono::milliseconds kReportEvery{500}, kStoreEvery{10'000};

}  // namespace

TaskRun::TaskRun(Components& volume_in, Coordinator& coordinator_in, const std::atomic<bool>& stop)
    : volume(volume_in),
      ns(volume.names),
      coordinator(coordinator_in),
      caller(coordinator.caller()),
      own(coordinator.own()),
      map(volume.topology.map()),
      task(map->task.value()),
      layout(map->newest_layout()),
      stop_(stop) {}

bool TaskRun::is_leaving(SubvolumeId brick) const {
  const BrickEntry* entry = map->brick(brick);
  return entry != nullptr && entry->state != BrickState::kActive;
}

bool TaskRun::is_outdated() const {
  const auto now = ns.topology.map();
  return now->task != map->task || now->newest_layout().epoch() != layout.epoch() || now->root_home != map->root_home;
}

// While it has to yield, the mover works 10, 50 or 100 percent of the time.
int TaskRun::rests_per_work() const {
  const ThrottleChoice throttle = kThrottleOption.in(ns.topology.map()->options);
  return throttle == ThrottleChoice::kLazy ? 9 : throttle == ThrottleChoice::kAggressive ? 0 : 1;
}

// Files and bytes both take time, so the one that lags counts. With nothing to move, it is the walk's place among the
// directories, whose ids are random.
double TaskRun::share_done() const {
  if (progress.files_due == 0) return (progress.cursor.bytes[0] * 256.0 + progress.cursor.bytes[1]) / 65536;
  const auto share = [](uint64_t done, uint64_t due) {
    return done >= due ? 1 : static_cast<double>(done) / static_cast<double>(due);
  };
  return std::min(share(progress.files, progress.files_due), share(progress.bytes, progress.bytes_due));
}

Result<void> TaskRun::checkpoint() {
  const Clock::time_point begin = Clock::now();
  if (begin - reported_ >= kReportEvery)
    if (auto told = report(begin - stored_ >= kStoreEvery ? Store::kYes : Store::kNo); !told) return told;
  const auto goes_on = [this] { return !stop_ && !is_outdated(); };
  if (job_ != nullptr) {
    const int rests = rests_per_work();
    job_->set_rest_factor(rests);
    job_->set_progress(share_done());
    // A new throttle ends the rest too, but not the run.
    static_cast<void>(job_->pace([&] { return goes_on() && rests_per_work() == rests; }));
  }
  return goes_on() ? Result<void>() : fail(ECANCELED);
}

Result<void> TaskRun::load_progress() {
  StepPlan plan;
  plan.add(own, wire::Step::kReportGet, [&](const StepPlan::Outcome& json) {
    if (json) progress = Progress::parse({reinterpret_cast<const char*>(json->data()), json->size()});
  });
  auto loaded = coordinator.run(plan);
  if (progress.task != task.id) progress = {};
  progress.task = task.id;
  return loaded;
}

Result<void> TaskRun::report(Store store) {
  reported_ = Clock::now();
  const auto elapsed = std::chrono::duration_cast<std::chrono::milliseconds>(reported_ - counted_until_);
  counted_until_ += elapsed;
  progress.run_time_ms += static_cast<uint64_t>(elapsed.count());
  if (progress.is_surveyed) progress.moving_ms += static_cast<uint64_t>(elapsed.count());
  if (store == Store::kYes) stored_ = reported_;
  const std::string json = progress.to_json();
  StepPlan plan;
  // The brick shows the report even if its disk is too full to store it. The next mover then looks at everything again.
  plan.add(own, wire::Step::kReportPut,
           {wire::bytes_of(wire::Range{0, store == Store::kYes}), {}, std::as_bytes(std::span(json))},
           [](const StepPlan::Outcome& stored) {
             if (!stored) spdlog::warn("mover_report_unwritten error={}", stored.error().code);
           });
  return coordinator.run(plan);
}

// By the directory's place on this brick.
Result<std::string> TaskRun::path_of(Id dir) {
  std::string path;
  for (size_t depth = 0; dir != kRootId && depth < kAncestorsMax; ++depth) {
    const auto reply = ns.rpc.call(own, wire::Request(wire::Op::kDirExport, by_id(dir)), caller);
    const auto entry = reply ? reply->body<wire::EntryBody>() : fail(reply.error());
    if (!entry || reply->name.empty()) return fail(ENOENT);
    path.insert(0, '/' + reply->name);
    dir = entry->dir.parent;
  }
  return path;
}

void TaskRun::note(Progress::Waiting& list, const Id& dir, std::string_view name, std::string reason) {
  if (!list.has_room()) return list.count_unlisted();
  if (last_path_.first != dir) last_path_ = {dir, path_of(dir).value_or("<directory " + dir.hex() + ">")};
  const bool is_the_root = dir == kRootId && name.empty();
  list.add(last_path_.second + (name.empty() && !is_the_root ? "" : "/") + std::string(name), std::move(reason));
}

std::string TaskRun::explain(const Error& error) const {
  const BrickEntry* entry = map->brick(error.code == kNoRoomForRecords ? short_of_room : coordinator.culprit());
  const std::string brick = entry != nullptr ? fmt::format("Brick {}:{}", entry->node, entry->path) : "A brick";
  switch (error.code) {
    case EHOSTDOWN:
    case ENOTCONN: return brick + " does not respond.";
    case EAGAIN:
      return brick + (ns.topology.is_unclean(coordinator.culprit())
                          ? " is running a name check (scrub)."
                          : " still has a client that runs an older release.");
    case ENOSYS: return brick + " runs an older release. Update it.";
    case ESTALE:
    case ECONNRESET:
    case wire::kGrace:
    case wire::kUnsettled: return brick + " has restarted or has a different version of the volume map.";
    case EBUSY:
    case wire::kHeld: return brick + " is busy with the same files.";
    case ENOSPC:
    case EDQUOT: return brick + " is full.";
    case kNoRoomForRecords:
      return brick +
             " does not have enough free space or inodes for the snapshot records of moved files and directories. "
             "Delete snapshots, or enlarge its file system.";
    default: break;
  }
  if (!error.is_errno()) return fmt::format("{} returned status {}.", brick, error.code);
  return fmt::format("{} reported an error: {}.", brick, std::generic_category().message(error.code));
}

}  // namespace voldfs::dht
