#pragma once

#include <atomic>
#include <functional>
#include <future>
#include <map>
#include <random>
#include <thread>

#include "brick/base/mutex.h"
#include "brick/replica/heal/heal_channel.h"
#include "brick/replica/heal/heal_source.h"
#include "brick/replica/heal/heal_target.h"
#include "brick/replica/tree/applier.h"
#include "brick/replica/tree/recording_disk.h"
#include "tests/unit/brick/replica/log/journaled_tree.h"
#include "tests/unit/brick/replica/net/link_pair.h"

namespace voldfs::replica {

// Calls a hook before each message other than kAlive. If that returns false, the link breaks.
class HookedLink : public Link {
 public:
  using Hook = std::function<bool(HealMessage)>;

  HookedLink(Link& link, Hook hook) : link_(link), hook_(std::move(hook)) {}
  const Id& peer() const override { return link_.peer(); }
  uint64_t features() const override { return link_.features(); }
  Result<void> send(uint16_t type, std::initializer_list<std::span<const std::byte>> parts) override {
    const auto message = static_cast<HealMessage>(type);
    if (message != HealMessage::kAlive && hook_ && !hook_(message)) link_.shut_down();
    return link_.send(type, parts);
  }
  Result<Message> receive(int64_t timeout_ms) override { return link_.receive(timeout_ms); }
  void wake() override { link_.wake(); }
  void shut_down() override { link_.shut_down(); }

 private:
  Link& link_;
  const Hook hook_;
};

struct HealOutcome {
  std::string error;
  bool is_full = false;
  uint64_t inodes = 0, bytes_read = 0, bytes_sent = 0, requests = 0;
};

// One term of a primary, without a network. Its followers apply each update at once.
class ScriptedPrimary : public UpdateSink, public HealHost {
 public:
  ScriptedPrimary(JournaledTree& self, uint64_t term)
      : self_(self), position_{term, 1}, disk_(self.tree(), *this, DamageSink::none(), &deferred) {
    self.tree().begin_term(term);
    EXPECT_EQ(errno_of(self.journal().begin_term(position_)), 0);
  }

  store::Disk& disk() { return disk_; }
  bool is_frozen() const { return is_frozen_; }
  int64_t delay_us() const { return delay_us_; }
  bool leads(JournaledTree& replica) const { return followers_.contains(&replica); }
  void drop(JournaledTree& replica) { followers_.erase(&replica); }
  // For a replica that is where the primary was before its term.
  void adopt(JournaledTree& replica) {
    replica.journal().append(position_, {});
    followers_.try_emplace(&replica, replica.tree());
  }

  // Returns the replicas' checkpoints, which the caller may complete.
  std::map<JournaledTree*, Checkpoint> begin_checkpoint() {
    freeze();
    ++position_.index;
    std::map<JournaledTree*, Checkpoint> begun{{&self_, {}}};
    for (const auto& follower : followers_) begun[follower.first];
    for (auto& [replica, checkpoint] : begun) {
      replica->journal().append(position_, {});
      checkpoint = replica->journal().begin_checkpoint(position_, self_.tree().next_key());
    }
    thaw();
    return begun;
  }
  // Two of them, which retire all dirty regions.
  void checkpoint() {
    for (int i = 0; i < 2; ++i) {
      for (const auto& [replica, begun] : begin_checkpoint())
        EXPECT_TRUE(replica->journal().complete_checkpoint(begun));
    }
  }

  // After a success the target follows.
  HealOutcome heal(JournaledTree& target, const HealOptions& options = {.freeze_ms = 60'000},
                   const HookedLink::Hook& hook = {}) {
    target_ = &target;
    const LinkPair links = make_link_pair({}, {}, link_features).value();
    std::jthread healed([&] {
      if (!serve_heal(target.tree(), target.journal(), target.quarantine(), *links.second, options))
        links.second->shut_down();
    });
    uint64_t requests = 0;
    HookedLink link(*links.first, [&](HealMessage type) {
      ++requests;
      // A hook acts for clients, whose threads do not hold the lock of the heal's channel.
      return !hook || std::async(std::launch::async, std::cref(hook), type).get();
    });
    HealProgress done;
    const auto result = replica::heal(self_.tree(), self_.journal(), self_.quarantine(), link, *this, done, options);
    link.shut_down();
    EXPECT_FALSE(is_frozen_);
    EXPECT_EQ(delay_us_, 0);
    return {result ? "" : result.error(), done.is_full, done.items_done, done.bytes_read, done.bytes_sent, requests};
  }

  Result<Ticket> begin(std::span<const Item> items, size_t) override {
    if (!ignores_delay) std::this_thread::sleep_for(std::chrono::microseconds(delay_us_));
    MutexLock lock(mutex_);
    changed_.wait(lock, [&] { return !is_frozen_; });
    ++under_way_;
    EXPECT_TRUE(self_.journal().is_covered(items) || self_.journal().cover(self_.journal().widen(items)));
    return 0;
  }
  void append(std::span<const Item> items, std::span<const std::byte> head, std::span<const std::byte> data,
              std::span<const InodeCtime> ctimes) override {
    const MutexLock lock(mutex_);
    ++position_.index;
    self_.journal().append(position_, items, ctimes);
    if (on_change) on_change(self_, items);
    for (auto& [follower, applier] : followers_) {
      std::vector<std::byte> update(head.begin(), head.end());
      update.insert(update.end(), data.begin(), data.end());
      EXPECT_TRUE(follower->journal().cover(items));
      EXPECT_EQ(outcome_of(applier.apply(update, ctimes)), 0);
      follower->journal().append(position_, items, ctimes);
      if (on_change) on_change(*follower, items);
    }
  }
  void end(Ticket) override {
    const MutexLock lock(mutex_);
    --under_way_;
    changed_.notify_all();
  }
  Result<void> sync(const InodeKey&, SyncScope, const std::function<Result<void>()>& local) override { return local(); }
  void disk_failed(Error error, std::span<const Item>) override { ADD_FAILURE() << "errno " << error.code; }

  Position settled_position() override {
    const Position position = freeze().value_or(Position());
    --freezes;
    thaw();
    return position;
  }
  std::optional<Position> freeze() override {
    MutexLock lock(mutex_);
    EXPECT_FALSE(is_frozen_.exchange(true));
    ++freezes;
    changed_.wait(lock, [&]() REQUIRES(mutex_) { return under_way_ == 0; });
    return position_;
  }
  void thaw() override {
    const MutexLock lock(mutex_);
    EXPECT_TRUE(is_frozen_.exchange(false));
    changed_.notify_all();
  }
  void follow(Position position) override {
    const MutexLock lock(mutex_);
    EXPECT_TRUE(is_frozen_ && position == position_);
    EXPECT_TRUE(target_->journal().state() == (TreeState{Condition::kExact, position}));
    followers_.try_emplace(target_, target_->tree());
  }
  void slow_writers(int64_t delay_us) override { delay_us_ = delay_us; }
  bool await_applied() override { return true; }
  bool catch_up() override { return settled_position() != Position(); }
  void pace() override {}
  bool defer(const DeferredRanges::Files& files) override {
    if (!has_served) deferred.hold(files);
    return !has_served;
  }
  bool hand_over_for_damage(const Item&) override { return has_successor; }
  Result<bool> verify_before_use(int, const InodeKey&) override { return !is_alone; }
  bool is_alone = false;  // otherwise its touched copies have matched those of a third replica

  std::function<void(JournaledTree&, std::span<const Item>)> on_change;
  uint64_t link_features = kLinkFeatures;
  bool has_successor = false, has_served = false, ignores_delay = false;
  DeferredRanges deferred;
  std::atomic<int> freezes = 0;  // that last longer than it takes to learn a position

 private:
  JournaledTree& self_;
  JournaledTree* target_ = nullptr;
  // The locks of the journals and trees are taken under it. It covers `position_` and `followers_` while changes run.
  Mutex<LockLevel::kUnordered> mutex_;
  ConditionVariable changed_;
  Position position_;
  int under_way_ GUARDED_BY(mutex_) = 0;
  std::atomic<bool> is_frozen_ = false;
  std::atomic<int64_t> delay_us_ = 0;
  std::map<JournaledTree*, UpdateApplier> followers_;
  RecordingDisk disk_;
};

// A primary on `source`, and a blank `target`.
class HealFixture : public testing::Test {
 protected:
  static constexpr size_t kMiB = size_t{1} << 20;

  store::Disk& disk() { return primary->disk(); }
  unique_fd open(const std::string& path) {
    return unique_fd(disk().openat(source.root(), path.c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0644));
  }
  // Each call writes other bytes than the one before.
  void write(const std::string& path, size_t size, uint64_t offset = 0) {
    const std::string bytes(std::min(size, kMiB), static_cast<char>(1 + ++writes_ % 255));
    const unique_fd file = open(path);
    for (size_t done = 0; done < size; done += bytes.size()) {
      ASSERT_EQ(errno_of(disk().write_all(file.get(), std::as_bytes(std::span(bytes)), offset + done)), 0) << path;
    }
  }
  void write_files(const std::string& prefix, int count, size_t size) {
    for (int i = 0; i < count; ++i) write(prefix + std::to_string(i), size);
  }
  void mkdir(const std::string& path) { ASSERT_EQ(disk().mkdirat(source.root(), path.c_str(), 0755), 0) << path; }
  void unlink(const std::string& path, int flags = 0) {
    ASSERT_EQ(disk().unlinkat(source.root(), path.c_str(), flags), 0) << path;
  }
  void rename(const std::string& from, const std::string& to) {
    ASSERT_EQ(disk().renameat(source.root(), from.c_str(), source.root(), to.c_str()), 0) << from;
  }

  void join(JournaledTree& replica) {
    ASSERT_EQ(primary->heal(replica).error, "");
    primary->checkpoint();
  }
  void join_and_leave() {
    join(target);
    primary->drop(target);
  }
  void elect(JournaledTree& replica) { primary = std::make_unique<ScriptedPrimary>(replica, ++term_); }
  void expect_equal_trees() {
    EXPECT_EQ(describe_tree(source.tree()), describe_tree(target.tree()));
    EXPECT_TRUE(std::filesystem::is_empty(target.path(".voldfs/replica/staging")));
  }
  HealOutcome heal_and_compare(const HealOptions& options = {.freeze_ms = 60'000}, const HookedLink::Hook& hook = {}) {
    HealOutcome outcome = primary->heal(target, options, hook);
    EXPECT_EQ(outcome.error, "");
    expect_equal_trees();
    EXPECT_EQ(describe_ctimes(source.tree()), describe_ctimes(target.tree()));
    return outcome;
  }

  JournaledTree source{true}, target;
  std::unique_ptr<ScriptedPrimary> primary = std::make_unique<ScriptedPrimary>(source, 1);

 private:
  uint64_t term_ = 1;
  unsigned writes_ = 0;
};

}  // namespace voldfs::replica
