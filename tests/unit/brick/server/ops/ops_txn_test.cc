#include <filesystem>

#include "brick/store/entry/txn_log.h"
#include "brick/store/disk/attributes/xattr.h"
#include "tests/lib/failing_call.h"
#include "tests/unit/brick/server/names_fixture.h"

namespace voldfs::server {
namespace {

class OpsTxn : public NamesTest {
 protected:
  // A rename to "new" of an object that lies on another brick.
  wire::TxnRecord prepared(const Id& object, const Id& replaced = {}, wire::TxnKind kind = wire::TxnKind::kRename,
                           wire::ObjectType type = wire::ObjectType::kFile) {
    wire::TxnRecord record{};
    record.txn = Id::random(), record.client = Id::random();
    record.from = {kRootId, other_}, record.to = {kRootId, here()};
    record.object.brick = other_, record.object.object = object, record.object.type = type;
    record.replaced.object = replaced;
    if (!replaced.is_none()) record.replaced.brick = here(), record.replaced.type = wire::ObjectType::kFile;
    record.kind = kind, record.state = wire::TxnState::kPrepared;
    EXPECT_EQ(0, brick_.call_names(Op::kTxnPrepare, record, "old", "new").status);
    return record;
  }
  // A directory's rename over this one.
  wire::TxnRecord prepared_over_directory(const Id& target) {
    wire::TxnRecord record{};
    record.txn = Id::random(), record.to = {kRootId, here()}, record.from = {kRootId, other_};
    record.object.brick = other_, record.object.object = Id::random();
    record.object.type = record.replaced.type = wire::ObjectType::kDirectory;
    record.replaced.object = target, record.replaced.brick = here();
    record.kind = wire::TxnKind::kRename, record.state = wire::TxnState::kPrepared;
    EXPECT_EQ(0, brick_.call_names(Op::kTxnPrepare, record, "old", "new").status);
    return record;
  }
  Id here() { return brick_.store().identity().brick; }
  Answer ask(Op op, const Id& txn) { return brick_.call(op, wire::TxnRef{txn, {}, {}}); }
  wire::TxnState state(const Id& txn) { return ask(Op::kTxnStatus, txn).body<wire::TxnRecord>().state; }
  wire::MarkBody mark(const Id& txn, const Id& expected) { return {ref(kRootId), txn, other_, expected}; }

  const Id other_ = Id::random();
};

TEST_F(OpsTxn, Commit_PutsThePreparedStubInPlace) {
  const Id object = Id::random();
  const auto record = prepared(object);
  EXPECT_EQ(ENOENT, lookup("new").status);
  EXPECT_EQ(wire::TxnState::kPrepared, state(record.txn));
  const auto committed = ask(Op::kTxnCommit, record.txn);
  ASSERT_EQ(0, committed.status);
  EXPECT_EQ("old", committed.reply.name);
  EXPECT_EQ("new", committed.reply.name2);
  const auto entry = lookup("new").body<wire::EntryBody>();
  EXPECT_EQ(wire::EntryKind::kStub, entry.kind);
  EXPECT_EQ(object, entry.link.object);
  EXPECT_EQ(wire::LinkState::kPending, entry.link.state);
  EXPECT_EQ(0, ask(Op::kTxnCommit, record.txn).status);  // said again
  EXPECT_EQ(wire::kTxnDecided, ask(Op::kTxnAbort, record.txn).status);
  brick_.restart();
  EXPECT_EQ(wire::TxnState::kCommitted, state(record.txn));
  EXPECT_EQ(0, ask(Op::kTxnFinish, record.txn).status);
  EXPECT_EQ(0, ask(Op::kTxnFinish, record.txn).status);
  EXPECT_EQ(wire::LinkState::kCommitted, lookup("new").body<wire::EntryBody>().link.state);
  EXPECT_EQ(wire::kTxnUnknown, ask(Op::kTxnStatus, record.txn).status);
}

TEST_F(OpsTxn, MarkedDirectory_CtimeMovesOnlyIfItIsRenamed) {
  const Id dir = made("old"), refused = Id::random(), committed = Id::random();
  const auto before = ctime_at("old");
  await_next_tick();
  ASSERT_EQ(0, brick_.call(Op::kTxnMark, mark(refused, dir), "old").status);
  ASSERT_EQ(0, brick_.call(Op::kTxnUnmark, mark(refused, dir), "old").status);
  EXPECT_EQ(before, ctime_at("old"));

  ASSERT_EQ(0, brick_.call(Op::kTxnMark, mark(committed, dir), "old").status);
  wire::DirUpdateBody renamed{};
  renamed.id = dir, renamed.parent = kRootId, renamed.txn = committed;
  const auto answer = brick_.call(Op::kDirUpdate, renamed, "new");
  ASSERT_EQ(0, answer.status);
  const auto attr = answer.body<wire::EntryBody>().attr;
  EXPECT_LT(before, std::pair(attr.ctime, attr.ctime_ns));
}

// The home of "above/old" has heard of its rename, and waits for the new parent to come to this brick.
class OpsTxnUnmovedHome : public OpsTxn {
 protected:
  OpsTxnUnmovedHome() {
    const Id txn = Id::random();
    EXPECT_EQ(0, brick_.call(Op::kTxnMark, wire::MarkBody{ref(above_), txn, other_, dir_}, "old").status);
    EXPECT_EQ(0, brick_.call(Op::kDirUpdate, wire::DirUpdateBody{dir_, new_parent_, txn, 0}, "new").status);
    EXPECT_EQ(0, materialize("parent", new_parent_, wire::kRoleMember).status);
    EXPECT_EQ(1U, subdirectories(above_));
  }

  const Id above_ = made("above"), dir_ = made("old", above_), new_parent_ = Id::random();
};

TEST_F(OpsTxnUnmovedHome, Removed_OldParentCountsOneLess) {
  ASSERT_EQ(0, rmdir("new", dir_, wire::RemovePhase::kWhole, {}, new_parent_).status);
  EXPECT_EQ(0U, subdirectories(above_));
}

TEST_F(OpsTxnUnmovedHome, RenamedAgain_OldParentCountsOneLess) {
  ASSERT_EQ(0, brick_.call(Op::kDirUpdate, wire::DirUpdateBody{dir_, new_parent_, Id::random(), 0}, "newer").status);
  EXPECT_TRUE(exists("parent/newer"));
  EXPECT_EQ(0U, subdirectories(above_));
  EXPECT_TRUE(lookup("newer", new_parent_).body<wire::EntryBody>().dir.role & wire::kRoleOffHash);
}

TEST_F(OpsTxnUnmovedHome, OldParentMovesIntoIt_OldParentCountsOneLess) {
  ASSERT_EQ(0, rename("above", "below", 0, kRootId, dir_, above_).status);
  EXPECT_EQ(0U, subdirectories(above_));
}

TEST_F(OpsTxn, Prepare_TombstonesCannotBeRead_IsTheError) {
  auto record = prepared(Id::random());
  record.txn = Id::random();
  test::with_failing_call({SYS_faccessat2, EIO},
                          [&] { EXPECT_EQ(EIO, brick_.call_names(Op::kTxnPrepare, record, "old", "other").status); });
}

TEST_F(OpsTxn, Status_StubCannotBeLookedAt_IsTheErrorAndNotCommitted) {
  const auto record = prepared(Id::random());
  test::with_failing_call({SYS_newfstatat, EIO}, [&] {
    EXPECT_EQ(EIO, ask(Op::kTxnStatus, record.txn).status);
    EXPECT_EQ(EIO, ask(Op::kTxnCommit, record.txn).status);
  });
  EXPECT_EQ(wire::TxnState::kPrepared, state(record.txn));
}

TEST_F(OpsTxn, PendingStub_RecordCannotBeRead_IsUnsettled) {
  const auto record = prepared(Id::random());
  ASSERT_EQ(0, ask(Op::kTxnCommit, record.txn).status);
  const auto entry = lookup("new").body<wire::EntryBody>();
  const store::RootScope root;
  ASSERT_TRUE(store::remove_xattr_at(brick_.store().txn(), record.txn.hex().c_str(), store::kXattrTxn));
  EXPECT_TRUE(store::is_unsettled(brick_.store(), entry));
}

TEST_F(OpsTxn, Decide_PutsTheStubInPlace_OrLeavesNothing) {
  wire::TxnRecord record = prepared(Id::random());
  ASSERT_EQ(0, ask(Op::kTxnAbort, record.txn).status);
  ASSERT_EQ(0, ask(Op::kTxnFinish, record.txn).status);
  const auto decide = [&](const Id& txn) {
    record.txn = txn;
    return brick_.call_names(Op::kTxnDecide, record, "old", "new");
  };
  const Id intruder = created("new");
  const auto refused = decide(Id::random());
  EXPECT_EQ(wire::kOtherId, refused.status);
  EXPECT_EQ(intruder, refused.body<wire::EntryBody>().object.id);
  EXPECT_EQ(wire::kTxnUnknown, ask(Op::kTxnStatus, record.txn).status);
  ASSERT_EQ(0, unlink("new").status);
  const auto decided = decide(Id::random());
  ASSERT_EQ(0, decided.status);
  EXPECT_EQ("new", decided.reply.name2);
  EXPECT_EQ(wire::TxnState::kCommitted, state(record.txn));
  EXPECT_EQ(record.object.object, lookup("new").body<wire::EntryBody>().link.object);
  EXPECT_EQ(0, decide(record.txn).status);  // said again
  EXPECT_EQ(wire::kTxnDecided, ask(Op::kTxnRefuse, record.txn).status);
}

TEST_F(OpsTxn, Refuse_WinsOverADecisionThatComesLate) {
  wire::TxnRecord record = prepared(Id::random());
  EXPECT_EQ(wire::kTxnDecided, ask(Op::kTxnRefuse, record.txn).status);
  record.txn = Id::random();
  EXPECT_EQ(0, ask(Op::kTxnRefuse, record.txn).status);
  brick_.restart();
  EXPECT_EQ(wire::kTxnDecided, brick_.call_names(Op::kTxnDecide, record, "old", "new").status);
  EXPECT_EQ(wire::kTxnDecided, brick_.call_names(Op::kTxnPrepare, record, "old", "new").status);
  EXPECT_EQ(ENOENT, lookup("new").status);
}

TEST_F(OpsTxn, Abort_WinsOverACommitThatComesLate) {
  const auto record = prepared(Id::random());
  EXPECT_EQ(EBUSY, ask(Op::kTxnFinish, record.txn).status);
  EXPECT_EQ(0, ask(Op::kTxnAbort, record.txn).status);
  EXPECT_EQ(0, ask(Op::kTxnAbort, record.txn).status);
  EXPECT_EQ(wire::kTxnDecided, ask(Op::kTxnCommit, record.txn).status);
  EXPECT_EQ(ENOENT, lookup("new").status);
  EXPECT_EQ(0, ask(Op::kTxnFinish, record.txn).status);
  EXPECT_EQ(wire::kTxnUnknown, ask(Op::kTxnCommit, record.txn).status);
}

TEST_F(OpsTxn, Commit_WhenTheNameLeadsElsewhereThanPrepared_IsRefused) {
  const auto record = prepared(Id::random());
  const Id intruder = created("new");
  const auto answer = ask(Op::kTxnCommit, record.txn);
  EXPECT_EQ(wire::kOtherId, answer.status);
  EXPECT_EQ(intruder, answer.body<wire::EntryBody>().object.id);
  EXPECT_EQ(wire::TxnState::kPrepared, state(record.txn));
}

TEST_F(OpsTxn, Commit_OverAnOpenFile_KeepsIt) {
  const auto old = create("new").body<wire::EntryBody>();
  const auto record = prepared(Id::random(), old.object.id);
  ASSERT_EQ(0, ask(Op::kTxnCommit, record.txn).status);
  EXPECT_TRUE(exists(".voldfs/open/" + old.object.id.hex()));
  EXPECT_EQ(wire::EntryKind::kStub, lookup("new").body<wire::EntryBody>().kind);
}

TEST_F(OpsTxn, Commit_OverADirectory_NeedsItEmpty) {
  const Id target = made("new");
  created("file", target);
  const auto record = prepared_over_directory(target);
  EXPECT_EQ(ENOTEMPTY, ask(Op::kTxnCommit, record.txn).status);
  unlink("file", 0, {}, target);
  ASSERT_EQ(0, ask(Op::kTxnCommit, record.txn).status);
  EXPECT_EQ(record.object.object, lookup("new").body<wire::EntryBody>().link.object);
  EXPECT_EQ(wire::kDirRemoved, create("late", O_RDWR, Id::random(), target).status);
  EXPECT_EQ(1u, subdirectories(kRootId));
}

// Whoever else removes it may still hear from the other brick that it is not empty.
TEST_F(OpsTxn, Commit_OverADirectoryThatOthersHold_TakesThatItHasBegunTheRemoval) {
  const Id target = made("new"), remover = Id::random();
  ASSERT_EQ(0, brick_.call(Op::kSetGrow, wire::SetGrowBody{target, 2, 0, 0, 0}).status);
  const auto record = prepared_over_directory(target);
  ASSERT_EQ(0, rmdir("new", target, wire::RemovePhase::kBegin, remover).status);
  EXPECT_EQ(wire::kOtherId, ask(Op::kTxnCommit, record.txn).status);
  ASSERT_EQ(0, rmdir("new", target, wire::RemovePhase::kCancel, remover).status);
  ASSERT_EQ(0, rmdir("new", target, wire::RemovePhase::kBegin, record.txn).status);
  EXPECT_EQ(0, ask(Op::kTxnCommit, record.txn).status);
}

TEST_F(OpsTxn, Mark_OfAFileThatHasOneUnderAnotherName_TellsOfThatOne) {
  const Id object = created("old"), txn = Id::random();
  const auto handle = lookup("old").body<wire::EntryBody>().object;
  ASSERT_EQ(0, brick_.call(Op::kLink, wire::LinkBody{ref(kRootId), handle, 0, 0, {}}, "second").status);
  ASSERT_EQ(0, brick_.call(Op::kTxnMark, mark(txn, object), "old").status);
  const auto refused = brick_.call(Op::kTxnMark, mark(Id::random(), object), "second");
  ASSERT_EQ(EBUSY, refused.status);
  const auto met = refused.body<wire::MarkBody>();
  EXPECT_EQ(kRootId, met.dir.id);
  EXPECT_EQ(txn, met.txn);
  EXPECT_EQ(other_, met.authority);
  EXPECT_EQ("old", refused.reply.name);
}

TEST_F(OpsTxn, Mark_WhereThatOfANameThatHasGoneLies_TakesItsPlace) {
  const Id object = created("old"), txn = Id::random();
  const store::Leaving dead{kRootId, Id::random(), other_, "gone"};
  ASSERT_TRUE(store::set_xattr_at(AT_FDCWD, (brick_ / "old").c_str(), store::kXattrLeaving, store::encode_leaving(dead))
                  .has_value());
  EXPECT_EQ(0, lookup("old").body<wire::EntryBody>().leaving);
  ASSERT_EQ(0, brick_.call(Op::kTxnMark, mark(txn, object), "old").status);
  EXPECT_EQ(txn, lookup("old").body<wire::EntryBody>().link.txn);
}

TEST_F(OpsTxn, Mark_IsToldUntilTheNameLeaves) {
  const Id object = created("old"), txn = Id::random();
  EXPECT_EQ(wire::kOtherId, brick_.call(Op::kTxnMark, mark(txn, Id::random()), "old").status);
  ASSERT_EQ(0, brick_.call(Op::kTxnMark, mark(txn, object), "old").status);
  ASSERT_EQ(0, brick_.call(Op::kTxnMark, mark(txn, object), "old").status);
  EXPECT_EQ(wire::kLeaving, brick_.call(Op::kTxnMark, mark(Id::random(), object), "old").status);
  const auto entry = lookup("old").body<wire::EntryBody>();
  EXPECT_EQ(1, entry.leaving);
  EXPECT_EQ(txn, entry.link.txn);
  EXPECT_EQ(other_, entry.link.brick);
  EXPECT_EQ(wire::kLeaving, unlink("old").status);
  EXPECT_EQ(wire::kLeaving, rename("old", "x").status);
  EXPECT_EQ(0, brick_.call(Op::kTxnUnmark, mark(txn, object), "old").status);
  EXPECT_EQ(0, lookup("old").body<wire::EntryBody>().leaving);
}

TEST_F(OpsTxn, Leave_ObjectGoesToParkedAndIsSettledUnderItsNewName) {
  const Id object = created("old"), txn = Id::random(), dir = Id::random();
  const auto handle = lookup("old").body<wire::EntryBody>().object;
  ASSERT_EQ(0, materialize("dir", dir, wire::kRoleMember).status);
  ASSERT_EQ(0, brick_.call(Op::kTxnMark, mark(txn, object), "old").status);
  ASSERT_EQ(0, brick_.call(Op::kTxnLeave, mark(txn, object), "old").status);
  ASSERT_EQ(0, brick_.call(Op::kTxnLeave, mark(txn, object), "old").status);
  EXPECT_EQ(ENOENT, lookup("old").status);
  EXPECT_EQ(0, brick_.call(Op::kGetattr, wire::ObjectBody{handle, 0, 0}).status);  // found by its handle all the while
  age("dir");
  const auto before = mtime("dir");
  const wire::SettleBody body{handle, kRootId, dir, {}, txn};
  ASSERT_EQ(0, brick_.call_names(Op::kSettle, body, "old", "new").status);
  ASSERT_EQ(0, brick_.call_names(Op::kSettle, body, "old", "new").status);
  EXPECT_TRUE(exists("dir/new"));
  EXPECT_EQ(before.tv_sec, mtime("dir").tv_sec);
  EXPECT_EQ(0, lookup("new", dir).body<wire::EntryBody>().leaving);
}

TEST_F(OpsTxn, Settle_InACopyThatHasNotJoinedItsSet_IsRefusedUntilItHas) {
  const Id object = created("old"), txn = Id::random(), dir = Id::random();
  const wire::SettleBody body{lookup("old").body<wire::EntryBody>().object, kRootId, dir, {}, txn};
  ASSERT_EQ(0, materialize("dir", dir, wire::kRoleSkeleton).status);
  ASSERT_EQ(0, brick_.call(Op::kTxnMark, mark(txn, object), "old").status);
  EXPECT_EQ(wire::kDirAbsent, brick_.call_names(Op::kSettle, body, "old", "new").status);
  ASSERT_EQ(0, materialize("dir", dir, wire::kRoleMember).status);
  EXPECT_EQ(0, brick_.call_names(Op::kSettle, body, "old", "new").status);
  EXPECT_TRUE(exists("dir/new"));
}

TEST_F(OpsTxn, Settle_BeforeLeave_TakesTheNameAlong) {
  const Id object = created("old"), txn = Id::random();
  const auto handle = lookup("old").body<wire::EntryBody>().object;
  ASSERT_EQ(0, brick_.call(Op::kTxnMark, mark(txn, object), "old").status);
  ASSERT_EQ(0,
            brick_.call_names(Op::kSettle, wire::SettleBody{handle, kRootId, kRootId, {}, txn}, "old", "new").status);
  EXPECT_EQ(ENOENT, lookup("old").status);
  EXPECT_EQ(object, id_at("new"));
  created("old");  // somebody else's by now
  ASSERT_EQ(0, brick_.call(Op::kTxnLeave, mark(txn, object), "old").status);
  EXPECT_EQ(0, lookup("old").status);
}

TEST_F(OpsTxn, Settle_OverTheStubThatLedToIt_AndOverNothingElse) {
  const Id object = created("old");
  const auto handle = lookup("old").body<wire::EntryBody>().object;
  const auto record = prepared(object);
  ASSERT_EQ(0, ask(Op::kTxnCommit, record.txn).status);
  created("other");
  EXPECT_EQ(wire::kOtherId,
            brick_.call_names(Op::kSettle, wire::SettleBody{handle, kRootId, kRootId, {}, {}}, "old", "other").status);
  ASSERT_EQ(0, brick_.call_names(Op::kSettle, wire::SettleBody{handle, kRootId, kRootId, {}, {}}, "old", "new").status);
  EXPECT_EQ(wire::EntryKind::kObject, lookup("new").body<wire::EntryBody>().kind);
  EXPECT_EQ(0, ask(Op::kTxnFinish, record.txn).status);
}

TEST_F(OpsTxn, Commit_OfAnExchange_ParksTheObjectThatLivesOn) {
  const Id here_object = created("new"), there_object = Id::random();
  const auto handle = lookup("new").body<wire::EntryBody>().object;
  const auto record = prepared(there_object, here_object, wire::TxnKind::kExchange);
  ASSERT_EQ(0, ask(Op::kTxnCommit, record.txn).status);
  EXPECT_EQ(there_object, lookup("new").body<wire::EntryBody>().link.object);
  ASSERT_EQ(0, brick_.call_names(Op::kSettle, wire::SettleBody{handle, kRootId, kRootId, {}, {}}, "new", "old").status);
  EXPECT_EQ(here_object, id_at("old"));
}

TEST_F(OpsTxn, List_TellsOfAll) {
  prepared(Id::random());
  const auto answer = brick_.call(Op::kTxnList, wire::TxnRef{});
  ASSERT_EQ(0, answer.status);
  EXPECT_EQ((sizeof(wire::TxnRecord) + 8 + 6 + 7) / 8 * 8, answer.reply.data.size());
}

TEST_F(OpsTxn, VolumeLock_IsOneTransactionsAtATime) {
  const Id one = Id::random(), two = Id::random();
  EXPECT_EQ(0, brick_.call(Op::kVolumeLock, wire::VolumeLockBody{1, 0, one}).status);
  EXPECT_EQ(0, brick_.call(Op::kVolumeLock, wire::VolumeLockBody{1, 0, one}).status);
  EXPECT_EQ(EAGAIN, brick_.call(Op::kVolumeLock, wire::VolumeLockBody{1, 0, two}).status);
  EXPECT_EQ(0, brick_.call(Op::kVolumeLock, wire::VolumeLockBody{0, 0, one}).status);
  EXPECT_EQ(0, brick_.call(Op::kVolumeLock, wire::VolumeLockBody{1, 0, two}).status);
}

TEST_F(OpsTxn, VolumeLock_AfterARestart_IsKeptForWhoMayHaveHadIt) {
  store::RootScope root;
  std::filesystem::create_directory(brick_ / ".voldfs/sessions");
  std::ofstream(brick_ / ".voldfs/sessions/1") << "a client was there";
  brick_.restart();
  EXPECT_EQ(wire::kGrace, brick_.call(Op::kVolumeLock, wire::VolumeLockBody{1, 0, Id::random()}).status);
}

}  // namespace
}  // namespace voldfs::server
