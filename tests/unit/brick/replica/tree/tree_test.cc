#include "brick/replica/tree/lost_and_found.h"
#include "brick/replica/tree/tree.h"

#include <linux/fs.h>

#include <filesystem>
#include <future>

#include "brick/replica/tree/key_map.h"
#include "brick/replica/tree/page_flusher.h"
#include "brick/store/disk/attributes/xattr.h"
#include "brick/store/disk/state/boot.h"
#include "tests/lib/failing_call.h"
#include "tests/unit/brick/replica/tree/test_tree.h"

namespace voldfs::replica {
namespace {

class TreeKeysTest : public testing::Test, public TestTree {
 protected:
  TreeKeysTest() { tree().begin_term(7); }

  unique_fd make(const std::string& name) {
    return make_inode(root(), name.c_str(), {.mode = S_IFREG | 0600}, {}).value();
  }
  std::string table() const { return path() + "/.voldfs/replica/inodes/7"; }
};

TEST_F(TreeKeysTest, ImmutableFile_GetsOneKeyAndKeepsItsState) {
  const unique_fd file = make("file");
  ASSERT_TRUE(write_flags(file.get(), FS_IMMUTABLE_FL));
  const InodeState before = read_state(file.get()).value();
  EXPECT_EQ(errno_of(tree().key_of(file.get())), ENODATA);
  const InodeKey first = tree().next_key();
  EXPECT_EQ(tree().ensure_key_at(root(), "file").value(), first);
  EXPECT_EQ(tree().ensure_key(file.get()).value(), first);
  EXPECT_EQ(first_difference(before, read_state(file.get()).value()), "");
}

TEST_F(TreeKeysTest, LostRecord_IsRestoredWhenTheInodeIsMet) {
  const InodeKey key = tree().ensure_key(make("file").get()).value();
  std::filesystem::remove(table());
  reopen();
  EXPECT_EQ(errno_of(tree().open_inode(key, O_RDONLY)), ESTALE);
  EXPECT_EQ(tree().key_at(root(), "file").value(), key);
  EXPECT_TRUE(tree().open_inode(key, O_RDONLY));
}

TEST_F(TreeKeysTest, InodeThatFsckHasGathered_IsFoundInTheBrickAndAboveIt) {
  const TestTree brick(path());
  brick.tree().begin_term(7);
  const unique_fd file = make_inode(brick.root(), "file", {.mode = S_IFREG | 0600}, {}).value();
  const InodeKey key = brick.tree().ensure_key(file.get()).value();
  struct stat status {};
  ASSERT_EQ(::fstat(file.get(), &status), 0);
  const std::string number = std::to_string(status.st_ino), home = brick.path() + "/file";
  for (const std::filesystem::path dir : {brick.path() + "/lost+found", path() + "/lost+found"}) {
    std::filesystem::create_directory(dir);
    for (const std::string& name : {"#" + number, number, std::string("by a client")}) {
      std::filesystem::rename(home, dir / name);
      EXPECT_EQ(is_in_lost_and_found(brick.tree(), key).value(), name.ends_with(number)) << dir / name;
      std::filesystem::rename(dir / name, home);
      std::filesystem::copy_file(home, dir / name);
      EXPECT_FALSE(is_in_lost_and_found(brick.tree(), key).value()) << dir / name;
    }
  }
  EXPECT_FALSE(is_in_lost_and_found(brick.tree(), {}).value());
}

using TreeKeysSlow = TreeKeysTest;

TEST_F(TreeKeysSlow, KernelLacksMemory_InodeDoesNotPassForRemoved) {
  const InodeKey key = tree().ensure_key(make("file").get()).value();
  test::with_failing_call({SYS_open_by_handle_at, ENOMEM},
                          [&] { EXPECT_EQ(errno_of(tree().open_inode(key, O_RDONLY)), ENOMEM); });
  EXPECT_TRUE(tree().open_inode(key, O_RDONLY));
}

TEST_F(TreeKeysTest, LostAttribute_RecordIsStale) {
  const InodeKey key = tree().ensure_key(make("file").get()).value();
  ASSERT_TRUE(store::remove_xattr_at(root(), "file", store::kXattrKey));
  reopen();
  EXPECT_EQ(errno_of(tree().open_inode(key, O_RDONLY)), ESTALE);
}

TEST_F(TreeKeysTest, KeyThatIsCopiedOrReassignedOrOfAnEarlierSet_IsVoid) {
  const unique_fd file = make("file"), copy = make("copy");
  const InodeKey key = tree().ensure_key(file.get()).value();
  ASSERT_TRUE(store::set_xattr(copy.get(), store::kXattrKey, store::read_xattr(file.get(), store::kXattrKey).value()));
  EXPECT_EQ(errno_of(tree().key_of(copy.get())), ENODATA);
  ASSERT_TRUE(tree().enroll(copy.get(), key));
  EXPECT_EQ(errno_of(tree().key_of(file.get())), ENODATA);
  ASSERT_TRUE(Tree::create(root(), dot()));
  reopen();
  EXPECT_EQ(errno_of(tree().key_of(copy.get())), ENODATA);
}

TEST_F(TreeKeysTest, CopyOfTheRoot_IsRefused) {
  const test::PrivateDirectory copy;
  ASSERT_TRUE(store::set_xattr(copy.fd(), store::kXattrKey, store::read_xattr(root(), store::kXattrKey).value()));
  const auto opened = Tree::open(copy.fd(), dot());
  ASSERT_FALSE(opened);
  EXPECT_NE(opened.error().find("is a copy"), std::string::npos);
}

TEST_F(TreeKeysTest, ForgottenKeys_GiveTheirBlocksBack) {
  const bool is_on_btrfs = store::is_on_btrfs(root());
  const InodeKey first{7, is_on_btrfs ? 128U : 1U}, last{7, first.serial + 399};
  for (int i = 0; i < 400; ++i) ASSERT_TRUE(tree().ensure_key(make(std::to_string(i)).get()));
  EXPECT_EQ(tree().count_keys({}, tree().key_limit().value()).value(), 2 + last.serial);
  for (uint64_t serial = first.serial + 1; serial < last.serial; ++serial) ASSERT_TRUE(tree().forget({7, serial}));
  struct stat stat {};
  ASSERT_EQ(::stat(table().c_str(), &stat), 0);
  EXPECT_EQ(stat.st_blocks * S_BLKSIZE, (is_on_btrfs ? 5 : 2) * 4096);  // btrfs has three preallocated blocks.
  EXPECT_EQ(tree().keys_from(store::kDotKey, 9).value(), (std::vector<InodeKey>{store::kDotKey, first, last}));
}

TEST_F(TreeKeysTest, ManyTerms_KeysAscendAndDescriptorsAreBounded) {
  const size_t descriptors = names_in(AT_FDCWD, "/proc/self/fd")->size();
  std::vector<InodeKey> keys;
  for (uint64_t term = 8; term < 8 + 3 * kOpenIndexTablesMax; ++term) {
    tree().begin_term(term);
    keys.push_back(tree().ensure_key(make(std::to_string(term)).get()).value());
  }
  EXPECT_EQ(tree().keys_from({1, 1}, 1000).value(), keys);
  EXPECT_EQ(tree().keys_from({9, keys[1].serial + 1}, 1).value(), std::vector{keys[2]});
  EXPECT_EQ(tree().key_limit().value(), tree().next_key());
  EXPECT_LE(names_in(AT_FDCWD, "/proc/self/fd")->size(), descriptors + 2 * kOpenIndexTablesMax);  // with the notes
  EXPECT_EQ(errno_of(tree().open_inode({8, UINT64_MAX}, O_RDONLY)), ESTALE);
  EXPECT_EQ(errno_of(tree().enroll(make("far").get(), {8, UINT64_MAX})), EOVERFLOW);
}

TEST(EarlyWriteBack, BusyDisk_BacklogCountsAllButSmallFiles) {
  std::promise<void> idle, reached_last;
  const auto is_idle = idle.get_future();
  PageFlusher flusher([&](const InodeKey& file) {
    is_idle.wait();
    if (file.term != 3) return;
    EXPECT_EQ(flusher.backlog_bytes(), kWriteBackFileBytes);
    reached_last.set_value();
  });
  flusher.note({1, 1}, kWriteBackBytesMin);
  EXPECT_EQ(flusher.backlog_bytes(), 0U);
  for (uint64_t serial = 1; serial <= kWriteBackFilesMax; ++serial) flusher.note({2, serial}, 100);
  flusher.note({3, 1}, kWriteBackFileBytes);
  EXPECT_EQ(flusher.backlog_bytes(), kWriteBackBytesMin + kWriteBackFileBytes);
  idle.set_value();
  reached_last.get_future().wait();
}

}  // namespace
}  // namespace voldfs::replica
