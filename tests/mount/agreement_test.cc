#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <array>
#include <barrier>
#include <cstring>
#include <filesystem>
#include <numeric>
#include <random>
#include <set>
#include <sstream>
#include <string>
#include <thread>
#include <tuple>
#include <vector>

#include "brick/base/unique_fd.h"
#include "tests/lib/files.h"
#include "tests/lib/seed.h"
#include "tests/mount/two_mounts.h"

// Two mounts change a small, new tree at once and look at it meanwhile. Whatever has come of that: when all calls have
// returned, both show the same. A cache that has kept something from in between does not.
namespace voldfs::test {
namespace {

constexpr std::array kPaths = {".", "x", "y", "z", "d", "d/x", "d/y"};

// The errno, or 0. `number`: any.
int write_to(const char* path, int flags, uint32_t number) {
  const unique_fd fd(::open(path, O_WRONLY | O_CREAT | O_NOFOLLOW | flags, 0644));
  const std::string text = std::to_string(number >> number % 32);
  return fd ? fails(static_cast<int>(::write(fd.get(), text.data(), text.size()))) : errno;
}

int set_times(const char* path, uint32_t seconds) {
  const timespec times[2] = {{seconds, 0}, {seconds, 0}};
  return fails(::utimensat(AT_FDCWD, path, times, AT_SYMLINK_NOFOLLOW));
}

struct Change {
  const char* name;
  int (*make)(const char* path, const char* other, uint32_t number);
};
constexpr Change kChanges[] = {
    {"mknod", [](auto path, auto, auto) { return fails(::mknod(path, S_IFREG | 0644, 0)); }},
    {"write", [](auto path, auto, auto number) { return write_to(path, 0, number); }},
    {"rewrite", [](auto path, auto, auto number) { return write_to(path, O_TRUNC, number); }},
    {"append", [](auto path, auto, auto number) { return write_to(path, O_APPEND, number); }},
    {"truncate", [](auto path, auto, auto number) { return fails(::truncate(path, number % 20)); }},
    {"mkdir", [](auto path, auto, auto) { return fails(::mkdir(path, 0755)); }},
    {"symlink", [](auto path, auto, auto) { return fails(::symlink("no/where", path)); }},
    {"link", [](auto path, auto other, auto) { return fails(::link(path, other)); }},
    {"rename", [](auto path, auto other, auto) { return fails(::rename(path, other)); }},
    {"exchange",
     [](auto path, auto other, auto) { return fails(::renameat2(AT_FDCWD, path, AT_FDCWD, other, RENAME_EXCHANGE)); }},
    {"unlink", [](auto path, auto, auto) { return fails(::unlink(path)); }},
    {"rmdir", [](auto path, auto, auto) { return fails(::rmdir(path)); }},
    {"chmod", [](auto path, auto, auto number) { return fails(::chmod(path, number % 01000)); }},
    {"chown", [](auto path, auto, auto number) { return fails(::lchown(path, number % 4, number % 3)); }},
    {"utimes", [](auto path, auto, auto number) { return set_times(path, number % 1000); }},
    {"setxattr", [](auto path, auto, auto number) { return fails(::lsetxattr(path, "user.a", &number, 4, 0)); }},
    {"removexattr", [](auto path, auto, auto) { return fails(::lremovexattr(path, "user.a")); }},
};

// What the others' changes may have made of the paths. ESTALE: of one twice within a call (fuse/README.md).
bool is_expected(int error) {
  return std::set{0, ENOENT, EEXIST, ENOTDIR, EISDIR, ENOTEMPTY, EINVAL, EPERM, ELOOP, ENODATA, EBUSY, ESTALE}.contains(
      error);
}

std::string to_text(const timespec& time) { return std::to_string(time.tv_sec) + "." + std::to_string(time.tv_nsec); }

std::string names_in(const std::string& path) {
  std::error_code error;
  std::multiset<std::string> names;
  for (std::filesystem::directory_iterator at(path, error), end; at != end; at.increment(error))
    names.insert(at->path().filename());
  return testing::PrintToString(names) + " " + error.message();
}

std::string content_of(const std::string& path) {
  const unique_fd fd(::open(path.c_str(), O_RDONLY));
  char text[4096];
  const ssize_t size = fd ? ::read(fd.get(), text, sizeof text) : -1;
  return size < 0 ? std::strerror(errno) : testing::PrintToString(std::string(text, static_cast<size_t>(size)));
}

// Not the time of access, of which nobody is told; nor a directory's ctime (dht/README.md, "Known limits").
std::string look_at(const std::string& path) {
  struct stat is;
  if (::lstat(path.c_str(), &is) != 0) return std::strerror(errno);
  uint32_t xattr = 0;
  static_cast<void>(::lgetxattr(path.c_str(), "user.a", &xattr, sizeof xattr));
  std::ostringstream text;
  text << "inode " << is.st_ino << " links " << is.st_nlink << " owner " << is.st_uid << ":" << is.st_gid << " xattr "
       << xattr << " mtime " << to_text(is.st_mtim) << " mode " << std::oct << is.st_mode << std::dec;
  if (S_ISDIR(is.st_mode)) text << " names " << names_in(path);
  else text << " ctime " << to_text(is.st_ctim) << " size " << is.st_size;
  if (S_ISREG(is.st_mode)) text << " content " << content_of(path);
  return text.str();
}

class Agreement : public testing::TestWithParam<Pair> {
 protected:
  static constexpr size_t kChangers = 4;  // threads, two a mount
  static constexpr int kRoundsOfTree = 4, kChangesOfRound = 3;

  void try_trees(int count) {
    for (int number = 0; number < count && !HasFailure(); ++number) {
      const std::string tree = "/" + std::to_string(number) + "/";
      ASSERT_EQ(::mkdir((mounts_[0] + tree).c_str(), 0755), 0);
      if (number % 2 == 0) {
        ASSERT_EQ(::mkdir((mounts_[1] + tree + "d").c_str(), 0755), 0);
      }
      std::string history;
      for (int round = 0; round < kRoundsOfTree && !HasFailure(); ++round) {
        history += change_at_once(tree) + "\n";
        for (const char* path : kPaths) {
          const auto look = [&](size_t mount) { return look_at(mounts_[mount] + tree + path); };
          const std::string first = look(0), second = look(1);
          EXPECT_EQ(first, second) << tree << path << history << "now: " << look(0) << "\nand: " << look(1);
        }
      }
    }
  }

 private:
  // Returns what was done, a line a thread.
  std::string change_at_once(const std::string& tree) {
    std::array<std::string, kChangers> done;
    std::barrier start(kChangers);
    std::vector<std::jthread> lookers, changers;
    for (const std::string& mount : mounts_)
      lookers.emplace_back([root = mount + tree, random = std::mt19937(random_())](std::stop_token stop) mutable {
        while (!stop.stop_requested()) look_at(root + kPaths[random() % kPaths.size()]);
      });
    for (size_t i = 0; i < kChangers; ++i)
      changers.emplace_back([&, i, random = std::mt19937(random_())]() mutable {
        done[i] = "\nmount " + std::to_string(i % 2) + ":";
        start.arrive_and_wait();
        for (int made = 0; made < kChangesOfRound;) made += change(mounts_[i % 2] + tree, random, done[i]);
      });
    changers.clear();
    return std::accumulate(done.begin(), done.end(), std::string());
  }
  // False: it was refused.
  static bool change(const std::string& root, std::mt19937& random, std::string& done) {
    const Change& change = kChanges[random() % std::size(kChanges)];
    const std::string path = kPaths[random() % kPaths.size()], other = kPaths[random() % kPaths.size()];
    const int error = change.make((root + path).c_str(), (root + other).c_str(), static_cast<uint32_t>(random()));
    EXPECT_TRUE(is_expected(error)) << change.name << " " << root << path << " " << other << ": " << strerror(error);
    if (error != ENOENT)
      done += " " + std::string(change.name) + "(" + path + ", " + other + ")=" + std::to_string(error);
    return error == 0;
  }

  MountedVolume volume_{3};
  const std::array<std::string, 2> mounts_{volume_.mount(GetParam().a), volume_.mount(GetParam().b)};
  std::mt19937_64 random_{begin_with_seed()};
};
class AgreementSlow : public Agreement {};

TEST_P(Agreement, ChangedByBothAtOnce_BothShowTheSame) { try_trees(25); }
TEST_P(AgreementSlow, ChangedByBothAtOnce_BothShowTheSame) { try_trees(400); }

// Within one mount too: a stat that was answered before a change may be taken in by the kernel behind it.
TEST(OwnChanges, OtherThreadsLookAllTheTime_AreSeen) {
  MountedVolume volume;
  const std::string dir = volume.mount() / "dir", file = dir + "/file";
  ASSERT_EQ(::mkdir(dir.c_str(), 0755), 0);
  ASSERT_EQ(write_file(file, 0), 0);
  const auto attr_of = [](const std::string& path, int flags = 0) {
    struct statx is {};
    EXPECT_EQ(::statx(AT_FDCWD, path.c_str(), flags, STATX_BASIC_STATS, &is), 0);
    return std::tuple(is.stx_nlink, is.stx_ctime.tv_sec, is.stx_ctime.tv_nsec);
  };
  for (uint32_t round = 0; round < 150; ++round) {
    {
      std::vector<std::jthread> lookers;
      for (const std::string& path : {dir, file, dir, file})
        lookers.emplace_back([&attr_of, path](std::stop_token stop) {
          while (!stop.stop_requested()) attr_of(path);
        });
      // The first change has the lookers ask, and the second overtakes the answer.
      for (const uint32_t number : {2 * round, 2 * round + 1})
        ASSERT_EQ(round % 2 == 0 ? ::mkdir((dir + "/" + std::to_string(number)).c_str(), 0755)
                                 : ::setxattr(file.c_str(), "user.a", &number, sizeof number, 0),
                  0);
    }
    for (const std::string& path : {dir, file}) {
      const auto kept = attr_of(path);
      ASSERT_EQ(kept, attr_of(path, AT_STATX_FORCE_SYNC)) << path << " in round " << round;
    }
  }
}

std::string name_of(const testing::TestParamInfo<Pair>& info) { return info.param.name; }
INSTANTIATE_TEST_SUITE_P(All, Agreement, testing::ValuesIn(kPairs), name_of);
INSTANTIATE_TEST_SUITE_P(All, AgreementSlow, testing::ValuesIn(kPairs), name_of);

}  // namespace
}  // namespace voldfs::test
