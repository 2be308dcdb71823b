#include <fcntl.h>
#include <gtest/gtest.h>

#include <filesystem>
#include <random>

#include "brick/base/disk/reflink.h"
#include "brick/base/disk/shared_blocks.h"
#include "brick/replica/tree/applier.h"
#include "brick/replica/tree/limits.h"
#include "brick/replica/tree/recording_disk.h"
#include "brick/replica/tree/shared_space.h"
#include "brick/replica/tree/update_codec.h"
#include "brick/store/disk/attributes/clone_origin.h"
#include "tests/lib/seed.h"
#include "tests/unit/brick/replica/tree/test_tree.h"
#include "tests/unit/brick/store/loop_disk.h"

namespace voldfs::replica {
namespace {

// A primary and a secondary, which are on one file system with reflinks.
class ClonedFiles : public testing::TestWithParam<const char*> {
 protected:
  static constexpr uint64_t kChunk = 256 << 10, kSourceBytes = 4 * kChunk + 100;

  ClonedFiles() {
    primary_.tree().begin_term(1);
    sink_.clones = true;
    source_ = create("source");
    write(source_, 0, kSourceBytes);
  }
  unique_fd create(const std::string& name) {
    return unique_fd(disk_.openat(primary_.root(), name.c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0644));
  }
  void write(const unique_fd& file, uint64_t offset, size_t size) {
    std::vector<std::byte> data(size);
    std::ranges::generate(data, [this] { return static_cast<std::byte>(random_()); });
    ASSERT_TRUE(disk_.write_all(file.get(), data, offset));
  }
  void apply_to(UpdateApplier& applier) {
    for (const auto& update : sink_.updates) ASSERT_EQ(outcome_of(applier.apply(update.bytes, update.ctimes)), 0);
  }
  void expect_equal() {
    apply_to(applier_);
    sink_.updates.clear();
    EXPECT_EQ(describe_tree(primary_.tree()), describe_tree(secondary_.tree()));
    EXPECT_TRUE(sink_.failures.empty());
  }
  static uint64_t shared_bytes(const TestTree& tree, const char* name) {
    return count_shared_bytes(open_entry(tree.root(), name)->get()).value();
  }
  // Saves the first chunk of the source as the snapshot store does, but only on the primary.
  void save_chunk(uint64_t untouched_bytes) {
    std::filesystem::create_directories(primary_.path() + "/.voldfs/past/1");
    const unique_fd chunk(::openat(primary_.dot(), "past/1/chunk", O_RDWR | O_CREAT | O_CLOEXEC, 0600));
    ASSERT_TRUE(clone_blocks(source_.get(), 0, chunk.get(), 0, kChunk));
    const store::CloneOrigin origin{primary_.tree().key_of(source_.get()).value(), 0, kChunk, untouched_bytes};
    ASSERT_TRUE(store::set_xattr(chunk.get(), store::kXattrCloneOrigin, std::as_bytes(std::span(&origin, 1))));
  }
  uint64_t measured() {
    EXPECT_EQ(::syncfs(source_.get()), 0);
    EXPECT_TRUE(primary_.tree().shared_space().measure([] { return true; }));
    return primary_.tree().shared_space().bytes();
  }

  std::mt19937_64 random_{test::begin_with_seed()};
  const store::LoopDisk loop_{GetParam()};
  const store::RootScope root_;
  TestTree primary_{loop_.path()}, secondary_{loop_.path()};
  CollectingSink sink_;
  RecordingDisk disk_{primary_.tree(), sink_};
  UpdateApplier applier_{secondary_.tree()};
  unique_fd source_;
};

TEST_P(ClonedFiles, RandomClonesAndWrites_TreesStayEqual) {
  const unique_fd target = create("target");
  int clones = 0, refusals = 0;
  for (int round = 0; round < 60; ++round) {
    const uint64_t end = read_stat(target.get())->size, unit = round % 4 == 0 ? 512 : kCloneAlignment;
    const uint64_t to = (end / kCloneAlignment + random_() % 3) * kCloneAlignment;
    const ssize_t size =
        disk_.clone_range({source_.get(), random_() % 200 * unit, target.get(), to, (1 + random_() % 100) * unit});
    ++(size > 0 ? clones : refusals);
    if (size < 0) {
      EXPECT_EQ(read_stat(target.get())->size, end);
    }
    write(round % 2 == 0 ? source_ : target, random_() % kSourceBytes, 1 + random_() % 9'000);
  }
  EXPECT_GT(clones, 0);
  EXPECT_GT(refusals, 0);
  expect_equal();
}

TEST_P(ClonedFiles, Clone_SharesBlocksAndReservesSpaceOnEachReplica) {
  const unique_fd target = create("target");
  ASSERT_TRUE(disk_.can_clone(source_.get()));
  ASSERT_EQ(disk_.clone_range({source_.get(), 0, target.get(), 0, 2 * kSourceBytes, kChunk}), ssize_t{kSourceBytes});
  EXPECT_LT(sink_.updates.back().bytes.size(), 200U);
  expect_equal();
  for (const TestTree* each : {&primary_, &secondary_}) {
    EXPECT_GE(shared_bytes(*each, "target"), kSourceBytes);
    EXPECT_EQ(each->tree().shared_space().bytes(), kChunk);
    EXPECT_EQ(each->tree().shared_space().room()->bytes_free + kChunk, std::filesystem::space(each->path()).available);
  }
  ASSERT_TRUE(secondary_.tree().shared_space().save());
  EXPECT_EQ(SharedSpace(secondary_.tree()).bytes(), kChunk);
}

TEST_P(ClonedFiles, SecondarysKernelRefuses_TheUpdateFails_AndItAsksForNoMoreClones) {
  const unique_fd target = create("target");
  ASSERT_GT(disk_.clone_range({source_.get(), 0, target.get(), 0, kChunk}), 0);
  TreeUpdate unaligned = decode_update(sink_.updates.back().bytes).value();
  unaligned.source.range.offset = 1;
  sink_.updates.pop_back();
  apply_to(applier_);
  EXPECT_NE(secondary_.tree().shared_space().reflinks(), Reflinks::kNone);
  EXPECT_EQ(outcome_of(applier_.apply(encode_update_head(unaligned))), EINVAL);
  EXPECT_EQ(secondary_.tree().shared_space().reflinks(), Reflinks::kNone);
}

TEST_P(ClonedFiles, SomeReplicaCannotClone_NothingChanges) {
  const unique_fd target = create("target");
  sink_.clones = false;
  EXPECT_FALSE(disk_.can_clone(source_.get()));
  const size_t updates = sink_.updates.size();
  EXPECT_EQ(disk_.clone_range({source_.get(), 0, target.get(), 0, kChunk}), -1);
  EXPECT_EQ(sink_.updates.size(), updates);
}

TEST_P(ClonedFiles, SourceModifiedOutOfBand_TheCloneIsUnverifiedOrRefused) {
  secondary_.tree().ctimes().watch_from(time_of_day());
  const unique_fd target = create("target");
  expect_equal();
  await_next_ctime();
  ASSERT_EQ(::truncate((secondary_.path() + "/source").c_str(), kChunk), 0);
  ASSERT_GT(disk_.clone_range({source_.get(), 0, target.get(), 0, kChunk}), 0);
  apply_to(applier_);
  EXPECT_EQ(out_of_band_paths(secondary_.tree()), "./source\n./target\n");
  ASSERT_GT(disk_.clone_range({source_.get(), kChunk, target.get(), kChunk, kChunk}), 0);
  EXPECT_EQ(outcome_of(applier_.apply(sink_.updates.back().bytes)), kConflict);
}

TEST_P(ClonedFiles, Measurement_CountsAChunkUntilItIsNoLongerShared) {
  save_chunk(kChunk - 4096);
  write(source_, 0, 4096);
  const uint64_t shared = measured();
  EXPECT_EQ(shared, kChunk - 4096);
  EXPECT_EQ(primary_.tree().shared_space().measure([] { return false; }), fail(ECANCELED));
  EXPECT_EQ(primary_.tree().shared_space().bytes(), shared);
  ASSERT_EQ(disk_.ftruncate(source_.get(), 0), 0);
  EXPECT_EQ(measured(), 0U);
}

TEST_P(ClonedFiles, Measurement_CountsTheChunkOfATruncationThatWasNeverMade) {
  save_chunk(0);
  EXPECT_EQ(measured(), kChunk);
  write(source_, 0, 4096);
  EXPECT_GE(measured(), kChunk - 4096);
  write(source_, 0, kChunk);
  EXPECT_EQ(measured(), 0U);
}

INSTANTIATE_TEST_SUITE_P(All, ClonedFiles, testing::Values("xfs", "btrfs"),
                         [](const auto& each) { return each.param; });

}  // namespace
}  // namespace voldfs::replica
