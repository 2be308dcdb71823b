#include "brick/store/tables/unreadable_paths.h"

#include <fcntl.h>
#include <spdlog/spdlog.h>

#include <filesystem>

#include "brick/base/clock.h"
#include "brick/base/disk/disk_health.h"
#include "brick/base/disk/listing.h"
#include "brick/base/text/user_text.h"
#include "brick/base/unique_fd.h"
#include "brick/store/disk/credentials.h"
#include "brick/store/disk/magic_link.h"

namespace voldfs::store {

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
  const std::lock_guard lock(mutex_);
  if (paths_.size() < kPathsMax && paths_.insert(path).second) spdlog::warn("unreadable path={:?}", path);
}

std::vector<std::string> UnreadablePaths::list() const {
  const std::lock_guard lock(mutex_);
  return {paths_.begin(), paths_.end()};
}

bool UnreadablePaths::are_directories_readable() {
  std::unique_lock lock(mutex_);
  if (!is_walking_ && boottime_ms() >= verdict_ends_ms_) {
    const RootScope inherited;
    walker_ = std::jthread([this, began_ms = boottime_ms()](const std::stop_token& stop) {
      const bool is_readable = walk(stop);
      const std::lock_guard done(mutex_);
      is_walking_ = false;
      was_readable_ = is_readable;
      verdict_ends_ms_ = boottime_ms() + kVerdictMinMs + kVerdictWalks * (boottime_ms() - began_ms);
      walked_.notify_all();
    });
    is_walking_ = true;
  }
  return walked_.wait_for(lock, std::chrono::milliseconds(kWalkWaitMs), [this] { return !is_walking_; }) &&
         was_readable_;
}

// Without recursion, because users choose the depth.
bool UnreadablePaths::walk(const std::stop_token& stop) {
  struct Level {
    unique_fd fd;
    std::vector<std::string> subdirectories{};
  };
  std::vector<Level> levels;
  bool is_readable = true;
  const auto enter = [&](int parent, const std::string& name) {
    Level level{unique_fd(::openat(parent, name.c_str(), O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC))};
    const auto collect = [&](const dirent& entry) {
      if (entry.d_type == DT_DIR || entry.d_type == DT_UNKNOWN) level.subdirectories.emplace_back(entry.d_name);
      return true;
    };
    const auto listed = level.fd ? each_entry(level.fd.get(), ".", collect) : fail_errno();
    if (listed) levels.push_back(std::move(level));
    if (listed || listed.error().code == ENOENT || listed.error().code == ENOTDIR) return;
    is_readable = false;
    if (is_unreadable(listed.error())) note(parent, name);
  };
  for (enter(root_, "."); !levels.empty() && !stop.stop_requested();) {
    Level& level = levels.back();
    if (level.subdirectories.empty()) {
      levels.pop_back();
      continue;
    }
    const std::string name = std::move(level.subdirectories.back());
    level.subdirectories.pop_back();
    // A long chain of directories then needs no descriptor for each.
    const unique_fd last = level.subdirectories.empty() ? std::move(level.fd) : unique_fd();
    enter(last ? last.get() : level.fd.get(), name);
  }
  return is_readable && levels.empty();
}

}  // namespace voldfs::store
