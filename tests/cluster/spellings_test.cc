#include "dht/listing/spellings.h"

#include <gtest/gtest.h>
#include <sys/stat.h>

#include <atomic>
#include <future>
#include <memory>
#include <string>
#include <utility>

#include "tests/cluster/moving_volume.h"

// Names in any letter case, as Samba asks for them.
namespace voldfs::test {
namespace {

class AnyCase : public testing::Test {
 protected:
  AnyCase() {
    own().components().rpc.before_request = [pages = pages_](uint16_t, const wire::Request& request) {
      if (request.header().op == static_cast<uint16_t>(wire::Op::kReaddir)) ++*pages;
      return Result<void>();
    };
  }

  dht::Volume& own() const { return volume_.volume(); }
  std::string find(const std::string& name) const {
    return own().find_in_any_case(dir_, name, kRoot).value().value_or("none");
  }
  void make(const std::string& name) const { ASSERT_EQ(code(own().mknod(dir_, name, S_IFREG, 0, kRoot)), 0) << name; }
  void make_by_other(const std::string& name) const {
    ASSERT_EQ(code(other_->mknod(theirs_, name, S_IFREG, 0, kRoot)), 0) << name;
  }
  int pages() const { return *pages_; }

  MovingVolume volume_{3};
  const dht::NodePtr dir_ = volume_.mount->directory(own().root(), "d");
  const std::unique_ptr<dht::Volume> other_ = volume_.cluster.mount();
  const dht::NodePtr theirs_ = other_->lookup(other_->root(), "d", kRoot).value().node;
  const std::shared_ptr<std::atomic<int>> pages_ = std::make_shared<std::atomic<int>>(0);
};

TEST_F(AnyCase, Letters_AreComparedAsBySamba) {
  for (const auto& [name, asked] : {std::pair{"Report.txt", "rEPORT.TXT"},
                                    {"Été ÿ", "éTÉ Ÿ"},
                                    {"ΟΔΟΣ", "οδος"},
                                    {"Ёлка", "ёЛКА"},
                                    {"Ｗẩ😀", "ｗẨ😀"},
                                    {"A\xff\xc3", "a\xff\xc3"}}) {
    make(name);
    EXPECT_EQ(find(asked), name);
  }
  for (const auto& [name, asked] :
       {std::pair{"straße", "STRASSE"}, {"ș", "Ș"}, {"ı", "I"}, {"Ā", "Ă"}, {"\xc1\xa1", "A"}, {"\xe9", "é"}}) {
    make(name);
    EXPECT_EQ(find(asked), "none") << name;
  }
  for (const char* asked : {"", ".", "..", "a/b"}) EXPECT_EQ(find(asked), "none") << asked;
}

TEST_F(AnyCase, SeveralSpellings_TheExactOneComesFirst_ThenTheLowest) {
  for (const char* name : {"aB", "Ab"}) make(name);
  EXPECT_EQ(find("aB"), "aB");
  EXPECT_EQ(find("ab"), "Ab");
  ASSERT_EQ(code(own().unlink(dir_, "Ab", kRoot)), 0);
  EXPECT_EQ(find("ab"), "aB");
}

TEST_F(AnyCase, OwnChangesOfEachKind_AreFound_WithoutAListingEach) {
  constexpr int kRounds = 50;
  for (int i = 0; i < kRounds; ++i) {
    const std::string n = std::to_string(i);
    ASSERT_EQ(find("file" + n), "none");
    const dht::NodePtr file = volume_.make_file(dir_, "File" + n, "");
    ASSERT_TRUE(own().link(file, dir_, "Link" + n, kRoot));
    ASSERT_TRUE(own().symlink(dir_, "Symlink" + n, "target", kRoot));
    ASSERT_TRUE(own().mkdir(dir_, "Dir" + n, 0755, kRoot));
    make("Old" + n);
    ASSERT_TRUE(own().rename(dir_, "Old" + n, dir_, "New" + n, 0, kRoot));
    for (const auto& [asked, name] :
         {std::pair{"FILE", "File"}, {"LINK", "Link"}, {"SYMLINK", "Symlink"}, {"DIR", "Dir"}, {"NEW", "New"}})
      ASSERT_EQ(find(asked + n), name + n);
    ASSERT_EQ(find("OLD" + n), "none");
  }
  EXPECT_LT(pages(), kRounds / 2);
}

TEST_F(AnyCase, OtherMountsChanges_AreSeenAtOnce_AlsoOnBricksThatHadNoNames) {
  for (const uint16_t brick : {1, 2, 3, 1, 2, 3}) {
    const std::string name = volume_.cluster.name_at(brick, dir_, "N");
    const std::string asked = "n" + name.substr(1);
    const bool exists = other_->lookup(theirs_, name, kRoot).has_value();
    ASSERT_EQ(find(asked), exists ? name : "none");
    if (exists) ASSERT_TRUE(other_->unlink(theirs_, name, kRoot));
    else make_by_other(name);
    EXPECT_EQ(find(asked), exists ? "none" : name);
  }
}

TEST_F(AnyCase, OtherMountsName_OnABrickThatThisMountHasAdded_IsSeen) {
  const uint16_t brick = dir_->record().home % 3 + 1;
  ASSERT_EQ(find("x"), "none");
  make(volume_.cluster.name_at(brick, dir_, "own"));
  const std::string name = volume_.cluster.name_at(brick, dir_, "N");
  make_by_other(name);
  EXPECT_EQ(find("n" + name.substr(1)), name);
}

TEST_F(AnyCase, NameThatIsMadeDuringTheFirstListing_IsNotMissed) {
  for (uint16_t brick = 1; brick <= 3; ++brick) make(volume_.cluster.name_at(brick, dir_));
  std::promise<void> is_sent, may_go;
  own().components().rpc.before_request = [&](uint16_t, const wire::Request& request) {
    if (request.header().op == static_cast<uint16_t>(wire::Op::kMknod)) is_sent.set_value(), may_go.get_future().wait();
    return Result<void>();
  };
  auto made = std::async(std::launch::async, [&] { make("Late"); });
  is_sent.get_future().wait();
  EXPECT_EQ(find("late"), "none");
  may_go.set_value();
  made.get();
  EXPECT_EQ(find("late"), "Late");
}

TEST_F(AnyCase, DirectoryBeyondTheBound_IsListedForEachQuestion) {
  dht::Components& parts = own().components();
  dht::Spellings small(parts.names, parts.kept_page_bytes, 10);
  for (int i = 0; i < 20; ++i) make("File" + std::to_string(i));
  for (int i = 0; i < 20; ++i)
    EXPECT_EQ(small.find(dir_, "file" + std::to_string(i), kRoot).value(), "File" + std::to_string(i));
}

TEST_F(AnyCase, AfterTheRemovalOfABrick_NamesAreFound_AndKeptAgain) {
  constexpr int kNames = 30;
  for (int i = 0; i < kNames; ++i) make("File" + std::to_string(i));
  ASSERT_EQ(find("x"), "none");
  start_removal(volume_.cluster, 3);
  ASSERT_EQ(SteppedMovers(volume_.cluster).finish(), "");
  commit_removal(volume_.cluster, 3);
  make_by_other("Theirs");
  EXPECT_EQ(find("theirs"), "Theirs");
  const int before = pages();
  for (int i = 0; i < kNames; ++i) {
    make("New" + std::to_string(i));
    EXPECT_EQ(find("file" + std::to_string(i)), "File" + std::to_string(i));
  }
  EXPECT_LT(pages() - before, kNames / 2);
}

}  // namespace
}  // namespace voldfs::test
