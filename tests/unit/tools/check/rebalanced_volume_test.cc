#include <gtest/gtest.h>

#include <cstdint>
#include <filesystem>
#include <fstream>
#include <span>
#include <string>
#include <vector>

#include "brick/base/id.h"
#include "brick/wire/steps.h"
#include "brick/wire/types.h"
#include "dht/map/layout.h"
#include "dht/map/volume_map.h"
#include "tests/unit/tools/check/checked_volume.h"
#include "tools/check/check_volume.h"
#include "tools/check/export.h"
#include "tools/check/finding.h"
#include "tools/check/repair.h"
#include "tools/check/report.h"

#include <xxhash.h>

namespace voldfs::check {
namespace {

// The map has a task, and a second layout that gives every name to the home of "d". No directory has it yet.
class RebalancedVolume : public CheckedVolume {
 protected:
  RebalancedVolume() : spare_(name_on(dir_, other_, "x")) {
    map_.task = dht::Task{Id::random()};
    ++map_.version;
    map_.layouts.emplace_back(2, dht::HashRule::kXxh3Rendezvous1,
                              std::vector<dht::Target>{{home_, map_.brick(home_)->id, 1}});
  }

  void hold(uint16_t ordinal, const wire::HoldKey& key) {
    std::vector<std::byte> body;
    wire::append_bytes(body, wire::bytes_of(attempt_));
    wire::append_bytes(body, wire::bytes_of(key));
    const uint64_t checksum = XXH3_64bits(body.data(), body.size());
    std::filesystem::create_directory(path(ordinal) + "/.voldfs/mover");
    std::ofstream file(path(ordinal) + "/.voldfs/mover/holds." + std::to_string(other_), std::ios::binary);
    for (const auto part : {wire::bytes_of(checksum), std::span<const std::byte>(body)})
      for (const std::byte byte : part) file.put(static_cast<char>(byte));
  }
  void flip_at_home() {
    make_stub(at_home_ + other_file_, other_, store::get_id_at(AT_FDCWD, (elsewhere_ + other_file_).c_str()).value());
    edit_record(at_home_, [](wire::DirRecord& record) { record.epoch = 2; });
  }
  Findings repaired() {
    Findings findings = check_all(scan(), map_);
    repair(scan(), map_, findings);
    return findings;
  }
  const std::string& spare() const { return spare_; }

 private:
  std::string spare_;  // an unused name in "d", of brick other_ in the first layout
  Id attempt_ = Id::random();
};

TEST_F(RebalancedVolume, OutdatedShadow_IsANoteAndNeverBecomesAName) {
  make_stub(at_home_ + spare(), other_, stubbed_id_);
  expect(Severity::kNote, "shadow");
  EXPECT_TRUE(is_clean(repaired(), true));
  EXPECT_FALSE(std::filesystem::exists(at_home_ + spare()));
  EXPECT_FALSE(std::filesystem::exists(elsewhere_ + spare()));
}

TEST_F(RebalancedVolume, StubThatNoLayoutExplains_IsAnError) {
  std::filesystem::remove(at_home_ + home_file_);
  make_stub(elsewhere_ + home_file_, other_, stubbed_id_);
  EXPECT_EQ(1, count(check(), "stub-misplaced"));
}

TEST_F(RebalancedVolume, MixedEpochsUnderAHold_ArePendingAndNotRepaired) {
  flip_at_home();
  hold(other_, {dir_, wire::HoldKind::kDirectory});
  expect(Severity::kPending, "mover");
  EXPECT_EQ(1, count(repaired(), "repair"));
  EXPECT_EQ(1U, read_record(elsewhere_).epoch);
}

TEST_F(RebalancedVolume, MixedEpochsWithoutAHold_AreRepaired) {
  flip_at_home();
  expect_error("epoch");
  EXPECT_TRUE(is_clean(repaired(), true));
  EXPECT_EQ(2U, read_record(elsewhere_).epoch);
}

TEST_F(RebalancedVolume, MovingFileOnTwoBricks_IsPendingAndExportedOnce) {
  std::filesystem::remove(at_home_ + stubbed_);
  make_file(at_home_ + stubbed_, "written since", stubbed_id_);
  EXPECT_EQ(1, count(check(), "id-twice"));
  hold(other_, {stubbed_id_, wire::HoldKind::kSource});
  hold(home_, {stubbed_id_, wire::HoldKind::kCopy});
  expect(Severity::kPending, "mover");
  const auto findings = export_files(scan(), map_, scratch_ / "copy");
  ASSERT_TRUE(findings.has_value());
  EXPECT_EQ(0, count(*findings, "export-conflict"));
  EXPECT_EQ("written since", read_file(scratch_ / ("copy/d/" + stubbed_)));
}

TEST_F(RebalancedVolume, RootThatWasHandedOver_IsCleanAndAFormerHomeIsDemoted) {
  const wire::DirRecord former = read_record(path(1));
  for (const uint16_t ordinal : {1, 2}) {
    edit_record(path(ordinal), [ordinal](wire::DirRecord& root) {
      root.home = 2, root.backup = 1, root.home_generation = 2, root.change = 1;
      root.role = wire::kRoleMember | (ordinal == 2 ? wire::kRoleHome : wire::kRoleBackup);
    });
  }
  EXPECT_TRUE(check().empty()) << to_text(check());
  write_record(path(1), former);
  EXPECT_EQ(1, count(check(), "generation"));
  EXPECT_TRUE(is_clean(repaired(), true));
  EXPECT_EQ(2, read_record(path(1)).home);
}

TEST_F(RebalancedVolume, OutdatedDisk_IsReportedAndNotRepaired) {
  map_.bricks.at(other_ - 1).generation = 1;
  std::filesystem::remove(at_home_ + stubbed_);
  expect_error("outdated");
  EXPECT_FALSE(is_clean(repaired(), false));
  EXPECT_FALSE(std::filesystem::exists(at_home_ + stubbed_));
}

TEST_F(RebalancedVolume, WhatStillNeedsAGoneBrick_IsAnError) {
  map_.bricks.at(other_ - 1).state = dht::BrickState::kGone;
  const Findings findings = check();
  EXPECT_EQ(1, count(findings, "gone"));
  EXPECT_EQ(1, count(findings, "stub-dangling"));
  EXPECT_NE(0, count(findings, "layout"));
}

}  // namespace
}  // namespace voldfs::check
