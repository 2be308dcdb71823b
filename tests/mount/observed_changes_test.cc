#include <dirent.h>
#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/stat.h>
#include <unistd.h>

#include <atomic>
#include <cerrno>
#include <chrono>
#include <fstream>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <thread>
#include <vector>

#include "brick/base/unique_fd.h"
#include "tests/lib/files.h"
#include "tests/lib/mount.h"

// One mount changes names, and the others look all the time: what they see is at every moment as before a change or as
// after it.
namespace voldfs::test {
namespace {

namespace fs = std::filesystem;
using Clock = std::chrono::steady_clock;

constexpr auto kTime = std::chrono::milliseconds(1'500);
constexpr uint64_t kLooksMin = 10, kChangesMin = 10;

// Counts changes, so that who looks knows which of them may have happened meanwhile. One thread changes.
class Changes {
 public:
  void make(const std::function<void(uint64_t number)>& change) {
    const uint64_t number = ++begun_;
    change(number);
    done_ = number;
  }
  uint64_t begun() const { return begun_; }
  uint64_t done() const { return done_; }

 private:
  std::atomic<uint64_t> begun_ = 0, done_ = 0;
};

// What a name leads to.
struct Seen {
  int error = 0;
  ino_t inode = 0;
  std::string text;
};

Seen observe(const std::string& path) {
  const unique_fd fd(::open(path.c_str(), O_RDONLY | O_CLOEXEC));
  if (!fd) return {errno, 0, {}};
  struct stat stat {};
  char text[8192];
  const ssize_t size = ::fstat(fd.get(), &stat) == 0 ? ::read(fd.get(), text, sizeof text) : -1;
  if (size < 0) return {errno, 0, {}};
  return {0, stat.st_ino, std::string(text, static_cast<size_t>(size))};
}

class ObservedChanges : public testing::TestWithParam<const char*> {
 protected:
  explicit ObservedChanges(size_t mounts = 2) {
    while (others_.size() + 1 < mounts) others_.push_back(volume_.mount(GetParam()));
  }

  void rename_file(size_t second_brick);
  void rename_directory();
  void replace_file();
  void list_directory();

 private:
  // Looks once, through that mount, and says what is wrong. `look`: how many it has had there.
  using Look = std::function<std::string(const fs::path& mount, uint64_t look)>;

  // A name in the volume's root that belongs on the brick.
  std::string name_on(size_t brick, const std::string& stem) {
    for (int i = 0;; ++i) {
      const std::string name = stem + std::to_string(i);
      EXPECT_EQ(write_file(a_ / name, 0), 0);
      const bool there = fs::exists(volume_.brick_path(brick) / name);
      EXPECT_EQ(::unlink((a_ / name).c_str()), 0);
      if (there) return name;
    }
  }

  // For a while `change` again and again, and `look` through each of the other mounts at a time.
  void run(const std::function<void(uint64_t number)>& change, const Look& look) {
    std::atomic<size_t> looking = others_.size();
    std::vector<std::thread> threads;
    threads.emplace_back([&] {
      while (looking != 0 && !HasFailure()) changes_.make(change);
    });
    const auto until = Clock::now() + kTime;
    for (const fs::path& mount : others_)
      threads.emplace_back([&, mount] {
        const auto is_enough = [&](uint64_t looks) {
          return looks >= kLooksMin && changes_.done() >= kChangesMin && Clock::now() >= until;
        };
        for (uint64_t looks = 0; !is_enough(looks) && !HasFailure(); ++looks)
          if (const std::string wrong = look(mount, looks); !wrong.empty())
            ADD_FAILURE() << mount << ", look " << looks << ", change " << changes_.done() << ": " << wrong;
        --looking;
      });
    for (std::thread& thread : threads) thread.join();
    if (HasFailure()) ADD_FAILURE() << volume_.logs();
  }

  // Something goes from the first name to the second and back, without end. Who looks at both in the order in which it
  // goes must find it, if it has gone but once meanwhile. `below`: of a directory.
  void move_back_and_forth(const std::vector<std::string>& below, const std::function<std::string(size_t)>& text_of,
                           size_t second_brick = 1) {
    const std::string names[] = {name_on(0, "one"), name_on(second_brick, "two")};
    ASSERT_EQ(::rename((a_ / "new").c_str(), (a_ / names[0]).c_str()), 0);
    const auto look = [&](const fs::path& mount, uint64_t turn) -> std::string {
      const size_t which = turn % below.size();
      const uint64_t before = changes_.done();
      const Seen from = observe(mount / (names[before % 2] + below[which]));
      const Seen to = observe(mount / (names[(before + 1) % 2] + below[which]));
      const bool moved_once = changes_.begun() - before <= 1;
      for (const Seen& each : {from, to}) {
        if (each.error != 0 && each.error != ENOENT) return "errno " + std::to_string(each.error);
        if (each.error == 0 && each.text != text_of(which)) return "it has the text \"" + each.text + "\"";
      }
      if (from.error != 0 && to.error != 0 && moved_once) return "it has neither name";
      if (from.error == 0 && to.error == 0 && from.inode != to.inode) return "it is two files";
      return "";
    };
    run(
        [&](uint64_t number) {
          const std::string &from = names[(number - 1) % 2], &to = names[number % 2];
          EXPECT_EQ(fails(::rename((a_ / from).c_str(), (a_ / to).c_str())), 0);
        },
        look);
  }

  MountedVolume volume_{2};
  const fs::path a_ = volume_.mount(GetParam());
  std::vector<fs::path> others_;
  Changes changes_;
};

void ObservedChanges::rename_file(size_t second_brick) {
  std::ofstream(a_ / "new") << "text";
  move_back_and_forth(
      {""}, [](size_t) { return "text"; }, second_brick);
}

void ObservedChanges::rename_directory() {
  std::vector<std::string> files;
  ASSERT_EQ(::mkdir((a_ / "new").c_str(), 0755), 0);
  for (int i = 0; i < 10; ++i) {
    files.push_back("/f" + std::to_string(i));
    std::ofstream((a_ / "new").string() + files.back()) << files.back();
  }
  move_back_and_forth(files, [&](size_t which) { return files[which]; });
}

void ObservedChanges::replace_file() {
  constexpr size_t kTimes = 500;
  const std::string name = name_on(0, "name"), next = name_on(1, "next");
  const auto text_of = [](uint64_t version) {
    std::string text;
    for (size_t i = 0; i < kTimes; ++i) text += std::to_string(version) + " ";
    return text;
  };
  std::ofstream(a_ / name) << text_of(0);
  const auto replace = [&](uint64_t version) {
    std::ofstream out(a_ / next);
    out << text_of(version);
    out.close();
    EXPECT_TRUE(out);
    EXPECT_EQ(fails(::rename((a_ / next).c_str(), (a_ / name).c_str())), 0);
  };
  run(replace, [&](const fs::path& mount, uint64_t) -> std::string {
    const uint64_t oldest = changes_.done();
    const Seen seen = observe(mount / name);
    const uint64_t newest = changes_.begun();
    if (seen.error != 0) return "errno " + std::to_string(seen.error);
    const uint64_t version = std::strtoull(seen.text.c_str(), nullptr, 10);
    if (version < oldest || version > newest || seen.text != text_of(version))
      return "version " + std::to_string(version) + " of " + std::to_string(oldest) + " to " + std::to_string(newest) +
             ", " + std::to_string(seen.text.size()) + " bytes";
    return "";
  });
}

// What stays is left alone, or replaced all the time. The other names are never used twice, so that none may be shown
// twice.
void ObservedChanges::list_directory() {
  constexpr int kStay = 1'000;  // more than one part
  constexpr uint64_t kReplaced = 10;
  const fs::path dir = a_ / "dir";
  ASSERT_EQ(::mkdir(dir.c_str(), 0755), 0);
  std::vector<std::string> stay;
  for (int i = 0; i < kStay; ++i) stay.push_back("stays" + std::to_string(i));
  for (uint64_t i = 0; i < kReplaced; ++i) stay.push_back("replaced" + std::to_string(i));
  for (const std::string& name : stay) ASSERT_EQ(write_file(dir / name, 0), 0);
  const auto change = [&](uint64_t number) {
    const fs::path made = dir / ("made" + std::to_string(number)), moved = dir / ("moved" + std::to_string(number));
    EXPECT_EQ(write_file(made, 0), 0);
    EXPECT_EQ(fails(::rename(made.c_str(), moved.c_str())), 0);
    const fs::path next = dir / ("next" + std::to_string(number));
    EXPECT_EQ(write_file(next, 0), 0);
    EXPECT_EQ(fails(::rename(next.c_str(), (dir / ("replaced" + std::to_string(number % kReplaced))).c_str())), 0);
    if (number > 20) {
      EXPECT_EQ(fails(::unlink((dir / ("moved" + std::to_string(number - 20))).c_str())), 0);
    }
  };
  run(change, [&](const fs::path& mount, uint64_t) -> std::string {
    const std::unique_ptr<DIR, int (*)(DIR*)> stream(::opendir((mount / "dir").c_str()), ::closedir);
    if (!stream) return "errno " + std::to_string(errno);
    std::map<std::string, int> shown;
    errno = 0;
    while (const dirent* entry = ::readdir(stream.get())) ++shown[entry->d_name];
    if (errno != 0) return "errno " + std::to_string(errno);
    for (const auto& [name, times] : shown)
      if (times != 1) return name + " is shown " + std::to_string(times) + " times";
    for (const std::string& name : stay)
      if (!shown.contains(name)) return name + " is missing";
    return "";
  });
}

TEST_P(ObservedChanges, FileRenamedBetweenBricks_HasAlwaysAName) { rename_file(1); }
TEST_P(ObservedChanges, FileRenamedWithinABrick_HasAlwaysAName) { rename_file(0); }
TEST_P(ObservedChanges, DirectoryRenamed_ItsFilesOfAllBricksAreAlwaysThere) { rename_directory(); }
TEST_P(ObservedChanges, FileReplacedByOneOfAnotherBrick_IsOldOrNewAndWhole) { replace_file(); }
TEST_P(ObservedChanges, DirectoryListedWhileItChanges_ShowsWhatStaysOnce) { list_directory(); }

class ObservedChangesSlow : public ObservedChanges {
 protected:
  ObservedChangesSlow() : ObservedChanges(10) {}
};

TEST_P(ObservedChangesSlow, FileRenamedBetweenBricks_HasAlwaysAName) { rename_file(1); }
TEST_P(ObservedChangesSlow, FileRenamedWithinABrick_HasAlwaysAName) { rename_file(0); }
TEST_P(ObservedChangesSlow, DirectoryRenamed_ItsFilesOfAllBricksAreAlwaysThere) { rename_directory(); }
TEST_P(ObservedChangesSlow, FileReplacedByOneOfAnotherBrick_IsOldOrNewAndWhole) { replace_file(); }
TEST_P(ObservedChangesSlow, DirectoryListedWhileItChanges_ShowsWhatStaysOnce) { list_directory(); }

const auto kTransports = testing::Values("", "transport=tcp");
std::string transport_name(const testing::TestParamInfo<const char*>& info) { return *info.param ? "Tcp" : "Local"; }
INSTANTIATE_TEST_SUITE_P(All, ObservedChanges, kTransports, transport_name);
INSTANTIATE_TEST_SUITE_P(All, ObservedChangesSlow, kTransports, transport_name);

}  // namespace
}  // namespace voldfs::test
