#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <array>
#include <csignal>
#include <filesystem>
#include <fstream>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <tuple>
#include <vector>

#include "brick/base/unique_fd.h"
#include "brick/store/disk/attributes/record.h"
#include "tests/lib/mount.h"
#include "tests/lib/programs.h"

// An administrator removes things on one brick by hand.
namespace voldfs::test {
namespace {

namespace fs = std::filesystem;

constexpr size_t kDamageBricks = 3;
constexpr int kDamageWaitMs = 60'000;

wire::DirRecord record_on_brick(const fs::path& directory) {
  std::array<std::byte, store::kRecordMax> value{};
  const ssize_t size = ::getxattr(directory.c_str(), store::kXattrDir, value.data(), value.size());
  if (size < 0) return {};
  return store::decode_directory(std::span(value).first(static_cast<size_t>(size)), {}).value_or(wire::DirRecord{});
}

bool is_link_stub(const fs::path& path) { return ::lgetxattr(path.c_str(), store::kXattrLink, nullptr, 0) > 0; }

enum class Victim : uint8_t { kHome, kBackup, kOther };  // what the brick is for the directory "d"

enum class When : uint8_t { kServing, kStopped, kStoppedThenRepaired };

// A row of the table: a shell command that runs in the brick's directory.
struct HandDamage {
  const char* name;
  const char* command;
  When quick = When::kStoppedThenRepaired;  // the time at which the quick suite tries it
  Victim victim = Victim::kHome;
  bool needs_repair = false;  // the brick does not start without what it removes
};

constexpr std::array kHandDamages{
    HandDamage{"PlainFiles", "find d -type f -name 'plain*' -delete", When::kStopped},
    HandDamage{"DataOfRenamedFiles", "find d -type f -name 'moved*' -size +0 -delete", When::kServing},
    HandDamage{"DataOfLinkedFiles", "find d -type f -name 'link*' -size +0 -delete", When::kStoppedThenRepaired},
    HandDamage{"OneOfTwoLinks", "find d -type f -name 'link*b' -size +0 -delete", When::kStoppedThenRepaired},
    HandDamage{"Stubs", "find d -type f -perm 1000 -delete", When::kStoppedThenRepaired},
    HandDamage{"EmptyDirectories", "find d -depth -type d -empty -delete", When::kStopped},
    HandDamage{"TreeAtHome", "rm -r d", When::kStoppedThenRepaired},
    HandDamage{"TreeAtHomeMadeAnew", "rm -r d && mkdir d", When::kServing},
    HandDamage{"TreeAtBackup", "rm -r d", When::kStoppedThenRepaired, Victim::kBackup},
    HandDamage{"TreeAtMember", "rm -r d", When::kStopped, Victim::kOther},
    HandDamage{"TreeAtMemberMadeAnew", "rm -r d && mkdir d", When::kStoppedThenRepaired, Victim::kOther},
    HandDamage{"AllButDotVoldfs", "rm -r ./*", When::kStoppedThenRepaired},
    HandDamage{"FoldersOfDotVoldfs", "cd .voldfs && rm -r index tombs backup parked tmp open txn", When::kServing},
    HandDamage{"FilesOfDotVoldfs", "cd .voldfs && rm key secret map.json named settled changed",
               When::kStoppedThenRepaired, Victim::kHome, true},
};

// Changes that the bricks do not mend by themselves. These rows run with a repair only.
constexpr std::array kHandChanges{
    HandDamage{"TreeRestoredWithoutAttributes", "cp -r --preserve=mode,links d t && rm -r d && mv t d"},
    HandDamage{"BrickRestoredWithoutAttributes",
               "b=$PWD && cd .. && cp -r --preserve=mode,links $b $b.t && rm -r $b && mv $b.t $b"},
    HandDamage{"TreeMovedAsideAndCopiedBack", "mv d t && cp -a t d && mv t d/aside", When::kStoppedThenRepaired,
               Victim::kOther},
    HandDamage{"SubdirectoriesCopied", "for s in d/*/; do cp -a $s ${s%/}.copy; done"},
    HandDamage{"SubdirectoriesMoved", "mkdir t && mv d/*/ t && mv t d/by-hand"},
};

class DamagedVolume : public testing::Test {
 protected:
  DamagedVolume() : volume_(kDamageBricks), top_(volume_.mount()) {
    fill("d", 12);
    for (int i = 0; i < 6; ++i) {
      const std::string n = std::to_string(i);
      fill("d/sub" + n, 1);
      fs::create_directories(top_ / "d" / ("old" + n) / "deep");
      write("d/old" + n + "/deep/plain", "d/renamed" + n + "/deep/plain");
      fs::rename(top_ / "d" / ("old" + n), top_ / "d" / ("renamed" + n));
      fs::create_directory(top_ / "d" / ("void" + n));
      fs::rename(top_ / "d" / ("void" + n), top_ / "d" / ("empty" + n));
    }
  }

  void write(const std::string& path, const std::string& final_path) {
    std::ofstream(top_ / path) << final_path;
    contents_[final_path] = final_path;
  }
  void fill(const std::string& dir, int count) {
    fs::create_directory(top_ / dir);
    for (int i = 0; i < count; ++i) {
      const auto in_dir = [&](const char* stem) { return dir + "/" + stem + std::to_string(i); };
      write(in_dir("plain"), in_dir("plain"));
      write(in_dir("first"), in_dir("moved"));
      fs::rename(top_ / in_dir("first"), top_ / in_dir("moved"));
      write(in_dir("link") + "a", in_dir("link") + "a");
      fs::create_hard_link(top_ / (in_dir("link") + "a"), top_ / (in_dir("link") + "b"));
      contents_[in_dir("link") + "b"] = in_dir("link") + "a";
    }
  }

  size_t index_of(Victim victim) const {
    const wire::DirRecord record = record_on_brick(volume_.brick_path(0) / "d");
    const size_t home = record.home - 1U, backup = record.backup - 1U;
    if (victim == Victim::kOther) return kDamageBricks - home - backup;
    return victim == Victim::kHome ? home : backup;
  }
  // Time stamps advance by the kernel's tick, and a change within the tick of the brick's own is taken for the brick's.
  void damage(size_t brick, const std::string& command) {
    timespec done{}, now{};
    ::clock_gettime(CLOCK_REALTIME, &done);
    ASSERT_TRUE(wait_until(kDamageWaitMs, [&] {
      ::clock_gettime(CLOCK_REALTIME_COARSE, &now);
      return std::tie(now.tv_sec, now.tv_nsec) > std::tie(done.tv_sec, done.tv_nsec);
    }));
    const Output removed = shell("cd " + volume_.brick_path(brick).string() + " && " + command);
    ASSERT_EQ(removed.code, 0) << removed;
  }
  // The brick stands still meanwhile. Otherwise it may mend a directory that the command is emptying, which then fails.
  void damage_at_once(size_t brick, const std::string& command) {
    const pid_t process = volume_.brick(brick).pid();
    ASSERT_EQ(::kill(process, SIGSTOP), 0);
    siginfo_t info;
    EXPECT_EQ(::waitid(P_PID, static_cast<id_t>(process), &info, WSTOPPED | WEXITED | WNOWAIT), 0);
    damage(brick, command);
    ASSERT_EQ(::kill(process, SIGCONT), 0);
  }
  bool has_data(const std::string& path) const {
    for (size_t i = 0; i < kDamageBricks; ++i)
      if (fs::exists(volume_.brick_path(i) / path) && !is_link_stub(volume_.brick_path(i) / path)) return true;
    return false;
  }
  std::set<std::string> survivors() const {
    std::set<std::string> paths;
    for (const auto& [path, content] : contents_)
      if (has_data(path)) paths.insert(path);
    return paths;
  }
  std::set<std::string> listed_files() const {
    std::set<std::string> paths;
    for (const auto& entry : fs::recursive_directory_iterator(top_))
      if (!entry.is_directory()) paths.insert(entry.path().lexically_relative(top_));
    return paths;
  }
  void unmount() { volume_.unmount(mounts_ - 1); }
  void mount() { top_ = volume_.mount(), ++mounts_; }
  void kill_bricks() {
    for (size_t i = 0; i < kDamageBricks; ++i) volume_.kill_brick(i);
  }
  void start_bricks() {
    for (size_t i = 0; i < kDamageBricks; ++i) volume_.start_brick(i);
  }
  bool is_unclean(size_t brick) const { return volume_.brick_status(brick)["unclean"].get<bool>(); }
  Output voldcheck(const std::string& flag) const {
    std::vector<std::string> arguments{"voldcheck", flag};
    for (size_t i = 0; i < kDamageBricks; ++i) arguments.push_back(volume_.brick_path(i));
    return run_program(arguments);
  }
  void repair(const std::string& then) const {
    const Output repaired = voldcheck("--repair");
    EXPECT_EQ(repaired.code, 0) << repaired;
    const Output checked = voldcheck(then);
    EXPECT_EQ(checked.code, 0) << repaired << checked;
  }

  void expect_shown(const std::set<std::string>& paths) const {
    const std::set<std::string> listed = listed_files();
    for (const std::string& path : paths) {
      EXPECT_TRUE(listed.contains(path)) << path;
      EXPECT_EQ(read_text(top_ / path), contents_.at(path)) << path;
    }
  }
  // Each name is renamed, replaced or removed, in one of four ways.
  void change_all_names() const {
    int way = 0;
    for (const std::string& name : listed_files()) {
      SCOPED_TRACE(name);
      const fs::path path = top_ / name, other = top_ / (name + "-other");
      if (++way % 4 == 0) {
        ASSERT_EQ(::unlink(path.c_str()), 0) << errno;
        EXPECT_EQ(::mkdir(path.c_str(), S_IRWXU), 0) << errno;
      } else if (way % 4 == 1) {
        EXPECT_EQ(::rename(path.c_str(), other.c_str()), 0) << errno;
      } else {
        std::ofstream(way % 4 == 2 ? path : other) << "new";
        EXPECT_EQ(way % 4 == 2 ? 0 : ::rename(other.c_str(), path.c_str()), 0) << errno;
        EXPECT_EQ(read_text(path), "new");
      }
    }
  }

  MountedVolume volume_;
  fs::path top_;
  size_t mounts_ = 1;
  std::map<std::string, std::string> contents_;  // by path
};

using DamageRow = std::tuple<HandDamage, When>;

class BrickDamageFault : public DamagedVolume, public testing::WithParamInterface<DamageRow> {
 protected:
  void run_row();
};
class BrickDamageFaultSlow : public BrickDamageFault {};

void BrickDamageFault::run_row() {
  const auto [row, when] = GetParam();
  const size_t brick = index_of(row.victim);
  unmount();
  if (when == When::kServing) {
    damage_at_once(brick, row.command);
  } else {
    kill_bricks();
    damage(brick, row.command);
  }
  const std::set<std::string> left = survivors();
  if (when == When::kStoppedThenRepaired) repair("--strict");
  if (when == When::kStopped && row.needs_repair) repair("--json");
  if (when != When::kServing) start_bricks();
  ASSERT_TRUE(wait_until(kDamageWaitMs, [&] {
    return fs::exists(volume_.brick_path(brick) / ".voldfs/index" / kRootId.hex().substr(0, 2));
  }));
  mount();
  expect_shown(left);
  change_all_names();
  // The scrub may bring an empty directory back behind rm's listing.
  ASSERT_TRUE(wait_until(kDamageWaitMs, [&] { return !is_unclean(brick); })) << volume_.logs();
  const Output removed = shell("rm -r " + (top_ / "d").string());
  EXPECT_EQ(removed.code, 0) << removed;
  EXPECT_TRUE(fs::is_empty(top_));
  unmount();
  kill_bricks();
  repair("--json");
  EXPECT_EQ(volume_.check_bricks(), 0);
}

TEST_P(BrickDamageFault, RestIsShown_NamesCanBeChanged_RepairLeavesNothing) { run_row(); }
TEST_P(BrickDamageFaultSlow, RestIsShown_NamesCanBeChanged_RepairLeavesNothing) { run_row(); }

std::string name_of_row(const testing::TestParamInfo<DamageRow>& row) {
  constexpr std::array kWhen{"_Serving", "_Stopped", "_Repaired"};
  return std::string(std::get<0>(row.param).name) + kWhen.at(static_cast<size_t>(std::get<1>(row.param)));
}

// A row that needs a scrub waits some seconds for it, because a brick looks for such work every two seconds. The quick
// suite therefore has each damage once, and the slow suite has the other two thirds.
std::vector<DamageRow> damage_rows(bool is_quick) {
  std::vector<DamageRow> rows;
  for (const HandDamage& damage : kHandDamages)
    for (const When when : {When::kServing, When::kStopped, When::kStoppedThenRepaired})
      if ((when == damage.quick) == is_quick) rows.emplace_back(damage, when);
  if (is_quick)
    for (const HandDamage& change : kHandChanges) rows.emplace_back(change, When::kStoppedThenRepaired);
  return rows;
}

INSTANTIATE_TEST_SUITE_P(Table, BrickDamageFault, testing::ValuesIn(damage_rows(true)), name_of_row);
INSTANTIATE_TEST_SUITE_P(Table, BrickDamageFaultSlow, testing::ValuesIn(damage_rows(false)), name_of_row);

class DamageNoticeFault : public DamagedVolume {};

TEST_F(DamageNoticeFault, Voldcheck_BrickNamedBesideItsBackup_IsRefused) {
  unmount();
  kill_bricks();
  const std::string brick = volume_.brick_path(0), backup = volume_.directory() / "backup";
  ASSERT_EQ(run_program({"cp", "-a", brick, backup}).code, 0);
  for (const char* const flag : {"--strict", "--repair"}) {
    const Output refused = run_program({"voldcheck", flag, brick, backup});
    EXPECT_EQ(refused.code, 2) << refused;
    EXPECT_NE(refused.err.find("are copies of the same brick"), std::string::npos) << refused;
  }
}

TEST_F(DamageNoticeFault, StubsRemoved_FilesAreFoundWithoutAListing) {
  unmount();
  damage(0, "find d -type f -perm 1000 -delete");
  mount();
  for (const auto& [path, content] : contents_) EXPECT_EQ(read_text(top_ / path), content) << path;
  ASSERT_TRUE(wait_until(kDamageWaitMs, [&] { return !is_unclean(0); })) << volume_.logs();
}

TEST_F(DamageNoticeFault, TreeRemovedUnderAMountThatKnowsIt_RestIsReadAndRemoved) {
  expect_shown(survivors());
  const size_t brick = index_of(Victim::kHome);
  damage(brick, "rm -r d");
  for (const std::string& path : survivors()) {
    EXPECT_EQ(read_text(top_ / path), contents_.at(path)) << path;
    EXPECT_EQ(::unlink((top_ / path).c_str()), 0) << path << ' ' << errno;
  }
  ASSERT_TRUE(wait_until(kDamageWaitMs, [&] { return !is_unclean(brick); })) << volume_.logs();
  const Output removed = shell("rm -rf " + (top_ / "d").string() + " && mkdir " + (top_ / "d").string());
  EXPECT_EQ(removed.code, 0) << removed;
  unmount();
  kill_bricks();
  repair("--json");
  EXPECT_EQ(volume_.check_bricks(), 0);
}

TEST_F(DamageNoticeFault, LostFile_IsEIOAfterTheScrubToo_AndBackWhenItIsRestored) {
  std::string lost;
  size_t brick = 0;
  for (const auto& [path, content] : contents_) {
    std::vector<size_t> bricks;
    for (size_t i = 0; i < kDamageBricks; ++i)
      if (fs::exists(volume_.brick_path(i) / path)) bricks.push_back(i);
    if (bricks.size() != 2 || path.find("moved") == std::string::npos) continue;
    lost = path;
    brick = is_link_stub(volume_.brick_path(bricks[0]) / path) ? bricks[1] : bricks[0];
  }
  ASSERT_NE(lost, "");
  const std::string saved = volume_.directory() / "saved";
  unmount();
  damage(brick, "cp -a " + lost + " " + saved + " && rm " + lost);
  mount();
  EXPECT_TRUE(fs::exists(top_ / lost));
  ASSERT_TRUE(wait_until(kDamageWaitMs, [&] { return !is_unclean(brick); })) << volume_.logs();
  EXPECT_NE(volume_.logs().find("scrubbed"), std::string::npos);
  EXPECT_EQ(unique_fd(::open((top_ / lost).c_str(), O_RDONLY | O_CLOEXEC)) ? 0 : errno, EIO);
  damage(brick, "cp -a " + saved + " " + lost);
  EXPECT_EQ(read_text(top_ / lost), lost);
}

TEST_F(DamageNoticeFault, OwnChangesAndKilledBricks_AreNoDamage) {
  fs::last_write_time(top_ / "d/sub0", fs::file_time_type::clock::now() + std::chrono::hours(1));
  fs::rename(top_ / "d/sub1", top_ / "d/sub2/inside");
  fs::remove_all(top_ / "d/sub3");
  unmount();
  kill_bricks();
  start_bricks();
  mount();
  change_all_names();
  fs::remove_all(top_ / "d");
  EXPECT_EQ(volume_.logs().find("damage_noticed"), std::string::npos) << volume_.logs();
}

}  // namespace
}  // namespace voldfs::test
