#pragma once

#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/stat.h>

#include <optional>
#include <sstream>
#include <string>
#include <vector>

#include "brick/base/disk/listing.h"
#include "brick/base/mutex.h"
#include "brick/replica/tree/applier.h"
#include "brick/replica/tree/ctime_table.h"
#include "brick/replica/tree/inode_state.h"
#include "brick/replica/tree/tree.h"
#include "brick/replica/tree/update_sink.h"
#include "brick/store/disk/calls/credentials.h"
#include "tests/lib/private_directory.h"

namespace voldfs::replica {

template <class T>
int errno_of(const Result<T>& result) {
  return result ? 0 : result.error().code;
}

// Of UpdateApplier::apply(): 0, an errno, or kConflict.
inline constexpr int kConflict = -1;
inline int outcome_of(const Result<std::optional<Conflict>>& applied) {
  return applied && *applied ? kConflict : errno_of(applied);
}

// Visits `name` in `dir` and everything below it, except for `.voldfs`.
inline void walk_test_tree(int dir, const std::string& name, const std::string& path,
                           const std::function<void(int fd, const InodeStat&, const std::string& path)>& visit) {
  const unique_fd fd = open_entry(dir, name.c_str()).value();
  const InodeStat stat = read_stat(fd.get()).value();
  visit(fd.get(), stat, path);
  if (!S_ISDIR(stat.mode)) return;
  const auto names = names_in(fd.get()).value();
  const std::string prefix = path + '/';
  for (const std::string& entry : names)
    if (entry != ".voldfs") walk_test_tree(fd.get(), entry, prefix + entry, visit);
}

// An empty tree in a directory of its own. All such trees are equal.
class TestTree {
 public:
  explicit TestTree(const std::string& above = {}) : directory_(above) {
    const store::RootScope scope;
    EXPECT_EQ(::mkdirat(root(), ".voldfs", 0700), 0);
    dot_ = open_entry(root(), ".voldfs").value();
    EXPECT_EQ(errno_of(write_state(root(), {{.mode = S_IFDIR | 0755}, 0, {}, {}})), 0);
    EXPECT_EQ(errno_of(Tree::create(root(), dot())), 0);
    reopen();
  }
  ~TestTree() {
    const store::RootScope scope;
    walk_test_tree(root(), "", "", [](int fd, const InodeStat& stat, const std::string&) {
      EXPECT_TRUE((!S_ISREG(stat.mode) && !S_ISDIR(stat.mode)) || write_flags(fd, 0));
    });
  }
  TestTree(const TestTree&) = delete;
  TestTree& operator=(const TestTree&) = delete;

  void reopen() { tree_ = Tree::open(root(), dot()).value(); }
  Tree& tree() const { return *tree_; }
  int root() const { return directory_.fd(); }
  int dot() const { return dot_.get(); }
  const std::string& path() const { return directory_.path(); }

 private:
  test::PrivateDirectory directory_;
  unique_fd dot_;
  std::unique_ptr<Tree> tree_;
};

// A line for each path outside of `.voldfs`, with all that replicas keep equal. Also checks the index.
inline std::string describe_tree(const Tree& tree) {
  std::ostringstream out;
  const std::hash<std::string> hash;
  walk_test_tree(tree.root(), "", ".", [&](int fd, const InodeStat& stat, const std::string& path) {
    const InodeState state = read_state(fd).value();
    const InodeKey key = tree.key_of(fd).value_or(InodeKey());
    EXPECT_EQ(errno_of(tree.open_inode(key, O_PATH, stat.mode & S_IFMT)), 0) << path;
    out << path << " key=" << key.term << ':' << key.serial << " mode=" << std::oct << stat.mode << std::dec
        << " owner=" << stat.uid << ':' << stat.gid << " links=" << stat.links << " size=" << stat.size
        << " rdev=" << stat.rdev << " mtime=" << stat.mtime.seconds << '.' << stat.mtime.nanoseconds
        << " flags=" << state.flags << " target=" << state.target;
    for (const auto& [name, value] : state.xattrs) out << ' ' << name << '=' << hash(value);
    std::string data(stat.size, '\0');
    EXPECT_TRUE(data.empty() || ::pread(fd, data.data(), data.size(), 0) == std::ssize(data)) << path;
    out << " data=" << hash(data) << '\n';
  });
  return out.str();
}

// A line for each path outside of `.voldfs`, with the ctime that the replica would report as primary.
inline std::string describe_ctimes(const Tree& tree) {
  std::ostringstream out;
  walk_test_tree(tree.root(), "", ".", [&](int fd, const InodeStat&, const std::string& path) {
    const Timestamp ctime = tree.ctimes().translate(tree.key_of(fd).value(), read_ctime(fd).value());
    out << path << ' ' << ctime.seconds << '.' << ctime.nanoseconds << '\n';
  });
  return out.str();
}

// Before Linux 6.13, changes within one tick of the clock get the same ctime.
inline void await_next_ctime() {
  const Timestamp now = time_of_day();
  for (timespec coarse{}; Timestamp{coarse.tv_sec, coarse.tv_nsec} <= now;)
    ::clock_gettime(CLOCK_REALTIME_COARSE, &coarse);
}

// Those outside of `.voldfs` that the replica does not vouch for, a line each.
inline std::string out_of_band_paths(const Tree& tree) {
  std::string out;
  walk_test_tree(tree.root(), "", ".", [&](int fd, const InodeStat&, const std::string& path) {
    if (const auto key = tree.key_of(fd); key && tree.ctimes().unverified_level(fd, *key) != UnverifiedLevel::kNone)
      out += path + '\n';
  });
  return out;
}

// Keeps what a RecordingDisk hands over, and checks the order of its calls. Read the fields while no change runs.
class CollectingSink : public UpdateSink {
 public:
  struct Appended {
    std::vector<Item> items;
    std::vector<std::byte> bytes;
    std::vector<InodeCtime> ctimes;
  };

  Result<Ticket> begin(std::span<const Item> items, size_t) override {
    EXPECT_FALSE(under_way());
    if (refusal != 0 && !items.empty()) return fail(refusal);
    if (before_begin) std::exchange(before_begin, nullptr)();
    under_way().emplace(items.begin(), items.end());
    return 0;
  }
  void append(std::span<const Item> items, std::span<const std::byte> head, std::span<const std::byte> data,
              std::span<const InodeCtime> ctimes) override {
    Appended update{{items.begin(), items.end()}, {head.begin(), head.end()}, {ctimes.begin(), ctimes.end()}};
    update.bytes.insert(update.bytes.end(), data.begin(), data.end());
    EXPECT_TRUE(under_way() == update.items);
    EXPECT_LE(update.bytes.size(), kUpdateMax);
    const MutexLock lock(mutex_);
    updates.push_back(std::move(update));
  }
  void end(Ticket) override { EXPECT_TRUE(std::exchange(under_way(), std::nullopt)); }
  bool takes_copies() const override { return true; }
  bool takes_clones() const override { return clones; }
  Result<SourceState> read_everywhere(const FileRange& range, const RangeReader& read) override {
    EXPECT_FALSE(under_way());
    return digest_of_range(range, read).map([this](uint64_t) { return source_state; });
  }
  Result<void> sync(const InodeKey& inode, SyncScope scope, const std::function<Result<void>()>& local) override {
    EXPECT_FALSE(under_way());
    const MutexLock lock(mutex_);
    syncs.emplace_back(inode, scope);
    return local();
  }
  void disk_failed(Error, std::span<const Item> items) override {
    const MutexLock lock(mutex_);
    failures.emplace_back(items.begin(), items.end());
  }

  SourceState source_state = SourceState::kShared;
  bool clones = false;
  int refusal = 0;                     // an errno for begin()
  std::function<void()> before_begin;  // runs once
  std::vector<Appended> updates;
  std::vector<std::pair<InodeKey, SyncScope>> syncs;
  std::vector<std::vector<Item>> failures;

 private:
  static std::optional<std::vector<Item>>& under_way() {
    thread_local std::optional<std::vector<Item>> items;
    return items;
  }

  // Serializes the writes to the public lists. sync() runs its callback under this lock.
  Mutex<LockLevel::kUnordered> mutex_;
};

}  // namespace voldfs::replica
