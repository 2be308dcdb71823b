#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>
#include <optional>
#include <string>

#include "tests/lib/meanwhile.h"

// A file from before voldfs that lies on brick 1, while brick 2 is its name's authority: it is found by its path, and
// gets a stub then.
namespace voldfs::test {
namespace {

class AdoptedStub : public testing::Test {
 protected:
  AdoptedStub() {
    std::ofstream(cluster_.brick_path(1) / name_) << "content";
    cluster_.start_all();
    mount_.emplace(cluster_), other_.emplace(cluster_);
  }
  std::string name_at(uint16_t brick) const {
    for (int i = 0;; ++i)
      if (std::string name = std::to_string(i); cluster_.map().layout(1)->place(kRootId, name) == brick) return name;
  }
  int look(TreeMount& mount) { return code(mount.volume->lookup(mount.root, name_, kRoot)); }

  Cluster cluster_{Cluster::Options{.bricks = 2, .adopt = true}};
  const std::string name_ = name_at(2), renamed_ = name_at(1);
  std::optional<TreeMount> mount_, other_;
};

TEST_F(AdoptedStub, FoundBetweenItsStubsEndAndItsOwn_NameStaysRemoved) {
  ASSERT_EQ(look(*mount_), 0);
  const Meanwhile meanwhile(*mount_, {{wire::Op::kUnlink, 1, [this] { EXPECT_EQ(look(*other_), ENOENT); }}});
  ASSERT_EQ(code(mount_->volume->unlink(mount_->root, name_, kRoot)), 0);
  EXPECT_TRUE(meanwhile.all_done());
  EXPECT_EQ(look(*other_), ENOENT);
}

TEST_F(AdoptedStub, RenamedSinceItWasFound_OldNameNeverComesBack) {
  const Meanwhile meanwhile(*mount_,
                            {{wire::Op::kStubMake, 2, [this] { EXPECT_EQ(other_->rename(name_, renamed_), 0); }},
                             {kAnyOp, 1, [this] { EXPECT_EQ(look(*other_), ENOENT); }}});
  EXPECT_EQ(look(*mount_), ENOENT);
  EXPECT_TRUE(meanwhile.all_done());
  EXPECT_EQ(look(*other_), ENOENT);
}

TEST_F(AdoptedStub, RenameLostByTheFilesBrickAlone_HasItsOldNameAgain) {
  ASSERT_EQ(mount_->rename(name_, renamed_), 0);
  mount_.reset();
  std::filesystem::rename(cluster_.brick_path(1) / renamed_, cluster_.brick_path(1) / name_);
  cluster_.reboot_host(1);
  TreeMount later(cluster_);
  EXPECT_EQ(look(later), 0);
}

}  // namespace
}  // namespace voldfs::test
