#include "mgmt/host/brick_path.h"

#include <fcntl.h>
#include <linux/capability.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <map>

#include "brick/base/disk/file_system_trials.h"
#include "brick/base/disk/former_use.h"
#include "brick/base/host.h"
#include "brick/base/id.h"
#include "brick/base/text/user_text.h"
#include "brick/base/unique_fd.h"

namespace voldfs::mgmt {

namespace fs = std::filesystem;

Explained<BrickSpec> parse_brick(std::string_view text) {
  const size_t colon = text.find(":/");
  if (colon == std::string_view::npos || colon == 0)
    return explain("\"" + std::string(text) +
                   "\" is not a valid brick. Specify a brick as HOST:/PATH, for example server1:/data/brick1.");
  BrickSpec spec{std::string(text.substr(0, colon)), fs::path(text.substr(colon + 1)).lexically_normal().string()};
  while (spec.path.size() > 1 && spec.path.ends_with('/')) spec.path.pop_back();
  if (spec.path.starts_with("//")) spec.path.erase(0, 1);
  if (spec.path == "/") return explain("The root directory cannot be a brick.");
  return spec;
}

bool names_brick(std::string_view text, const std::string& node, const std::string& address, const std::string& path) {
  const auto spec = parse_brick(text);
  if (!spec || spec->path != path) return false;
  const std::string host = canonical_host(spec->host);
  return ascii_lower(host) == ascii_lower(node) || host == canonical_host(address);
}

Explained<void> check_new_brick_path(const std::string& path) {
  if (std::ranges::none_of(path, [](unsigned char c) { return c < ' ' || c == 0x7f; })) return {};
  return explain("The brick path " + quote_for_message(path) +
                 " contains a line break or another control character. Choose another directory.");
}

// Refuses what the brick would refuse at its first start. What this process has no right to try is left to the brick.
static Explained<void> check_file_system(const std::string& directory, const std::string& brick) {
  const unique_fd dir(::open(directory.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  // Other commands may be trying the same directory.
  const auto failure = try_file_system(dir.get(), ".voldfs-probe-" + Id::random().hex());
  if (!failure || !failure->requirement || failure->error.code == EPERM || failure->error.code == EACCES) return {};
  return explain(trial_message(brick, *failure));
}

static bool has_capability(int capability) {
  __user_cap_header_struct header{_LINUX_CAPABILITY_VERSION_3, 0};
  std::array<__user_cap_data_struct, _LINUX_CAPABILITY_U32S_3> sets{};
  return ::syscall(SYS_capget, &header, sets.data()) == 0 &&
         (sets.at(CAP_TO_INDEX(capability)).effective & CAP_TO_MASK(capability)) != 0;
}

// The daemon's systemd unit denies it open_by_handle_at(2), so there it can go only by the kind of container.
static Explained<void> check_container(const std::string& brick, bool force) {
  if (has_capability(CAP_DAC_READ_SEARCH)) return check_open_by_handle(brick);
  std::string kind;
  std::ifstream("/run/systemd/container") >> kind;
  if (kind != "lxc" || force) return {};
  return explain("Brick " + brick +
                 ": this server is an LXC container. By default, LXC forbids the system call open_by_handle_at, which "
                 "a brick requires. Put the brick outside the container or in a virtual machine. If the container is "
                 "privileged and allows the call, add `force`.");
}

// Without symbolic links, as far as the path exists.
static fs::path resolved(const std::string& path) {
  std::error_code error;
  const fs::path real = fs::weakly_canonical(path, error);
  return error ? fs::path(path) : real;
}

// The directory at or above `path` that is a brick, or was one. Empty: none.
static fs::path brick_around(const fs::path& path) {
  for (fs::path at = path;; at = at.parent_path()) {
    struct stat dot {};
    if (::lstat((at / ".voldfs").c_str(), &dot) == 0) return at;
    if (!at.has_relative_path()) return {};
  }
}

// Whether one of the two directories is the other, or lies in it.
static bool are_nested(const fs::path& one, const fs::path& other) {
  const auto [rest, other_rest] = std::mismatch(one.begin(), one.end(), other.begin(), other.end());
  return rest == one.end() || other_rest == other.end();
}

static Explained<void> check_brick_path(const std::string& path, bool force) {
  const auto refuse = [&](const std::string& why) { return explain("Brick " + path + ": " + why); };
  struct stat brick {};
  struct stat parent {};
  struct stat root {};
  const fs::path above = fs::path(path).parent_path();
  if (::stat(above.c_str(), &parent) != 0)
    return refuse("its parent directory, " + above.string() +
                  ", does not exist. Create it, or mount the disk that belongs there.");
  if (!S_ISDIR(parent.st_mode)) return refuse(above.string() + " is not a directory.");
  const bool there = ::stat(path.c_str(), &brick) == 0;
  if (!there && errno != ENOENT) return refuse(std::string(std::strerror(errno)) + ".");
  if (!there && ::lstat(path.c_str(), &brick) == 0) return refuse("it is a dangling symbolic link.");
  if (there && !S_ISDIR(brick.st_mode)) return refuse("it is not a directory.");
  for (const fs::path& spelling : {fs::path(path), resolved(path)}) {
    const fs::path other = brick_around(spelling);
    if (other == spelling)
      return refuse(
          "it is already part of a volume (it contains .voldfs). To recover a deleted volume with its files, run "
          "voldctl backup FILE --from-bricks " +
          path +
          ", and then voldctl restore FILE. If the files are not needed, empty the directory, including .voldfs.");
    if (!other.empty()) return refuse("it is located inside the brick " + other.string() + ".");
  }
  if (const std::string use = there ? former_use(path) : ""; !use.empty()) return refuse(use);
  if (::stat("/", &root) == 0 && (there ? brick : parent).st_dev == root.st_dev && !force)
    return refuse(
        "it is on the root file system, which the volume's files could fill. Mount a disk there first, or add "
        "`force`.");
  if (there && brick.st_dev != parent.st_dev && !force)
    return refuse(
        "it is a mount point, so an unmounted disk would look like an empty brick. Use a subdirectory, or add "
        "`force`.");
  struct statvfs space {};
  if (::statvfs(there ? path.c_str() : above.c_str(), &space) != 0)
    return refuse(std::string("its file system cannot be queried: ") + std::strerror(errno) + ".");
  if (space.f_flag & ST_RDONLY) return refuse("its file system is read-only.");
  if (space.f_blocks == 0) return refuse("its file system reports a size of zero, and cannot store files.");
  if (!is_above_min_free(space, kDefaultMinFreePercent)) return refuse("its file system is full.");
  if (auto allowed = check_container(path, force); !allowed) return allowed;
  // Without CAP_FOWNER, the time of another user's directory could not be put back.
  const bool is_tried_above = !there || (brick.st_uid != ::geteuid() && brick.st_dev == parent.st_dev);
  return check_file_system(is_tried_above ? above.string() : path, path);
}

std::string mount_point_of(const std::string& brick) {
  fs::path path = brick;
  struct stat st {};
  struct stat above {};
  while (::stat(path.c_str(), &st) != 0 && path.has_relative_path()) path = path.parent_path();
  while (path.has_relative_path() && ::stat(path.parent_path().c_str(), &above) == 0 && above.st_dev == st.st_dev)
    path = path.parent_path();
  return path;
}

// Of a directory that is still to be made: of the one above it.
static dev_t device_of(const std::string& path) {
  struct stat st {};
  if (::stat(path.c_str(), &st) != 0) ::stat(fs::path(path).parent_path().c_str(), &st);
  return st.st_dev;
}

std::vector<std::string> check_brick_paths(const std::vector<std::string>& paths, bool force,
                                           const std::vector<std::string>& beside) {
  std::vector<std::string> refusals;
  std::map<dev_t, std::string> first;       // on each file system
  std::map<std::string, fs::path> earlier;  // resolved
  for (const std::string& path : beside) {
    first.try_emplace(device_of(path), path);
    earlier.emplace(path, resolved(path));
  }
  for (const std::string& path : paths) {
    if (const auto checked = check_brick_path(path, force); !checked) {
      refusals.push_back(checked.error());
      continue;
    }
    const fs::path real = resolved(path);
    const auto nested = std::ranges::find_if(earlier, [&](const auto& each) { return are_nested(each.second, real); });
    if (nested != earlier.end()) {
      refusals.push_back(
          "Brick " + path + ": it is the same directory as " + nested->first +
          ", or one is located inside the other. Check the symbolic links, and choose another directory.");
      continue;
    }
    earlier.emplace(path, real);
    const auto [at, is_first] = first.try_emplace(device_of(path), path);
    if (!is_first && !force)
      refusals.push_back(
          "Brick " + path + ": it is on the same file system as " + at->second +
          ", so both bricks would share its free space and fail together. Use another disk, or add `force`.");
  }
  return refusals;
}

std::map<std::string, uint64_t> brick_sizes(const std::vector<std::string>& paths) {
  std::map<dev_t, uint64_t> sharing;
  for (const std::string& path : paths) ++sharing[device_of(path)];
  std::map<std::string, uint64_t> sizes;
  for (const std::string& path : paths) {
    struct statvfs space {};
    ::statvfs(mount_point_of(path).c_str(), &space);
    sizes[path] = uint64_t{space.f_blocks} * space.f_frsize / std::max<uint64_t>(sharing[device_of(path)], 1);
  }
  return sizes;
}

std::map<std::string, uint32_t> brick_weights(const std::vector<std::string>& paths) {
  std::map<std::string, uint32_t> weights;
  for (const auto& [path, size] : brick_sizes(paths))
    weights[path] = static_cast<uint32_t>(std::clamp<uint64_t>(size >> 30, 1, UINT32_MAX));
  return weights;
}

}  // namespace voldfs::mgmt
