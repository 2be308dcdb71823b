#include <fcntl.h>
#include <gtest/gtest.h>
#include <linux/posix_acl.h>
#include <linux/posix_acl_xattr.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <array>
#include <filesystem>
#include <functional>
#include <map>
#include <random>
#include <string>
#include <tuple>
#include <vector>

#include "brick/base/unique_fd.h"
#include "tests/lib/eventually.h"
#include "tests/lib/files.h"
#include "tests/lib/seed.h"
#include "tests/mount/two_mounts.h"

// The requests that common programs cost for one file, and that saving them changes nothing that a program can see.
namespace voldfs::test {
namespace {

class RoundTrips : public testing::Test {
 protected:
  using Path = std::filesystem::path;
  using Requests = std::map<std::string, uint64_t>;
  static constexpr const char* kAccessAcl = "system.posix_acl_access";
  static constexpr std::array<timespec, 2> kTimes{{{1'000, 1}, {2'000, 2}}};
  static constexpr uid_t kUser = 1'234;

  // `user`: it also has an entry for kUser.
  static std::string acl(mode_t mode, bool user = false) {
    const auto bits = [mode](int shift) { return static_cast<uint16_t>(mode >> shift & S_IRWXO); };
    std::vector<posix_acl_xattr_entry> entries{{ACL_USER_OBJ, bits(6), UINT32_MAX}};
    if (user) entries.push_back({ACL_USER, ACL_READ, kUser});
    entries.push_back({ACL_GROUP_OBJ, bits(3), UINT32_MAX});
    if (user) entries.push_back({ACL_MASK, bits(3), UINT32_MAX});
    entries.push_back({ACL_OTHER, bits(0), UINT32_MAX});
    const posix_acl_xattr_header header{POSIX_ACL_XATTR_VERSION};
    return std::string(reinterpret_cast<const char*>(&header), sizeof header)
        .append(reinterpret_cast<const char*>(entries.data()), entries.size() * sizeof entries[0]);
  }
  static int set_acl(const unique_fd& fd, const std::string& value) {
    return fails(::fsetxattr(fd.get(), kAccessAcl, value.data(), value.size(), 0));
  }
  static unique_fd open(const Path& path, int flags, mode_t mode = 0600) {
    unique_fd fd(::open(path.c_str(), flags | O_CLOEXEC, mode));
    EXPECT_TRUE(fd.valid()) << path;
    return fd;
  }
  static unique_fd create(const Path& path, mode_t mode = 0600) { return open(path, O_RDWR | O_CREAT | O_EXCL, mode); }
  static void write(const unique_fd& fd, const std::string& data) {
    EXPECT_EQ(::write(fd.get(), data.data(), data.size()), static_cast<ssize_t>(data.size()));
  }
  static std::string read(const unique_fd& fd, size_t size) {
    std::string data(size, '\0');
    EXPECT_EQ(::pread(fd.get(), data.data(), size, 0), static_cast<ssize_t>(size));
    return data;
  }
  static struct stat stat(const Path& path) {
    struct stat found {};
    EXPECT_EQ(::lstat(path.c_str(), &found), 0) << path;
    return found;
  }
  static size_t size_of(const unique_fd& fd) {
    struct stat found {};
    EXPECT_EQ(::fstat(fd.get(), &found), 0);
    return static_cast<size_t>(found.st_size);
  }
  // Without atime, which other mounts may see late.
  static auto seen(const Path& path) {
    const struct stat found = stat(path);
    return std::tuple(found.st_mode, found.st_uid, found.st_nlink, found.st_size, found.st_mtim.tv_sec,
                      found.st_mtim.tv_nsec, found.st_ctim.tv_sec, found.st_ctim.tv_nsec);
  }

  // Without those that are sent in the background for many files at once.
  Requests requests() const {
    Requests all;
    const nlohmann::json operations = volume_.brick_status(0).at("operations");
    for (const auto& [name, counters] : operations.items())
      if (name != "status" && name != "release" && name != "echo") all[name] = counters.at("count");
    return all;
  }
  // On a slow machine a batch leaves early, or a grant runs out. So `work` is repeated, each time with a new name.
  void expect_requests(const Requests& expected, const std::function<void(const Path&)>& work,
                       const std::function<void(const Path&)>& prepare = nullptr) {
    Requests cost;
    const bool is_reached = eventually([&] {
      const Path path = a_ / Id::random().hex();
      if (prepare) prepare(path);
      Requests before = requests();
      work(path);
      cost = requests();
      for (auto& [name, count] : cost) count -= before[name];
      std::erase_if(cost, [](const auto& each) { return each.second == 0; });
      return cost == expected;
    });
    EXPECT_TRUE(is_reached) << testing::PrintToString(cost);
  }
  // A mount knows all names of a directory that it has made.
  Path new_directory() {
    Path path = volume_.mount(kTcp) / "dir";
    EXPECT_EQ(::mkdir(path.c_str(), 0777), 0);
    return path;
  }
  Path on_brick(const std::string& name) const { return volume_.brick_path(0) / "dir" / name; }

  MountedVolume volume_{1};
  const Path a_ = new_directory();
};

TEST_F(RoundTrips, GitCheckout_CreatesAndWrites) {
  expect_requests({{"create", 1}, {"write", 1}}, [](const Path& path) {
    write(create(path), "content");
    EXPECT_EQ(stat(path).st_size, 7);
  });
}

TEST_F(RoundTrips, CpArchive_CreatesAndWrites) {
  expect_requests({{"create", 1}, {"write", 1}}, [this](const Path& path) {
    unique_fd fd = create(path);
    write(fd, "content");
    EXPECT_EQ(::futimens(fd.get(), kTimes.data()), 0);
    EXPECT_EQ(set_acl(fd, acl(0654)), 0);
    fd.reset();
    EXPECT_EQ(stat(on_brick(path.filename())).st_mode, S_IFREG | 0654);
    EXPECT_EQ(stat(on_brick(path.filename())).st_mtime, kTimes[1].tv_sec);
  });
}

// The brick counts the content that the open brings as a read.
TEST_F(RoundTrips, RsyncArchive_AsksForNoAttributes) {
  const Requests expected{{"create", 1}, {"write", 1}, {"setattr", 2}, {"open", 1}, {"read", 1}, {"rename", 1}};
  expect_requests(expected, [](const Path& path) {
    unique_fd fd = create(path);
    EXPECT_EQ(::fchmod(fd.get(), 0600), 0);
    write(fd, "content");
    fd.reset();
    EXPECT_EQ(stat(path).st_size, 7);
    EXPECT_EQ(::utimensat(AT_FDCWD, path.c_str(), kTimes.data(), 0), 0);
    EXPECT_EQ(stat(path).st_mtime, kTimes[1].tv_sec);
    EXPECT_EQ(::fchmod(open(path, O_RDONLY).get(), 0644), 0);
    std::filesystem::rename(path, path.string() + ".done");
  });
}

TEST_F(RoundTrips, AppendingALine_OpensAndWrites) {
  const auto append = [](const Path& path) {
    const unique_fd fd = open(path, O_WRONLY | O_APPEND | O_CREAT);
    const size_t size = size_of(fd);
    EXPECT_EQ(::lseek(fd.get(), 0, SEEK_END), static_cast<off_t>(size));
    write(fd, "line\n");
  };
  expect_requests({{"open", 1}, {"write", 1}}, append, [&](const Path& path) {
    write(create(path), std::string(100'000, 'x'));
    stat(path);
  });
}

// The read is the open's content, so three round trips precede the close. The lock is given back after the close.
TEST_F(RoundTrips, PhpSession_OpensLocksWritesAndUnlocks) {
  const auto session = [this](const Path& path) {
    // The release of an earlier open must not count for this session.
    EXPECT_TRUE(eventually([&] { return volume_.brick_status(0)["open_files"] == 0; }));
    const uint64_t unlocks = requests()["lock_cancel"];
    const uint64_t trips = volume_.mount_status(0)["bricks"][0]["round_trips"];
    unique_fd fd = open(path, O_RDWR | O_CREAT);
    EXPECT_EQ(size_of(fd), 3U);
    EXPECT_EQ(::flock(fd.get(), LOCK_EX), 0);
    EXPECT_EQ(read(fd, size_of(fd)), "old");
    write(fd, "new");
    const uint64_t awaited = volume_.mount_status(0)["bricks"][0]["round_trips"].get<uint64_t>() - trips;
    fd.reset();
    EXPECT_TRUE(eventually([&] { return requests()["lock_cancel"] > unlocks; }));
    return awaited;
  };
  // After a further open without a write, the mount would expect the kernel to have the content.
  const auto prepare = [](const Path& path) {
    unique_fd fd = create(path);
    write(fd, "old");
    EXPECT_EQ(::posix_fadvise(fd.get(), 0, 0, POSIX_FADV_DONTNEED), 0);
    fd.reset();
    stat(path);
  };
  expect_requests({{"open", 1}, {"read", 1}, {"lock", 1}, {"write", 1}, {"lock_cancel", 1}}, session, prepare);
  EXPECT_TRUE(eventually([&] {
    const Path path = a_ / Id::random().hex();
    prepare(path);
    return session(path) <= 3;
  }));
}

TEST_F(RoundTrips, ChmodToTheSameMode_AdvancesCtime) {
  const unique_fd fd = create(a_ / "f");
  const auto before = seen(a_ / "f");
  // The clock of file times is coarse.
  EXPECT_TRUE(eventually([&] { return ::fchmod(fd.get(), 0600) == 0 && seen(a_ / "f") > before; }));
  EXPECT_EQ(seen(a_ / "f"), seen(on_brick("f")));
}

TEST_F(RoundTrips, ChmodsBeforeAWrite_TheLastOneCounts) {
  for (const auto& [first, second] : {std::pair{0600, 0640}, {0640, 0600}, {0640, 0640}}) {
    const std::string name = Id::random().hex();
    unique_fd fd = create(a_ / name);
    EXPECT_EQ(::fchmod(fd.get(), first), 0);
    EXPECT_EQ(::fchmod(fd.get(), second), 0);
    write(fd, "content");
    fd.reset();
    EXPECT_EQ(stat(on_brick(name)).st_mode, S_IFREG | second);
  }
}

TEST_F(RoundTrips, AclOfANewFile_ActsAsOnALocalFileSystem) {
  const auto outcome = [](const Path& dir, mode_t mode, const std::vector<std::string>& acls, uid_t user) {
    const Path path = dir / Id::random().hex();
    unique_fd fd = create(path, mode);
    write(fd, "content");
    std::vector<int> errors;
    EXPECT_EQ(::seteuid(user), 0);
    errors.reserve(acls.size());
    for (const std::string& value : acls) errors.push_back(set_acl(fd, value));
    EXPECT_EQ(::seteuid(0), 0);
    fd.reset();
    return std::tuple(errors, stat(path).st_mode, ::getxattr(path.c_str(), kAccessAcl, nullptr, 0));
  };
  const std::vector<std::vector<std::string>> sequences{
      {acl(0754)}, {acl(0600)}, {acl(0660, true)}, {acl(0660, true), acl(0640)}, {acl(0640), acl(0640).substr(0, 20)}};
  for (const bool inherits : {false, true}) {
    const std::string inherited = acl(0770, true);
    for (const Path& dir : inherits ? std::vector{a_, volume_.native()} : std::vector<Path>{})
      ASSERT_EQ(::setxattr(dir.c_str(), "system.posix_acl_default", inherited.data(), inherited.size(), 0), 0);
    for (const mode_t mode : {0600, 01600, 02650, 04700})
      for (const auto& acls : sequences)
        for (const uid_t user : {uid_t{0}, kUser})
          EXPECT_EQ(outcome(a_, mode, acls, user), outcome(volume_.native(), mode, acls, user))
              << std::oct << mode << " inherits=" << inherits;
  }
}

// The oracles are the brick's own file for attributes, and a string for the content. A mount is often asked right after
// its own change, and the other one is left out at times, so that write grants are given.
TEST_F(RoundTrips, RandomChangesOnTwoMounts_AreSeenAtOnce) {
  std::mt19937_64 random(begin_with_seed());
  const std::array<Path, 2> dirs{a_, volume_.mount(kTcp) / "dir"};
  std::string name, content;
  std::array<unique_fd, 2> held;
  for (int step = 0; step < 600 && !HasFailure(); ++step) {
    const size_t by = random() % 2, action = name.empty() ? 0 : random() % 9;
    SCOPED_TRACE("step " + std::to_string(step) + ", action " + std::to_string(action) + " on " + std::to_string(by));
    if (action == 0) name = std::to_string(step), content.clear(), held = {};
    const Path path = dirs.at(by) / name;
    const std::string data(1 + random() % 3'000, static_cast<char>('a' + step % 26));
    const auto mode = static_cast<mode_t>(random() % 01000);
    switch (action) {
      case 0: {
        const unique_fd fd = create(path);
        EXPECT_EQ(::fchmod(fd.get(), random() % 2 == 0 ? 0600 : mode), 0);
        write(fd, content = data);
        if (random() % 2 == 0) break;
        EXPECT_EQ(set_acl(fd, acl(mode)), 0);
        EXPECT_EQ(stat(dirs.at(random() % 2) / name).st_mode, S_IFREG | mode);
        break;
      }
      case 1: EXPECT_EQ(::chmod(path.c_str(), mode), 0); break;
      case 2: EXPECT_EQ(::utimensat(AT_FDCWD, path.c_str(), kTimes.data(), 0), 0); break;
      case 3:
        content.resize(data.size());
        std::filesystem::resize_file(path, data.size());
        break;
      case 4: {
        const unique_fd fd = open(path, O_WRONLY | O_APPEND);
        EXPECT_EQ(size_of(fd), content.size());
        for (int i = 0; i < 2; ++i) write(fd, data), content += data;
        break;
      }
      case 5: held.at(by) = open(path, O_RDWR); break;
      case 6:
        if (!held.at(by)) held.at(by) = open(path, O_RDWR);
        EXPECT_EQ(read(held.at(by), size_of(held.at(by))), content);
        write(held.at(by), data);
        content.replace(0, data.size(), data);
        held.at(by).reset();
        break;
      case 7:
        if (!std::filesystem::remove(path.string() + ".link"))
          std::filesystem::create_hard_link(path, path.string() + ".link");
        break;
      default: EXPECT_EQ(read(open(path, O_RDWR), content.size()), content); break;
    }
    for (const size_t asked : {by, 1 - by}) {
      if (random() % 3 == 0) continue;
      const auto shown = seen(dirs.at(asked) / name);
      EXPECT_EQ(shown, seen(on_brick(name))) << "on " << asked;
      EXPECT_EQ(stat(dirs.at(asked) / name).st_size, static_cast<off_t>(content.size()));
    }
  }
}

}  // namespace
}  // namespace voldfs::test
