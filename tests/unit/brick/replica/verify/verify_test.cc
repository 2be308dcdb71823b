#include "brick/replica/verify/verify.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "brick/replica/tree/item_codec.h"
#include "brick/replica/verify/name_comparison.h"
#include "tests/lib/seed.h"
#include "tests/unit/brick/replica/heal/scripted_primary.h"
#include "tests/unit/brick/replica/net/link_pair.h"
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

  void with_group(const std::function<void(ComparisonGroup&)>& use) {
    LinkPair one = make_link_pair().value(), other = make_link_pair().value();
    const std::jthread first([&] { EXPECT_TRUE(serve_comparison(as_compared_copy(target), *one.second, pacer)); });
    const std::jthread second([&] { EXPECT_TRUE(serve_comparison(as_compared_copy(third), *other.second, pacer)); });
    ComparisonGroup group(as_compared_copy(source), {}, {std::move(one.first), std::move(other.first)});
    use(group);
  }

  // A line for each difference.
  std::string run(const VerifyScope& scope = {}) {
    Result<Comparison> found;
    std::string failure;
    with_group([&](ComparisonGroup& group) {
      found = group.survey().and_then([&](auto) { return verify(source.tree(), group, *primary, progress, scope); });
      if (!found) failure = group.explain_failure(found.error());
    });
    if (!found) return failure;
    std::string lines;
    for (const Difference& difference : found->differences) {
      const std::vector<Reading>& readings = difference.mismatches.back().readings;
      std::vector<ptrdiff_t> copies;  // equal ones have equal numbers
      copies.reserve(readings.size());
      for (const Reading& each : readings)
        copies.push_back(std::ranges::find(readings, each.digest, &Reading::digest) - readings.begin());
      lines += difference.path() + " " + difference.what() + " " + testing::PrintToString(copies) + "\n";
      for (const auto& [probe, all] : difference.mismatches)
        encode_items(std::array{Item{probe.kind, probe.inode, {}, probe.begin, probe.end}}, suspects);
    }
    return lines;
  }
  ComparedCopy as_compared_copy(const JournaledTree& replica) {
    return {replica.tree(), replica.quarantine(), sweeps, replica.journal().changes()};
  }
  DigestCheck digest_check(const JournaledTree& replica, const char* path = "dir/file") {
    return check_stored_digests(as_compared_copy(replica), replica.tree().key_at(replica.root(), path).value(), true)
        .value();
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
  Pacer pacer;
  SweepSchedule sweeps{source.tree().folder()};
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
  EXPECT_EQ(run(), "/ attributes { 0, 1, 0 }\n/dir/file attributes { 0, 1, 0 }\n");
  EXPECT_FALSE(std::filesystem::exists(target.path("surplus")));
  EXPECT_EQ(target.quarantine().summary().disputed.entries, 1);
  repair_target();
  std::filesystem::remove(target.path("dir/file"));
  EXPECT_EQ(run(), "/dir entries { 0, 1, 0 }\n/dir/file data { 0, 1, 0 }\n");
  repair_target();
}

TEST_F(Verification, Sweep_ReadsNoData_AndFindsALostFileOfThePrimary) {
  std::filesystem::remove(source.path("dir/file"));
  EXPECT_EQ(run({.depth = Depth::kMetadata}), "/dir entries { 0, 1, 1 }\n/dir/file attributes { 0, 1, 1 }\n");
  EXPECT_EQ(progress.bytes, 0U);
}

TEST_F(Verification, DailySweep_DigestsQuietFilesOnce_IfAllCopiesTakePart) {
  EXPECT_EQ(run({.depth = Depth::kUndigested, .has_all_copies = true}), "");
  EXPECT_EQ(run({.depth = Depth::kUndigested, .quiet_seconds = -1}), "");
  EXPECT_EQ(digest_check(target), DigestCheck::kUnknown);
  for (int day = 0; day < 2; ++day)
    EXPECT_EQ(run({.depth = Depth::kUndigested, .quiet_seconds = -1, .has_all_copies = true}), "");
  EXPECT_EQ(progress.bytes / kMiB, 5U);
  EXPECT_EQ(digest_check(source), DigestCheck::kMatch);
  EXPECT_EQ(digest_check(target), DigestCheck::kMatch);
  EXPECT_EQ(digest_check(target, "dir"), DigestCheck::kMatch);
  write("dir/file", 1);
  EXPECT_EQ(digest_check(target), DigestCheck::kUnknown);
}

TEST_F(Verification, UncleanStart_DropsTheDigestsOfDirtyInodes) {
  write("new", 100);
  EXPECT_EQ(run({.has_all_copies = true}), "");
  EXPECT_EQ(digest_check(target, "new"), DigestCheck::kMatch);
  primary->drop(target);
  target.restart();
  EXPECT_EQ(digest_check(target, "new"), DigestCheck::kUnknown);
}

TEST_F(Verification, WrongEntryInABusyDirectory_IsFoundWithoutAFreeze) {
  write_files("dir/", 2'000, 0);
  const InodeKey dir = source.tree().key_at(source.root(), "dir").value();
  const std::jthread writer([&](const std::stop_token& stop) {
    for (int i = 0; !stop.stop_requested(); ++i)
      write("dir/new", 0), rename("dir/new", "dir/" + std::to_string(i % 99));
  });
  const auto differ = [&] {
    bool result = false;
    with_group([&](ComparisonGroup& group) {
      const auto readings = read_quiet_names(group, *primary, {Item::Kind::kEntry, dir, 0, 1}).value();
      EXPECT_EQ(readings[0].digest, readings[2].digest);
      result = readings[0].digest != readings[1].digest;
    });
    return result;
  };
  const int freezes = primary->freezes;
  for (int i = 0; i < 5; ++i) EXPECT_FALSE(differ());
  std::filesystem::remove(target.path("dir/1000"));
  EXPECT_TRUE(differ());
  EXPECT_EQ(primary->freezes, freezes);
}

TEST_F(Verification, InterruptedInsideAFile_GoesOnThere_AndStoresNoDigestOfAPart) {
  write("large", 64 * kMiB);
  WalkCursor cursor;
  const auto pace = [&](const WalkCursor& at) {
    cursor = at;
    return at.offset > 24 * kMiB ? VerifyScope::Pace::kEndNow : VerifyScope::Pace::kGoOn;
  };
  EXPECT_EQ(run({.has_all_copies = true, .pace = pace}), "");
  ASSERT_EQ(cursor.key, source.tree().key_at(source.root(), "large").value());
  const VerifyScope rest{.from = cursor.key, .from_offset = cursor.offset, .has_all_copies = true};
  progress.bytes = 0;
  EXPECT_EQ(run(rest), "");
  EXPECT_EQ(progress.bytes, 64 * kMiB - cursor.offset);
  EXPECT_EQ(digest_check(target, "large"), DigestCheck::kUnknown);
  third.overwrite("large", static_cast<off_t>(cursor.offset), "?");
  EXPECT_EQ(run(rest), "/large data { 0, 0, 2 }\n");
}

TEST_F(Verification, RestartDuringASweep_GoesOnceAroundFromItsCursor) {
  const InodeKey middle{1, 500};
  sweeps.advance(Depth::kMetadata, store::kRootKey, middle);
  const Passes passes = sweeps.merge({.daily = {}, .verification = {.number = 1, .next = {{1, 7}, 99}}});
  SweepSchedule restarted(source.tree().folder());
  EXPECT_EQ(restarted.passes(), passes);
  EXPECT_EQ(restarted.due().from, middle);
  restarted.advance(Depth::kMetadata, middle, kEndOfKeys);
  EXPECT_EQ(restarted.due().from, store::kRootKey);
  restarted.advance(Depth::kMetadata, store::kRootKey, middle);
  EXPECT_EQ(restarted.due().from, kEndOfKeys);

  source.overwrite(".voldfs/replica/passes", 20, "damage");
  EXPECT_EQ(SweepSchedule(source.tree().folder()).due().from, store::kRootKey);
}

TEST_F(Verification, DailySweep_IsDueAfterADay_OrFourTimesItsLength) {
  constexpr int64_t kHour = 3'600;
  uint64_t number = 0;
  const auto is_due = [&](int64_t took_hours, int64_t hours_ago) {
    const int64_t end = std::time(nullptr) - hours_ago * kHour;
    sweeps.merge(
        {.daily = {.number = ++number, .began_at = end - took_hours * kHour, .ended_at = end}, .verification = {}});
    return sweeps.is_daily_due();
  };
  EXPECT_FALSE(is_due(1, 23));
  EXPECT_TRUE(is_due(1, 25));
  EXPECT_FALSE(is_due(20, 79));
  EXPECT_TRUE(is_due(20, 81));
}

TEST_F(Verification, DateInTheFuture_CountsAsUnknown) {
  constexpr int64_t kDay = int64_t{24} * 3'600;
  const int64_t now = std::time(nullptr);
  const auto ended = [](uint64_t number, int64_t at) { return Pass{.number = number, .began_at = at, .ended_at = at}; };
  sweeps.merge({.daily = {}, .verification = ended(1, now + 60)});
  EXPECT_EQ(sweeps.verified_at(), now + 60) << "the clocks of two servers may differ a little";
  sweeps.merge({.daily = ended(1, now + 400 * kDay), .verification = ended(2, now + 400 * kDay)});
  EXPECT_EQ(sweeps.verified_at(), 0);
  EXPECT_TRUE(sweeps.is_daily_due());
  sweeps.merge({.daily = ended(2, now), .verification = {}});
  EXPECT_FALSE(sweeps.is_daily_due()) << "the verification's date must not cause one sweep after another";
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
