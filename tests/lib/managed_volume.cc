#include "tests/lib/managed_volume.h"

#include <fcntl.h>
#include <sys/mount.h>
#include <unistd.h>

#include <cerrno>

#include "tests/lib/fuse_transport.h"

namespace voldfs::test {

void ManagedVolume::SetUp() {
  ASSERT_NO_FATAL_FAILURE(add_nodes(2));
  join_all();
}

ManagedVolume::~ManagedVolume() {
  for (const fs::path& where : mounts_) ::umount2(where.c_str(), MNT_DETACH);
  std::error_code ignored;
  fs::remove("/sbin/mount.voldfs", ignored);
}

void ManagedVolume::make_volume(const std::string& name) {
  create_volume(name);
  run(nodes_[0], {"volume", "start", name});
  // Until it is known that the bricks have been made: from then on a directory that is missing is a disk that is
  // missing.
  for (size_t node = 0; node < nodes_.size(); ++node) {
    EXPECT_TRUE(wait_until(kDeadlineMs, [&] {
      const std::string conf = read_text(brick_conf(node, name));
      return !conf.empty() && conf.find("--init") == std::string::npos;
    }));
  }
}

void ManagedVolume::make_and_mount() {
  make_volume("vol");
  mnt_ = mount("vol");
}

std::string ManagedVolume::brick_id(size_t node, const std::string& volume) const {
  const std::string wanted = "--path=" + brick(node, volume).string() + "\n";
  std::error_code ignored;
  for (const auto& entry : fs::directory_iterator(nodes_[node].conf() + "/bricks", ignored))
    if (read_text(entry.path()).find(wanted) != std::string::npos) return entry.path().stem();
  return "";
}

fs::path ManagedVolume::brick_conf(size_t node, const std::string& volume) const {
  return nodes_[node].conf() + "/bricks/" + brick_id(node, volume) + ".conf";
}

std::string ManagedVolume::access(const std::string& volume, const std::string& cache) const {
  fs::create_directories(top_ + "/" + cache);
  return "secret=" + nodes_[0].state() + "/maps/" + volume + ".json.secret,map-cache=" + top_ + "/" + cache;
}

fs::path ManagedVolume::mount(const std::string& volume, const std::string& options, const std::string& cache) {
  const fs::path where = top_ + "/mnt" + std::to_string(++mounted_);
  fs::create_directories(where);
  const Output mounted = try_mount(nodes_[0].address + ":/" + volume, where,
                                   access(volume, cache) + (options.empty() ? "" : "," + options));
  EXPECT_EQ(mounted.code, 0) << mounted;
  if (mounted.code == 0) expect_fuse_transport(where, options);
  mounts_.push_back(where);
  return where;
}

Output ManagedVolume::try_mount(const std::string& source, const fs::path& where, const std::string& options) const {
  if (!fs::exists("/sbin/mount.voldfs")) fs::create_symlink(programs() / "mount.voldfs", "/sbin/mount.voldfs");
  return shell("mount -t voldfs -o log-file=" + top_ + "/" + where.filename().string() + ".log," +
               mount_options(options) + " " + source + " " + where.string());
}

void ManagedVolume::unmount(const fs::path& where) {
  EXPECT_EQ(shell("umount " + where.string()).code, 0);
  std::erase(mounts_, where);
}

std::string ManagedVolume::name_on(size_t node) const {
  for (int i = 0;; ++i) {
    const std::string name = "probe" + std::to_string(i);
    std::ofstream(mnt_ / name) << "x";
    const bool there = fs::exists(brick(node, "vol") / name);
    fs::remove(mnt_ / name);
    if (there) return name;
  }
}

int ManagedVolume::create_error(const fs::path& file) {
  const int fd = ::open(file.c_str(), O_CREAT | O_EXCL | O_WRONLY, 0600);
  const int error = fd < 0 ? errno : 0;
  if (fd >= 0) ::close(fd);
  ::unlink(file.c_str());
  return error;
}

}  // namespace voldfs::test
