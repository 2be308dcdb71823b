#include "brick/store/ops/backups.h"
#include "brick/store/store_init.h"
#include "tests/lib/failing_call.h"
#include "tests/unit/brick/server/names_fixture.h"

// An error of the disk is not taken for the absence of what was asked for.
namespace voldfs::server {
namespace {

using FailingDisk = NamesTest;

TEST_F(FailingDisk, ParentsIdCannotBeRead_DirectoryStaysInTheTree) {
  const auto directory = brick_.store().directories().find(made("dir"));
  ASSERT_TRUE(directory);
  test::with_failing_call({SYS_fgetxattr, EIO}, [&] {
    const store::RootScope root;
    EXPECT_EQ(store::join_tree(brick_.store(), *directory, kRootId, "").map([] { return true; }),
              Result<bool>(fail(EIO)));
    EXPECT_EQ(store::rename_backup(brick_.store(), **directory, kRootId, "other"), Result<bool>(fail(EIO)));
  });
  EXPECT_TRUE(exists("dir"));
}

TEST_F(FailingDisk, DirectorysIdCannotBeRead_IsTheErrorAndNotAbsent) {
  const Id id = made("dir");
  brick_.restart();
  test::with_failing_call({SYS_fgetxattr, EIO}, [&] { EXPECT_EQ(lookup("name", id).status, EIO); });
  EXPECT_EQ(lookup("name", id).status, ENOENT);
}

// Or a brick would start without a grace period, and delete the open files that have no name.
TEST_F(FailingDisk, FolderCannotBeListed_CountsAsHavingFiles) {
  EXPECT_FALSE(store::has_files(brick_.store().txn()));
  test::with_failing_call({SYS_getdents64, EIO}, [&] { EXPECT_TRUE(store::has_files(brick_.store().txn())); });
}

}  // namespace
}  // namespace voldfs::server
