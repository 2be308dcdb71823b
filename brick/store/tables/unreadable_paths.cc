#include "brick/store/tables/unreadable_paths.h"

#include <fcntl.h>
#include <spdlog/spdlog.h>

#include <filesystem>

#include "brick/base/clock.h"
#include "brick/base/disk/disk_health.h"
#include "brick/base/disk/listing.h"
#include "brick/base/disk/pacer.h"
#include "brick/base/text/user_text.h"
#include "brick/base/unique_fd.h"
#include "brick/store/disk/calls/credentials.h"
#include "brick/store/disk/calls/magic_link.h"

namespace voldfs::store {
namespace {

// Ids are random, so one of the index's 256 buckets tells how many all have. Each bucket is a directory too.
double estimate_directories(int root) {
  const auto sample = names_in(root, ".voldfs/index/80");
  return 256.0 * static_cast<double>(1 + (sample ? sample->size() : 0));
}

}  // namespace

void UnreadablePaths::note(int at, std::string_view name) {
  const auto path_of = [](int fd) {
    std::error_code is_unknown;
    return (std::filesystem::read_symlink(MagicLink(fd).c_str(), is_unknown) / "").string();
  };
  // The kernel knows no path of a file that was opened by its handle alone.
  const std::string root = path_of(root_), whole = path_of(at);
  std::string path = (!root.empty() && whole.starts_with(root) ? whole.substr(root.size() - 1) : "?/").append(name);
  if (name.empty() && path.size() > 1) path.pop_back();
  path = escape_invalid_utf8(path);
  const MutexLock lock(mutex_);
  if (paths_.size() < kPathsMax && paths_.insert(path).second) spdlog::warn("unreadable path={:?}", path);
}

std::vector<std::string> UnreadablePaths::list() const {
  const MutexLock lock(mutex_);
  return {paths_.begin(), paths_.end()};
}

bool UnreadablePaths::are_directories_readable() {
  MutexLock lock(mutex_);
  ++waiting_calls_;
  if (!is_walking_ && boottime_ms() >= verdict_ends_ms_) {
    const RootScope inherited;
    walker_ = std::jthread([this](const std::stop_token& stop) {
      const Verdict verdict = walk(stop);
      const MutexLock done(mutex_);
      is_walking_ = false;
      was_readable_ = verdict.is_readable;
      verdict_ends_ms_ = boottime_ms() + kVerdictMinMs + kVerdictWalks * verdict.worked_us / 1000;
      walked_.notify_all();
    });
    is_walking_ = true;
  }
  const bool has_ended = walked_.wait_for(lock, std::chrono::milliseconds(kWalkWaitMs),
                                          [this]() REQUIRES(mutex_) { return !is_walking_; });
  --waiting_calls_;
  return has_ended && was_readable_;
}

UnreadablePaths::Verdict UnreadablePaths::walk(const std::stop_token& stop) {
  Pacer unshared;
  Pacer::Job job(pacer_ != nullptr ? *pacer_ : unshared, JobKind::kIndexSearch);
  const std::function<bool()> may_rest = [&] { return waiting_calls_ == 0 && !stop.stop_requested(); };
  const int64_t began_us = monotonic_us();
  const double directories = estimate_directories(root_);
  int64_t rested_us = 0;
  double entered = 0;
  std::string last_parent = "?";
  const auto visit = [&](const WalkedEntry& entry) {
    if (entry.path == "/.voldfs/past") return Walk::kSkipBelow;
    if (const auto parent = std::string_view(entry.path).substr(0, entry.path.rfind('/')); parent != last_parent) {
      last_parent = parent;
      job.set_progress(entered++ / directories);
    }
    if (may_rest()) {
      const int64_t before_us = monotonic_us();
      static_cast<void>(job.pace(may_rest));  // only `stop` ends the walk
      rested_us += monotonic_us() - before_us;
    } else {
      job.resume();
    }
    return stop.stop_requested() ? Walk::kStop : Walk::kGoOn;
  };
  bool is_readable = true;
  const bool is_whole = walk_tree(root_, ".", visit, [&](const WalkedEntry& entry, Error error) {
    is_readable = false;
    if (is_disk_error(error)) note(entry.dir, entry.name);
  });
  return {is_whole && is_readable, monotonic_us() - began_us - rested_us};
}

}  // namespace voldfs::store
