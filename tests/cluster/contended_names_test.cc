#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/stat.h>

#include <algorithm>
#include <atomic>
#include <filesystem>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "tests/lib/meanwhile.h"

// Names that others remove and make again between two requests of an operation, as lock files and lock directories come
// and go. Whatever the operation ends with, what they have made stays.
namespace voldfs::test {
namespace {

namespace fs = std::filesystem;

class ContendedNames : public testing::Test {
 protected:
  void make() { id_ = other_.file(other_.root, name_); }
  void remove() { EXPECT_EQ(code(other_.volume->unlink(other_.root, name_, kRoot)), 0); }

  static dht::NodePtr look(TreeMount& mount, const std::string& name) {
    auto found = mount.volume->lookup(mount.root, name, kRoot);
    EXPECT_EQ(code(found), 0) << name;
    return found ? found->node : nullptr;
  }
  static int link(TreeMount& mount, const std::string& from, const std::string& to) {
    return code(mount.volume->link(look(mount, from), mount.root, to, kRoot));
  }
  static int unlink(TreeMount& mount, const std::string& name) {
    return code(mount.volume->unlink(mount.root, name, kRoot));
  }
  static int create(TreeMount& mount, const std::string& name) {
    auto made = mount.volume->create(mount.root, name, 0644, O_RDWR | O_CREAT, kRoot);
    if (made) mount.volume->release(made->file, kRoot);
    return code(made);
  }

  // The name is there, goes after the first refusal, and is there again.
  void expect_refused(const std::function<int()>& operation) {
    make();
    {
      Meanwhile meanwhile(mount_, {{wire::Op::kLookup, 0, [this] { remove(); }}, {kAnyOp, 0, [this] { make(); }}});
      EXPECT_EQ(operation(), EEXIST);
    }
    expect_tree({{name_, id_}});
  }
  // These names and no other; each file has as many links as names, and nothing has been left on the bricks.
  void expect_tree(const Tree& expected) {
    TreeMount third(cluster_);
    const Tree found = third.tree();
    for (const auto& [name, id] : expected) {
      ASSERT_TRUE(found.contains(name)) << name << " is lost";
      EXPECT_EQ(found.at(name), id) << name;
    }
    for (const auto& [name, id] : found) {
      auto entry = third.volume->lookup(third.root, name, kRoot);
      ASSERT_EQ(code(entry), 0) << name;
      if (entry->node->is_directory()) continue;
      EXPECT_EQ(entry->attr.nlink,
                std::count_if(found.begin(), found.end(), [id = id](const auto& other) { return other.second == id; }))
          << name;
    }
    for (uint16_t ordinal = 1; ordinal <= cluster_.count(); ++ordinal)
      for (const auto& parked : fs::directory_iterator(cluster_.brick_path(ordinal) / ".voldfs/parked"))
        EXPECT_TRUE(parked.is_directory()) << parked.path();  // a directory's copy may wait there
    EXPECT_EQ(cluster_.check(), "");
  }

  Cluster cluster_{Cluster::Options{.bricks = 3}};
  TreeMount mount_{cluster_}, other_{cluster_};
  const std::string name_ = cluster_.name_at(1, mount_.root, "lock"), name2_ = cluster_.name_at(2, mount_.root, "m"),
                    name3_ = cluster_.name_at(2, mount_.root, "o");
  Id id_;
};

TEST_F(ContendedNames, Create_LeavesTheFileThatOthersHaveMade) {
  expect_refused([this] { return create(mount_, name_); });
}

TEST_F(ContendedNames, Symlink_LeavesTheFileThatOthersHaveMade) {
  expect_refused([this] { return code(mount_.volume->symlink(mount_.root, name_, "target", kRoot)); });
}

TEST_F(ContendedNames, Link_LeavesTheFileThatOthersHaveMade) {
  const std::string mine = cluster_.name_at(1, mount_.root, "mine");
  mount_.file(mount_.root, mine);
  const dht::NodePtr node = look(mount_, mine);
  expect_refused([&] { return code(mount_.volume->link(node, mount_.root, name_, kRoot)); });
}

TEST_F(ContendedNames, LinkAcrossBricks_LeavesTheFileThatOthersHaveMade) {
  mount_.file(mount_.root, name2_);
  {
    Meanwhile meanwhile(mount_, {{wire::Op::kTxnCommit, 0, [this] { make(); }},
                                 {wire::Op::kLookup, 0, [this] { remove(); }},
                                 {kAnyOp, 0, [this] { make(); }}});
    EXPECT_EQ(link(mount_, name2_, name_), EEXIST);
  }
  expect_tree({{name_, id_}});
}

TEST_F(ContendedNames, Mkdir_LeavesTheDirectoryThatOthersHaveMade) {
  const auto make_directory = [this] { id_ = other_.directory(other_.root, name_)->id(); };
  make_directory();
  {
    Meanwhile meanwhile(mount_, {{wire::Op::kLookup, 0,
                                  [this] { EXPECT_EQ(code(other_.volume->rmdir(other_.root, name_, kRoot)), 0); }},
                                 {kAnyOp, 0, make_directory}});
    EXPECT_EQ(code(mount_.volume->mkdir(mount_.root, name_, 0755, kRoot)), EEXIST);
  }
  expect_tree({{name_, id_}});
}

// A directory that several bricks hold goes in several steps. It takes its name along, or lives on under the new one.
TEST_F(ContendedNames, RmdirOfWhatIsRenamedMeanwhile_LeavesIt) {
  for (const std::string& to : {name3_, cluster_.name_at(1, mount_.root, "r")}) {
    const dht::NodePtr dir = mount_.directory(mount_.root, name_);
    const std::string file = cluster_.name_at(2, dir);
    mount_.file(dir, file);
    ASSERT_EQ(code(mount_.volume->unlink(dir, file, kRoot)), 0);
    {
      // Begun at home, empty on the other brick, and now to end at home.
      Meanwhile meanwhile(mount_, {{wire::Op::kRmdir, 1, [] {}},
                                   {wire::Op::kRmdir, 1, [&] { EXPECT_EQ(other_.rename(name_, to), 0); }}});
      EXPECT_EQ(code(mount_.volume->rmdir(mount_.root, name_, kRoot)), ENOENT);
      EXPECT_TRUE(meanwhile.all_done());
    }
    EXPECT_EQ(look(mount_, to)->id(), dir->id());
    mount_.file(look(mount_, to), "file");
    ASSERT_EQ(code(mount_.volume->unlink(look(mount_, to), "file", kRoot)), 0);
    EXPECT_EQ(code(mount_.volume->rmdir(mount_.root, to, kRoot)), 0);
  }
  expect_tree({});
}

// A name that is a stub goes in two steps: the stub, and the file's own name on its brick. Between them others give the
// file, or another one, that name.
class HalfRemovedName : public ContendedNames {
 protected:
  HalfRemovedName() {
    id_ = mount_.file(mount_.root, name2_);
    EXPECT_EQ(link(mount_, name2_, name_), 0);
    mount_.volume->components().finished_txns.tell_all();
  }
  void unlink_while(const std::function<void()>& act) {
    Meanwhile meanwhile(mount_, {{wire::Op::kUnlink, 2, act}});
    EXPECT_EQ(unlink(mount_, name_), 0);
    EXPECT_TRUE(meanwhile.all_done());
  }
};

TEST_F(HalfRemovedName, LinkedAgain_IsThere) {
  unlink_while([this] { EXPECT_EQ(link(other_, name2_, name_), 0); });
  expect_tree({{name_, id_}, {name2_, id_}});
}

TEST_F(HalfRemovedName, OtherNameRenamedToIt_IsThere) {
  unlink_while([this] { EXPECT_EQ(other_.rename(name2_, name_), 0); });
  expect_tree({{name_, id_}});
}

TEST_F(HalfRemovedName, LinkedAgainAndSettledByOthers_IsThere) {
  unlink_while([this] {
    EXPECT_EQ(link(other_, name2_, name_), 0);
    EXPECT_EQ(unlink(other_, name2_), 0);
    EXPECT_EQ(other_.rename(name_, name3_), 0);
    EXPECT_EQ(other_.rename(name3_, name_), 0);
  });
  expect_tree({{name_, id_}});
}

TEST_F(HalfRemovedName, RemovedByOthersAndLinkedAgain_IsRemovedWhole) {
  {
    Meanwhile meanwhile(mount_, {{wire::Op::kGetattr, 0, [this] {
                                    EXPECT_EQ(unlink(other_, name_), 0);
                                    EXPECT_EQ(link(other_, name2_, name_), 0);
                                  }}});
    EXPECT_EQ(unlink(mount_, name_), 0);
    EXPECT_TRUE(meanwhile.all_done());
  }
  expect_tree({{name2_, id_}});
}

TEST_F(HalfRemovedName, AnotherFileRenamedToIt_TheLastLinkIsNotKept) {
  const Id another = mount_.file(mount_.root, name3_);
  EXPECT_EQ(unlink(mount_, name2_), 0);
  unlink_while([this] { EXPECT_EQ(other_.rename(name3_, name_), 0); });
  expect_tree({{name_, another}});
}

TEST_F(HalfRemovedName, ReplacedByARename_LinkedAgain_IsThere) {
  const std::string third = cluster_.name_at(3, mount_.root, "q");
  const Id another = mount_.file(mount_.root, third);
  {
    // Behind the commit, before the file that was replaced loses its own name.
    Meanwhile meanwhile(mount_, {{wire::Op::kUnlink, 2, [&] {
                                    EXPECT_EQ(other_.rename(name_, third), 0);
                                    EXPECT_EQ(link(other_, name2_, name_), 0);
                                  }}});
    EXPECT_EQ(mount_.rename(third, name_), 0);
    EXPECT_TRUE(meanwhile.all_done());
  }
  expect_tree({{name_, id_}, {name2_, id_}, {third, another}});
}

// Others make the same name of the same file, and are faster.
TEST_F(ContendedNames, LinkMadeTwice_OneIsRefused_TheOtherStays) {
  id_ = mount_.file(mount_.root, name2_);
  const dht::NodePtr node = look(mount_, name2_);
  {
    Meanwhile meanwhile(mount_, {{wire::Op::kLink, 2, [this] { EXPECT_EQ(link(other_, name2_, name_), 0); }}});
    EXPECT_EQ(code(mount_.volume->link(node, mount_.root, name_, kRoot)), EEXIST);
    EXPECT_TRUE(meanwhile.all_done());
  }
  expect_tree({{name_, id_}, {name2_, id_}});
}

// Its transaction is not known anywhere yet. Who meets the mark cannot tell it from a dead client's.
TEST_F(ContendedNames, RenameThatIsMetBehindItsMark_StartsOver) {
  id_ = mount_.file(mount_.root, name_);
  for (const bool changes : {false, true}) {
    const std::string from = changes ? name2_ : name_, to = changes ? name_ : name2_;
    Meanwhile meanwhile(mount_, {{wire::Op::kTxnDecide, 0, [&] {
                                    EXPECT_EQ(look(other_, from)->id(), id_);
                                    if (changes) {
                                      EXPECT_EQ(other_.rename(from, name3_), 0);
                                    }
                                  }}});
    EXPECT_EQ(mount_.rename(from, to), changes ? ENOENT : 0);
    EXPECT_TRUE(meanwhile.all_done());
    mount_.volume->components().finished_txns.tell_all();
  }
  expect_tree({{name3_, id_}});
}

// A file has one mark, whichever of its names is being renamed.
TEST_F(ContendedNames, RenameOfALink_AnotherWasMarkedByAClientThatDied_IsDone) {
  make();
  const std::string second = cluster_.name_at(1, mount_.root, "second");
  ASSERT_EQ(link(mount_, name_, second), 0);
  {
    TreeMount victim(cluster_);
    auto dead = std::make_shared<std::atomic<bool>>(false);
    victim.volume->components().rpc.before_request = [dead](uint16_t, const wire::Request& request) -> Result<void> {
      wire::Request copy = request;
      if (static_cast<wire::Op>(copy.header().op) == wire::Op::kTxnDecide) *dead = true;
      return *dead ? Result<void>(fail(EIO)) : Result<void>();
    };
    EXPECT_EQ(victim.rename(name_, name2_), EIO);
    victim.volume->components().rpc.before_request = nullptr;
  }
  EXPECT_EQ(mount_.rename(second, name3_), 0);
  expect_tree({{name_, id_}, {name3_, id_}});
}

// The authority has no room: the file is made elsewhere.
class ContendedPlace : public ContendedNames {
 protected:
  ContendedPlace() { cluster_.fail_operation(1, wire::Op::kCreate, ENOSPC); }
  void expect_refused_after(wire::Op op, const std::function<void()>& act) {
    Meanwhile meanwhile(mount_, {{op, 0, act}});
    EXPECT_EQ(create(mount_, name_), EEXIST);
    EXPECT_TRUE(meanwhile.all_done());
  }
  void expect_one() {
    const Id id = look(other_, name_)->id();
    expect_tree({{name_, id}});
  }
};

TEST_F(ContendedPlace, RemovedAndMadeAgain_NothingIsKept) {
  make();
  const uint16_t brick = look(mount_, name_)->location().brick;
  ASSERT_NE(brick, 1);
  mount_.volume->components().finished_txns.tell_all();
  other_.volume->components().finished_txns.tell_all();
  {
    Meanwhile meanwhile(mount_, {{wire::Op::kUnlink, brick, [this] { make(); }}});
    EXPECT_EQ(unlink(mount_, name_), 0);
    EXPECT_TRUE(meanwhile.all_done());
  }
  expect_tree({{name_, id_}});
}


TEST_F(ContendedPlace, MadeTwice_ExclusivelyByOne) {
  expect_refused_after(
      wire::Op::kTxnPrepare, [this] { make(); });
  expect_tree({{name_, id_}});
}

TEST_F(ContendedPlace, RoomAgain_MadeAtTheAuthorityMeanwhile_IsRefused) {
  const auto make_there = [this] {
    cluster_.fail_operation(1, wire::Op::kCreate, 0);
    make();
  };
  expect_refused_after(wire::Op::kTxnCommit, make_there);
  expect_tree({{name_, id_}});
}

TEST_F(ContendedPlace, ThoughtDead_IsRefused) {
  other_.volume->components().settle_after_ms = 0;
  expect_refused_after(
      wire::Op::kTxnCommit, [this] { make(); });
  expect_one();
}

}  // namespace
}  // namespace voldfs::test
