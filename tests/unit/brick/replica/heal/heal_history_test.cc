#include <gtest/gtest.h>
#include <sys/xattr.h>

#include <deque>

#include "brick/base/disk/xattr_names.h"
#include "brick/replica/log/limits.h"
#include "brick/replica/tree/key_map.h"
#include "brick/store/disk/calls/magic_link.h"
#include "tests/lib/seed.h"
#include "tests/unit/brick/replica/heal/scripted_primary.h"
#include "tests/unit/brick/replica/tree/random_changes.h"

namespace voldfs::replica {
namespace {

// Three replicas that change, fail, are elected and heal each other at random. Any usable replica may be elected, so
// they diverge further than views allow. After each heal the trees must be equal.
class RandomHealHistory {
 public:
  RandomHealHistory(const std::string& file_system, uint64_t seed) : random_(seed) {
    for (int i = 0; i < 3; ++i) replicas_.emplace_back(i == 0, file_system);
    elect(replicas_[0]);
    for (JournaledTree& replica : replicas_) heal(replica, UINT64_MAX);
    if (below(3) == 0) return;  // so that the first failures lead to full heals
    primary_->checkpoint();
    for (JournaledTree& replica : replicas_) note_synced(replica);
    has_common_position_ = true;
  }

  // A crash can lose the only log of a change that has moved nothing but a ctime.
  void run_without_crashes(uint64_t steps) {
    has_crashes_ = false;
    run(steps);
  }

  void run(uint64_t steps) {
    for (uint64_t step = 0; step < steps && !testing::Test::HasFailure(); ++step) {
      SCOPED_TRACE("step " + std::to_string(step));
      JournaledTree& replica = replicas_[below(3)];
      change(below(3) == 0 ? 40 : 4);
      switch (below(13)) {
        case 0: primary_->drop(replica); break;
        case 1: elect(replica); break;
        case 2:
        case 3: fail(replica); break;
        case 4:
        case 5:
        case 6: checkpoint(); break;
        case 7:
        case 8:
          heal(replica, 1 + below(1 + below(40)));
          if (below(2) == 0) elect(replicas_[below(3)]);
          break;
        default: heal(replica, UINT64_MAX);
      }
    }
    for (JournaledTree& replica : replicas_) heal(replica, UINT64_MAX);
  }

 private:
  // What a replica has not synced, as the test itself has counted it.
  struct Unsynced {
    std::vector<Item> items;
    InodeKey first_new{1, 1};
    std::optional<Checkpoint> begun;
  };

  uint64_t below(uint64_t limit) { return random_() % limit; }

  // Besides the busy names of RandomChanges, there are some that stay for many terms.
  void change(uint64_t calls_max) {
    store::Disk& disk = primary_->disk();
    const int root = leader_->root();
    const auto path = [&] {
      std::string text(1, "pqr"[below(3)]);
      while (below(2) == 0) text += {'/', "pq"[below(2)]};
      return text;
    };
    const std::string home = path(), other = path();
    std::ignore = disk.mkdirat(root, home.c_str(), 0777);
    if (const auto dir = open_entry(root, below(3) == 0 ? "" : home.c_str())) {
      RandomChanges(disk, dir->get(), random_()).run(static_cast<int>(below(calls_max)));
    }
    overwrite(below(2) == 0 ? "old" + std::to_string(below(20)) : "young" + std::to_string(below(2)));
    if (below(2) == 0) std::ignore = disk.unlinkat(root, below(2) == 0 ? "young0" : "young1", 0);
    if (below(3) == 0) std::ignore = disk.linkat(root, (home + "/c").c_str(), root, (other + "/d").c_str(), 0);
    if (below(3) == 0)
      std::ignore = disk.renameat2(root, home.c_str(), root, other.c_str(), below(2) == 0 ? RENAME_EXCHANGE : 0);
  }

  // The size stays, so only a log can lead heal to the change.
  void overwrite(const std::string& name) {
    store::Disk& disk = primary_->disk();
    const unique_fd file(disk.openat(leader_->root(), name.c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0644));
    const std::array bytes{random_()};
    EXPECT_EQ(disk.ftruncate(file.get(), 400'000), 0);
    EXPECT_TRUE(disk.write_all(file.get(), std::as_bytes(std::span(bytes)), below(399'000)));
  }

  void elect(JournaledTree& replica) {
    const TreeState before = replica.journal().state();
    if (before.condition == Condition::kUnusable) return;
    leader_ = &replica;
    primary_ = std::make_unique<ScriptedPrimary>(replica, ++term_);
    primary_->on_change = [this](JournaledTree& changed, std::span<const Item> items) {
      std::ranges::copy(items, std::back_inserter(unsynced_[&changed].items));
    };
    for (JournaledTree& other : replicas_) {
      if (before.condition == Condition::kExact && other.journal().state() == before) primary_->adopt(other);
    }
  }

  // A checkpoint is completed at once, much later, or never.
  void checkpoint() {
    for (JournaledTree& replica : replicas_) {
      if (const auto late = std::exchange(unsynced_[&replica].begun, {})) {
        EXPECT_TRUE(replica.journal().complete_checkpoint(*late));
        note_synced(replica);
      }
    }
    auto begun = primary_->begin_checkpoint();
    for (JournaledTree& replica : replicas_) {
      if (!begun.contains(&replica)) continue;
      unsynced_[&replica].begun = begun[&replica];
      if (below(4) == 0) continue;
      EXPECT_TRUE(replica.journal().complete_checkpoint(begun[&replica]));
      note_synced(replica);
    }
  }

  void note_synced(JournaledTree& replica) { unsynced_[&replica] = {{}, leader_->tree().next_key(), {}}; }

  void fail(JournaledTree& replica) {
    primary_->drop(replica);
    if (&replica == leader_) primary_.reset();
    unsynced_[&replica].begun.reset();
    switch (has_crashes_ ? below(6) : 0) {
      case 0:
        EXPECT_TRUE(replica.journal().close());
        unsynced_[&replica] = {{}, {term_ + 1, 0}, {}};
        replica.reboot();
        break;
      case 1: replica.restart(); break;
      case 2:
        EXPECT_TRUE(below(2) == 0 || ::fsync(replica.root()) == 0);
        replica.lose_power();
        break;
      case 3: replica.journal().invalidate(Condition::kLostCache, {}); break;
      default: garble_unsynced(replica); replica.reboot();
    }
    while (!primary_) elect(replicas_[below(3)]);
  }

  // Worse than a real power loss: each unsynced item may become anything.
  void garble_unsynced(JournaledTree& replica) {
    const Unsynced& unsynced = unsynced_[&replica];
    std::vector<InodeKey> unindexed;
    for (const Item& item : unsynced.items) {
      const auto inode = replica.tree().open_inode(item.inode, O_RDONLY);
      if (!inode || below(3) != 0) continue;
      const store::MagicLink link(inode->get());
      std::ignore = store::Disk::plain().fchown(inode->get(), 77, 77);
      if (item.kind == Item::Kind::kEntry) ::unlinkat(inode->get(), item.name.c_str(), 0);
      if (item.kind == Item::Kind::kData && item.begin < item.end) {
        const unique_fd file(::open(link.c_str(), O_WRONLY | O_CLOEXEC));
        std::ignore = store::Disk::plain().pwrite(file.get(), std::as_bytes(std::span("?", 1)),
                                                  static_cast<off_t>(item.begin), 0);
      }
      if (item.inode < unsynced.first_new) continue;
      if (below(3) == 0) ::removexattr(link.c_str(), store::kXattrKey);
      else unindexed.push_back(item.inode);
    }
    for (const InodeKey& key : unindexed) EXPECT_TRUE(replica.tree().forget(key));
  }

  // As a sweep does. Here a replica that still has such an inode may be elected later, which views do not allow.
  static void forget_lost(JournaledTree& replica) {
    const std::vector<InodeKey> keys = replica.tree().keys_from(store::kRootKey, SIZE_MAX).value();
    for (const InodeKey& key : keys) EXPECT_TRUE(replica.tree().is_lost(key) == false || replica.tree().forget(key));
  }

  // The primary changes between the messages, and the link breaks after `messages` of them.
  void heal(JournaledTree& target, uint64_t messages) {
    if (&target == leader_ || primary_->leads(target)) return;
    HealOptions options{.freeze_ms = 600'000};
    if (below(2) == 0) options.work_max = 2 + below(20);
    if (below(2) == 0) options.batch_steps = 2 + below(20);
    if (below(2) == 0) options.listing_bytes = 1000;
    if (messages != UINT64_MAX && below(2) == 0) {
      options.checkpoint_ms = 0;
      unsynced_[&target] = {{}, {term_ + 1, 0}, {}};
    }
    uint64_t changes = below(2) * below(20);
    const HealOutcome outcome = primary_->heal(target, options, [&](HealMessage) {
      if (changes > 0 && !primary_->is_frozen()) {
        --changes;
        change(8);
      }
      return messages > 0 && --messages > 0;
    });
    if (target.journal().state().condition == Condition::kExact) forget_lost(*leader_), forget_lost(target);
    if (messages == 0) return;
    ASSERT_EQ(outcome.error, "");
    EXPECT_TRUE(!outcome.is_full || !has_common_position_ || term_ > kRunsMax / 2);
    ASSERT_EQ(describe_tree(leader_->tree()), describe_tree(target.tree()));
    if (has_crashes_) return;
    ASSERT_EQ(describe_ctimes(leader_->tree()), describe_ctimes(target.tree()));
  }

  std::mt19937_64 random_;
  std::deque<JournaledTree> replicas_;
  std::map<JournaledTree*, Unsynced> unsynced_;
  JournaledTree* leader_ = nullptr;
  std::unique_ptr<ScriptedPrimary> primary_;
  uint64_t term_ = 0;
  bool has_common_position_ = false, has_crashes_ = true;
};

TEST(HealHistory, RandomFailuresOnExt4_EndInEqualTrees) {
  RandomHealHistory("ext4", test::begin_with_seed()).run(test::environment("VOLDFS_STEPS", 200));
}

TEST(HealHistory, RandomFailuresOnXfs_EndInEqualTrees) {
  RandomHealHistory("xfs", test::begin_with_seed()).run(test::environment("VOLDFS_STEPS", 150));
}

TEST(HealHistory, RandomAbsencesAndElections_EndInEqualCtimes) {
  RandomHealHistory("ext4", test::begin_with_seed()).run_without_crashes(test::environment("VOLDFS_STEPS", 80));
}

TEST(HealHistorySlow, ManyHistories_EndInEqualTrees) {
  const uint64_t seed = test::begin_with_seed();
  for (uint64_t i = 0; i < 6 && !HasFailure(); ++i) RandomHealHistory(i % 3 == 0 ? "xfs" : "ext4", seed + i).run(300);
}

}  // namespace
}  // namespace voldfs::replica
