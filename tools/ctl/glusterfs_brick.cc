#include "tools/ctl/glusterfs_brick.h"

#include <endian.h>
#include <fcntl.h>
#include <linux/limits.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <optional>
#include <span>
#include <string_view>

#include "brick/base/disk/listing.h"
#include "brick/base/disk/mtime_guard.h"
#include "brick/base/unique_fd.h"
#include "brick/store/file_system_probe.h"
#include "brick/store/tables/store.h"

namespace voldfs::ctl {
namespace {

namespace fs = std::filesystem;

constexpr char kVolumeId[] = "trusted.glusterfs.volume-id", kGfid[] = "trusted.gfid",
               kLinkTo[] = "trusted.glusterfs.dht.linkto";
constexpr std::string_view kReplicationMarks = "trusted.afr.";
constexpr std::array<std::string_view, 5> kOwn = {"trusted.glusterfs.", "trusted.gfid", "trusted.pgfid.",
                                                  "trusted.bit-rot.", kReplicationMarks};
// Of volumes whose bricks have parts of files.
constexpr std::array<std::string_view, 2> kOfOthers = {"trusted.ec.", "trusted.glusterfs.shard."};

tl::unexpected<std::string> failed(const fs::path& path, int error) {
  return explain(path.string() + ": " + std::strerror(error) + ".");
}

bool begins_with_any(std::string_view name, std::span<const std::string_view> prefixes) {
  return std::ranges::any_of(prefixes, [&](std::string_view prefix) { return name.starts_with(prefix); });
}

Explained<std::vector<std::string>> attributes_of(const fs::path& path) {
  std::string names(XATTR_LIST_MAX, '\0');
  const ssize_t size = ::llistxattr(path.c_str(), names.data(), names.size());
  if (size < 0) return failed(path, errno);
  std::vector<std::string> found;
  for (size_t at = 0; at < static_cast<size_t>(size); at += found.back().size() + 1) found.emplace_back(&names[at]);
  return found;
}

bool has_attribute(const fs::path& path, const char* name) { return ::lgetxattr(path.c_str(), name, nullptr, 0) >= 0; }

uint64_t big_endian_at(const char* bytes) {
  uint64_t value = 0;
  std::memcpy(&value, bytes, sizeof value);
  return be64toh(value);
}

// With features.ctime, GlusterFS shows the times of this attribute and not those of the inode. It has a version byte, 8
// bytes of flags, and then seconds and nanoseconds of ctime, mtime and atime. A time that was never set is zero.
Explained<std::optional<timespec>> shown_mtime(const fs::path& path) {
  constexpr size_t kSize = 57, kSecondsAt = 25, kNanosecondsAt = 33;
  std::array<char, kSize> value{};
  const ssize_t size = ::lgetxattr(path.c_str(), "trusted.glusterfs.mdata", value.data(), value.size());
  if (size < 0 && errno != ENODATA && errno != ERANGE) return failed(path, errno);
  if (size != std::ssize(value) || value[0] != 1) return std::nullopt;
  const uint64_t seconds = big_endian_at(&value[kSecondsAt]), nanoseconds = big_endian_at(&value[kNanosecondsAt]);
  if (nanoseconds >= 1'000'000'000 || (seconds == 0 && nanoseconds == 0)) return std::nullopt;
  return timespec{static_cast<time_t>(seconds), static_cast<long>(nanoseconds)};
}

// The attribute's name may end in a version. Its value is the hard limit, and then the soft one.
Explained<std::optional<GlusterfsQuota>> quota_in(const fs::path& path, const std::string& attribute) {
  const bool counts_objects = attribute.starts_with("trusted.glusterfs.quota.limit-objects");
  if (!counts_objects && !attribute.starts_with("trusted.glusterfs.quota.limit-set")) return std::nullopt;
  std::array<char, 16> limits{};
  if (::lgetxattr(path.c_str(), attribute.c_str(), limits.data(), limits.size()) < 0) return failed(path, errno);
  return GlusterfsQuota{path.string(), big_endian_at(limits.data()), counts_objects, big_endian_at(limits.data() + 8)};
}

// That of the volume goes by itself, last.
Explained<void> remove_attributes(const fs::path& path) {
  const auto names = attributes_of(path);
  if (!names) return explain(names.error());
  const auto shown = shown_mtime(path);
  if (!shown) return explain(shown.error());
  if (const auto mtime = *shown) {
    const std::array<timespec, 2> times{timespec{0, UTIME_OMIT}, *mtime};
    if (::utimensat(AT_FDCWD, path.c_str(), times.data(), AT_SYMLINK_NOFOLLOW) != 0) return failed(path, errno);
  }
  for (const std::string& name : *names) {
    if (name == kVolumeId || !begins_with_any(name, kOwn)) continue;
    if (::lremovexattr(path.c_str(), name.c_str()) != 0 && errno != ENODATA) return failed(path, errno);
  }
  return {};
}

// GlusterFS tells them by both, too.
bool leads_elsewhere(const fs::path& path, const struct stat& st) {
  return S_ISREG(st.st_mode) && (st.st_mode & 07777) == 01000 && has_attribute(path, kLinkTo);
}

// A brick's process keeps its directory open.
Explained<void> check_unserved(const std::string& brick) {
  struct stat own {};
  if (::stat(brick.c_str(), &own) != 0) return failed(brick, errno);
  std::error_code error;
  for (const auto& process : fs::directory_iterator("/proc", error)) {
    const std::string pid = process.path().filename();
    if (pid.find_first_not_of("0123456789") != std::string::npos || pid == std::to_string(::getpid())) continue;
    std::error_code gone;  // it has ended meanwhile
    for (fs::directory_iterator each(process.path() / "fd", gone), end; !gone && each != end; each.increment(gone)) {
      struct stat st {};
      if (::stat(each->path().c_str(), &st) != 0 || st.st_dev != own.st_dev || st.st_ino != own.st_ino) continue;
      std::string name;
      std::getline(std::ifstream(process.path() / "comm"), name);
      return explain("it is in use by process " + pid + " (" + name +
                     "). Stop its volume first with `gluster volume stop VOLUME`.");
    }
  }
  return error ? failed("/proc", error.value()) : Explained<void>();
}

Explained<void> check_place(const std::string& brick) {
  if (::geteuid() != 0) return explain("only root can read the GlusterFS metadata. Run voldctl as root.");
  struct stat st {};
  if (::stat(brick.c_str(), &st) != 0) return failed(brick, errno);
  if (!S_ISDIR(st.st_mode)) return explain("it is not a directory.");
  if (::lstat((brick + "/.voldfs").c_str(), &st) == 0) return explain("it is already a voldfs brick.");
  if (::lstat((brick + "/.shard").c_str(), &st) == 0) {
    return explain(
        "its volume uses sharding (.shard), so large files are stored in pieces. Copy the files through a GlusterFS "
        "mount instead.");
  }
  for (fs::path above = fs::path(brick).parent_path(); above.has_relative_path(); above = above.parent_path()) {
    if (::lstat((above / ".glusterfs").c_str(), &st) == 0)
      return explain("it is inside the GlusterFS brick " + above.string() + ". Specify that directory instead.");
  }
  return check_unserved(brick);
}

// A mark counts the changes that some replica may lack. All of its counters are zero once the file is healed.
Explained<void> check_healed(const fs::path& path, const std::string& mark) {
  std::array<char, 64> counters{};
  if (::lgetxattr(path.c_str(), mark.c_str(), counters.data(), counters.size()) < 0) return failed(path, errno);
  if (std::ranges::all_of(counters, [](char byte) { return byte == 0; })) return {};
  return explain("its replicas are not healed (" + mark + " on " + path.string() +
                 "). Start the volume, and wait until `gluster volume heal VOLUME info` lists no entries.");
}

Explained<void> look_at(const fs::path& path, GlusterfsRemains& remains) {
  struct stat st {};
  if (::lstat(path.c_str(), &st) != 0) return failed(path, errno);
  const auto names = attributes_of(path);
  if (!names) return explain(names.error());
  const auto other = std::ranges::find_if(*names, [](const auto& name) { return begins_with_any(name, kOfOthers); });
  if (other != names->end()) {
    return explain("its volume is or was dispersed or sharded, so its bricks do not contain whole files (" + *other +
                   " on " + path.string() + "). Copy the files through a GlusterFS mount instead.");
  }
  const auto shown = shown_mtime(path);
  if (!shown) return explain(shown.error());
  if (const auto mtime = *shown; mtime && !leads_elsewhere(path, st))
    remains.other_times += mtime->tv_sec != st.st_mtim.tv_sec || mtime->tv_nsec != st.st_mtim.tv_nsec ? 1 : 0;
  for (const std::string& name : *names) {
    const auto quota = quota_in(path, name);
    if (!quota) return explain(quota.error());
    if (*quota) remains.quotas.push_back(**quota);
    if (!name.starts_with(kReplicationMarks)) continue;
    remains.is_replica = true;
    if (auto healed = check_healed(path, name); !healed) return healed;
  }
  if (S_ISREG(st.st_mode) && !leads_elsewhere(path, st)) {
    ++remains.files;
    remains.empty_files += st.st_size == 0 ? 1 : 0;
  }
  if (leads_elsewhere(path, st) && st.st_size == 0) {
    ++remains.links;
  } else if (std::ranges::find(*names, kLinkTo) != names->end()) {
    return explain(
        "a rebalance was moving " + path.string() +
        " and did not finish. Run `gluster volume rebalance VOLUME start`, and wait until it has completed.");
  } else if (std::ranges::any_of(*names, [](const auto& name) { return begins_with_any(name, kOwn); })) {
    ++remains.attributed;
  }
  return {};
}

void count(std::atomic<uint64_t>* seen) {
  if (seen) seen->fetch_add(1, std::memory_order_relaxed);
}

// Everything but `.glusterfs`. Leaves the directories' access times alone.
template <class Each>
Explained<void> for_each_name(const std::string& brick, std::atomic<uint64_t>* seen, Each each) {
  const fs::path top = fs::path(brick) / ".";  // the brick's own path may be a symbolic link
  Explained<void> done;
  const auto visit = [&](const WalkedEntry& entry) {
    if (entry.path == "/.glusterfs") return Walk::kSkipBelow;
    if (done) done = each(fs::path(brick) / entry.path.substr(1));
    count(seen);
    return done ? Walk::kGoOn : Walk::kStop;
  };
  walk_tree(AT_FDCWD, top.c_str(), visit, [&](const WalkedEntry& entry, Error error) {
    done = explain("it cannot be read: " + failed(brick + entry.path, error.code).value());
  });
  return done;
}

unique_fd open_folder(const fs::path& path) {
  return unique_fd(::open(path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
}

// GlusterFS cannot take the brick back once it is cleaned, so what `brick init` would refuse is refused now. The probe
// works in `.glusterfs` if that is there, and so changes no directory of the users.
Explained<void> check_fit_for_brick(const std::string& brick) {
  const fs::path own = fs::path(brick) / ".glusterfs";
  std::error_code error;
  const unique_fd directory = open_folder(fs::is_directory(fs::symlink_status(own, error)) ? own : fs::path(brick));
  if (!directory) return failed(brick, errno);
  return store::probe_for_new_brick(directory.get(), brick, store::StoreOptions().min_free_percent);
}

// No user has changed the directory.
Explained<void> remove_link_file(const fs::path& link) {
  const unique_fd directory = open_folder(link.parent_path());
  if (!directory) return failed(link.parent_path(), errno);
  const MtimeGuard times(directory.get());
  return ::unlink(link.c_str()) == 0 ? Explained<void>() : failed(link, errno);
}

bool is_hex_folder(const fs::path& path) {
  const std::string name = path.filename();
  return name.size() == 2 && name.find_first_not_of("0123456789abcdef") == std::string::npos;
}

// `.glusterfs/XX/YY/GFID`. Its file has another name, or else gets one here.
Explained<void> remove_handle(const std::string& brick, const fs::path& path, GlusterfsRemains& remains) {
  struct stat st {};
  if (::lstat(path.c_str(), &st) != 0) return failed(path, errno);
  const bool is_of_directory = S_ISLNK(st.st_mode) && !has_attribute(path, kGfid);
  if (is_of_directory && errno != ENODATA) return failed(path, errno);
  if (st.st_nlink > 1 || is_of_directory || leads_elsewhere(path, st)) {
    return ::unlink(path.c_str()) == 0 ? Explained<void>() : failed(path, errno);
  }
  const fs::path folder = fs::path(brick) / kNameless, to = folder / path.filename();
  if (::mkdir(folder.c_str(), 0700) != 0 && errno != EEXIST) return failed(folder, errno);
  if (::rename(path.c_str(), to.c_str()) != 0) return failed(path, errno);
  remains.nameless.push_back(to.string());
  return remove_attributes(to);
}

// The rest of it is GlusterFS's own, or was deleted by users (unlink, landfill).
Explained<void> remove_store(const std::string& brick, GlusterfsRemains& remains, std::atomic<uint64_t>* seen) {
  const fs::path store = fs::path(brick) / ".glusterfs";
  std::error_code error;
  if (fs::symlink_status(store, error).type() == fs::file_type::not_found) return {};
  const unique_fd root = open_folder(brick);
  if (!root) return failed(brick, errno);
  const MtimeGuard times(root.get());
  // Where a heal keeps directories for a while. One that is not empty stays, for its owner to look at.
  const auto names = names_in(root.get());
  if (!names) return failed(brick, names.error().code);
  for (const std::string& name : *names)
    if (name.starts_with(".glusterfs-anonymous-inode-")) ::unlinkat(root.get(), name.c_str(), AT_REMOVEDIR);
  std::vector<fs::path> handles;
  for (fs::directory_iterator first(store, error), end; !error && first != end; first.increment(error)) {
    if (!is_hex_folder(first->path())) continue;
    handles.clear();
    for (fs::recursive_directory_iterator each(first->path(), error), last; !error && each != last;
         each.increment(error))
      if (!each->is_directory() || each->is_symlink()) handles.push_back(each->path());
    if (error) break;
    for (const fs::path& handle : handles) {
      if (auto done = remove_handle(brick, handle, remains); !done) return done;
      count(seen);
    }
  }
  if (!error) fs::remove_all(store, error);
  return error ? explain(store.string() + " cannot be removed: " + error.message() + ".") : Explained<void>();
}

}  // namespace

Explained<GlusterfsRemains> find_glusterfs(const std::string& brick, std::atomic<uint64_t>* seen) {
  if (auto place = check_place(brick); !place) return explain(place.error());
  GlusterfsRemains remains;
  remains.has_store = fs::exists(fs::symlink_status(fs::path(brick) / ".glusterfs"));
  if (auto looked = look_at(brick, remains); !looked) return explain(looked.error());
  auto looked = for_each_name(brick, seen, [&](const fs::path& path) { return look_at(path, remains); });
  // Nothing else on an arbiter's disk tells what it is.
  if (looked && remains.is_replica && remains.files != 0 && remains.files == remains.empty_files)
    return explain(
        "all of its files are empty, as on an arbiter. Specify a brick of the same replica set that "
        "contains the data.");
  if (looked && (remains.has_store || remains.links + remains.attributed > 0)) looked = check_fit_for_brick(brick);
  return looked ? Explained<GlusterfsRemains>(remains) : explain(looked.error());
}

Explained<GlusterfsRemains> remove_glusterfs(const std::string& brick, std::atomic<uint64_t>* seen) {
  auto remains = find_glusterfs(brick, seen);
  if (!remains) return remains;
  std::vector<fs::path> links;  // not while their directory is read
  auto done = for_each_name(brick, seen, [&](const fs::path& path) -> Explained<void> {
    struct stat st {};
    if (::lstat(path.c_str(), &st) != 0) return failed(path, errno);
    if (!leads_elsewhere(path, st)) return remove_attributes(path);
    links.push_back(path);
    return {};
  });
  if (!done) return explain(done.error());
  for (const fs::path& link : links)
    if (auto removed = remove_link_file(link); !removed) return explain(removed.error());
  if (auto removed = remove_store(brick, *remains, seen); !removed) return explain(removed.error());
  if (auto removed = remove_attributes(brick); !removed) return explain(removed.error());
  if (::lremovexattr(brick.c_str(), kVolumeId) != 0 && errno != ENODATA) return failed(brick, errno);
  return remains;
}

}  // namespace voldfs::ctl
