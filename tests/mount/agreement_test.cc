#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <array>
#include <atomic>
#include <barrier>
#include <cstring>
#include <filesystem>
#include <functional>
#include <numeric>
#include <random>
#include <set>
#include <span>
#include <sstream>
#include <string>
#include <thread>
#include <tuple>
#include <vector>

#include "brick/base/unique_fd.h"
#include "tests/lib/files.h"
#include "tests/lib/seed.h"
#include "tests/mount/shrunk.h"
#include "tests/mount/two_mounts.h"

// Mounts change a small, new tree at once and look at it meanwhile. Whatever has come of that: when all calls have
// returned, all show the same. A cache that has kept something from in between does not.
namespace voldfs::test {
namespace {

constexpr std::array kPaths = {".", "x", "y", "z", "d", "d/x", "d/y", "x/x"};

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

struct OpenChange {
  const char* name;
  int (*make)(int fd, const char* other, uint32_t number);
};
constexpr OpenChange kOpenChanges[] = {
    {"pwrite",
     [](int fd, auto, auto number) { return fails(static_cast<int>(::pwrite(fd, &number, 4, number % 20))); }},
    {"ftruncate", [](int fd, auto, auto number) { return fails(::ftruncate(fd, number % 20)); }},
    {"fallocate", [](int fd, auto, auto number) { return fails(::fallocate(fd, 0, 0, 1 + number % 30)); }},
    {"punch",
     [](int fd, auto, auto number) {
       return fails(::fallocate(fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, number % 9, 2));
     }},
    {"fchmod", [](int fd, auto, auto number) { return fails(::fchmod(fd, number % 010000)); }},
    {"futimens",
     [](int fd, auto, auto number) {
       const timespec times[2] = {{number % 1000, 0}, {number % 1000, 0}};
       return fails(::futimens(fd, times));
     }},
    {"fsetxattr", [](int fd, auto, auto number) { return fails(::fsetxattr(fd, "user.a", &number, 4, 0)); }},
    {"linkat", [](int fd, auto other, auto) { return fails(::linkat(fd, "", AT_FDCWD, other, AT_EMPTY_PATH)); }},
};

// What the others' changes may have made of the paths. ESTALE: of one twice within a call (docs/limits.md).
bool is_expected(int error) {
  return std::set{0, ENOENT, EEXIST, ENOTDIR, EISDIR, ENOTEMPTY, EINVAL, EPERM, ELOOP, ENODATA, EBUSY, ESTALE, EBADF}
      .contains(error);
}

std::string to_text(const timespec& time) { return std::to_string(time.tv_sec) + "." + std::to_string(time.tv_nsec); }

std::string names_in(const std::string& path) {
  std::error_code error;
  std::multiset<std::string> names;
  for (std::filesystem::directory_iterator at(path, error), end; at != end; at.increment(error))
    names.insert(at->path().filename());
  return testing::PrintToString(names) + " " + error.message();
}

std::string content_of(int fd) {
  char text[4096];
  const ssize_t size = fd >= 0 ? ::pread(fd, text, sizeof text, 0) : -1;
  return size < 0 ? std::strerror(errno) : testing::PrintToString(std::string(text, static_cast<size_t>(size)));
}

// Not the time of access, of which nobody is told; nor a directory's ctime (docs/limits.md).
std::string to_text(const struct stat& is, uint32_t xattr) {
  std::ostringstream text;
  text << "inode " << is.st_ino << " links " << is.st_nlink << " owner " << is.st_uid << ":" << is.st_gid << " xattr "
       << xattr << " mtime " << to_text(is.st_mtim) << " mode " << std::oct << is.st_mode << std::dec;
  if (!S_ISDIR(is.st_mode)) text << " ctime " << to_text(is.st_ctim) << " size " << is.st_size;
  return text.str();
}

std::string look_at(const std::string& path) {
  struct stat is;
  if (::lstat(path.c_str(), &is) != 0) return std::strerror(errno);
  uint32_t xattr = 0;
  static_cast<void>(::lgetxattr(path.c_str(), "user.a", &xattr, sizeof xattr));
  std::string text = to_text(is, xattr);
  if (S_ISDIR(is.st_mode)) text += " names " + names_in(path);
  if (S_ISREG(is.st_mode)) text += " content " + content_of(unique_fd(::open(path.c_str(), O_RDONLY)).get());
  return text;
}

std::string look_at(int fd) {
  const std::string content = content_of(fd);
  struct stat is;
  if (::fstat(fd, &is) != 0) return std::strerror(errno);
  uint32_t xattr = 0;
  static_cast<void>(::fgetxattr(fd, "user.a", &xattr, sizeof xattr));
  return to_text(is, xattr) + " content " + content;
}

struct Mounts {
  const char* name;
  std::vector<const char*> options;
};

// A mount's view of the tree.
struct View {
  std::string root;
  std::array<unique_fd, kPaths.size()> open;  // some of the files that had these paths when the round began
};

class Agreement : public testing::TestWithParam<Mounts> {
 protected:
  static constexpr size_t kBricks = 3, kChangersOfMount = 2;
  static constexpr int kRoundsOfTree = 4, kChangesOfRound = 3;

  Agreement() {
    // In each new tree the mounts wait for each other once, until the cached names run out.
    for (const std::string options : GetParam().options)
      mounts_.push_back(
          volume_.mount("entry-timeout=0.3,negative-timeout=0.3" + (options.empty() ? "" : "," + options)));
  }

  // `meanwhile`: is called in each round, when some of its changes have been made.
  void try_trees(
      int count, const std::function<void()>& meanwhile = [] {}) {
    for (int number = 0; number < shrunk(count) && !HasFailure(); ++number) {
      const std::string tree = "/" + std::to_string(number) + "/";
      ASSERT_EQ(::mkdir((mounts_[0] + tree).c_str(), 0755), 0);
      if (number % 2 == 0) {
        ASSERT_EQ(::mkdir((mounts_[1] + tree + "d").c_str(), 0755), 0);
      }
      std::string history;
      for (int round = 0; round < kRoundsOfTree && !HasFailure(); ++round) {
        const std::vector<View> views = open_some(tree);
        history += change_at_once(views, meanwhile) + "\n";
        compare(views);
        if (HasFailure()) ADD_FAILURE() << history << as_it_is(tree) << volume_.logs();
      }
    }
  }

  MountedVolume volume_{kBricks};
  std::mt19937_64 random_{begin_with_seed()};

 private:
  std::vector<View> open_some(const std::string& tree) {
    std::vector<View> views;
    for (const std::string& mount : mounts_) views.push_back({mount + tree, {}});
    for (size_t i = 0; i < kPaths.size(); ++i) {
      if (random_() % 2 == 0 || !std::filesystem::is_regular_file(views[0].root + kPaths[i])) continue;
      for (View& view : views) {
        view.open[i].reset(::open((view.root + kPaths[i]).c_str(), random_() % 2 == 0 ? O_RDONLY : O_RDWR));
        EXPECT_TRUE(view.open[i]) << view.root << kPaths[i] << ": " << std::strerror(errno);
      }
    }
    return views;
  }

  // By a new mount, and on the bricks.
  std::string as_it_is(const std::string& tree) {
    const std::string root = volume_.mount().string() + tree;
    std::string text;
    for (const char* path : kPaths) text += std::string(path) + ": " + look_at(root + path) + "\n";
    for (size_t brick = 0; brick < kBricks; ++brick)
      for (const char* path : kPaths)
        if (const std::string at = volume_.brick_path(brick).string() + tree + path; ::access(at.c_str(), F_OK) == 0)
          text += at + ": " + look_at(at) + "\n";
    return text;
  }

  // Open files first: an open drops old pages.
  static void compare(const std::vector<View>& views) {
    for (const bool by_name : {false, true})
      for (size_t i = 0; i < kPaths.size(); ++i) {
        const auto look = [&](const View& view) {
          return by_name ? look_at(view.root + kPaths[i]) : look_at(view.open[i].get());
        };
        const std::string first = look(views[0]);
        for (const View& view : std::span(views).subspan(1))
          EXPECT_EQ(first, look(view)) << (by_name ? "" : "what was opened as ") << view.root << kPaths[i]
                                       << "\nnow: " << look(views[0]) << "\nand: " << look(view);
      }
  }

  // Returns what was done, a line a thread.
  std::string change_at_once(const std::vector<View>& views, const std::function<void()>& meanwhile) {
    std::vector<std::string> done(views.size() * kChangersOfMount);
    std::barrier start(std::ssize(done));
    std::atomic<size_t> made_by_all = 0;
    const size_t before_meanwhile = random_() % (done.size() * kChangesOfRound);
    std::vector<std::jthread> lookers, changers;
    for (const View& view : views)
      lookers.emplace_back([&view, random = std::mt19937(random_())](std::stop_token stop) mutable {
        while (!stop.stop_requested()) {
          const size_t i = random() % kPaths.size();
          if (view.open[i] && random() % 2 == 0) look_at(view.open[i].get());
          else look_at(view.root + kPaths[i]);
        }
      });
    for (size_t i = 0; i < done.size(); ++i)
      changers.emplace_back([&, i, random = std::mt19937(random_())]() mutable {
        done[i] = "\nmount " + std::to_string(i % views.size()) + ":";
        start.arrive_and_wait();
        for (int made = 0; made < kChangesOfRound; ++made) {
          while (!change(views[i % views.size()], random, done[i])) continue;
          ++made_by_all;
        }
      });
    while (made_by_all < before_meanwhile) std::this_thread::yield();
    meanwhile();
    changers.clear();
    return std::accumulate(done.begin(), done.end(), std::string());
  }

  // False: it was refused.
  static bool change(const View& view, std::mt19937& random, std::string& done) {
    const size_t i = random() % kPaths.size();
    const std::string path = kPaths[i], other = kPaths[random() % kPaths.size()];
    const auto number = static_cast<uint32_t>(random());
    std::string name;
    int error = 0;
    if (view.open[i] && random() % 2 == 0) {
      const OpenChange& change = kOpenChanges[random() % std::size(kOpenChanges)];
      name = change.name, error = change.make(view.open[i].get(), (view.root + other).c_str(), number);
    } else {
      const Change& change = kChanges[random() % std::size(kChanges)];
      name = change.name, error = change.make((view.root + path).c_str(), (view.root + other).c_str(), number);
    }
    EXPECT_TRUE(is_expected(error)) << name << " " << view.root << path << " " << other << ": " << strerror(error);
    if (error != ENOENT) done += " " + name + "(" + path + ", " + other + ")=" + std::to_string(error);
    return error == 0;
  }

  std::vector<std::string> mounts_;
};
class AgreementSlow : public Agreement {};
class AgreementFault : public Agreement {};

TEST_P(Agreement, ChangedByAllAtOnce_AllShowTheSame) { try_trees(25); }
TEST_P(AgreementSlow, ChangedByAllAtOnce_AllShowTheSame) { try_trees(400); }

TEST_P(AgreementFault, BricksKilledMeanwhile_AllShowTheSame) {
  try_trees(10, [this] {
    const size_t brick = random_() % kBricks;
    volume_.kill_brick(brick);
    volume_.start_brick(brick);
  });
}

TEST_P(AgreementFault, ConnectionsCutMeanwhile_AllShowTheSame) {
  try_trees(10, [this] { volume_.cut_connections(random_() % kBricks); });
}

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
  for (uint32_t round = 0; round < static_cast<uint32_t>(shrunk(150)); ++round) {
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

const Mounts kMounts[] = {{"Local", {"", ""}}, {"Tcp", {kTcp, kTcp}}, {"EachKind", {"", kTcp, "passthrough=off"}}};

std::string name_of(const testing::TestParamInfo<Mounts>& info) { return info.param.name; }
INSTANTIATE_TEST_SUITE_P(All, Agreement, testing::ValuesIn(kMounts), name_of);
INSTANTIATE_TEST_SUITE_P(All, AgreementSlow, testing::ValuesIn(kMounts), name_of);
INSTANTIATE_TEST_SUITE_P(All, AgreementFault, testing::ValuesIn(kMounts), name_of);

}  // namespace
}  // namespace voldfs::test
