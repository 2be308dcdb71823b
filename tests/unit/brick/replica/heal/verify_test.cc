#include "brick/replica/heal/verify.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "brick/replica/tree/item_codec.h"
#include "tests/lib/seed.h"
#include "tests/unit/brick/replica/heal/scripted_primary.h"
#include "tests/unit/brick/replica/tree/random_changes.h"

namespace voldfs::replica {
namespace {

class Verification : public HealFixture {
 protected:
  Verification() {
    mkdir("dir");
    write("dir/file", 5 * kMiB, 8 * kMiB);
    write(".voldfs/settled", 100);
    join(target);
    join(third);
  }
  ~Verification() override { primary.reset(); }

  // A line for each difference.
  std::string run() {
    const LinkPair one = make_link_pair().value(), other = make_link_pair().value();
    const std::jthread first([&] { EXPECT_TRUE(be_verified(target.tree(), *one.second)); });
    const std::jthread second([&] { EXPECT_TRUE(be_verified(third.tree(), *other.second)); });
    const auto found = verify(source.tree(), std::array{one.first.get(), other.first.get()}, *primary, progress);
    if (!found) return found.error();
    std::string lines;
    for (const Difference& difference : *found) {
      lines += difference.path + " " + difference.what + " " + testing::PrintToString(difference.copies) + "\n";
      encode_items(difference.items, suspects);
    }
    return lines;
  }

  void repair_target() {
    primary->drop(target);
    target.journal().invalidate(Condition::kInexact, decode_items(suspects).value());
    EXPECT_FALSE(heal_and_compare().is_full);
    EXPECT_EQ(run(), "");
  }

  static void rot(const JournaledTree& replica, off_t offset, const std::string& bytes) {
    const auto mtime = std::filesystem::last_write_time(replica.path("dir/file"));
    replica.overwrite("dir/file", offset, bytes);
    std::filesystem::last_write_time(replica.path("dir/file"), mtime);
  }

  JournaledTree third;
  VerifyProgress progress;
  std::vector<std::byte> suspects;  // as they are sent to the replica
};

TEST_F(Verification, WhatEachReplicaHasOfItsOwn_IsNoDifference) {
  rot(target, 0, std::string(5000, '\0'));
  target.overwrite(".voldfs/state", 0, "local");
  target.overwrite(".voldfs/settled", 0, "mapped");
  EXPECT_EQ(run(), "");
  EXPECT_EQ(progress.bytes, 5 * kMiB + 100);
}

TEST_F(Verification, WrongByteInDataOrInAHole_IsFoundAndRepaired) {
  for (const size_t offset : {13 * kMiB - 1, kMiB}) {
    rot(target, static_cast<off_t>(offset), "?");
    EXPECT_EQ(run(), "/dir/file data { 0, 1, 0 }\n");
    repair_target();
  }
  rot(source, 9 * kMiB, "?");
  EXPECT_EQ(run(), "/dir/file data { 0, 1, 1 }\n");
  rot(third, 9 * kMiB, "!");
  EXPECT_EQ(run(), "/dir/file data { 0, 1, 2 }\n");
}

TEST_F(Verification, WrongAttributesAndEntries_AreFoundAndRepaired) {
  ASSERT_EQ(::chmod(target.path("dir/file").c_str(), 0600), 0);
  target.overwrite("surplus", 0, "x");
  EXPECT_EQ(run(), "/ entries { 0, 1, 0 }\n/dir/file attributes { 0, 1, 0 }\n");
  repair_target();
  std::filesystem::remove(target.path("dir/file"));
  EXPECT_EQ(run(), "/dir entries { 0, 1, 0 }\n/dir/file data { 0, 1, 0 }\n");
  repair_target();
}

TEST_F(Verification, ChangesUnderWay_AreNoDifference) {
  const std::jthread writer([&, seed = test::begin_with_seed()](const std::stop_token& stop) {
    for (RandomChanges random(disk(), source.root(), seed); !stop.stop_requested(); random.run(5)) {
      write("dir/file", 100, 9 * kMiB);
    }
  });
  for (int i = 0; i < 10; ++i) EXPECT_EQ(run(), "");
}

}  // namespace
}  // namespace voldfs::replica
