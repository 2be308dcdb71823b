#include "fuse/options/mount_paths.h"

#include <unistd.h>

#include <algorithm>
#include <climits>
#include <filesystem>
#include <string_view>

namespace voldfs::fuse {
namespace {

bool holds_brick(const std::string& directory) {
  return ::access((directory + "/.voldfs/brick.json").c_str(), F_OK) == 0;
}

bool lies_in(const std::string& inner, const std::string& outer) { return inner.starts_with(outer + "/"); }

}  // namespace

Explained<std::string> absolute_path(const std::string& path) {
  if (path.empty() || path.front() == '/') return path;
  std::error_code error;
  const auto here = std::filesystem::current_path(error);
  if (error)
    return explain(path + " is a relative path, and the working directory cannot be determined: " + error.message());
  return (here / path).string();
}

Explained<std::string> normal_subdirectory(const std::string& path) {
  std::string normal = std::filesystem::path(path).relative_path().lexically_normal();
  if (normal.ends_with('/')) normal.pop_back();
  if (normal == ".." || normal.starts_with("../")) return explain("directory " + path + " is not in the volume");
  return normal == "." ? "" : normal;
}

std::string default_log_file(const std::string& directory) {
  constexpr std::string_view kSuffix = ".log";
  constexpr size_t kStemMax = NAME_MAX - kSuffix.size();
  std::string stem = directory.substr(std::min<size_t>(1, directory.size() - 1));
  std::ranges::replace(stem, '/', '-');
  if (stem.size() > kStemMax) stem.erase(0, stem.size() - kStemMax);
  return "/var/log/voldfs/" + stem.append(kSuffix);
}

Explained<void> check_hides_nothing(const std::string& directory, const dht::VolumeMap& map) {
  if (directory == "/") return explain("the root directory cannot be a mount point");
  if (holds_brick(directory)) return explain("mount point " + directory + " is a brick; choose another directory");
  for (const dht::BrickEntry& entry : map.bricks) {
    for (const ReplicaEntry& brick : entry.members()) {
      const bool is_above = lies_in(brick.path, directory);
      if ((is_above || lies_in(directory, brick.path)) && holds_brick(brick.path))
        return explain("mount point " + directory + (is_above ? " would hide" : " is inside") + " the brick " +
                       brick.path + "; choose another directory");
    }
  }
  return {};
}

}  // namespace voldfs::fuse
