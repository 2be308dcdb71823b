#include <sys/statvfs.h>

#include <functional>

#include "tests/unit/brick/server/own_disk.h"

namespace voldfs::server {
namespace {

// Names that come and go on an ext4 that has no block left, or those alone that it keeps for root.
class OpsFullDisk : public OwnDiskTest {
 protected:
  using Caller = TestBrick::Caller;
  static constexpr uint32_t kUser = 1000;
  static constexpr int kFiles = 60;  // as many names need several blocks

  // With all blocks that this user can have.
  void fill_as(uint32_t uid) {
    store::CallerScope scope(store::Credentials{uid, uid});
    const std::string path = disk.path() + "/fill" + std::to_string(uid);
    const unique_fd fd(::open(path.c_str(), O_WRONLY | O_CREAT | O_CLOEXEC, 0600));
    off_t size = 0;
    for (off_t step = 64 << 20; step >= 1024; step /= 2)
      while (::fallocate(fd.get(), 0, size, step) == 0) size += step;
    ASSERT_EQ(ENOSPC, errno);
  }
  std::vector<wire::EntryBody> opened(const std::string& prefix) {
    std::vector<wire::EntryBody> files;
    for (int i = 0; i < kFiles; ++i) files.push_back(create(prefix + std::to_string(i)).body<wire::EntryBody>());
    return files;
  }
  bool is_kept(const wire::EntryBody& file) { return exists(".voldfs/open/" + file.object.id.hex()); }
  int stat_open(const wire::EntryBody& file) {
    return brick_.call(Op::kGetattr, wire::ObjectBody{file.object, file.open, 0}).status;
  }

  // `make` makes a name in a directory that gets longer by it.
  void expect_roots_reserve_for_root(const std::function<int(const std::string& name, const Caller& caller)>& make) {
    const std::string rest(200, 'x');
    int status = 0;
    std::string name;
    for (int i = 0; i < kFiles && status == 0; ++i) {
      { store::RootScope before; }  // of whoever had the thread last
      name = std::to_string(i) + rest;
      status = make(name, {.uid = kUser, .gid = kUser});
    }
    EXPECT_EQ(ENOSPC, status);
    { store::CallerScope before(store::Credentials{kUser, kUser}); }
    EXPECT_EQ(0, make(name, {}));
  }
};

TEST_F(OpsFullDisk, FullForUsers_OpenFilesAreRemovedAndKept) {
  const auto files = opened("file");
  fill_as(kUser);
  for (int i = 0; i < kFiles; ++i) {
    ASSERT_EQ(0, unlink("file" + std::to_string(i)).status) << i;
    EXPECT_TRUE(is_kept(files[i])) << i;
  }
}

TEST_F(OpsFullDisk, FullToTheLastBlock_OpenFilesAreRemovedAndReplaced) {
  const auto removed = opened("removed"), replaced = opened("replaced"), others = opened("other");
  fill_as(kUser), fill_as(0);
  for (int i = 0; i < kFiles; ++i) {
    const std::string number = std::to_string(i);
    ASSERT_EQ(0, unlink("removed" + number).status) << i;
    ASSERT_EQ(0, rename("other" + number, "replaced" + number).status) << i;
    EXPECT_EQ(0, stat_open(removed[i])) << i;
    EXPECT_EQ(0, stat_open(replaced[i])) << i;
  }
  EXPECT_FALSE(is_kept(removed.back()) || is_kept(replaced.back())) << "there was room";
}

TEST_F(OpsFullDisk, FullForUsers_NewNamesAreTheCallers) {
  const Id renamed = made("renamed"), linked = made("linked");
  const auto files = opened("file");
  fill_as(kUser);
  int next = 0;
  expect_roots_reserve_for_root([&](const std::string& name, const Caller& caller) {
    const wire::RenameBody body{ref(kRootId), ref(renamed), {}, {}, 0, 0};
    const std::string old_name = "file" + std::to_string(next);
    const int status = brick_.call_names(Op::kRename, body, old_name, name, caller).status;
    next += status == 0 ? 1 : 0;
    return status;
  });
  expect_roots_reserve_for_root([&](const std::string& name, const Caller& caller) {
    return brick_.call(Op::kLink, wire::LinkBody{ref(linked), files.back().object, 0, 0, {}}, name, "", caller).status;
  });
}

TEST_F(OpsFullDisk, FullForUsers_WhatVoldfsNotesIsRoots) {
  const Id file = created("file"), dir = made("dir");
  made("sibling");  // ext4 keeps equal records in one block, until one of them changes
  fill_as(kUser);
  const auto follow_user = [] { const store::CallerScope before(store::Credentials{kUser, kUser}); };
  follow_user();
  const wire::MarkBody mark{ref(kRootId), Id::random(), Id::random(), file};
  EXPECT_EQ(0, brick_.call(Op::kTxnMark, mark, "file").status);
  follow_user();
  EXPECT_EQ(0, brick_.call(Op::kSetGrow, wire::SetGrowBody{dir, 2, 0, 0, 0}).status);
}

TEST_F(OpsFullDisk, DirectoriesThatComeAndGo_KeepNoInodes) {
  constexpr int kRounds = 1000;
  const auto free_behind = [&] {
    for (int i = 0; i < kRounds; ++i) {
      const Id id = Id::random();
      const wire::DirRecord home = record(id, kRootId, wire::kRoleHome | wire::kRoleMember);
      EXPECT_EQ(0, brick_.call_alone(Op::kMkdir, wire::MkdirBody{ref(kRootId), 0755, 0, home}, "dir"));
      const wire::RmdirBody body{ref(kRootId), id, {}, wire::RemovePhase::kWhole, 0};
      EXPECT_EQ(0, brick_.call_alone(Op::kRmdir, body, "dir"));
    }
    struct statvfs space {};
    EXPECT_EQ(0, ::statvfs(disk.path().c_str(), &space));
    return static_cast<int64_t>(space.f_ffree);
  };
  const int64_t before = free_behind();  // with nearly all folders in .voldfs that there will be
  EXPECT_LT(before - free_behind(), kRounds / 10);
}

}  // namespace
}  // namespace voldfs::server
