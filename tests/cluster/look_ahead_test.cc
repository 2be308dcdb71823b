#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/stat.h>

#include <atomic>
#include <future>

#include "dht/route/backup_copies.h"
#include "dht/prefetch/look_ahead.h"
#include "tests/lib/cluster.h"
#include "tests/lib/mount.h"

// Lookups of a directory's files one by one: pages of it are fetched ahead, and what others and this mount change
// meanwhile is seen.
namespace voldfs::test {
namespace {

constexpr int kAheadWaitMs = 10'000;

void add_file(dht::Volume& volume, const dht::NodePtr& dir, const std::string& name) {
  auto made = volume.create(dir, name, 0644, O_RDWR | O_CREAT | O_EXCL, kRoot);
  ASSERT_EQ(code(made), 0);
  volume.release(made->file, kRoot);
}

void make_private(dht::Volume& volume, const Result<dht::Entry>& file) {
  ASSERT_EQ(code(file), 0);
  wire::Attr attr{};
  attr.mode = 0600;
  ASSERT_EQ(code(volume.setattr(file->node, nullptr, attr, wire::kSetMode, kRoot)), 0);
}

bool is(const wire::Request& request, wire::Op op) { return static_cast<wire::Op>(request.header().op) == op; }

class LookAhead : public testing::Test {
 protected:
  static constexpr int kFiles = 600;
  // So long that the directory is no small one on any file system.
  inline static const std::string kPrefix = std::string(60, 'f');

  LookAhead() {
    for (int i = 0; i < kFiles; ++i) add_file(*other_, dir_of_other_, name(i));
    // A mount's, to which nothing is known.
    volume_ = cluster_.mount();
    dir_ = volume_->lookup(volume_->root(), "dir", kRoot)->node;
    EXPECT_EQ(code(volume_->getattr(dir_, nullptr, kRoot)), 0);
  }
  static std::string name(int i) { return kPrefix + std::to_string(i); }
  void await_fetch() {
    EXPECT_TRUE(wait_until(kAheadWaitMs, [&] { return !dir_->directory().prefetch.fetched_ahead; }));
  }

  Result<dht::Entry> lookup(int i) { return volume_->lookup(dir_, name(i), kRoot); }
  bool costs_nothing(int i) {
    RequestCount requests(*volume_);
    EXPECT_EQ(code(lookup(i)), 0) << i;
    return requests.count() == 0;
  }
  // Looks up names from the last one down, enough of them for the rest to be fetched, and waits for that. The next
  // name.
  int look_until_ahead() {
    constexpr int kLooked = kFiles / 3;
    for (int i = kFiles - 1; i >= kFiles - kLooked; --i) EXPECT_EQ(code(lookup(i)), 0) << i;
    EXPECT_TRUE(wait_until(kAheadWaitMs, [&] { return volume_->components().look_ahead.size() >= kFiles - kLooked; }));
    return kFiles - kLooked;
  }

  Cluster cluster_{Cluster::Options{.bricks = 2}};
  std::unique_ptr<dht::Volume> other_ = cluster_.mount();
  dht::NodePtr dir_of_other_ = other_->mkdir(other_->root(), "dir", 0755, kRoot)->node;
  std::unique_ptr<dht::Volume> volume_;
  dht::NodePtr dir_;
};

TEST_F(LookAhead, ManyLookups_TheOthersCostNothing) {
  const int end = look_until_ahead();
  for (int i = 0; i < end - 1; ++i) EXPECT_TRUE(costs_nothing(i)) << i;
  auto found = lookup(end - 1);
  ASSERT_EQ(code(found), 0);
  EXPECT_EQ(found->attr.mode, S_IFREG | 0644u);
}

TEST_F(LookAhead, NamesThatWereNotListed_AreMissingUntilSomebodyMakesThem) {
  look_until_ahead();
  const auto costs = [&](const std::string& missing) {
    RequestCount requests(*volume_);
    EXPECT_EQ(code(volume_->lookup(dir_, missing, kRoot)), ENOENT) << missing;
    return requests.count();
  };
  EXPECT_TRUE(wait_until(kAheadWaitMs, [&] { return costs("missing") == 0; }));
  for (dht::Volume* maker : {volume_.get(), other_.get()}) {
    for (uint16_t ordinal : {1, 2}) {
      const std::string made = cluster_.name_at(ordinal, dir_, maker == other_.get() ? "other" : "own");
      add_file(*maker, maker == other_.get() ? dir_of_other_ : dir_, made);
      EXPECT_EQ(code(volume_->lookup(dir_, made, kRoot)), 0) << made;
    }
  }
}

TEST_F(LookAhead, Directory_IsNotReadAccordingToItsTimes) {
  wire::Attr set{};
  set.atime = 1'000, set.mtime = 2'000;  // older than mtime: a listing would change it
  ASSERT_EQ(code(other_->setattr(dir_of_other_, nullptr, set, wire::kSetAtime | wire::kSetMtime, kRoot)), 0);
  look_until_ahead();
  const auto after = other_->getattr(dir_of_other_, nullptr, kRoot);
  ASSERT_EQ(code(after), 0);
  EXPECT_EQ(after->attr.atime, 1'000);
}

TEST_F(LookAhead, LookupsMeanwhile_DoNotHaveItFetchedAgain) {
  std::atomic<int> pages = 0;
  std::atomic<bool> go_on = false;
  volume_->components().rpc.before_request = [&](uint16_t, const wire::Request& request) -> Result<void> {
    if (!is(request, wire::Op::kReaddir)) return {};
    ++pages;
    go_on.wait(false);
    return {};
  };
  for (int i = 0; i < kFiles; ++i) EXPECT_EQ(code(lookup(i)), 0) << i;
  go_on = true;
  go_on.notify_all();
  await_fetch();
  EXPECT_EQ(pages, 2);  // one of each brick
  volume_->components().rpc.before_request = nullptr;
}

TEST_F(LookAhead, PageComesDuringALookup_ItsEntryOfThatFileIsNeverUsed) {
  std::promise<void> go_on;
  volume_->components().look_ahead.in_background([held = go_on.get_future().share()] { held.wait(); });
  for (int i = 1; i < kFiles / 2; ++i) EXPECT_EQ(code(lookup(i)), 0) << i;
  volume_->components().rpc.before_request = [&](uint16_t, const wire::Request& request) -> Result<void> {
    if (is(request, wire::Op::kLookup)) go_on.set_value(), await_fetch();
    return {};
  };
  make_private(*volume_, lookup(0));  // and its node goes
  volume_->components().rpc.before_request = nullptr;
  EXPECT_TRUE(costs_nothing(kFiles - 1));
  EXPECT_EQ(lookup(0)->attr.mode, S_IFREG | 0600u);
}

TEST_F(LookAhead, ThreadIsBusy_LookupsInAnotherDirectoryFetchForThemselves) {
  const dht::NodePtr made = other_->mkdir(other_->root(), "middling", 0755, kRoot)->node;
  constexpr int kFewer = 200;
  for (int i = 0; i < kFewer; ++i) add_file(*other_, made, name(i));
  other_->components().backups.tell_all();
  const dht::NodePtr middling = volume_->lookup(volume_->root(), "middling", kRoot)->node;
  std::promise<void> go_on;  // at its end
  volume_->components().look_ahead.in_background([held = go_on.get_future().share()] { held.wait(); });
  for (int i = 0; i < kFiles && !dir_->directory().prefetch.fetched_ahead; ++i) EXPECT_EQ(code(lookup(i)), 0);
  const uint64_t before = dht::rounds_waited;
  for (int i = 0; i < kFewer; ++i) EXPECT_EQ(code(volume_->lookup(middling, name(i), kRoot)), 0);
  EXPECT_LT(dht::rounds_waited - before, kFewer / 2u);
}

// A lock file, or the journal of a database.
TEST_F(LookAhead, NameThatComesAndGoes_DoesNotHaveTheDirectoryListedAllTheTime) {
  std::atomic<int> pages = 0;
  volume_->components().rpc.before_request = [&](uint16_t, const wire::Request& request) -> Result<void> {
    pages += is(request, wire::Op::kReaddir);
    return {};
  };
  for (int i = 0; i < kFiles * 2 / 3; ++i) {
    EXPECT_EQ(code(volume_->lookup(dir_, "lock", kRoot)), ENOENT);
    await_fetch();
    EXPECT_EQ(code(volume_->mknod(dir_, "lock", S_IFREG | 0644, 0, kRoot)), 0);
    EXPECT_EQ(code(volume_->unlink(dir_, "lock", kRoot)), 0);
  }
  volume_->components().rpc.before_request = nullptr;
  EXPECT_LE(pages, 4);  // two of each brick
}

// make clean; make
TEST_F(LookAhead, NamesThatTheirMakerHasRemoved_AreSoonKnownToBeMissing) {
  for (int i = 0; i < kFiles; ++i) ASSERT_EQ(code(other_->unlink(dir_of_other_, name(i), kRoot)), 0);
  const uint64_t before = dht::rounds_waited;
  for (int i = 0; i < kFiles; ++i) {
    EXPECT_EQ(code(other_->lookup(dir_of_other_, name(i), kRoot)), ENOENT);
    ASSERT_TRUE(wait_until(kAheadWaitMs, [&] { return !dir_of_other_->directory().prefetch.fetched_ahead; }));
  }
  EXPECT_LT(dht::rounds_waited - before, kFiles / 3u);
}

TEST_F(LookAhead, FewLookups_FetchNothing) {
  for (int i = 0; i < 5; ++i) EXPECT_FALSE(costs_nothing(i));
  EXPECT_EQ(volume_->components().look_ahead.size(), 0u);
}

TEST_F(LookAhead, ChangedByOther_IsSeen) {
  look_until_ahead();
  ASSERT_EQ(code(other_->unlink(dir_of_other_, name(0), kRoot)), 0);
  ASSERT_EQ(code(other_->rename(dir_of_other_, name(1), dir_of_other_, name(2), 0, kRoot)), 0);
  make_private(*other_, other_->lookup(dir_of_other_, name(3), kRoot));
  EXPECT_EQ(code(lookup(0)), ENOENT);
  EXPECT_EQ(code(lookup(1)), ENOENT);
  const auto moved = other_->lookup(dir_of_other_, name(2), kRoot);
  ASSERT_EQ(code(moved), 0);
  EXPECT_EQ(lookup(2)->node->id(), moved->node->id());
  EXPECT_EQ(lookup(3)->attr.mode, S_IFREG | 0600u);
}

TEST_F(LookAhead, FileChangedByOther_WhileTheRestIsKnown_IsSeen) {
  const int end = look_until_ahead();
  ASSERT_LT(10, end);
  for (int i = 0; i < 10; ++i) {
    const auto changed = other_->lookup(dir_of_other_, name(i), kRoot);
    wire::Attr attr{};
    attr.size = static_cast<uint64_t>(1000 + i);
    ASSERT_EQ(code(other_->setattr(changed->node, nullptr, attr, wire::kSetSize, kRoot)), 0);
    EXPECT_EQ(lookup(i)->attr.size, 1000u + static_cast<unsigned>(i));
  }
}

TEST_F(LookAhead, ChangedByThisMount_IsSeen) {
  look_until_ahead();
  {
    const dht::Changing changing(dir_);  // as the kernel side has it: a page of the listing may be on its way
    ASSERT_EQ(code(volume_->unlink(dir_, name(0), kRoot)), 0);
    ASSERT_EQ(code(volume_->rename(dir_, name(1), dir_, name(2), 0, kRoot)), 0);
  }
  EXPECT_EQ(code(lookup(0)), ENOENT);
  EXPECT_EQ(code(lookup(1)), ENOENT);
  EXPECT_EQ(code(lookup(2)), 0);
  make_private(*volume_, lookup(3));
  EXPECT_EQ(lookup(3)->attr.mode, S_IFREG | 0600u);
}

TEST_F(LookAhead, BrickRestarted_NothingOldIsUsed) {
  look_until_ahead();
  cluster_.kill(1);
  cluster_.restart(1);
  for (uint16_t ordinal : {1, 2}) {
    const std::string gone = cluster_.name_at(ordinal, dir_, kPrefix);
    ASSERT_EQ(code(other_->unlink(dir_of_other_, gone, kRoot)), 0);
    EXPECT_EQ(code(volume_->lookup(dir_, gone, kRoot)), ENOENT);
  }
}

// A process has looked up all files of one small directory, and comes to the next.
class WalkByNames : public testing::Test {
 protected:
  static constexpr int kFilesOfBrick = 6;
  struct Small {
    dht::NodePtr dir, dir_of_other;
  };

  WalkByNames() { look_up_all(first_); }
  std::string name(const dht::NodePtr& dir, uint16_t ordinal, int i) const {
    return cluster_.name_at(ordinal, dir, std::to_string(i) + "-");
  }
  Small make_small(const std::string& dir_name) {
    const dht::NodePtr made = other_->mkdir(other_->root(), dir_name, 0755, kRoot)->node;
    for (const uint16_t ordinal : {1, 2})
      for (int i = 0; i < kFilesOfBrick; ++i) add_file(*other_, made, name(made, ordinal, i));
    other_->components().backups.tell_all();  // later it would recall what is counted on
    return {volume_->lookup(volume_->root(), dir_name, kRoot)->node, made};
  }
  Result<dht::Entry> lookup(const Small& small, uint16_t ordinal, int i) {
    return volume_->lookup(small.dir, name(small.dir, ordinal, i), kRoot);
  }
  uint64_t look_up_all(const Small& small, std::initializer_list<uint16_t> ordinals = {1, 2}) {  // round trips
    const uint64_t before = dht::rounds_waited;
    for (const uint16_t ordinal : ordinals)
      for (int i = 0; i < kFilesOfBrick; ++i) EXPECT_EQ(code(lookup(small, ordinal, i)), 0);
    return dht::rounds_waited - before;
  }

  Cluster cluster_{Cluster::Options{.bricks = 2}};
  std::unique_ptr<dht::Volume> other_ = cluster_.mount(), volume_ = cluster_.mount(client::OnBrickDown::kError, 0);
  Small first_ = make_small("first"), next_ = make_small("next");
};

TEST_F(WalkByNames, EachDirectory_CostsALookupAndAPageOfEachBrick) {
  for (int i = 0; i < 20; ++i) EXPECT_EQ(look_up_all(make_small("d" + std::to_string(i))), 3u) << i;
}

TEST_F(WalkByNames, ChangedByOtherBehindThePage_IsSeen) {
  for (int i = 0; i < 2; ++i) ASSERT_EQ(code(lookup(next_, 1, i)), 0);
  make_private(*other_, other_->lookup(next_.dir_of_other, name(next_.dir, 1, 2), kRoot));
  EXPECT_EQ(lookup(next_, 1, 2)->attr.mode, S_IFREG | 0600u);
  ASSERT_EQ(code(other_->unlink(next_.dir_of_other, name(next_.dir, 1, 3), kRoot)), 0);
  EXPECT_EQ(code(lookup(next_, 1, 3)), ENOENT);
}

TEST_F(WalkByNames, NamesThatAPageHasNot_AreMissingUntilSomebodyMakesThem) {
  look_up_all(next_, {1});
  const RequestCount requests(*volume_);
  for (const int i : {100, 101}) EXPECT_EQ(code(lookup(next_, 1, i)), ENOENT);
  EXPECT_EQ(requests.count(), 0);
  EXPECT_EQ(code(lookup(next_, 2, 0)), 0) << "it speaks for its own brick alone";
  add_file(*volume_, next_.dir, name(next_.dir, 1, 100));
  EXPECT_EQ(code(lookup(next_, 1, 100)), 0);
  add_file(*other_, next_.dir_of_other, name(next_.dir, 1, 101));
  EXPECT_EQ(code(lookup(next_, 1, 101)), 0);
}

// As when a brick with files of its own joins: home alone is told.
TEST_F(WalkByNames, NamesMayBeAnywhereAgain_APageProvesNothing) {
  look_up_all(next_, {1});
  const std::string missing = name(next_.dir, 1, 100);
  ASSERT_TRUE(next_.dir->directory().names.grant_of_missing(missing, 1).may_be_kept);
  wire::DirRecord adopted = next_.dir->record();
  adopted.epoch = 0, ++adopted.change;
  next_.dir->update_record(adopted);
  EXPECT_FALSE(next_.dir->directory().names.grant_of_missing(missing, 1).may_be_kept);
}

TEST_F(WalkByNames, BrickDown_CostsItsOwnFilesAlone) {
  cluster_.kill(2);
  EXPECT_EQ(look_up_all(next_, {1}), 2u);
  EXPECT_EQ(code(lookup(next_, 2, 0)), EIO);
}

TEST_F(WalkByNames, PagesAreRefused_NamesAreFoundOneByOne) {
  cluster_.fail_operation(1, wire::Op::kReaddir, EIO);
  EXPECT_EQ(look_up_all(next_, {1}), kFilesOfBrick + 1u);
}

}  // namespace
}  // namespace voldfs::test
