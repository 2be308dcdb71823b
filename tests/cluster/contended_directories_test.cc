#include <fcntl.h>
#include <gtest/gtest.h>

#include <atomic>
#include <cstring>
#include <filesystem>
#include <functional>
#include <future>
#include <string>
#include <thread>

#include "tests/lib/meanwhile.h"

// A directory that one client removes while another one makes something in it: either it goes and the other hears so,
// or it lives on with what has been made.
namespace voldfs::test {
namespace {

namespace fs = std::filesystem;

class ContendedDirectories : public testing::Test {
 protected:
  // A directory of the root, at home on brick 1, as both mounts know it.
  void make_directory() {
    dir_ = mount_.directory(mount_.root, name_);
    others_ = look(other_, name_);
  }
  // The same, and its name is a stub on brick 2.
  void make_renamed_directory() {
    make_directory();
    ASSERT_EQ(mount_.rename(name_, renamed_), 0);
    mount_.volume->components().finished_txns.tell_all();
    others_ = look(other_, renamed_);
  }
  static dht::NodePtr look(TreeMount& mount, const std::string& name) {
    auto found = mount.volume->lookup(mount.root, name, kRoot);
    EXPECT_EQ(code(found), 0) << name;
    return found ? found->node : nullptr;
  }
  static int create(TreeMount& mount, const dht::NodePtr& dir, const std::string& name) {
    auto made = mount.volume->create(dir, name, 0644, O_RDWR | O_CREAT, kRoot);
    if (made) mount.volume->release(made->file, kRoot);
    return code(made);
  }
  static int rmdir(TreeMount& mount, const std::string& name) {
    return code(mount.volume->rmdir(mount.root, name, kRoot));
  }
  static bool is_phase(const wire::Request& request, wire::RemovePhase phase) {
    wire::RmdirBody body{};
    if (request.header().op != static_cast<uint16_t>(wire::Op::kRmdir) || request.body().size() != sizeof body)
      return false;
    std::memcpy(&body, request.body().data(), sizeof body);
    return body.phase == phase;
  }
  // Another client begins to remove the directory, and dies.
  void begin_removal_and_die() {
    TreeMount victim(cluster_);
    die_after(*victim.volume, 1);
    EXPECT_NE(rmdir(victim, name_), 0);
  }
  // Bricks 2 and 3 hold it too, and a file keeps it from being removed.
  void make_empty_at_2() {
    for (const uint16_t ordinal : {2, 3}) mount_.file(dir_, cluster_.name_at(ordinal, dir_));
    ASSERT_EQ(code(mount_.volume->unlink(dir_, cluster_.name_at(2, dir_), kRoot)), 0);
  }
  bool has_tombstone_at_2() const {
    const std::string id = dir_->id().hex();
    return fs::exists(fs::symlink_status(cluster_.brick_path(2) / ".voldfs/tombs" / id.substr(0, 2) / id));
  }
  // An rmdir is refused, and brick 2 does not hear so.
  void lose_cancellation_at_2() {
    mount_.volume->components().rpc.before_request = [](uint16_t brick, const wire::Request& request) -> Result<void> {
      return brick == 2 && is_phase(request, wire::RemovePhase::kCancel) ? fail(EIO) : Result<void>{};
    };
    EXPECT_EQ(rmdir(mount_, name_), EIO);
    mount_.volume->components().rpc.before_request = nullptr;
  }
  // These names and no other, each of them with its file, and nothing has been left on the bricks.
  void expect_tree(const Tree& expected) {
    TreeMount third(cluster_);
    const Tree found = third.tree();
    EXPECT_TRUE(matches(found, expected)) << text(found);
    for (uint16_t ordinal = 1; ordinal <= cluster_.count(); ++ordinal)
      for (const auto& parked : fs::directory_iterator(cluster_.brick_path(ordinal) / ".voldfs/parked"))
        EXPECT_TRUE(parked.is_directory()) << parked.path();  // a directory's copy may wait there
    EXPECT_EQ(cluster_.check(), "");
  }

  Cluster cluster_{Cluster::Options{.bricks = 3}};
  TreeMount mount_{cluster_}, other_{cluster_};
  const std::string name_ = cluster_.name_at(1, mount_.root, "d"), renamed_ = cluster_.name_at(2, mount_.root, "r"),
                    file_ = cluster_.name_at(3, mount_.root, "f");
  dht::NodePtr dir_, others_;
};

TEST_F(ContendedDirectories, FileMovedIntoOneThatIsBeingRemoved_IsNotLost) {
  make_renamed_directory();
  const Id id = other_.file(other_.root, file_);
  const std::string inside = cluster_.name_at(1, dir_);
  // It asks whether the directory lives, or is through.
  std::promise<void> heard;
  Meanwhile refused(other_, {{wire::Op::kTxnDecide, 1, [] {}}, {wire::Op::kDirGet, 1, [&] { heard.set_value(); }}});
  std::thread mover;
  int moved = 0;
  {
    Meanwhile meanwhile(mount_, {{wire::Op::kUnlink, 2, [&] {
                                    mover = std::thread([&] {
                                      moved =
                                          code(other_.volume->rename(other_.root, file_, others_, inside, 0, kRoot));
                                      if (!refused.all_done()) heard.set_value();
                                    });
                                    heard.get_future().wait();
                                  }}});
    EXPECT_EQ(rmdir(mount_, renamed_), 0);
    EXPECT_TRUE(meanwhile.all_done());
  }
  ASSERT_TRUE(mover.joinable());
  mover.join();
  EXPECT_EQ(moved, ENOENT);
  expect_tree({{file_, id}});
}

// It was thought to be given up, while its brick did not answer.
TEST_F(ContendedDirectories, RemovalTakenBackBeforeTheNameGoes_NameComesBack) {
  make_renamed_directory();
  other_.volume->components().settle_after_ms = 0;
  const std::string inside = cluster_.name_at(1, dir_);
  {
    Meanwhile meanwhile(mount_, {{wire::Op::kUnlink, 2, [&] { EXPECT_EQ(create(other_, others_, inside), 0); }}});
    EXPECT_EQ(rmdir(mount_, renamed_), ENOTEMPTY);
    EXPECT_TRUE(meanwhile.all_done());
  }
  expect_tree({{renamed_, dir_->id()}, {renamed_ + "/" + inside, Id{}}});
}

// Who removes it has learnt brick 2's names of the root meanwhile, at a time when this one was missing.
TEST_F(ContendedDirectories, RemovalTakenBackBeforeTheNameGoes_NameIsNotThoughtMissing) {
  make_renamed_directory();
  mount_.volume->components().settle_after_ms = 0;
  const auto file = [&](int i) { return cluster_.name_at(3, mount_.root, "f" + std::to_string(i)); };
  constexpr int kWalk = 8;  // files that are found before a lookup lists (dht/prefetch/walks.h)
  for (int i = 0; i < kWalk; ++i) mount_.file(mount_.root, file(i));
  const auto learn_names = [&] {
    for (int i = 0; i < kWalk; ++i) look(other_, file(i));
    EXPECT_EQ(code(other_.volume->lookup(other_.root, cluster_.name_at(2, other_.root, "x"), kRoot)), ENOENT);
    EXPECT_TRUE(other_.root->directory().names.grant_of_missing(renamed_, 2).may_be_kept);
  };
  ASSERT_EQ(code(other_.volume->getattr(other_.root, nullptr, kRoot)), 0);
  std::atomic<int> steps = 0;  // not by Meanwhile: the second one makes requests through the same mount
  other_.volume->components().rpc.before_request = [&](uint16_t, const wire::Request& request) -> Result<void> {
    if (request.header().op == static_cast<uint16_t>(wire::Op::kUnlink) && ++steps == 1) {
      EXPECT_EQ(create(mount_, dir_, cluster_.name_at(1, dir_)), 0);
    }
    if (is_phase(request, wire::RemovePhase::kCommit) && ++steps == 2) learn_names();
    return {};
  };
  EXPECT_EQ(rmdir(other_, renamed_), ENOTEMPTY);
  other_.volume->components().rpc.before_request = nullptr;
  EXPECT_EQ(steps, 2);
  EXPECT_EQ(look(other_, renamed_), others_);
}

// A rename over it, the commit of which was kept waiting for as long.
TEST_F(ContendedDirectories, RemovalTakenBackBeforeItIsReplaced_RenameIsRefused) {
  make_renamed_directory();
  other_.volume->components().settle_after_ms = 0;
  const std::string inside = cluster_.name_at(1, dir_), moved = cluster_.name_at(1, mount_.root, "moved");
  const Id moved_id = mount_.directory(mount_.root, moved)->id();
  {
    Meanwhile meanwhile(mount_, {{wire::Op::kTxnCommit, 2, [&] { EXPECT_EQ(create(other_, others_, inside), 0); }}});
    EXPECT_EQ(mount_.rename(moved, renamed_), ENOTEMPTY);
    EXPECT_TRUE(meanwhile.all_done());
  }
  expect_tree({{moved, moved_id}, {renamed_, dir_->id()}, {renamed_ + "/" + inside, Id{}}});
}

TEST_F(ContendedDirectories, FileMadeInOneThatHasBeenReplaced_HearsSo) {
  make_renamed_directory();
  other_.volume->components().settle_after_ms = 0;
  const std::string inside = cluster_.name_at(1, dir_), moved = cluster_.name_at(1, mount_.root, "moved");
  const Id moved_id = mount_.directory(mount_.root, moved)->id();
  {
    Meanwhile meanwhile(mount_, {{wire::Op::kTxnCommit, 2, [] {}},
                                 {wire::Op::kRmdir, 1, [&] { EXPECT_EQ(create(other_, others_, inside), ENOENT); }}});
    EXPECT_EQ(mount_.rename(moved, renamed_), 0);
    EXPECT_TRUE(meanwhile.all_done());
  }
  expect_tree({{renamed_, moved_id}});
}

TEST_F(ContendedDirectories, MissingNameInOneThatIsBeingRemoved_HomeHasLostItsPower_IsMissing) {
  make_directory();
  cluster_.reboot_host(1);
  const std::string missing = cluster_.name_at(1, dir_);
  bool is_asked = false;
  mount_.volume->components().rpc.before_request = [&](uint16_t, const wire::Request& request) -> Result<void> {
    if (!is_phase(request, wire::RemovePhase::kCommit)) return {};
    is_asked = true;
    EXPECT_EQ(code(other_.volume->lookup(others_, missing, kRoot)), ENOENT);
    return {};
  };
  EXPECT_EQ(rmdir(mount_, name_), 0);
  mount_.volume->components().rpc.before_request = nullptr;
  EXPECT_TRUE(is_asked);
}

TEST_F(ContendedDirectories, LinkedIntoOneThatIsBeingRemoved_IsThere) {
  make_directory();
  const Id id = mount_.file(mount_.root, file_);
  const std::string inside = cluster_.name_at(1, dir_);
  mount_.volume->components().settle_after_ms = 0;
  {
    Meanwhile meanwhile(mount_, {{wire::Op::kTxnCommit, 1, [&] { begin_removal_and_die(); }}});
    EXPECT_EQ(code(mount_.volume->link(look(mount_, file_), dir_, inside, kRoot)), 0);
    EXPECT_TRUE(meanwhile.all_done());
  }
  expect_tree({{file_, id}, {name_, dir_->id()}, {name_ + "/" + inside, id}});
}

// An rmdir that is refused takes out of the directory what no name leads to: not what is about to get its name.
class RefusedRemoval : public ContendedDirectories {
 protected:
  RefusedRemoval() {
    make_directory();
    kept_ = cluster_.name_at(1, dir_, "kept");
    kept_id_ = mount_.file(dir_, kept_);
    other_.volume->components().settle_after_ms = 0;
  }
  Meanwhile removal_before_the_commit() {
    return {mount_, {{wire::Op::kTxnCommit, 2, [&] { EXPECT_EQ(rmdir(other_, name_), ENOTEMPTY); }}}};
  }
  std::string kept_;
  Id kept_id_;
};

TEST_F(RefusedRemoval, FileThatIsBeingLinked_KeepsBothNames) {
  const Id id = mount_.file(mount_.root, file_);
  const std::string inside = cluster_.name_at(2, dir_);
  {
    Meanwhile meanwhile = removal_before_the_commit();
    EXPECT_EQ(code(mount_.volume->link(look(mount_, file_), dir_, inside, kRoot)), 0);
    EXPECT_TRUE(meanwhile.all_done());
  }
  EXPECT_EQ(code(mount_.volume->unlink(mount_.root, file_, kRoot)), 0);
  expect_tree({{name_, dir_->id()}, {name_ + "/" + kept_, kept_id_}, {name_ + "/" + inside, id}});
}

TEST_F(RefusedRemoval, FileThatIsBeingMadeElsewhere_IsThere) {
  cluster_.fail_operation(2, wire::Op::kCreate, ENOSPC);
  const std::string inside = cluster_.name_at(2, dir_);
  {
    Meanwhile meanwhile = removal_before_the_commit();
    EXPECT_EQ(create(mount_, dir_, inside), 0);
    EXPECT_TRUE(meanwhile.all_done());
  }
  expect_tree({{name_, dir_->id()}, {name_ + "/" + kept_, kept_id_}, {name_ + "/" + inside, Id{}}});
}

// Nobody has asked the other brick yet whether it is empty there.
TEST_F(ContendedDirectories, RenameOverOneWhoseRemovalHasBegun_NotEmpty_IsRefused) {
  make_directory();
  const std::string inside = cluster_.name_at(2, dir_), moved = cluster_.name_at(1, mount_.root, "moved");
  const Id id = mount_.file(dir_, inside), moved_id = mount_.directory(mount_.root, moved)->id();
  mount_.volume->components().settle_after_ms = 0;
  begin_removal_and_die();
  EXPECT_EQ(mount_.rename(moved, name_), ENOTEMPTY);
  expect_tree({{moved, moved_id}, {name_, dir_->id()}, {name_ + "/" + inside, id}});
}

// A file that is renamed out of it lies in it until that is cleaned up.
TEST_F(ContendedDirectories, LastNameHasLeft_RemovedBeforeTheCleanup_TheFileKeepsItsLinks) {
  make_directory();
  const Id id = mount_.file(mount_.root, file_);
  const std::string inside = cluster_.name_at(1, dir_), outside = cluster_.name_at(2, mount_.root, "outside");
  ASSERT_EQ(code(mount_.volume->link(look(mount_, file_), dir_, inside, kRoot)), 0);
  mount_.volume->components().finished_txns.tell_all();
  {
    Meanwhile meanwhile(mount_, {{wire::Op::kSettle, 3, [&] { EXPECT_EQ(rmdir(other_, name_), 0); }}});
    EXPECT_EQ(code(mount_.volume->rename(dir_, inside, mount_.root, outside, 0, kRoot)), 0);
    EXPECT_TRUE(meanwhile.all_done());
  }
  TreeMount third(cluster_);
  auto entry = third.volume->lookup(third.root, outside, kRoot);
  ASSERT_EQ(code(entry), 0);
  EXPECT_EQ(entry->attr.nlink, 2u);
  expect_tree({{file_, id}, {outside, id}});
}

// The first name on a brick takes that home lets it join the directory's set, which a removal forbids.
TEST_F(ContendedDirectories, FirstNameOnABrick_DirectoryRemovedByOthers_HearsSo) {
  make_directory();
  ASSERT_EQ(rmdir(other_, name_), 0);
  EXPECT_EQ(create(mount_, dir_, cluster_.name_at(2, dir_)), ENOENT);
  EXPECT_EQ(code(mount_.volume->mkdir(dir_, cluster_.name_at(3, dir_), 0755, kRoot)), ENOENT);
}

TEST_F(ContendedDirectories, FirstNameOnABrick_RemovalGivenUp_IsMade) {
  make_directory();
  mount_.file(dir_, cluster_.name_at(2, dir_));
  begin_removal_and_die();
  mount_.volume->components().settle_after_ms = 0;
  EXPECT_EQ(create(mount_, dir_, cluster_.name_at(3, dir_)), 0);
}

// One brick has not heard that the directory lives on.
TEST_F(ContendedDirectories, FirstNameOnABrick_RemovalRefused_CancellationLost_IsMade) {
  make_directory();  // as other_ knows it: on brick 1 alone
  make_empty_at_2();
  lose_cancellation_at_2();
  EXPECT_EQ(create(other_, others_, cluster_.name_at(2, dir_)), 0);
}

// Who makes a name hears of a removal that has ended, and takes its tombstone away: not that of the next removal, which
// begins meanwhile.
TEST_F(ContendedDirectories, RemovalThatHasEnded_IsTakenBack_TheNextOneIsNot) {
  make_directory();
  make_empty_at_2();
  lose_cancellation_at_2();
  ASSERT_TRUE(has_tombstone_at_2());
  {
    Meanwhile meanwhile(other_, {{wire::Op::kRmdir, 2, [&] { lose_cancellation_at_2(); }},
                                 {kAnyOp, 0, [&] { EXPECT_TRUE(has_tombstone_at_2()); }}});
    EXPECT_EQ(create(other_, others_, cluster_.name_at(2, dir_)), 0);
    EXPECT_TRUE(meanwhile.all_done());
  }
}

TEST_F(ContendedDirectories, FileRenamedIntoOneWhoseRemovalIsGivenUp_ComesToItsPath) {
  make_directory();
  const std::string there = cluster_.name_at(2, dir_, "there"), inside = cluster_.name_at(2, dir_, "inside");
  const Id there_id = mount_.file(dir_, there), id = mount_.file(mount_.root, file_);
  mount_.volume->components().settle_after_ms = 0;
  {
    Meanwhile meanwhile(mount_, {{wire::Op::kSetGrow, 1, [&] { begin_removal_and_die(); }}});
    EXPECT_EQ(code(mount_.volume->rename(mount_.root, file_, dir_, inside, 0, kRoot)), 0);
    EXPECT_TRUE(meanwhile.all_done());
  }
  expect_tree({{name_, dir_->id()}, {name_ + "/" + there, there_id}, {name_ + "/" + inside, id}});
}

// Two directories are moved into each other. Who is first has the volume's lock, and its brick is restarted meanwhile.
class ContendedDirectoriesFault : public ContendedDirectories {
 protected:
  // Right before this request of who is first, to brick 1. `to`: the brick of his new name.
  void move_into_each_other(wire::Op late, uint16_t to) {
    make_directory();
    const std::string name2 = cluster_.name_at(2, mount_.root);
    const dht::NodePtr dir2 = mount_.directory(mount_.root, name2), others2 = look(other_, name2);
    const std::string inside = cluster_.name_at(3, dir_), inside2 = cluster_.name_at(to, dir2);
    ASSERT_EQ(cluster_.map().root_home, 1);
    {
      Meanwhile meanwhile(mount_,
                          {{late, 1, [&] {
                              cluster_.kill(1);
                              cluster_.restart(1);
                              EXPECT_EQ(code(other_.volume->rename(other_.root, name2, others_, inside, 0, kRoot)), 0);
                            }}});
      EXPECT_EQ(code(mount_.volume->rename(mount_.root, name_, dir2, inside2, 0, kRoot)), EINVAL);
      EXPECT_TRUE(meanwhile.all_done());
    }
    expect_tree({{name_, dir_->id()}, {name_ + "/" + inside, dir2->id()}});
  }
};

TEST_F(ContendedDirectoriesFault, MovedIntoEachOther_LockForgottenByARestart_OneIsRefused) {
  move_into_each_other(wire::Op::kTxnMark, 3);
}

// Both of its names are of one brick, which could carry it out by itself.
TEST_F(ContendedDirectoriesFault, MovedIntoEachOther_CommitComesLate_OneIsRefused) {
  move_into_each_other(wire::Op::kTxnCommit, 1);
}

}  // namespace
}  // namespace voldfs::test
