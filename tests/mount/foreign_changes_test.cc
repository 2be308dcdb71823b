// Another program works in one replica's directory, while clients work and a second fault follows. The oracle is a
// local tree that gets the clients' calls alone (docs/design/damage.md).
#include <fcntl.h>
#include <fmt/format.h>
#include <gmock/gmock.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include <fstream>
#include <regex>
#include <set>

#include "brick/base/disk/listing.h"
#include "tests/lib/endless_rebalance.h"
#include "tests/lib/eventually.h"
#include "tests/lib/files.h"
#include "tests/lib/mount.h"
#include "tests/lib/programs.h"
#include "tests/lib/replica_processes.h"
#include "tests/lib/seed.h"
#include "tests/mount/foreign_calls.h"
#include "tests/mount/tree_stress.h"

namespace voldfs::test {
namespace {

enum class SecondFault : uint8_t {
  kNone,
  kHandOver,
  kOtherKilled,
  kVictimKilled,
  kAllKilled,
  kOtherPowerCut,
  kVictimPowerCut,
  kBlackout,
  kNewDisk,
  kRebalance
};
constexpr std::array kSecondFaultNames{"none",       "hand-over",         "other killed",       "victim killed",
                                       "all killed", "other's power cut", "victim's power cut", "blackout",
                                       "new disk",   "rebalance"};

std::string differences_of(const TreeFacts& wanted, TreeFacts found) {
  std::string text;
  for (const auto& [path, facts] : wanted) {
    if (found[path] != facts) text += fmt::format("{} is '{}', and not '{}'\n", path, found[path], facts);
    found.erase(path);
  }
  for (const auto& [path, facts] : found) text += path + " should not be there\n";
  return text.substr(0, 1000);
}

std::map<ino_t, std::string> named_inodes(const std::filesystem::path& brick) {
  std::map<ino_t, std::string> named;
  walk_tree(AT_FDCWD, brick.c_str(), [&](const WalkedEntry& entry) {
    named[entry.inode] = entry.path;
    return entry.path == "/.voldfs" ? Walk::kSkipBelow : Walk::kGoOn;
  });
  return named;
}

class ForeignScenario : public testing::TestWithParam<uint64_t> {
 protected:
  enum class Hand : uint8_t { kNone, kHarmless, kHarmful };
  using enum SecondFault;

  explicit ForeignScenario(uint64_t seed = begin_with_seed()) : random_(seed + GetParam()) {}

  void TearDown() override {
    if (HasFailure()) std::cout << set().describe() << volume_.logs();
  }

  void play(Hand hand) {
    ASSERT_NO_FATAL_FAILURE(fill());
    ASSERT_NO_FATAL_FAILURE(work_by_hand(hand));
    if (draw(3) == 0) work_as_clients();  // which often has the damage repaired before the second fault
    if (!HasFailure()) inflict_second_fault();
    if (!HasFailure()) await_sets(&ReplicaSet::await_settled);
    if (HasFailure()) return;
    const std::map<ino_t, std::string> named = named_inodes(set().path(other_));
    for (const auto& [inode, path] : named_before_cut_)
      EXPECT_TRUE(named.contains(inode)) << path << " has lost its name";
    // What a power cut has made uncertain is copied from the only replica in sync, even if that is the victim.
    const bool may_spread = fault_ == kBlackout || (fault_ == kOtherPowerCut && kind_ != Replicas::kThree);
    if (hand == Hand::kHarmful && may_spread) return expect_contents_kept();
    if (draw(2) == 0) work_as_clients();
    volume_.stop_rebalance();
    expect_tree_on_bricks(false);
    if (draw(3) != 0) expect_tree_in_new_mount();
    if (!HasFailure()) verify();
    if (HasFailure()) return;
    expect_tree_on_bricks(true);
    expect_tree_in_new_mount();
    for (size_t replica = 0; replica < copies(); ++replica) {
      const nlohmann::json held = set().status(replica)["quarantine"];
      EXPECT_EQ(held[replica == victim_ ? "unrepaired" : "disputed"], 0) << "replica " << replica << ": " << held;
    }
    // voldcheck would tell of these: links from outside of the tree, and the rights of the victim's secrets.
    EXPECT_EQ(shell(fmt::format("cd {}/.voldfs && rm -rf foreign* && chown -f 0 key secret; chmod -f 600 key secret; :",
                                set().path(victim_).string()))
                  .code,
              0);
  }

  bool cuts_power() const { return fault_ >= kOtherPowerCut && fault_ <= kBlackout; }
  ReplicaProcesses& set() { return volume_.replicas(0); }
  std::string logs() const { return volume_.logs(); }

 private:
  size_t draw(size_t count) { return random_() % count; }
  size_t copies() const { return kind_ == Replicas::kThree ? 3 : 2; }

  void fill() {
    mounts_.push_back(volume_.mount("transport=tcp"));
    std::filesystem::permissions(volume_.native(), std::filesystem::status(mounts_[0]).permissions());
    for (const std::filesystem::path& root : {volume_.native(), mounts_[0]}) {
      for (const char* dir : {"busy", "busy/a", "busy/a/b", "calm", "calm/a", "calm/a/b"}) {
        std::filesystem::create_directory(root / dir);
        for (const char* name : {"c", "d", "e"}) {
          std::ofstream(root / dir / "new") << "precious " << dir << name;
          std::filesystem::rename(root / dir / "new", root / dir / name);  // on two sets, that makes stubs
        }
      }
    }
    stress("calm"), stress("busy");
    for (const std::filesystem::path& root : {volume_.native(), mounts_[0]})
      logs_.emplace_back(::open((root / "calm/log").c_str(), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0644));
    if (draw(3) == 0) volume_.stop_brick(0), volume_.start_brick(0);  // so all has been checkpointed
    append_to_log();
    await_sets(&ReplicaSet::await_swept);
  }

  void stress(const char* dir) {
    TreeStress::Options options{.local = volume_.native() / dir,
                                .mounts = {},
                                .seed = random_(),
                                .time = std::chrono::hours(1),
                                .operations_max = 120,
                                .others_read = true};
    // Clients see the primary's labels, and the links that it has from outside of its tree.
    options.blur = [](const std::string& text) {
      static const std::regex own(R"( security\.selinux=\S+|\b(1\d{4,5}|2\d{4}) \d+|(okokok)\d+)");
      return std::regex_replace(text, own, "$1$2");
    };
    for (const std::filesystem::path& mount : mounts_) options.mounts.push_back(mount / dir);
    EXPECT_EQ(TreeStress(options).run(), "");
  }

  void append_to_log() {
    for (const unique_fd& log : logs_)
      EXPECT_TRUE(::write(log.get(), "line\n", 5) == 5 && ::fsync(log.get()) == 0) << errno;
  }

  void work_as_clients() {
    fmt::print("clients work\n");
    if (draw(2) == 0) mounts_.push_back(volume_.mount(draw(2) == 0 ? "transport=tcp" : ""));
    append_to_log();
    stress("busy");
  }

  void work_by_hand(Hand hand) {
    ASSERT_TRUE(set().await_idle());
    victim_ = draw(3) != 0 ? set().primary() : set().secondary();
    other_ = (victim_ + 1 + draw(copies() - 1)) % copies();
    const bool is_stopped = draw(4) == 0;
    fmt::print("{} x {} copies of {} replicas; the victim is {}{}, the primary {}, the other {}\n", sets_, copies(),
               set().size(), victim_, is_stopped ? ", stopped" : "", set().primary(), other_);
    if (is_stopped) set().stop(victim_);
    ForeignCalls calls(set().path(victim_), random_());
    if (hand == Hand::kHarmless) calls.make_harmless();
    for (size_t left = hand == Hand::kHarmful ? 1 + draw(4) : 0; left > 0; --left) calls.make();
    may_be_erased_ = calls.has_hit_own_files();
    // Of two voters, the one that is left would need a promotion. Nor can a power cut tell which touch was harmless.
    if (may_be_erased_ && kind_ == Replicas::kTwo && fault_ > kOtherKilled) fault_ = kOtherKilled;
    if (hand == Hand::kHarmless && cuts_power() && kind_ != Replicas::kThree) fault_ = kVictimPowerCut;
    if (is_stopped) start_all(), await_sets(&ReplicaSet::await_settled);
  }

  void inflict_second_fault() {
    fmt::print("second fault: {}\n", kSecondFaultNames.at(static_cast<size_t>(fault_)));
    // Otherwise it may come in the middle of a repair. These would then hit the last whole copy.
    if (fault_ >= kOtherPowerCut || draw(2) == 0)
      await_sets(&ReplicaSet::await_swept), await_sets(&ReplicaSet::await_idle);
    switch (fault_) {
      case kNone: break;
      case kHandOver: hand_over(set().primary() == victim_ ? other_ : victim_); break;
      case kOtherKilled: set().kill(other_); break;
      case kVictimKilled: set().kill(victim_); break;
      case kAllKilled: set().kill_all(); break;
      case kOtherPowerCut:
        named_before_cut_ = named_inodes(set().path(other_));
        cut_power({other_});
        break;
      case kVictimPowerCut: cut_power({victim_}); break;
      case kBlackout:
        logs_.clear();
        cut_power(copies() == 3 ? std::vector<size_t>{0, 1, 2} : std::vector<size_t>{0, 1});
        break;
      case kNewDisk:
        if (kind_ == Replicas::kTwo) set().stop(victim_);
        give_new_disk(kind_ == Replicas::kThree && !may_be_erased_ ? other_ : victim_);
        break;
      case kRebalance:
        volume_.start_rebalance();
        EXPECT_TRUE(eventually([&] { return volume_.rebalance().moves() >= 30; }, std::chrono::seconds(60)));
        volume_.stop_rebalance();
    }
    start_all();
  }

  void hand_over(size_t to) {
    const size_t primary = set().primary();
    const nlohmann::json term = set().status(primary)["view"]["term"];
    if (set().command(primary, {{"command", "hand-over"}, {"to", set().entries()[to].id.uuid()}}).contains("error") ||
        to == primary)
      return;  // the damage has just moved the role
    EXPECT_TRUE(eventually([&] { return set().status(primary)["view"]["term"] != term; }));
  }

  // The oracle is synced before.
  void cut_power(const std::vector<size_t>& replicas) {
    for (const size_t replica : replicas) EXPECT_EQ(shell("sync -f " + set().path(replica).string()).code, 0);
    if (draw(2) == 0 && fault_ == kVictimPowerCut && kind_ != Replicas::kTwo) append_to_log();
    for (const size_t replica : replicas) set().freeze(replica);
    for (const size_t replica : replicas) {
      constexpr unsigned long kShutdown = _IOR('X', 125, uint32_t);  // EXT4_IOC_SHUTDOWN
      uint32_t no_log_flush = 2;
      const std::filesystem::path disk = set().path(replica);
      EXPECT_EQ(::ioctl(unique_fd(::open(disk.c_str(), O_RDONLY | O_CLOEXEC)).get(), kShutdown, &no_log_flush), 0);
      set().kill(replica);
      EXPECT_TRUE(eventually([&] { return shell("umount " + disk.string()).code == 0; }));
      volume_.mount_disk(disk);
    }
  }

  void give_new_disk(size_t replica) {
    fmt::print("replica {} gets a new disk\n", replica);
    if (!has_disks_) return set().wipe(replica);
    set().kill(replica);
    EXPECT_TRUE(eventually([&] { return shell("umount " + set().path(replica).string()).code == 0; }));
    volume_.mount_disk(set().path(replica), true);
  }

  void start_all() {
    if (!set().is_running(victim_) && may_be_erased_ && !set().try_start(victim_)) give_new_disk(victim_);
    set().start_all();
  }

  // As the administrator would, it replaces a victim that has found itself erased.
  void await_sets(bool (ReplicaSet::*state)()) {
    set().meanwhile = [this] {
      if (!may_be_erased_ || !set().status(victim_).value("erased", false)) return;
      if (set().find_primary().value_or(victim_) != victim_) give_new_disk(victim_), set().start(victim_);
    };
    for (size_t each = 0; each < sets_; ++each) EXPECT_TRUE((volume_.replicas(each).*state)());
    set().meanwhile = {};
  }

  // One that meets a repair or an erased victim ends with an error, and says to try again.
  void verify() {
    const auto has_verified = [&] {
      await_sets(&ReplicaSet::await_swept);
      const size_t primary = set().primary();
      if (set().command(primary, {{"command", "verify"}}).contains("error")) return HasFailure();
      await_sets(&ReplicaSet::await_swept);
      const auto error = set().status(primary)["verification"]["error"];
      return HasFailure() || (error.is_string() && error.get<std::string>().empty());
    };
    if (may_be_erased_) set().stop(victim_), start_all();  // it looks at some of its files only when it starts
    EXPECT_TRUE(eventually(has_verified, std::chrono::seconds(60)));
  }

  void expect_tree_in_new_mount() {
    EXPECT_EQ(differences_of(facts_of(volume_.native()), facts_of(volume_.mount("transport=tcp"))), "");
  }

  // Of two sets each has a part of the files, and not every directory with its attributes.
  void expect_tree_on_bricks(bool with_victim) {
    const TreeFacts wanted = facts_of(volume_.native());
    for (size_t replica = 0; replica < copies(); ++replica) {
      if (replica == victim_ && !with_victim) continue;
      const TreeFacts found = facts_of(set().path(replica));
      if (sets_ == 1) {
        EXPECT_EQ(differences_of(wanted, found), "") << "on replica " << replica;
        continue;
      }
      std::set<std::string> held;
      for (const TreeFacts& part : {found, facts_of(volume_.replicas(1).path(replica))})
        for (const auto& [path, facts] : part) held.insert(facts);
      for (const auto& [path, facts] : wanted) EXPECT_TRUE(held.contains(facts)) << path << " on replica " << replica;
    }
  }

  void expect_contents_kept() {
    await_sets(&ReplicaSet::await_swept);
    std::set<std::string> held;
    for (size_t replica = 0; replica < copies(); ++replica) {
      for (const auto& path : paths_below(set().path(replica)))
        if (is_regular_file(symlink_status(path))) held.insert(read_text(path));
    }
    for (const auto& path : paths_below(volume_.native())) {
      const std::string content = is_regular_file(symlink_status(path)) ? read_text(path) : "";
      const auto has_it = [&](const std::string& kept) {  // zeros that were overwritten are not kept
        return kept.size() >= content.size() &&
               std::equal(content.begin(), content.end(), kept.begin(),
                          [](char own, char other) { return own == other || own == 0; });
      };
      EXPECT_TRUE(std::ranges::any_of(held, has_it)) << path;
    }
    logs_.clear();
    volume_.check_bricks();  // which may find what has spread
  }

  std::mt19937_64 random_;
  SecondFault fault_ = static_cast<SecondFault>(draw(kSecondFaultNames.size()));
  const bool has_disks_ = cuts_power();
  const size_t sets_ = fault_ == kRebalance || (!has_disks_ && draw(5) == 0) ? 2 : 1;
  const Replicas kind_ = sets_ == 2 ? Replicas::kThree : static_cast<Replicas>(1 + draw(3));
  MountedVolume volume_{{.bricks = sets_,
                         .disk_mib = std::vector<uint64_t>(has_disks_ ? 1 : 0, 160),
                         .fill = [](size_t, const auto& disk) { std::filesystem::remove(disk / "lost+found"); },
                         .replicas = kind_}};
  std::vector<std::filesystem::path> mounts_;
  std::vector<unique_fd> logs_;                    // calm/log, open from before the foreign calls
  std::map<ino_t, std::string> named_before_cut_;  // on the other replica
  size_t victim_ = 0, other_ = 1;
  bool may_be_erased_ = false;
};

using ForeignChangesFaultSlow = ForeignScenario;

TEST_P(ForeignChangesFaultSlow, OnlyTheClientsChangesSpread) {
  set().expect_damage();
  play(Hand::kHarmful);
}

INSTANTIATE_TEST_SUITE_P(Replica, ForeignChangesFaultSlow, testing::Range<uint64_t>(0, 200));

// Two copies are killed together. The victim has only lost inodes, or has a checkpoint at the other's last position.
// With the third seed, the only secondary is killed just after the primary's .voldfs was renamed.
class ForeignSeedsFault : public ForeignScenario {
 protected:
  ForeignSeedsFault() : ForeignScenario(0) {}
};

TEST_P(ForeignSeedsFault, OnlyTheClientsChangesSpread) {
  set().expect_damage();
  play(Hand::kHarmful);
}

INSTANTIATE_TEST_SUITE_P(Replica, ForeignSeedsFault, testing::Values(269'986'158, 2'730'562'059, 2'877'937'131));

// Each set fails its test if it has a dispute at the end.
using ForeignControlFaultSlow = ForeignScenario;

TEST_P(ForeignControlFaultSlow, NoForeignCall_NothingCountsAsTouched) {
  play(Hand::kNone);
  EXPECT_TRUE(cuts_power() || logs().find("touched_copies_match") == std::string::npos);
}

TEST_P(ForeignControlFaultSlow, BackupsAndLabels_RaiseNoAlarm) { play(Hand::kHarmless); }

INSTANTIATE_TEST_SUITE_P(Replica, ForeignControlFaultSlow, testing::Range<uint64_t>(0, 20));

}  // namespace
}  // namespace voldfs::test
