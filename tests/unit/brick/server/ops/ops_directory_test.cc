#include <linux/fs.h>
#include <sys/ioctl.h>
#include <sys/resource.h>

#include <filesystem>
#include <thread>

#include "brick/store/ops/adoption.h"
#include "brick/store/ops/names_rename.h"
#include "brick/store/ops/relayout.h"
#include "brick/store/tables/subdirectories.h"
#include "brick/wire/frame.h"
#include "tests/lib/failing_call.h"
#include "tests/unit/brick/server/names_fixture.h"

namespace voldfs::server {
namespace {

class OpsDirectory : public NamesTest {
 protected:
  static constexpr uint8_t kMember = wire::kRoleMember;
};

bool operator==(const timespec& a, const timespec& b) { return a.tv_sec == b.tv_sec && a.tv_nsec == b.tv_nsec; }

TEST_F(OpsDirectory, Mkdir_AtHome_IsCountedAndFoundAfterARestart) {
  const Id id = made("dir");
  EXPECT_EQ(1u, subdirectories(kRootId));
  brick_.restart();
  EXPECT_EQ(1u, subdirectories(kRootId));
  created("file", id);
  EXPECT_TRUE(exists("dir/file"));
  EXPECT_EQ(EEXIST, mkdir("dir").status);
}

TEST_F(OpsDirectory, Rehoming_ParentIsRecountedBetweenItsSteps_CountsOnce) {
  const Id id = Id::random();
  store::Store& store = brick_.store();
  ASSERT_EQ(0, materialize("dir", id, kMember).status);
  ASSERT_TRUE(store::promote_subdirectory(store, {kRootId, id, Id::random()}, "dir"));
  ASSERT_TRUE(store::set_record(store, {id, 1, 2, store.identity().ordinal, 0, 0}));
  ASSERT_TRUE(store::recount_subdirectories(*store.directories().find(kRootId).value()));
  ASSERT_TRUE(store::promote_subdirectory(store, {kRootId, id, store.identity().brick}, "dir"));
  EXPECT_EQ(1u, subdirectories(kRootId));
}

TEST_F(OpsDirectory, Mkdir_SentAgain_IsTheSameUntilThatHasGone) {
  const Id id = Id::random();
  const wire::MkdirBody body{ref(kRootId), 0755, 0, record(id, kRootId, wire::kRoleHome | kMember)};
  const auto send_again = [&] { return brick_.call(Op::kMkdir, body, "dir", "", {.flags = wire::kRequestFlagResend}); };
  ASSERT_EQ(0, send_again().status) << "the first one never came";
  const auto again = send_again();
  ASSERT_EQ(0, again.status);
  EXPECT_EQ(1, again.body<wire::EntryBody>().existed);
  EXPECT_EQ(1u, subdirectories(kRootId));
  ASSERT_EQ(0, rmdir("dir", id).status);
  EXPECT_EQ(wire::kDirRemoved, send_again().status);
}

// Ids are drawn, so that only a client that is wrong sends one that is here.
TEST_F(OpsDirectory, Mkdir_IdOfAnother_DoesItNoHarm) {
  const Id id = made("dir");
  EXPECT_EQ(EEXIST, mkdir("other", id).status);
  EXPECT_FALSE(exists("other"));
  EXPECT_EQ(0, create("file", O_RDWR, Id::random(), id).status);
  brick_.restart();
  EXPECT_EQ(0, lookup("file", id).status);
}

TEST_F(OpsDirectory, Open_FewDescriptorsLeft_LeavesMostToFilesAndConnections) {
  rlimit before{};
  ASSERT_EQ(0, ::getrlimit(RLIMIT_NOFILE, &before));
  const rlimit few{512, before.rlim_max};
  ASSERT_EQ(0, ::setrlimit(RLIMIT_NOFILE, &few));
  brick_.restart();
  ::setrlimit(RLIMIT_NOFILE, &before);
  for (int i = 0; i < 100; ++i) made("dir" + std::to_string(i));
  EXPECT_LE(brick_.store().directories().open_count(), 64u);
}

TEST_F(OpsDirectory, Materialize_MereBackup_IsFoundByItsNameAndIsNotInTheTree) {
  const auto backup_of = [this](const std::string& name) {
    const auto answer = brick_.call(Op::kBackupGet, wire::NameBody{ref(kRootId)}, name);
    return answer.status == 0 ? answer.body<wire::EntryBody>().object.id : Id{};
  };
  age(".");
  const auto before = mtime(".");
  const Id dir = Id::random(), other = Id::random();
  ASSERT_EQ(0, materialize("dir", dir, wire::kRoleBackup).status);
  EXPECT_EQ(dir, backup_of("dir"));
  EXPECT_FALSE(exists("dir"));
  EXPECT_EQ(0u, subdirectories(kRootId));
  EXPECT_TRUE(before == mtime("."));
  EXPECT_EQ(wire::kDirAbsent, create("file", O_RDWR, Id::random(), dir).status);
  EXPECT_EQ(wire::kDirAbsent, materialize("below", Id::random(), kMember, dir).status);
  // After a rename; and when another directory has got the name, which this brick has not heard of.
  ASSERT_EQ(0, brick_.call(Op::kDirUpdate, wire::DirUpdateBody{dir, kRootId, Id::random(), 5}, "new").status);
  EXPECT_EQ(dir, backup_of("new"));
  EXPECT_EQ(Id{}, backup_of("dir"));
  ASSERT_EQ(0, materialize("new", other, wire::kRoleBackup).status);
  EXPECT_EQ(other, backup_of("new"));
  EXPECT_TRUE(exists(".voldfs/parked/" + dir.hex()));
  brick_.restart();
  EXPECT_EQ(other, backup_of("new"));
  // It is to have names.
  ASSERT_EQ(0, materialize("new", other, wire::kRoleBackup | kMember).status);
  EXPECT_TRUE(exists("new"));
  EXPECT_EQ(0, create("file", O_RDWR, Id::random(), other).status);
  EXPECT_EQ(other, backup_of("new"));
}

TEST_F(OpsDirectory, Rmdir_Whole_LeavesATombstone) {
  const Id id = made("dir");
  created("file", id);
  EXPECT_EQ(ENOTEMPTY, rmdir("dir", id).status);
  EXPECT_EQ(0, unlink("file", 0, {}, id).status);
  EXPECT_EQ(0, rmdir("dir", id).status);
  EXPECT_EQ(0u, subdirectories(kRootId));
  EXPECT_EQ(wire::kDirRemoved, create("late", O_RDWR, Id::random(), id).status);
  EXPECT_EQ(wire::kDirRemoved, materialize("dir", id, kMember).status);
  brick_.restart();
  EXPECT_EQ(wire::kDirRemoved, materialize("dir", id, kMember).status);
}

TEST_F(OpsDirectory, Removed_TombstoneCannotBeRead_IsTheErrorAndNotAbsence) {
  const Id id = made("dir");
  ASSERT_EQ(0, rmdir("dir", id).status);
  test::with_failing_call({SYS_faccessat2, EIO},
                          [&] { EXPECT_EQ(EIO, create("late", O_RDWR, Id::random(), id).status); });
}

// By somebody else, as soon as it is empty.
TEST_F(OpsDirectory, Rmdir_ItsParentGoesAtOnce_Succeeds) {
  for (int round = 0; round < 100; ++round) {
    const Id parent = made("parent"), child = made("child", parent);
    std::atomic<bool> removed{false};
    std::thread other([&] {
      const wire::RmdirBody body{ref(kRootId), parent, {}, wire::RemovePhase::kWhole, 0};
      int status = ENOTEMPTY;
      for (bool last = false; status == ENOTEMPTY && !last;) {
        last = removed;
        status = brick_.call_alone(Op::kRmdir, body, "parent");
      }
      EXPECT_EQ(0, status);
    });
    EXPECT_EQ(0, rmdir("child", child, wire::RemovePhase::kWhole, {}, parent).status) << "round " << round;
    removed = true;
    other.join();
  }
}

TEST_F(OpsDirectory, Rmdir_WithSkeletonsAndCopies_IsEmpty) {
  const Id dir = made("dir"), skeleton = Id::random(), member = Id::random();
  ASSERT_EQ(0, materialize("skeleton", skeleton, wire::kRoleSkeleton, dir).status);
  ASSERT_EQ(0, materialize("member", member, kMember, dir).status);
  created("kept", member);
  ASSERT_EQ(0, rmdir("dir", dir).status);
  EXPECT_FALSE(exists("dir"));
  EXPECT_EQ(0, lookup("kept", member).status);  // parked, and found by its id
  EXPECT_TRUE(exists(".voldfs/parked/" + member.hex() + "/kept"));
}

TEST_F(OpsDirectory, Rmdir_SetOfSeveral_GoesInPhases) {
  const Id dir = made("dir"), txn = Id::random();
  ASSERT_EQ(0, brick_.call(Op::kSetGrow, wire::SetGrowBody{dir, 2, 0, 0, 0}).status);
  const auto begun = rmdir("dir", {}, wire::RemovePhase::kWhole, txn);
  EXPECT_EQ(0, begun.status);
  EXPECT_EQ(dir, begun.body<wire::EntryBody>().object.id);
  EXPECT_EQ(wire::DirState::kRemoving, begun.body<wire::EntryBody>().dir.state);
  EXPECT_TRUE(begun.body<wire::EntryBody>().dir.set.has(2));
  EXPECT_TRUE(exists("dir"));
  EXPECT_EQ(wire::kDirRemoved, create("late", O_RDWR, Id::random(), dir).status);
  EXPECT_EQ(wire::kDirRemoved, brick_.call(Op::kSetGrow, wire::SetGrowBody{dir, 3, 0, 0, 0}).status);
  EXPECT_EQ(0, rmdir("dir", dir, wire::RemovePhase::kCancel, txn).status);
  created("file", dir);
  EXPECT_EQ(ENOTEMPTY, rmdir("dir", dir, wire::RemovePhase::kBegin, txn).status);
  unlink("file", 0, {}, dir);
  EXPECT_EQ(0, rmdir("dir", dir, wire::RemovePhase::kBegin, txn).status);
  EXPECT_EQ(wire::kTxnDecided, rmdir("dir", dir, wire::RemovePhase::kCommit, Id::random()).status);
  EXPECT_EQ(0, rmdir("dir", dir, wire::RemovePhase::kCommit, txn).status);
  EXPECT_EQ(0, rmdir("dir", dir, wire::RemovePhase::kCommit, txn).status);  // said again
  EXPECT_FALSE(exists("dir"));
  EXPECT_EQ(0u, subdirectories(kRootId));
}

// They were let in before, and have waited for the directory's lock since.
TEST_F(OpsDirectory, Rmdir_HasBegun_NamesThatCameBeforeAreNotMade) {
  const Id file = created("file"), id = made("dir");
  const auto object = lookup("file").body<wire::EntryBody>().object;
  ASSERT_EQ(0, rmdir("dir", id, wire::RemovePhase::kBegin, Id::random()).status);
  store::Store& store = brick_.store();
  const store::DirectoryPtr dir = *store.directories().find(id), root = *store.directories().find(kRootId);
  const store::ChangeNote note([](const store::Change&) {}, [](const store::ChangeNote::Say&) {});
  const store::Maker maker{1, {}};
  const auto code = [](const auto& result) { return result ? 0 : result.error().code; };
  wire::EntryBody met{};
  const wire::CreateBody create{ref(id), Id::random(), 0644, O_RDWR};
  EXPECT_EQ(wire::kDirRemoved, code(store::create_file(store, dir, "file", create, maker, note, met)));
  const wire::MakeBody fifo{ref(id), Id::random(), S_IFIFO | 0644, 0, 0};
  EXPECT_EQ(wire::kDirRemoved, code(store::make_node(store, dir, "fifo", fifo, "", maker, note, met)));
  const wire::MkdirBody below{ref(id), 0755, 0, record(Id::random(), id, wire::kRoleHome | kMember)};
  EXPECT_EQ(wire::kDirRemoved, code(store::make_directory(store, dir, "below", below, maker, note, met)));
  const wire::LinkBody link{ref(id), object, 0, 0, {}};
  EXPECT_EQ(wire::kDirRemoved, code(store::link_object(store, dir, "link", link, note, met)));
  const wire::RenameBody rename{ref(kRootId), ref(id), {}, {}, 0, 0};
  EXPECT_EQ(wire::kDirRemoved, code(store::rename_name(store, root, "file", dir, "renamed", rename, note, met)));
  wire::Link stub{};
  stub.brick = stub.object = Id::random(), stub.type = wire::ObjectType::kFile;
  EXPECT_EQ(wire::kDirRemoved, code(store::make_stub(store, dir, "stub", stub, note, met)));
  EXPECT_EQ(file, id_at("file"));
  EXPECT_TRUE(std::filesystem::is_empty(brick_ / "dir"));
}

TEST_F(OpsDirectory, Rmdir_Member_RefusesWhatIsNotEmptyAndCanBeTakenBack) {
  const Id dir = Id::random(), never = Id::random(), txn = Id::random();
  ASSERT_EQ(0, materialize("dir", dir, kMember).status);
  created("file", dir);
  EXPECT_EQ(ENOTEMPTY, rmdir("", dir, wire::RemovePhase::kMember).status);
  unlink("file", 0, {}, dir);
  age(".");
  const auto before = mtime(".");
  EXPECT_EQ(0, rmdir("", dir, wire::RemovePhase::kMember, txn).status);
  EXPECT_TRUE(before == mtime("."));
  EXPECT_EQ(0, rmdir("", never, wire::RemovePhase::kMember).status);  // never was here: a tombstone all the same
  EXPECT_EQ(wire::kDirRemoved, materialize("never", never, kMember).status);
  EXPECT_EQ(0, rmdir("", dir, wire::RemovePhase::kCancel, txn).status);
  EXPECT_EQ(0, materialize("dir", dir, kMember).status);
}

TEST_F(OpsDirectory, Rmdir_Member_LateCancellationLeavesTheNextRemovalsTombstone) {
  const Id dir = Id::random(), first = Id::random(), second = Id::random();
  const auto removal = [&] { return brick_.call(Op::kDirGet, wire::DirBody{ref(dir)}).body<wire::TxnRef>().txn; };
  ASSERT_EQ(0, materialize("dir", dir, kMember).status);
  EXPECT_EQ(0, rmdir("", dir, wire::RemovePhase::kMember, first).status);
  EXPECT_EQ(first, removal());
  EXPECT_EQ(0, rmdir("", dir, wire::RemovePhase::kMember, second).status);
  EXPECT_EQ(second, removal());
  EXPECT_EQ(wire::kDirRemoved, rmdir("", dir, wire::RemovePhase::kCancel, first).status);
  EXPECT_EQ(wire::kDirRemoved, materialize("dir", dir, kMember).status);
  EXPECT_EQ(0, rmdir("", dir, wire::RemovePhase::kCancel, second).status);
  EXPECT_EQ(0, materialize("dir", dir, kMember).status);
}

TEST_F(OpsDirectory, Tombstones_GoAfterADay) {
  const auto tombstone = [](const Id& id) { return ".voldfs/tombs/" + id.hex().substr(0, 2) + '/' + id.hex(); };
  const auto removed = [&] {
    const Id id = made("dir");
    EXPECT_EQ(0, rmdir("dir", id).status);
    return tombstone(id);
  };
  const auto sweep_for_an_hour = [&] {
    for (int i = 0; i < 256; ++i) brick_.store().directories().sweep();
  };
  sweep_for_an_hour();
  const std::string old = removed(), as_old = removed();
  age(old);
  // As older programs left them: made with the directory, and moved here now.
  const std::string moved = tombstone(Id::random());
  std::filesystem::create_directories(std::filesystem::path(brick_ / moved).parent_path());
  ASSERT_EQ(0, ::symlink("1:00", (brick_ / moved).c_str()));
  const timespec times[2] = {{1000, 0}, {1000, 0}};
  ASSERT_EQ(0, ::utimensat(AT_FDCWD, (brick_ / moved).c_str(), times, AT_SYMLINK_NOFOLLOW));
  sweep_for_an_hour();
  const std::string fresh = removed();
  sweep_for_an_hour();
  EXPECT_FALSE(exists(old) || exists(as_old));
  EXPECT_TRUE(exists(moved) && exists(fresh));
}

TEST_F(OpsDirectory, Rmdir_Ended_CannotBeTakenBack) {
  const Id dir = made("dir"), txn = Id::random();
  EXPECT_EQ(0, rmdir("dir", dir, wire::RemovePhase::kBegin, txn).status);
  EXPECT_EQ(0, rmdir("dir", dir, wire::RemovePhase::kCommit, txn).status);
  EXPECT_EQ(wire::kDirRemoved, rmdir("", dir, wire::RemovePhase::kCancel, txn).status);
  EXPECT_EQ(wire::kDirRemoved, materialize("dir", dir, kMember).status);
}

TEST_F(OpsDirectory, Materialize_TakesAttributesOverAndLeavesTheParentsTime) {
  const Id dir = Id::random();
  age(".");
  const auto before = mtime(".");
  const auto answer = materialize("dir", dir, kMember);
  ASSERT_EQ(0, answer.status);
  EXPECT_TRUE(before == mtime("."));
  const auto entry = answer.body<wire::EntryBody>();
  EXPECT_EQ(uint32_t(S_IFDIR | 0711), entry.attr.mode);
  EXPECT_EQ(12u, entry.attr.uid);
  EXPECT_EQ(34u, entry.attr.gid);
  EXPECT_EQ(0, materialize("dir", dir, kMember).status);  // said again
  EXPECT_EQ(0u, subdirectories(kRootId));
}

TEST_F(OpsDirectory, Materialize_WithoutItsParent_IsRefused) {
  EXPECT_EQ(wire::kDirAbsent, materialize("dir", Id::random(), kMember, Id::random()).status);
}

// As on a full disk: nothing may be in .voldfs/tmp that the next start would take for something cut off.
TEST_F(OpsDirectory, Materialize_ThatFindsNoPlace_LeavesNothing) {
  const Id above = made("above"), dir = Id::random();
  const unique_fd fd(::open((brick_ / "above").c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  int flags = FS_IMMUTABLE_FL, none = 0;
  ASSERT_EQ(0, ::ioctl(fd.get(), FS_IOC_SETFLAGS, &flags));
  const int refused = materialize("dir", dir, kMember, above).status;
  const int file = create("file", O_RDWR, Id::random(), dir).status;
  ASSERT_EQ(0, ::ioctl(fd.get(), FS_IOC_SETFLAGS, &none));
  EXPECT_EQ(EPERM, refused);
  EXPECT_EQ(wire::kDirAbsent, file);
  EXPECT_TRUE(std::filesystem::is_empty(brick_ / ".voldfs/tmp"));
  ASSERT_EQ(0, materialize("dir", dir, kMember, above).status);
  created("file", dir);
  brick_.restart();
  EXPECT_EQ(0, lookup("file", dir).status);
}

TEST_F(OpsDirectory, DirectoryInTmpWithFilesInIt_OutlivesAStart) {
  const Id dir = made("dir");
  created("file", dir);
  std::filesystem::rename(brick_ / "dir", brick_ / ".voldfs/tmp/" + dir.hex());
  brick_.restart();
  EXPECT_EQ(0, lookup("file", dir).status);
  EXPECT_TRUE(exists(".voldfs/parked/" + dir.hex() + "/file"));
  std::filesystem::create_directories(brick_ / ".voldfs/tmp/" + dir.hex() + "/again");
  brick_.restart();
  EXPECT_TRUE(std::filesystem::is_empty(brick_ / ".voldfs/tmp"));
  EXPECT_TRUE(exists(".voldfs/parked/" + dir.hex() + "~1/again"));
}

// Restored from a backup, it has another inode than the index knows.
TEST_F(OpsDirectory, Materialize_WhatTheIndexHasLost_IsFoundWithItsFiles) {
  const Id dir = Id::random();
  ASSERT_EQ(0, materialize("dir", dir, kMember).status);
  created("file", dir);
  brick_.stop();
  std::filesystem::remove(brick_ / ".voldfs/index/" + dir.hex().substr(0, 2) + "/" + dir.hex());
  brick_.start();
  EXPECT_EQ(wire::kDirAbsent, lookup("file", dir).status);
  ASSERT_EQ(0, materialize("dir", dir, kMember).status);
  EXPECT_EQ(0, lookup("file", dir).status);
  EXPECT_TRUE(exists("dir/file"));
}

TEST_F(OpsDirectory, Rmdir_Member_TakesTheSkeletonsAboveItAlong) {
  const Id kept = Id::random(), above = Id::random(), dir = Id::random(), other = Id::random();
  ASSERT_EQ(0, materialize("kept", kept, kMember).status);
  ASSERT_EQ(0, materialize("above", above, wire::kRoleSkeleton, kept).status);
  ASSERT_EQ(0, materialize("dir", dir, kMember, above).status);
  ASSERT_EQ(0, materialize("other", other, kMember, above).status);
  EXPECT_EQ(0, rmdir("", dir, wire::RemovePhase::kMember).status);
  EXPECT_TRUE(exists("kept/above"));
  EXPECT_EQ(0, rmdir("", other, wire::RemovePhase::kMember).status);
  EXPECT_FALSE(exists("kept/above"));
  EXPECT_TRUE(exists("kept"));
  // The directory lives on elsewhere, and comes back when something is below it.
  EXPECT_EQ(wire::kDirAbsent, materialize("new", Id::random(), kMember, above).status);
  EXPECT_EQ(0, materialize("above", above, wire::kRoleSkeleton, kept).status);
}

TEST_F(OpsDirectory, Materialize_WherePathsConflict_ParksWhatIsMereCopy) {
  const Id old_copy = Id::random(), new_copy = Id::random(), beside_file = Id::random();
  ASSERT_EQ(0, materialize("dir", old_copy, kMember).status);
  ASSERT_EQ(0, materialize("dir", new_copy, kMember).status);
  EXPECT_TRUE(exists(".voldfs/parked/" + old_copy.hex()));
  EXPECT_EQ(0, create("a", O_RDWR, Id::random(), old_copy).status);
  EXPECT_EQ(0, create("b", O_RDWR, Id::random(), new_copy).status);
  EXPECT_TRUE(exists("dir/b"));
  const Id file = created("file");
  ASSERT_EQ(0, materialize("file", beside_file, kMember).status);
  EXPECT_EQ(file, id_at("file"));
  EXPECT_EQ(0, create("c", O_RDWR, Id::random(), beside_file).status);
  // A name that this brick is the authority of takes its place from a copy.
  created("dir");
  EXPECT_TRUE(exists(".voldfs/parked/" + new_copy.hex()));
}

TEST_F(OpsDirectory, Refs_OfOldRecordsAndEpochs_AreRefused) {
  const Id dir = Id::random();
  ASSERT_EQ(0, materialize("dir", dir, kMember).status);
  const auto behind = brick_.call(Op::kLookup, wire::NameBody{{dir, 9, 1, 0}}, "x");
  EXPECT_EQ(wire::kDirBehind, behind.status);
  EXPECT_EQ(1u, behind.body<wire::DirBody>().dir.change);
  wire::MaterializeBody body{record(dir, kRootId, kMember), {}};
  body.record.change = 9, body.record.epoch = 2, body.attr.mode = S_IFDIR | 0700;
  EXPECT_EQ(0, brick_.call(Op::kDirRefresh, body, "dir").status);
  EXPECT_EQ(ENOENT, brick_.call(Op::kLookup, wire::NameBody{{dir, 9, 2, 0}}, "x").status);
  const auto old = brick_.call(Op::kLookup, wire::NameBody{{dir, 9, 1, 0}}, "x");
  EXPECT_EQ(wire::kEpochOld, old.status);
  EXPECT_EQ(2u, old.body<wire::DirBody>().dir.epoch);
}

TEST_F(OpsDirectory, DirUpdate_MovesACopyToItsNewPath) {
  const Id dir = Id::random(), to = made("to");
  ASSERT_EQ(0, materialize("dir", dir, kMember).status);
  created("file", dir);
  age("to");
  const auto before = mtime("to");
  EXPECT_EQ(0, brick_.call(Op::kDirUpdate, wire::DirUpdateBody{dir, to, Id::random(), 5}, "new").status);
  EXPECT_TRUE(exists("to/new/file"));
  EXPECT_TRUE(before == mtime("to"));
  EXPECT_EQ(0, brick_.call(Op::kDirUpdate, wire::DirUpdateBody{dir, to, Id::random(), 5}, "new").status);
}

// It has not heard of a chmod before the rename, and would not take that over when it is to be a member.
TEST_F(OpsDirectory, DirUpdate_OfAMereWay_ItsCounterStays) {
  const Id dir = Id::random();
  const uint64_t change = materialize("dir", dir, wire::kRoleSkeleton).body<wire::EntryBody>().dir.change;
  ASSERT_EQ(0, materialize("below", Id::random(), kMember, dir).status);
  const auto moved = brick_.call(Op::kDirUpdate, wire::DirUpdateBody{dir, kRootId, Id::random(), change + 1}, "new");
  ASSERT_EQ(0, moved.status);
  EXPECT_TRUE(exists("new/below"));
  EXPECT_EQ(change, moved.body<wire::EntryBody>().dir.change);
}

// Who renames it makes the way there first, and says it again; meanwhile another client's rmdir is refused.
TEST_F(OpsDirectory, DirUpdate_ParentComesLater_HomeFollowsThen) {
  const Id dir = made("dir"), to = Id::random(), txn = Id::random(), removal = Id::random();
  ASSERT_EQ(0, brick_.call(Op::kTxnMark, wire::MarkBody{ref(kRootId), txn, Id::random(), dir}, "dir").status);
  const wire::DirUpdateBody renamed{dir, to, txn, 0};
  const auto missed = brick_.call(Op::kDirUpdate, renamed, "new");
  ASSERT_EQ(0, missed.status);
  ASSERT_FALSE(missed.body<wire::EntryBody>().existed);
  ASSERT_EQ(0, materialize("to", to, wire::kRoleSkeleton).status);
  ASSERT_EQ(0, rmdir("new", dir, wire::RemovePhase::kBegin, removal, to).status);
  ASSERT_EQ(0, rmdir("new", dir, wire::RemovePhase::kCancel, removal, to).status);
  EXPECT_EQ(0, brick_.call(Op::kDirUpdate, renamed, "new").status);
  EXPECT_TRUE(exists("to/new"));
}

TEST_F(OpsDirectory, SetGrow_CountsOnceAndExports) {
  const Id dir = made("dir");
  const auto first = brick_.call(Op::kSetGrow, wire::SetGrowBody{dir, 7, 0, 0, 0});
  ASSERT_EQ(0, first.status);
  EXPECT_EQ("dir", first.reply.name);
  EXPECT_TRUE(first.body<wire::EntryBody>().dir.set.has(7));
  EXPECT_EQ(2u, first.body<wire::EntryBody>().dir.change);
  EXPECT_EQ(2u, brick_.call(Op::kSetGrow, wire::SetGrowBody{dir, 7, 0, 0, 0}).body<wire::EntryBody>().dir.change);
  const Id member = Id::random();
  materialize("member", member, kMember);
  EXPECT_EQ(wire::kDirAbsent, brick_.call(Op::kSetGrow, wire::SetGrowBody{member, 7, 0, 0, 0}).status);
}

// For a brick that may have nothing of it: from the top down, as that takes it.
TEST_F(OpsDirectory, SetGrow_WithPath_TellsWhatTheBrickNeeds) {
  const Id top = made("top"), middle = made("middle", top), dir = made("dir", middle);
  const auto told = brick_.call(Op::kSetGrow, wire::SetGrowBody{dir, 7, 2, 0, 0});
  ASSERT_EQ(0, told.status);
  EXPECT_TRUE(told.reply.header.flags & wire::kReplyFlagRequests);
  const auto path = wire::parse_batch(told.reply.data);
  ASSERT_TRUE(path.has_value());
  ASSERT_EQ(2u, path->size());
  EXPECT_EQ("middle", (*path)[0].name);
  EXPECT_EQ(wire::kRoleSkeleton, (*path)[0].as<wire::MaterializeBody>()->record.role);
  EXPECT_EQ("dir", (*path)[1].name);
  EXPECT_EQ(kMember, (*path)[1].as<wire::MaterializeBody>()->record.role);
}

// A copy is not behind for want of who else has joined.
TEST_F(OpsDirectory, SetGrows_CopiesNeedNotHear_OfOtherChangesTheyDo) {
  const Id dir = made("dir");
  const auto grown = [&](uint16_t ordinal) {
    const auto answer = brick_.call(Op::kSetGrow, wire::SetGrowBody{dir, ordinal, 0, 0, 0});
    return answer.body<wire::EntryBody>().dir.grown;
  };
  EXPECT_EQ(1u, grown(7));
  EXPECT_EQ(2u, grown(8));
  wire::SetattrBody chmod{};
  chmod.object.id = dir, chmod.valid = wire::kSetMode, chmod.attr.mode = 0700;
  ASSERT_EQ(0, brick_.call(Op::kSetattr, chmod).status);
  EXPECT_EQ(1u, grown(9));
}

TEST_F(OpsDirectory, Skeleton_TakesNoNames) {
  const Id dir = Id::random();
  ASSERT_EQ(0, materialize("dir", dir, wire::kRoleSkeleton).status);
  EXPECT_EQ(wire::kDirAbsent, create("file", O_RDWR, Id::random(), dir).status);
  ASSERT_EQ(0, materialize("dir", dir, kMember).status);
  EXPECT_EQ(0, create("file", O_RDWR, Id::random(), dir).status);
}

}  // namespace
}  // namespace voldfs::server
