#include "tests/cluster/power_loss.h"

#include <future>
#include <thread>

// Files and their names.
namespace voldfs::test {
namespace {

// A file of brick 1 whose name is another brick's stub, while a mount removes it: the stub has gone, and the file stays
// until end().
class HeldRemoval {
 public:
  HeldRemoval(Cluster& cluster, const std::string& name) : faults_(cluster.brick(1).faults()), mount_(cluster.mount()) {
    faults_.dial(wire::Op::kUnlink).hold_before = 1;
    removed_ =
        std::async(std::launch::async, [this, name] { return code(mount_->unlink(mount_->root(), name, kRoot)); });
    EXPECT_TRUE(wait_until(kDeadlineMs, [this] { return faults_.held == 1; }));
  }
  ~HeldRemoval() { end(); }
  void end() {
    if (!removed_.valid()) return;  // the brick may have gone, too
    faults_.release = true;
    removed_.wait();
  }
  int result() {  // at the end, and the mount goes
    end();
    const int result = removed_.get();
    mount_.reset();
    return result;
  }

 private:
  server::Faults& faults_;
  std::unique_ptr<dht::Volume> mount_;
  std::future<int> removed_;
};

TEST_F(PowerLossFault, RenameLostWhereTheFileIs_OldNameRemovedAtOnce_NewOneKeepsTheContent) {
  const std::string old_name = at(1), name = at(2);
  make_file(volume_->root(), old_name);
  lose_rename(old_name, name);
  EXPECT_EQ(code(volume_->unlink(volume_->root(), old_name, kRoot)), 0);
  EXPECT_EQ(content(name), old_name);
  cluster_.restart(1);
  EXPECT_EQ(content(name), old_name);
  scrub(1);
  EXPECT_EQ(content(name), old_name);
  EXPECT_EQ(list(volume_->root()), Names{name});
  EXPECT_TRUE(fs::is_empty(cluster_.brick_path(1) / ".voldfs/open"));
  EXPECT_EQ(check(), "");
}

// The brick with the new name was away for so long that the others have gone on without it.
TEST_F(PowerLossFault, RenameLostWhereTheFileIs_ScrubbedWithoutTheOther_NewNameKeepsTheContent) {
  for (const bool is_back : {false, true}) {
    SCOPED_TRACE(is_back ? "removed when it is back" : "removed before");
    const std::string old_name = at(1, is_back ? "c" : "a"), name = at(2, is_back ? "d" : "b");
    make_file(volume_->root(), old_name);
    lose_rename(old_name, name);
    const auto remove = [&] { EXPECT_EQ(code(volume_->unlink(volume_->root(), old_name, kRoot)), 0); };
    if (!is_back) remove();
    cluster_.brick(1).scrubbed(false);
    cluster_.brick(1).scrub_begins();
    if (is_back) remove();
    scrub(1);
    EXPECT_EQ(content(name), old_name);
  }
  EXPECT_EQ(check(), "");
}

TEST_F(PowerLossFault, RenameLostWhereTheFileIs_Scrub_BothNamesAreLinks) {
  const std::string old_name = at(1), name = at(2);
  make_file(volume_->root(), old_name);
  lose_rename(old_name, name);
  scrub(1);
  EXPECT_EQ(list(volume_->root()), (Names{old_name, name}));
  EXPECT_EQ(code(volume_->unlink(volume_->root(), old_name, kRoot)), 0);
  EXPECT_EQ(content(name), old_name);
  EXPECT_EQ(check(), "");
}

TEST_F(PowerLossFault, RenameLostWhereTheFileIs_NoRoomForTheNewName_OldOneRemoved_ContentIsKept) {
  const std::string old_name = at(1), name = at(2), other = at(1, "m");
  make_file(volume_->root(), old_name);
  lose_rename(old_name, name);
  make_file(volume_->root(), other);  // when nobody reclaims any more
  cluster_.fail_operation(1, wire::Op::kSettle, ENOSPC);
  std::optional<std::vector<Id>> unnamed;
  EXPECT_EQ(code(try_to_scrub(1, &unnamed)), ENOSPC);
  ASSERT_TRUE(unnamed);
  cluster_.brick(1).scrub_unfinished(*unnamed);
  cluster_.fail_operation(1, wire::Op::kSettle, 0);
  cluster_.brick(1).scrub_begins();
  for (const std::string& removed : {old_name, other})
    EXPECT_EQ(code(volume_->unlink(volume_->root(), removed, kRoot)), 0);
  EXPECT_EQ(std::distance(fs::directory_iterator(path(1, ".voldfs/open")), {}), 1);
  scrub(1);
  EXPECT_EQ(content(name), old_name);
  EXPECT_TRUE(fs::is_empty(path(1, ".voldfs/open")));
  EXPECT_EQ(check(), "");
}

TEST_F(PowerLossFault, RenameLostWhereTheFileIs_RenamedOnceMore_NewestNameKeepsTheContent) {
  const std::string old_name = at(1), name = at(2), newest = at(1, "m");
  make_file(volume_->root(), old_name);
  lose_rename(old_name, name);
  ASSERT_EQ(rename(name, newest), 0);
  scrub(1);
  EXPECT_EQ(code(volume_->unlink(volume_->root(), old_name, kRoot)), 0);
  EXPECT_EQ(content(newest), old_name);
  EXPECT_EQ(list(volume_->root()), Names{newest});
  EXPECT_EQ(check(), "");
}

// The brick of the old name has taken that away, and the new one is not there: nobody else knows of either.
TEST_F(PowerLossFault, RenameToItsOwnBricksNameLost_Scrub_FileHasTheOldNameAgain) {
  const std::string first = at(1), old_name = at(2), name = at(1, "m");
  make_file(volume_->root(), first);
  ASSERT_EQ(rename(first, old_name), 0);
  lose_rename(old_name, name);
  scrub(1);
  EXPECT_EQ(list(volume_->root()), Names{old_name});
  EXPECT_EQ(content(old_name), first);
  EXPECT_EQ(check(), "");
}

// As ext4 remounts it that has met an error.
TEST_F(PowerLossFault, RenameToItsOwnBricksNameLost_OtherDiskIsReadOnly_ScrubIsNotDone) {
  const std::string first = at(1), old_name = at(2), name = at(1, "m");
  make_file(volume_->root(), first);
  ASSERT_EQ(rename(first, old_name), 0);
  lose_rename(old_name, name);
  cluster_.fail_operation(2, wire::Op::kStubMake, EROFS);
  EXPECT_EQ(code(try_to_scrub(1)), EROFS);
  cluster_.fail_operation(2, wire::Op::kStubMake, 0);
  scrub(1);
  EXPECT_EQ(content(old_name), first);
  EXPECT_EQ(check(), "");
}

// The stub has gone, and the file follows between the scrub's two looks.
TEST_F(PowerLossFault, FileIsRemovedWhileTheScrubIsThere_ItsNameStaysGone) {
  const std::string first = at(1), name = at(2);
  make_file(volume_->root(), first);
  ASSERT_EQ(rename(first, name), 0);
  power_returns(1);
  HeldRemoval removal(cluster_, name);
  int looks = 0;
  volume_->components().rpc.before_request = [&, own = std::this_thread::get_id()](
                                                 uint16_t ordinal, const wire::Request& request) -> Result<void> {
    const bool is_look = request.header().op == static_cast<uint16_t>(wire::Op::kLookup) && request.name() == name;
    if (std::this_thread::get_id() != own || ordinal != 2 || !is_look || ++looks != 2) return {};
    removal.end();
    return {};
  };
  scrub(1);
  volume_->components().rpc.before_request = nullptr;
  EXPECT_EQ(removal.result(), 0);
  EXPECT_EQ(code(volume_->lookup(volume_->root(), name, kRoot)), ENOENT);
  EXPECT_EQ(check(), "");
}

// The stub has gone, and somebody who looks for the name finds the file.
TEST_F(PowerLossFault, FileIsRemovedWhileItsNameIsLookedUp_ItsNameStaysGone) {
  const std::string first = at(1), name = at(2);
  make_file(volume_->root(), first);
  ASSERT_EQ(rename(first, name), 0);
  power_returns(2);
  HeldRemoval removal(cluster_, name);
  EXPECT_EQ(code(volume_->lookup(volume_->root(), name, kRoot)), 0);
  EXPECT_EQ(removal.result(), 0);
  EXPECT_EQ(code(volume_->lookup(volume_->root(), name, kRoot)), ENOENT);
  EXPECT_EQ(check(), "");
}

// The stub that it left behind is what has come back.
TEST_F(PowerLossFault, RenameLostWhereTheFileIsNot_Scrub_ItHasItsNewNameAlone) {
  const std::string first = at(2), old_name = at(1), name = at(2, "m");
  make_file(volume_->root(), first);
  ASSERT_EQ(rename(first, old_name), 0);
  fs::create_hard_link(path(1, old_name), path(1, ".voldfs/stub"));
  ASSERT_EQ(rename(old_name, name), 0);
  fs::rename(path(1, ".voldfs/stub"), path(1, old_name));
  power_returns(1);
  scrub(1);
  EXPECT_EQ(list(volume_->root()), Names{name});
  EXPECT_EQ(content(name), first);
  EXPECT_EQ(check(), "");
}

TEST_F(PowerLossFault, LinkLost_WhoMadeItIsDead_Scrub_ItIsMadeAgain) {
  const std::string name = at(1), link = at(2);
  make_file(volume_->root(), name);
  auto file = volume_->lookup(volume_->root(), name, kRoot);
  ASSERT_EQ(code(file), 0);
  volume_->components().rpc.before_request = [dead = std::make_shared<std::atomic<bool>>(false)](
                                                 uint16_t, const wire::Request& request) -> Result<void> {
    const bool commits = request.header().op == static_cast<uint16_t>(wire::Op::kTxnCommit);
    if (dead->exchange(*dead || commits)) return fail(EIO);
    return {};
  };
  (void)volume_->link(file->node, volume_->root(), link, kRoot);
  ASSERT_TRUE(fs::exists(path(2, link)));
  fs::remove(path(1, link));
  power_returns(1);
  volume_->components().settle_after_ms = 0;
  scrub(1);
  EXPECT_EQ(code(volume_->unlink(volume_->root(), name, kRoot)), 0);
  EXPECT_EQ(content(link), name);
  EXPECT_EQ(check(), "");
}

TEST_F(PowerLossFault, LinkLostWhereTheFileIs_Scrub_ItIsMadeAgain) {
  const std::string name = at(1), link = at(2);
  make_file(volume_->root(), name);
  auto file = volume_->lookup(volume_->root(), name, kRoot);
  ASSERT_EQ(code(file), 0);
  ASSERT_EQ(code(volume_->link(file->node, volume_->root(), link, kRoot)), 0);
  volume_->components().finished_txns.tell_all();
  fs::remove(path(1, link));
  power_returns(1);
  scrub(1);
  EXPECT_EQ(code(volume_->unlink(volume_->root(), name, kRoot)), 0);
  EXPECT_EQ(content(link), name);
  EXPECT_EQ(check(), "");
}

TEST_F(PowerLossFault, RemovedFilesSpace_ComesBackWithTheScrub) {
  const std::string name = at(1);
  make_file(volume_->root(), name);
  power_returns(1);
  EXPECT_EQ(code(volume_->unlink(volume_->root(), name, kRoot)), 0);
  EXPECT_FALSE(fs::is_empty(cluster_.brick_path(1) / ".voldfs/open"));
  scrub(1);
  EXPECT_TRUE(fs::is_empty(cluster_.brick_path(1) / ".voldfs/open"));
  EXPECT_EQ(check(), "");
}

// Whichever brick is read first.
TEST_F(PowerLossFault, StubLost_FileIsListedBeforeTheScrub) {
  for (const uint16_t authority : {1, 2}) {
    const std::string old_name = at(static_cast<uint16_t>(3 - authority)), name = at(authority, "m");
    make_file(volume_->root(), old_name);
    ASSERT_EQ(rename(old_name, name), 0);
    fs::remove(path(authority, name));
    power_returns(authority);
    EXPECT_EQ(list(volume_->root()), Names{name});
    EXPECT_EQ(list(volume_->root()), Names{name});  // which has been led to again
    scrub(authority);
    EXPECT_EQ(list(volume_->root()), Names{name});
    EXPECT_EQ(code(volume_->unlink(volume_->root(), name, kRoot)), 0);
  }
  EXPECT_EQ(check(), "");
}

TEST_F(PowerLossFault, FileLost_Scrub_StubElsewhereGoes) {
  const std::string old_name = at(1), name = at(2);
  make_file(volume_->root(), old_name);
  ASSERT_EQ(rename(old_name, name), 0);
  fs::remove(path(1, name));
  power_returns(1);
  EXPECT_EQ(content(name), "error " + std::to_string(EIO));
  scrub(1);
  EXPECT_EQ(code(volume_->lookup(volume_->root(), name, kRoot)), ENOENT);
  EXPECT_EQ(check(), "");
}

TEST_F(PowerLossFault, ReplacedFileIsBack_Scrub_NameLeadsToWhatReplacedIt) {
  const std::string old_name = at(1), name = at(2);
  replace_in_vain(old_name, name);
  touch(path(1, name), path(2, name));  // as it was before
  power_returns(2);
  EXPECT_EQ(content(name), old_name);
  scrub(2);
  EXPECT_EQ(content(name), old_name);
  expect_set_aside(name);
  EXPECT_EQ(check(), "");
}

// The other brick's host has gone down too, and forgotten by which transaction it has the file.
TEST_F(PowerLossFault, ReplacedFileIsBack_AllHostsWentDown_NameLeadsToWhatReplacedIt) {
  const std::string old_name = at(1), name = at(2);
  replace_in_vain(old_name, name);
  touch(path(1, name), path(2, name));
  cluster_.reboot_host(1);
  power_returns(2);
  scrub(1);
  std::atomic<bool> stop = false;
  const auto orphans = dht::Housework(volume_->components().names, 1, stop).find_orphans();
  ASSERT_EQ(code(orphans), 0);
  EXPECT_TRUE(orphans->empty());  // before brick 2 has been looked at
  scrub(2);
  EXPECT_EQ(content(name), old_name);
  expect_set_aside(name);
  EXPECT_EQ(check(), "");
}

// Somebody has gone on with what he found.
TEST_F(PowerLossFault, ReplacedFileIsBackAndWritten_Scrub_ItStays) {
  const std::string old_name = at(1), name = at(2);
  replace_in_vain(old_name, name);
  power_returns(2);
  touch(path(2, name), path(1, name));
  scrub(2);
  EXPECT_EQ(content(name), name);
}

TEST_F(PowerLossFault, ExchangeLostOnOneBrick_Scrub_NothingIsLost) {
  const std::string one = at(1), two = at(2);
  make_file(volume_->root(), one);
  make_file(volume_->root(), two);
  ASSERT_EQ(rename(one, two, RENAME_EXCHANGE), 0);
  ASSERT_EQ(content(one), two);
  fs::remove(path(1, one));  // the stub
  fs::rename(path(1, two), path(1, one));
  touch(path(2, one), path(1, one));
  power_returns(1);
  scrub(1);
  EXPECT_EQ(content(one), two);
  EXPECT_EQ(content(two), one);
  EXPECT_EQ(check(), "");
}

// As the kernel says it of a damaged inode, the brick says it of a file whose id is none: EUCLEAN.
TEST_F(PowerLossFault, DamagedFile_OthersAreListed_AndTheScrubEnds) {
  const std::string damaged = at(1), removed = at(1, "r");
  Names names{damaged, removed};
  for (const uint16_t ordinal : {1, 2})
    for (const char* prefix : {"a", "z"}) names.insert(at(ordinal, prefix));
  for (const std::string& name : names) make_file(volume_->root(), name);
  ASSERT_EQ(::setxattr(path(1, damaged).c_str(), store::kXattrId, "x", 1, 0), 0);
  power_returns(1);
  EXPECT_EQ(list(volume_->root()), names);
  EXPECT_EQ(code(volume_->lookup(volume_->root(), damaged, kRoot)), EUCLEAN);
  EXPECT_EQ(code(volume_->unlink(volume_->root(), removed, kRoot)), 0);
  scrub(1);
  EXPECT_TRUE(fs::is_empty(cluster_.brick_path(1) / ".voldfs/open"));
}

// One brick has taken the old name away, and another one has the new one.
TEST_F(PowerLossOfThreeFault, RenameBetweenOthersNamesLost_Scrub_FileHasBothNames) {
  const std::string first = at(1), old_name = at(2), name = at(3);
  make_file(volume_->root(), first);
  ASSERT_EQ(rename(first, old_name), 0);
  lose_rename(old_name, name);
  scrub(1);
  EXPECT_EQ(list(volume_->root()), (Names{old_name, name}));
  EXPECT_EQ(content(name), first);
}

}  // namespace
}  // namespace voldfs::test
