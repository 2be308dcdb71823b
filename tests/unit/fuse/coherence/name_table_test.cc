#include "fuse/coherence/name_table.h"

#include <gtest/gtest.h>

#include <optional>
#include <string>

namespace voldfs::fuse {
namespace {

class NameTableTest : public testing::Test {
 protected:
  static constexpr int64_t kStart = 1'000'000, kValidity = 2'000, kUntil = kStart + kValidity + kNameMarginMs;

  int64_t tell(const NameRef& name, const NameTable::Target& target, int64_t now = kStart) {
    return table_.tell(name, target, kValidity, now);
  }

  const Id dir_ = Id::random(), other_dir_ = Id::random();
  const NameTable::Target file_{Id::random()}, other_file_{Id::random()}, subdirectory_{Id::random(), true};
  const NameRef a_{dir_, "a"}, b_{dir_, "b"}, elsewhere_{other_dir_, "a"};
  NameTable table_;
};

TEST_F(NameTableTest, Recall_PresentOrMissingName_IsNotedWithTheMargin) {
  EXPECT_EQ(tell(a_, file_), kValidity);
  EXPECT_EQ(tell(b_, {}), kValidity);
  EXPECT_EQ(table_.recall(a_, kUntil - 1).value().until, kUntil);
  EXPECT_EQ(table_.recall(b_, kUntil - 1).value().until, kUntil);
  EXPECT_TRUE(table_.has_names_in(dir_, kUntil - 1));
  EXPECT_FALSE(table_.has_names_in(dir_, kUntil));
  EXPECT_FALSE(table_.has_names_in(other_dir_, kStart));
}

TEST_F(NameTableTest, Recall_NameThatHasRunOutOrWasNeverTold_LeavesTheDirectoryUnshared) {
  tell(a_, file_);
  EXPECT_FALSE(table_.recall(b_, kStart));
  EXPECT_FALSE(table_.recall(a_, kUntil));
  EXPECT_EQ(tell(a_, file_, kUntil), kValidity);
}

TEST_F(NameTableTest, Recall_CachedName_SharesItsDirectoryAloneWhileRecallsGoOn) {
  tell(a_, file_);
  ASSERT_TRUE(table_.recall(a_, kStart));
  EXPECT_EQ(tell(b_, other_file_), 0);
  EXPECT_EQ(tell(elsewhere_, other_file_), kValidity);
  const int64_t later = kStart + kSharedMs - 1;
  EXPECT_FALSE(table_.recall(b_, later));
  EXPECT_EQ(tell(b_, other_file_, later + kSharedMs - 1), 0);
  EXPECT_EQ(tell(b_, other_file_, later + kSharedMs), kValidity);
}

TEST_F(NameTableTest, Share_VeryManyOtherDirectories_LeavesThisOneUnshared) {
  for (int i = 0; i < 50'000; ++i) table_.share(Id::random(), kStart);
  EXPECT_EQ(tell(a_, file_), kValidity);
}

TEST_F(NameTableTest, Tell_WithoutValidityAfterOneWith_StaysNoted) {
  tell(a_, file_);
  EXPECT_EQ(table_.tell(a_, file_, 0, kStart + 1), 0);
  EXPECT_EQ(table_.recall(a_, kStart + 2).value().until, kUntil);
}

TEST_F(NameTableTest, Tell_TableFull_GivesNoValidityUntilNotesHaveRunOut) {
  NameTable small(10);
  // One note is the directory's.
  for (int i = 0; i < 9; ++i) ASSERT_EQ(small.tell({dir_, std::to_string(i)}, {}, kValidity, kStart), kValidity);
  EXPECT_EQ(small.tell(a_, {}, kValidity, kStart), 0);
  EXPECT_EQ(small.size(), 10U);
  EXPECT_EQ(small.tell(a_, {}, kValidity, kUntil), kValidity);
  EXPECT_EQ(small.size(), 2U);
}

TEST_F(NameTableTest, Tell_DirectoryUnderAnotherName_TakesItsValidityAlong) {
  tell(a_, subdirectory_);
  ASSERT_TRUE(table_.end(a_, table_.recall(a_, kStart).value()));
  EXPECT_EQ(tell(b_, subdirectory_, kStart + 1), 0);
  EXPECT_EQ(table_.recall(b_, kStart + 2).value().until, kUntil);
}

TEST_F(NameTableTest, End_NoteChangedSinceTheRecall_KeepsIt) {
  tell(a_, file_);
  const NameTable::Note recalled = table_.recall(a_, kStart).value();
  table_.carry(a_, b_, kStart);
  EXPECT_FALSE(table_.end(a_, recalled));
  EXPECT_TRUE(table_.end(a_, table_.recall(a_, kStart).value()));
  EXPECT_FALSE(table_.recall(a_, kStart));
}

TEST_F(NameTableTest, Rename_CachedName_CarriesItsValidity) {
  tell(a_, file_);
  EXPECT_EQ(table_.carry(a_, elsewhere_, kStart), kUntil);
  EXPECT_TRUE(table_.has_names_in(other_dir_, kStart));
  EXPECT_EQ(table_.renamed(a_, elsewhere_, file_.id, std::nullopt, kStart), 0);
  EXPECT_EQ(table_.carry(elsewhere_, b_, kStart), kUntil);
  EXPECT_EQ(table_.renamed(elsewhere_, b_, file_.id, std::nullopt, kStart), 0);
  EXPECT_EQ(table_.recall(b_, kStart).value().until, kUntil);
}

TEST_F(NameTableTest, Rename_BrickMovedAnotherObject_IsWrongUntilTheValidityEnds) {
  tell(a_, file_);
  table_.carry(a_, b_, kStart);
  EXPECT_EQ(table_.renamed(a_, b_, other_file_.id, std::nullopt, kStart), kUntil);
}

TEST_F(NameTableTest, Rename_NameMadeAgainWithoutValidity_IsRight) {
  tell(a_, file_);
  table_.tell(a_, other_file_, 0, kStart);
  table_.carry(a_, b_, kStart);
  EXPECT_EQ(table_.renamed(a_, b_, other_file_.id, std::nullopt, kStart), 0);
}

TEST_F(NameTableTest, Rename_AnswersForTheOldName_GetNoValidityForAWhile) {
  table_.carry(a_, b_, kStart);
  EXPECT_EQ(tell(a_, file_), 0);
  table_.renamed(a_, b_, file_.id, std::nullopt, kStart + 1);
  EXPECT_EQ(tell(a_, file_, kStart + kNameValidityMaxMs), 0);
  EXPECT_EQ(tell(a_, file_, kStart + kNameValidityMaxMs + 1), kValidity);
}

// Each note may cost a recall 3.5 s, so two mounts that replace one name would wait for each other again and again.
TEST_F(NameTableTest, Rename_InASharedDirectory_LeavesNoNote) {
  table_.share(dir_, kStart);
  for (const auto& file : {file_, other_file_}) {
    tell(a_, file);
    EXPECT_EQ(table_.carry(a_, b_, kStart), 0);
    EXPECT_EQ(table_.renamed(a_, b_, file.id, std::nullopt, kStart), 0);
  }
  EXPECT_FALSE(table_.recall(a_, kStart));
  EXPECT_FALSE(table_.recall(b_, kStart));
}

TEST_F(NameTableTest, Rename_IntoASharedDirectory_SharesTheSource) {
  table_.share(other_dir_, kStart);
  EXPECT_EQ(table_.carry(a_, elsewhere_, kStart), 0);
  EXPECT_EQ(tell(b_, file_), 0);
}

TEST_F(NameTableTest, Exchange_EachNameGetsTheOthersValidity) {
  tell(a_, file_);
  EXPECT_EQ(table_.renamed(b_, a_, other_file_.id, file_.id, kStart), 0);
  EXPECT_EQ(table_.recall(b_, kStart).value().until, kUntil);
  EXPECT_FALSE(table_.recall_unless(b_, file_.id, kStart));
  EXPECT_FALSE(table_.recall_unless(a_, other_file_.id, kStart));
  EXPECT_EQ(table_.renamed(b_, a_, file_.id, subdirectory_.id, kStart), kUntil);
}

TEST_F(NameTableTest, RecallOwner_OneName_IsOfThatName_AlsoAfterARename) {
  tell(a_, file_);
  table_.renamed(a_, b_, file_.id, std::nullopt, kStart);
  const auto recall = table_.recall_owner(file_.id, b_, kStart).value();
  EXPECT_TRUE(recall.is_of_name);
  EXPECT_EQ(recall.note.told, kStart);
  ASSERT_TRUE(table_.end(b_, recall.note));
  EXPECT_FALSE(table_.recall_owner(file_.id, b_, kStart));
}

TEST_F(NameTableTest, RecallOwner_HardLinks_RunOut_AndGetNoValidityAfterwards) {
  tell(elsewhere_, file_);
  tell(a_, file_, kStart + 7);
  const auto recall = table_.recall_owner(file_.id, a_, kStart + 8).value();
  EXPECT_FALSE(recall.is_of_name);
  EXPECT_EQ(recall.note.until, kUntil + 7);
  EXPECT_EQ(tell(elsewhere_, file_, kStart + 9), 0);
}

}  // namespace
}  // namespace voldfs::fuse
