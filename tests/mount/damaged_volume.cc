#include "tests/mount/damaged_volume.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <unistd.h>

#include <cstdlib>
#include <fstream>

#include "brick/base/unique_fd.h"
#include "tests/lib/eventually.h"
#include "tests/lib/files.h"
#include "tests/lib/programs.h"

namespace voldfs::test {
namespace {

// rot changes a byte in the middle of the file and one in its last page, and the file system does not hear of it.
// toggle flips a bit of an inode, which its checksum tells, or flips it back.
constexpr const char* kHarmFunctions = R"sh(
inside() { $mount $d.img $d; (cd $d; "$@"); umount $d; }
debug() { debugfs -w -R "$*" $d.img; }
check() { e2fsck -fy $d.img || test $? = 1; }
toggle() {
  test -e $d.at || debugfs -R "imap $1" $d.img | sed -n 's/.*located at block \(.*\), offset/\1/p' >$d.at
  read -r block offset <$d.at; at=$((block * 4096 + offset + 11))
  printf "\\$(printf %o $(($(od -An -tu1 -j$at -N1 $d.img) ^ 1)))" | dd of=$d.img bs=1 seek=$at conv=notrunc
}
rot() {
  places=$(grep -obUaF "<$f>" $d.img | cut -d: -f1); test -n "$places"
  for at in $places; do printf '?' | dd of=$d.img bs=1 seek=$at conv=notrunc; done
}
)sh";

}  // namespace

void DamagedVolume::TearDown() {
  if (volume_ && HasFailure()) std::cout << (volume().is_replicated() ? set().describe() : "") << volume().logs();
}

void DamagedVolume::start(Replicas replicas, const char* file_system, size_t bricks) {
  // A run on ZFS selects the kinds of damage that any file system can have.
  // NOLINTNEXTLINE(concurrency-mt-unsafe): tests change the environment only before they start threads
  if (const char* chosen = std::getenv("VOLDFS_TEST_FILE_SYSTEM"); chosen && std::string_view(chosen) == "zfs")
    file_system = chosen;
  // On several bricks, these would be directories of one name that no mount has made.
  const auto remove_lost_and_found = [bricks](size_t, const std::filesystem::path& disk) {
    if (bricks > 1) std::filesystem::remove(disk / "lost+found");
  };
  volume_ = std::make_unique<MountedVolume>(MountedVolume::Options{.bricks = bricks,
                                                                   .disk_mib = std::vector<uint64_t>(bricks, 160),
                                                                   .fill = remove_lost_and_found,
                                                                   .replicas = replicas,
                                                                   .file_system = file_system});
  if (volume().is_replicated()) set().expect_damage();
}

void DamagedVolume::fill() {
  contents_["dir/below/file"] = "below";
  for (int i = 0; i < kFiles; ++i)
    contents_[path_of(i)] = fmt::format("{0:.<70000}<{1}>{0:.<70000}<{1}>", i, path_of(i));
  through_mount([&](const std::filesystem::path& root) {
    std::filesystem::create_directories(root / "dir/below");
    for (const auto& [path, content] : contents_) EXPECT_TRUE(std::ofstream(root / path) << content << std::flush);
  });
}

void DamagedVolume::on_image(const std::filesystem::path& disk, const std::string& script, int file) {
  const char* const mount = volume().file_system() == "zfs" ? "zfs-disk mount" : "mount -o loop";
  const Output output = shell(fmt::format("set -e; d={}; f={}; mount='{}'; {} umount $d; {}", disk.string(),
                                          path_of(file), mount, kHarmFunctions, script));
  ASSERT_EQ(output.code, 0) << script << "\n" << output;
  volume().mount_disk(disk);
}

void DamagedVolume::through_mount(const std::function<void(const std::filesystem::path&)>& use) {
  use(volume().mount("transport=tcp"));
  volume().unmount(mounts_++);
}

void DamagedVolume::append(int file) {
  through_mount([&](const std::filesystem::path& root) {
    std::error_code error;
    std::filesystem::create_directories(root / "dir", error);
    EXPECT_FALSE(error) << error.message();
    const unique_fd fd(::open((root / path_of(file)).c_str(), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0644));
    ASSERT_EQ(fails(fd.get()), 0);
    EXPECT_EQ(::write(fd.get(), "more", 4), 4) << errno;
    EXPECT_EQ(fails(::fsync(fd.get())), 0);
  });
  contents_[path_of(file)] += "more";
}

int DamagedVolume::read_back(const std::filesystem::path& root, const std::string& path) const {
  const unique_fd fd(::open((root / path).c_str(), O_RDONLY | O_CLOEXEC));
  if (!fd) return errno;
  std::string content;
  for (std::array<char, 65'536> block{};;) {
    const ssize_t size = ::read(fd.get(), block.data(), block.size());
    if (size < 0) return errno;
    if (size == 0) return content == contents_.at(path) ? 0 : -1;
    content.append(block.data(), static_cast<size_t>(size));
  }
}

void DamagedVolume::expect_right_files() {
  through_mount([&](const std::filesystem::path& root) {
    for (const auto& [path, content] : contents_) EXPECT_EQ(read_back(root, path), 0) << path;
    std::error_code error;
    EXPECT_EQ(std::ranges::distance(std::filesystem::directory_iterator(root / "dir", error)), kFiles + 1)
        << error.message();
  });
}

void DamagedVolume::verify(const nlohmann::json& command) {
  ASSERT_TRUE(set().await_swept());
  const size_t primary = set().primary();
  ASSERT_EQ(set().command(primary, command).value("error", ""), "");
  ASSERT_TRUE(set().await_swept());
  EXPECT_EQ(set().status(primary)["verification"]["error"], "");
}

void DamagedVolume::hand_over(size_t to) {
  ASSERT_EQ(set()
                .command(set().primary(), {{"command", "hand-over"}, {"to", set().entries()[to].id.uuid()}})
                .value("error", ""),
            "");
  ASSERT_TRUE(eventually([&] { return set().find_primary() == to; }));
  ASSERT_TRUE(set().await_swept());
}

void DamagedVolume::replace_disk(size_t replica) {
  set().stop(replica);
  ASSERT_EQ(shell("umount " + set().path(replica).string()).code, 0);
  volume().mount_disk(set().path(replica), true);
  set().start(replica);
}

std::string DamagedVolume::told(size_t replica) {
  std::string lines;
  for (const auto& entry : set().command(replica, {{"command", "list-quarantine"}}).value("entries", nlohmann::json()))
    if (entry["disputed"]) lines += entry.value("state", "") + " " + entry.value("path", "") + "\n";
  return lines;
}

void DamagedVolume::expect_all_repaired() {
  ASSERT_TRUE(set().await_swept());
  for (size_t i = 0; i < set().size(); ++i) {
    if (set().entries()[i].is_witness) continue;
    EXPECT_EQ(set().status(i)["quarantine"]["unrepaired"], 0) << told(i);
    for (const auto& [path, content] : contents_) EXPECT_EQ(read_back(set().path(i), path), 0) << path << " on " << i;
  }
}

}  // namespace voldfs::test
