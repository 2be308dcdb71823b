#include <sys/file.h>
#include <sys/xattr.h>

#include "brick/base/disk/brick_processes.h"
#include "tests/unit/tools/check/checked_volume.h"
#include "tools/check/repair.h"

namespace voldfs::check {
namespace {

class CheckTest : public CheckedVolume {
 protected:
  static std::pair<int64_t, uint32_t> born(const std::string& file) {
    struct statx stat {};
    EXPECT_EQ(0, ::statx(AT_FDCWD, file.c_str(), 0, STATX_BTIME, &stat));
    return {stat.stx_btime.tv_sec, stat.stx_btime.tv_nsec};
  }
};

TEST_F(CheckTest, SoundVolume_HasNoFindings) { EXPECT_EQ("0 errors, 0 pending, 0 notes\n", to_text(check())); }

TEST_F(CheckTest, NoBrick_IsRefused) {
  EXPECT_FALSE(scan_brick(scratch_.path()).has_value());
  EXPECT_FALSE(scan_brick(scratch_ / "nowhere").has_value());
}

TEST_F(CheckTest, ServedBrick_IsRefused) {
  unique_fd lock(::open((path(1) + "/.voldfs/lock").c_str(), O_RDWR | O_CREAT, 0600));
  ASSERT_EQ(0, ::flock(lock.get(), LOCK_EX));
  EXPECT_FALSE(scan_brick(path(1)).has_value());
}

// voldmgmt ends the servers of a stopped volume.
TEST_F(CheckTest, RunningCheck_ExcludesOthers_AndIsNotTakenForTheServer) {
  auto scan = scan_brick(path(1));
  ASSERT_TRUE(scan.has_value());
  EXPECT_EQ(std::nullopt, process_of_brick(path(1)));
  EXPECT_FALSE(scan_brick(path(1)).has_value());
  const unique_fd lock(::open((path(1) + "/.voldfs/lock").c_str(), O_RDWR));
  EXPECT_NE(0, ::flock(lock.get(), LOCK_EX | LOCK_NB));
  scan->reset();
  ASSERT_EQ(0, ::flock(lock.get(), LOCK_EX | LOCK_NB));
  EXPECT_EQ(::getpid(), process_of_brick(path(1)));
}

TEST_F(CheckTest, Check_NeedsNoExclusiveLock_EvenForAMoment) {
  const unique_fd lock(::open((path(1) + "/.voldfs/lock").c_str(), O_RDWR | O_CREAT, 0600));
  ASSERT_EQ(0, ::flock(lock.get(), LOCK_SH));
  EXPECT_TRUE(scan_brick(path(1)).has_value());
}

TEST_F(CheckTest, LockCannotBeOpened_IsRefused) {
  std::filesystem::remove(path(1) + "/.voldfs/lock");
  std::filesystem::create_symlink("lock", path(1) + "/.voldfs/lock");
  EXPECT_FALSE(scan_brick(path(1)).has_value());
}

TEST_F(CheckTest, FolderOfTransactionsCannotBeListed_IsFound) {
  std::filesystem::remove(path(1) + "/.voldfs/txn");
  std::filesystem::create_symlink("txn", path(1) + "/.voldfs/txn");
  expect_error("unreadable");
}

TEST_F(CheckTest, KeyReadableByOthers_IsFound) {
  ASSERT_EQ(0, ::chmod((path(1) + "/.voldfs/key").c_str(), 0644));
  expect_error("secret");
}

TEST_F(CheckTest, RootWithAnotherId_IsFound) {
  ASSERT_TRUE(store::set_id_at(AT_FDCWD, path(1).c_str(), Id::random()).has_value());
  const Findings findings = check();
  EXPECT_TRUE(std::any_of(findings.begin(), findings.end(), [](const auto& f) { return f.kind == "root-id"; }));
}

TEST_F(CheckTest, TwoFilesOfOneId_OnOneBrick_AreFound) {
  const Id id = make_file(at_home_ + name_on(dir_, home_, "one"));
  make_file(at_home_ + name_on(dir_, home_, "two"), "x", id);
  expect_error("id-twice");
}

// As after `cp -a` on the brick.
TEST_F(CheckTest, CopiesOfAFile_GetIdsOfTheirOwn) {
  const std::string first = at_home_ + name_on(dir_, home_, "original"), copy = at_home_ + name_on(dir_, home_, "copy"),
                    link = at_home_ + name_on(dir_, home_, "link");
  const Id id = make_file(first, "original");
  do {
    ::unlink(copy.c_str());
    make_file(copy, "copy", id);
  } while (born(copy) == born(first));  // the clock of a file system ticks slowly
  ASSERT_EQ(0, ::link(copy.c_str(), link.c_str()));
  Findings findings = check();
  repair(scan(), map_, findings);
  EXPECT_TRUE(is_clean(findings, true)) << to_text(findings);
  EXPECT_EQ("0 errors, 0 pending, 0 notes\n", to_text(check()));
  EXPECT_EQ(id, *store::get_id_at(AT_FDCWD, first.c_str()));
  EXPECT_NE(id, *store::get_id_at(AT_FDCWD, copy.c_str()));
  EXPECT_EQ("original", read_file(first));
  EXPECT_EQ("copy", read_file(copy));
}

TEST_F(CheckTest, HardLinks_OfOneId_AreNot) {
  const std::string name = name_on(dir_, home_, "link");
  ASSERT_EQ(0, ::link((at_home_ + home_file_).c_str(), (at_home_ + name).c_str()));
  EXPECT_TRUE(check().empty());
}

TEST_F(CheckTest, TwoFilesOfOneId_OnTwoBricks_AreFound) {
  const Id id = make_file(at_home_ + name_on(dir_, home_, "one"));
  make_file(elsewhere_ + name_on(dir_, other_, "two"), "x", id);
  expect_error("id-twice");
}

TEST_F(CheckTest, UnreadableRecord_IsFound) {
  ASSERT_TRUE(store::set_xattr_at(AT_FDCWD, elsewhere_.substr(0, elsewhere_.size() - 1).c_str(), store::kXattrDir,
                                  std::as_bytes(std::span("rubbish", 7)))
                  .has_value());
  const Findings findings = check();
  EXPECT_TRUE(std::any_of(findings.begin(), findings.end(), [](const auto& f) { return f.kind == "record"; }));
}

TEST_F(CheckTest, RoleAgainstRecord_IsFound) {
  edit_record(elsewhere_, [&](auto& record) { record.backup = home_; });
  expect_error("record");
}

TEST_F(CheckTest, HomeInAnotherDirectory_IsFound) {
  edit_record(at_home_, [&](auto& record) { record.parent = Id::random(); });
  expect_error("record");
}

TEST_F(CheckTest, EpochBeyondTheMap_IsFound) {
  edit_record(path(1), [](auto& record) { record.epoch = 7; });
  edit_record(path(2), [](auto& record) { record.epoch = 7; });
  expect_error("record");
}

TEST_F(CheckTest, RemovalUnderWay_IsPending) {
  edit_record(at_home_, [](auto& record) { record.state = wire::DirState::kRemoving; });
  expect(Severity::kPending, "state");
}

TEST_F(CheckTest, MemberThatHomeDoesNotKnow_IsFound) {
  edit_record(at_home_, [&](auto& record) { record.set.remove(other_); });
  expect_error("set");
}

TEST_F(CheckTest, CopyNewerThanHome_IsFound) {
  edit_record(elsewhere_, [](auto& record) { record.change = 9; });
  expect_error("change");
}

TEST_F(CheckTest, BackupBehindHome_IsPending) {
  edit_record(at_home_, [](auto& record) { record.change = 9; });
  expect(Severity::kPending, "backup");
}

TEST_F(CheckTest, CopyWithOtherPermissionsThanHome_IsFound) {
  ASSERT_EQ(0, ::chmod(elsewhere_.c_str(), 0700));
  expect_error("attributes");
  edit_record(at_home_, [](auto& record) { record.change = 9; });
  expect(Severity::kPending, "backup");
}

TEST_F(CheckTest, CopyWithOtherAttributesThanHome_IsFound) {
  ASSERT_EQ(0, ::setxattr(at_home_.c_str(), "user.colour", "red", 3, 0));
  expect_error("attributes");
  ASSERT_EQ(0, ::setxattr(elsewhere_.c_str(), "user.colour", "red", 3, 0));
  EXPECT_TRUE(check().empty());
}

TEST_F(CheckTest, RootThatNoMountHasMet_IsPendingWhereItDiffers) {
  ASSERT_EQ(0, ::chmod(path(2).c_str(), 0700));
  expect(Severity::kPending, "attributes");
}

TEST_F(CheckTest, CopyWithoutHome_IsFound) {
  wire::DirRecord record = read_record(elsewhere_);
  record.id = Id::random(), record.backup = home_, record.role = wire::kRoleMember;
  make_directory(other_, "lost", record);
  expect_error("no-home");
}

TEST_F(CheckTest, FileInADirectoryThatIsNotMember_IsFound) {
  edit_record(at_home_, [&](auto& record) { record.set.remove(other_); });
  edit_record(elsewhere_, [&](auto& record) { record.set.remove(other_), record.role = wire::kRoleBackup; });
  expect_error("membership");
}

TEST_F(CheckTest, Index_MissingWrongOrLeftOver_IsFoundAndRepaired) {
  const std::string entry = path(home_) + "/.voldfs/index/" + dir_.hex().substr(0, 2) + "/" + dir_.hex();
  ASSERT_EQ(0, ::unlink(entry.c_str()));
  expect_error("index");
  ASSERT_EQ(0, ::symlink("1:00", entry.c_str()));
  expect_error("index");
  const Id gone = Id::random();
  const std::string bucket = path(other_) + "/.voldfs/index/" + gone.hex().substr(0, 2);
  ::mkdir(bucket.c_str(), 0700);
  ASSERT_EQ(0, ::symlink("1:00", (bucket + "/" + gone.hex()).c_str()));
  Findings findings = check();
  repair(scan(), map_, findings);
  EXPECT_TRUE(is_clean(findings, true)) << to_text(findings);
  EXPECT_EQ("0 errors, 0 pending, 0 notes\n", to_text(check()));
}

// Below more names than a path may have.
TEST_F(CheckTest, Index_OfADirectoryBehindALongPath_IsRight) {
  const std::string name(250, 'n');
  unique_fd at(::open(at_home_.c_str(), O_RDONLY | O_DIRECTORY));
  for (int depth = 0; depth < 20; ++depth) {
    ASSERT_EQ(0, ::mkdirat(at.get(), name.c_str(), 0755));
    at.reset(::openat(at.get(), name.c_str(), O_RDONLY | O_DIRECTORY));
  }
  wire::DirRecord record = read_record(at_home_);
  record.id = Id::random();
  make_directory(home_, "low", record);
  ASSERT_EQ(0, ::renameat(AT_FDCWD, (path(home_) + "/low").c_str(), at.get(), "low"));
  const Findings before = check();
  EXPECT_EQ(0, count(before, "index")) << to_text(before);
  EXPECT_EQ(0, count(before, "unreadable")) << to_text(before);
  Findings findings;
  repair(scan(), map_, findings);
  EXPECT_TRUE(is_indexed(home_, record.id));
}

// As one that the disk could not read, or that a transaction has in hand.
TEST_F(CheckTest, Index_OfADirectoryThatIsNotInTheTree_Stays) {
  wire::DirRecord record = read_record(at_home_);
  record.id = Id::random();
  make_directory(home_, ".voldfs/txn/x", record);
  Findings findings = check();
  EXPECT_EQ(0, count(findings, "index")) << to_text(findings);
  repair(scan(), map_, findings);
  EXPECT_TRUE(is_indexed(home_, record.id));
}

TEST_F(CheckTest, BrickThatCouldNotAllBeRead_LosesNeitherIndexNorCounter) {
  const Id unread = Id::random();
  const std::string bucket = path(home_) + "/.voldfs/index/" + unread.hex().substr(0, 2);
  ::mkdir(bucket.c_str(), 0700);
  ASSERT_EQ(0, ::symlink("1:00", (bucket + "/" + unread.hex()).c_str()));
  edit_record(path(home_), [](auto& root) { root.subdirectories = 2; });
  auto scans = scan();
  for (const auto& scan : scans) scan->find_unreadable("/e", "cannot be opened");
  Findings findings = check_volume(scans, map_);
  EXPECT_TRUE(findings.empty()) << to_text(findings);
  repair(scans, map_, findings);
  EXPECT_TRUE(is_indexed(home_, unread));
  EXPECT_EQ(2u, read_record(path(home_)).subdirectories);
}

TEST_F(CheckTest, LostAndFound_CountsOnceItHasAnId) {
  const std::string name = "lost+found";
  for (uint16_t ordinal = 1; ordinal <= kBricks; ++ordinal)
    ASSERT_EQ(0, ::mkdir((path(ordinal) + "/" + name).c_str(), 0700));
  EXPECT_TRUE(check().empty());
  const uint16_t home = place(kRootId, name);
  for (uint16_t ordinal = 1; ordinal <= kBricks; ++ordinal) ASSERT_EQ(0, ::rmdir((path(ordinal) + "/" + name).c_str()));
  wire::DirRecord record = read_record(at_home_);
  record.id = Id::random(), record.home = home, record.backup = static_cast<uint16_t>(3 - home);
  make_directory(home, name, record);
  record.role = wire::kRoleBackup | wire::kRoleMember;
  make_directory(record.backup, name, record);
  edit_record(path(home), [](auto& root) { ++root.subdirectories; });
  EXPECT_TRUE(check().empty()) << to_text(check());
}

TEST_F(CheckTest, WrongCounter_IsFoundAndRepaired) {
  edit_record(path(home_), [](auto& record) { record.subdirectories = 5; });
  expect_error("subdirectories");
  Findings findings = check();
  repair(scan(), map_, findings);
  EXPECT_TRUE(check().empty());
  EXPECT_EQ(1u, read_record(path(home_)).subdirectories);
}

TEST_F(CheckTest, StubToNothing_IsFound) {
  ASSERT_EQ(0, ::unlink((elsewhere_ + stubbed_).c_str()));
  expect_error("stub-dangling");
}

TEST_F(CheckTest, TwoStubsOfAFileWithOneLink_AreFound) {
  const std::string second = name_on(dir_, home_, "second");
  make_stub(at_home_ + second, other_, stubbed_id_);
  expect_error("links");
  // The host went down while the brick served: the scrub gives the file the link that it has lost.
  std::ofstream(path(other_) + "/.voldfs/state") << "unclean " << Id::random().uuid() << " 0000000000000001";
  expect(Severity::kPending, "links");
  ASSERT_EQ(0, ::link((elsewhere_ + stubbed_).c_str(), (elsewhere_ + second).c_str()));
  EXPECT_TRUE(check().empty());
}

TEST_F(CheckTest, StubToAnUnknownBrick_IsFound) {
  wire::Link link{};
  link.brick = Id::random(), link.object = Id::random(), link.state = wire::LinkState::kCommitted;
  link.type = wire::ObjectType::kFile;
  const std::string where = at_home_ + name_on(dir_, home_, "far");
  make_stub(where, other_, link.object);
  ASSERT_TRUE(store::set_xattr_at(AT_FDCWD, where.c_str(), store::kXattrLink, store::encode_link(link)).has_value());
  expect_error("stub-dangling");
}

TEST_F(CheckTest, StubWithModeDataOrId_IsFound) {
  const std::string where = at_home_ + stubbed_;
  ASSERT_EQ(0, ::chmod(where.c_str(), 0644));
  expect_error("stub");
  ASSERT_EQ(0, ::chmod(where.c_str(), store::kStubMode));
  EXPECT_TRUE(check().empty());
  ASSERT_EQ(0, ::truncate(where.c_str(), 1));
  expect_error("stub");
  ASSERT_EQ(0, ::truncate(where.c_str(), 0));
  ASSERT_TRUE(
      store::set_xattr_at(AT_FDCWD, where.c_str(), store::kXattrLink, std::as_bytes(std::span("x", 1))).has_value());
  const Findings findings = check();
  EXPECT_TRUE(std::any_of(findings.begin(), findings.end(), [](const auto& f) { return f.kind == "stub"; }));
}

TEST_F(CheckTest, StubOffItsAuthority_IsFound) {
  make_stub(elsewhere_ + name_on(dir_, home_, "astray"), other_, stubbed_id_);
  expect_error("stub-misplaced");
}

TEST_F(CheckTest, FileOffItsAuthorityWithoutStub_IsFound) {
  make_file(elsewhere_ + name_on(dir_, home_, "orphan"));
  expect_error("orphan");
}

TEST_F(CheckTest, FileUnderAnotherPathThanItsStub_IsPending) {
  ASSERT_EQ(0, ::rename((elsewhere_ + stubbed_).c_str(), (elsewhere_ + name_on(dir_, home_, "old")).c_str()));
  expect(Severity::kPending, "unsettled");
}

TEST_F(CheckTest, DirectoryOffItsAuthority_IsFound) {
  ASSERT_EQ(0, ::rename((path(home_) + "/d").c_str(), (path(home_) + "/" + name_on(kRootId, other_, "e")).c_str()));
  edit_record(path(home_), [](auto& record) { record.subdirectories = 0; });
  expect_error("orphan");
}

TEST_F(CheckTest, OffHashAtItsAuthority_IsFound) {
  edit_record(at_home_, [](auto& record) { record.role |= wire::kRoleOffHash; });
  edit_record(path(home_), [](auto& record) { record.subdirectories = 0; });
  expect_error("role");
}

TEST_F(CheckTest, DirectoriesBelowEachOther_AreFound) {
  const Id one = Id::random(), two = Id::random();
  wire::DirRecord record{};
  record.epoch = 1, record.change = 1, record.set.add(1), record.set.add(2);
  const auto make = [&](uint16_t ordinal, const std::string& where, const Id& id, const Id& parent, uint16_t home) {
    record.id = id, record.parent = parent, record.home = home;
    record.role = static_cast<uint8_t>(wire::kRoleMember | (home == ordinal ? wire::kRoleHome : 0));
    record.subdirectories = home == ordinal ? 0 : 1;
    make_directory(ordinal, where, record);
  };
  make(1, "two", two, one, 2);
  make(1, "two/" + name_on(two, 1, "one"), one, two, 1);
  make(2, "one", one, two, 1);
  make(2, "one/" + name_on(one, 2, "two"), two, one, 2);
  expect_error("ring");
}

TEST_F(CheckTest, SecondNameOfADirectory_IsFound) {
  make_stub(path(other_) + "/" + name_on(kRootId, other_, "e"), home_, dir_, wire::ObjectType::kDirectory);
  edit_record(path(other_), [](auto& record) { record.subdirectories = 1; });
  expect_error("two-names");
}

TEST_F(CheckTest, LeavingMark_IsPending) {
  const store::Leaving mark{dir_, Id::random(), map_.bricks[0].id, home_file_};
  ASSERT_TRUE(
      store::set_xattr_at(AT_FDCWD, (at_home_ + home_file_).c_str(), store::kXattrLeaving, store::encode_leaving(mark))
          .has_value());
  expect(Severity::kPending, "leaving");
}

TEST_F(CheckTest, Leftovers_ArePending) {
  const std::string dot = path(1) + "/.voldfs/";
  std::ofstream(dot + "tmp/x");
  expect(Severity::kPending, "tmp");
  ASSERT_EQ(0, ::unlink((dot + "tmp/x").c_str()));
  const std::string transaction = dot + "txn/" + Id::random().hex();
  std::ofstream(transaction).flush();
  ASSERT_TRUE(store::set_xattr_at(AT_FDCWD, transaction.c_str(), store::kXattrTxn, store::encode_txn({})).has_value());
  expect(Severity::kPending, "transaction");
  ASSERT_EQ(0, ::unlink(transaction.c_str()));
  const Id open = Id::random();
  make_file(dot + "open/" + open.hex(), "x", open);
  expect(Severity::kPending, "open");
  make_file(dot + "open/" + open.hex(), "x", Id::random());
  expect_error("open");
}

TEST_F(CheckTest, DamagedTransaction_IsFound) {
  const std::string transaction = path(1) + "/.voldfs/txn/" + Id::random().hex();
  std::ofstream(transaction).flush();
  expect_error("transaction");
  ASSERT_TRUE(
      store::set_xattr_at(AT_FDCWD, transaction.c_str(), store::kXattrTxn, std::as_bytes(std::span("rubbish", 7)))
          .has_value());
  expect_error("transaction");
}

TEST_F(CheckTest, DirectoryWithATombstone_IsFound) {
  const std::string bucket = path(home_) + "/.voldfs/tombs/" + dir_.hex().substr(0, 2);
  ASSERT_EQ(0, ::mkdir(bucket.c_str(), 0700));
  std::ofstream(bucket + "/" + dir_.hex()).flush();
  expect_error("tombstone");
}

TEST_F(CheckTest, FileWithoutId_IsPendingOrANote) {
  std::ofstream(at_home_ + name_on(dir_, home_, "new")).flush();
  expect(Severity::kPending, "no-id");
  for (const std::string& where : {at_home_, elsewhere_}) edit_record(where, [](auto& record) { record.epoch = 0; });
  expect(Severity::kNote, "no-id");
}

TEST_F(CheckTest, FileHiddenByAnotherBricks_IsANote) {
  const std::string name = name_on(dir_, home_, "both");
  std::ofstream(at_home_ + name) << "shown";
  std::ofstream(elsewhere_ + name) << "hidden";
  for (const uint32_t epoch : {0, 1}) {
    for (const std::string& where : {at_home_, elsewhere_}) edit_record(where, [&](auto& dir) { dir.epoch = epoch; });
    EXPECT_EQ(1, count(check(), "name-twice")) << to_text(check());
  }
  for (const std::string& where : {at_home_, elsewhere_}) make_file(where + name, "met", Id::random_adopted());
  expect(Severity::kNote, "name-twice");
}

TEST_F(CheckTest, IdOfAnotherSize_IsFound) {
  ASSERT_TRUE(store::set_xattr_at(AT_FDCWD, (at_home_ + home_file_).c_str(), store::kXattrId,
                                  std::as_bytes(std::span("short", 5)))
                  .has_value());
  expect_error("id");
}

TEST_F(CheckTest, BrickOfAnotherVolume_IsFound) {
  map_.volume = Id::random();
  expect_error("volume");
}

TEST_F(CheckTest, Json_SaysTheSame) {
  ASSERT_EQ(0, ::unlink((elsewhere_ + stubbed_).c_str()));
  const std::string json = to_json(check(), false);
  EXPECT_NE(std::string::npos, json.find("\"clean\": false"));
  EXPECT_NE(std::string::npos, json.find("\"kind\": \"stub-dangling\""));
}

}  // namespace
}  // namespace voldfs::check
