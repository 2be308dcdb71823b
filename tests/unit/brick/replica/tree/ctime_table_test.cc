#include "brick/replica/tree/ctime_table.h"

#include <filesystem>

#include "brick/replica/tree/recording_disk.h"
#include "brick/store/disk/attributes/attr.h"
#include "brick/store/disk/attributes/kept_ctime.h"
#include "tests/lib/eventually.h"
#include "tests/unit/brick/replica/tree/test_tree.h"

namespace voldfs::replica {
namespace {

// A secondary with one directory, which becomes primary.
class CtimeNotes : public testing::Test, public TestTree {
 protected:
  static constexpr InodeKey kKey{1, 1};
  static constexpr Timestamp kPast{1000, 5};

  void note_and_lead(const Timestamp& ctime) {
    ASSERT_TRUE(tree().enroll(dir_.get(), kKey));
    ASSERT_TRUE(tree().ctimes().note(dir_.get(), {kKey, ctime}));
    reopen();
    tree().begin_term(2);
    disk_ = std::make_unique<RecordingDisk>(tree(), sink_);
  }
  Timestamp own() const { return read_ctime(dir_.get()).value(); }
  Timestamp reported() const {
    const store::DiskScope scope(disk_.get());
    const wire::Attr attr = store::get_attr_at(root(), "dir").value();
    return {attr.ctime, attr.ctime_ns};
  }

  const unique_fd dir_ = make_inode(root(), "dir", {.mode = S_IFDIR | 0700}, {}).value();
  CollectingSink sink_;
  std::unique_ptr<RecordingDisk> disk_;
};

TEST_F(CtimeNotes, Note_HoldsUntilTheInodeChanges) {
  note_and_lead(kPast);
  EXPECT_EQ(reported(), kPast);
  ASSERT_TRUE(
      test::eventually([&, before = own()] { return disk_->fchmod(dir_.get(), 0755) == 0 && own() != before; }));
  EXPECT_EQ(reported(), own());
  EXPECT_EQ(sink_.updates.back().ctimes.at(0).ctime, own());
}

TEST_F(CtimeNotes, CallThatChangesNothing_SendsTheNotedCtime) {
  note_and_lead(kPast);
  const std::array<timespec, 2> neither{{{0, UTIME_OMIT}, {0, UTIME_OMIT}}};
  ASSERT_EQ(disk_->futimens(dir_.get(), neither.data()), 0);
  EXPECT_EQ(sink_.updates.back().ctimes.at(0).ctime, kPast);
}

TEST_F(CtimeNotes, ChangeThatIsHiddenFromUsers_KeepsTheNotedCtime) {
  note_and_lead(kPast);
  const store::DiskScope scope(disk_.get());
  store::keep_ctime(dir_.get());
  EXPECT_EQ(reported(), kPast);
}

TEST_F(CtimeNotes, NoteFromAClockThatIsAhead_IsNotUsed) {
  note_and_lead({own().seconds + 3600, 0});
  EXPECT_EQ(reported(), own());
}

TEST_F(CtimeNotes, TableIsLost_TheOwnCtimeShows) {
  note_and_lead(kPast);
  ASSERT_TRUE(std::filesystem::remove(path() + "/.voldfs/replica/inodes/1.ctime"));
  EXPECT_EQ(reported(), own());
}

TEST_F(CtimeNotes, InodeIsForgotten_SoIsItsNote) {
  note_and_lead(kPast);
  ASSERT_TRUE(tree().forget(kKey));
  EXPECT_EQ(tree().ctimes().translate(kKey, own()), own());
}

}  // namespace
}  // namespace voldfs::replica
