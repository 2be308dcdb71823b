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

bool UnreadablePaths::walk(const std::stop_token& stop) {
  bool is_readable = true;
  const auto visit = [&](const WalkedEntry&) { return stop.stop_requested() ? Walk::kStop : Walk::kGoOn; };
  const bool is_whole = walk_tree(root_, ".", visit, [&](const WalkedEntry& entry, Error error) {
    is_readable = false;
    if (is_disk_error(error)) note(entry.dir, entry.name);
  });
  return is_whole && is_readable;
}

}  // namespace voldfs::store
