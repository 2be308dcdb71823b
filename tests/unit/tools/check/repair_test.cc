#include "tools/check/repair.h"

#include <filesystem>

#include "tests/unit/tools/check/checked_volume.h"

namespace voldfs::check {
namespace {

class RepairTest : public CheckedVolume {
 protected:
  struct Made {
    Id id;
    std::string path;  // from a brick's root
  };
  Made top() const { return {dir_, "d"}; }

  // Makes the home of a subdirectory on brick home_. Brick other_ is its backup and has no copy.
  Made make_home(const Made& parent, const std::string& stem, bool is_other_a_member) {
    wire::DirRecord record{};
    record.id = Id::random(), record.parent = parent.id, record.epoch = 1, record.change = 1;
    record.home = home_, record.backup = other_, record.role = wire::kRoleHome | wire::kRoleMember;
    record.set.add(home_);
    if (is_other_a_member) record.set.add(other_);
    Made made{record.id, parent.path + "/" + name_on(parent.id, home_, stem)};
    make_directory(home_, made.path, record);
    edit_record(on(home_, parent), [](wire::DirRecord& above) { ++above.subdirectories; });
    return made;
  }
  std::string on(uint16_t ordinal, const Made& directory) const { return path(ordinal) + "/" + directory.path; }

  void expect_repaired() {
    Findings findings = check();
    EXPECT_FALSE(is_clean(findings, true));
    repair(scan(), map_, findings);
    EXPECT_TRUE(is_clean(findings, true)) << to_text(findings);
    const Findings left = check();
    EXPECT_TRUE(is_clean(left, true)) << to_text(findings) << to_text(left);
  }
};

TEST_F(RepairTest, BackupThatIsAlsoTheWayToAnother_IsMadeOnce) {
  const Made outer = make_home(top(), "outer", false);
  const Made inner = make_home(outer, "inner", true);
  expect_repaired();
  EXPECT_EQ(wire::kRoleBackup | wire::kRoleSkeleton, read_record(on(other_, outer)).role);
  EXPECT_EQ(wire::kRoleBackup | wire::kRoleMember, read_record(on(other_, inner)).role);
}

TEST_F(RepairTest, StaleBackupThatBecomesTheWayToAnother_MovesIntoTheTree) {
  const Made outer = make_home(top(), "outer", false);
  expect_repaired();
  EXPECT_FALSE(std::filesystem::exists(on(other_, outer)));
  edit_record(on(home_, outer), [](wire::DirRecord& record) { ++record.change; });
  make_home(outer, "inner", true);
  expect_repaired();
  EXPECT_EQ(wire::kRoleBackup | wire::kRoleSkeleton, read_record(on(other_, outer)).role);
}

}  // namespace
}  // namespace voldfs::check
