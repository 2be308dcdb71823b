#include "fuse/coherence/kernel_coherence.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "fuse/coherence/kernel_inode.h"
#include "tests/lib/eventually.h"
#include "tests/lib/fake_kernel.h"

namespace voldfs::fuse {

namespace {

using dht::Change;
using testing::ElementsAre;
using testing::IsEmpty;

class KernelCoherenceTest : public testing::Test, protected dht::RecallReply {
 protected:
  std::function<void()> defer() override {
    ++deferred;
    return [this] { --deferred; };
  }
  void keep_names() override { keeps_names = true; }

  Result<void> recall(const dht::NodePtr& node, uint32_t what = 0, std::string_view name = {}) {
    return coherence.changed({.origin = Change::Origin::kRecall,
                              .node = node,
                              .what = Change::kAttributes | Change::kGrant | what,
                              .name = name,
                              .reply = this});
  }
  Result<void> own_change(wire::Visibility visibility, uint32_t thread) {
    return coherence.changed({.node = file, .what = Change::kAttributes, .visibility = visibility, .thread = thread});
  }
  static void tell(const dht::NodePtr& node, uint32_t thread = 1) {
    inode_of(*node).note_told_to(thread);
    inode_of(*node).note_kept(600, 0);
  }

  test::FakeKernel kernel;
  dht::Grants grants;
  dht::NodeTable nodes{make_kernel_inode};
  const dht::NodePtr dir = nodes.get(Id::random(), wire::ObjectType::kDirectory);
  const dht::NodePtr file = nodes.get(Id::random(), wire::ObjectType::kFile);
  std::atomic<int> deferred = 0;
  bool keeps_names = false;
  KernelCoherence coherence{{kernel, nullptr}, grants, nodes, {[] { return true; }, true}};
};

TEST_F(KernelCoherenceTest, Recall_InvalidatesWhatIsKept_Once_AndNoPagesOfAFile) {
  ASSERT_TRUE(recall(file));
  EXPECT_THAT(kernel.take(), IsEmpty());
  tell(file), tell(dir);
  for (int i = 0; i < 2; ++i) ASSERT_TRUE(recall(file) && recall(dir));
  EXPECT_THAT(kernel.take(), ElementsAre("attributes", "pages"));
}

TEST_F(KernelCoherenceTest, Recall_OfAFilesAcl_NeedsTheRights) {
  inode_of(*file).note_acl_kept();
  ASSERT_TRUE(recall(file));
  EXPECT_THAT(kernel.take(), IsEmpty());
  ASSERT_TRUE(recall(file, Change::kRights));
  EXPECT_THAT(kernel.take(), ElementsAre("attributes"));
}

TEST_F(KernelCoherenceTest, Recall_OfACachedName_IsAcknowledgedAfterItsInvalidation) {
  ASSERT_GT(coherence.names.table().tell({dir->id(), "f"}, {file->id()}, 600'000, kernel_ms()), 0);
  ASSERT_TRUE(recall(dir, Change::kRights | Change::kName, "f"));
  EXPECT_TRUE(keeps_names);
  ASSERT_TRUE(test::eventually([this] { return deferred == 0; }));
  EXPECT_THAT(kernel.take(), ElementsAre("drop f"));
}

TEST_F(KernelCoherenceTest, Recall_KernelRefuses_IsAnError) {
  tell(file);
  kernel.error = EIO;
  EXPECT_FALSE(recall(file));
}

TEST_F(KernelCoherenceTest, AllGrantsOfABrickEnd_FilesOfOtherBricksStay) {
  const dht::NodePtr other = nodes.get(Id::random(), wire::ObjectType::kFile), all;
  file->set_location({1, {}}), other->set_location({2, {}});
  tell(file), tell(other);
  ASSERT_TRUE(coherence.changed({.origin = Change::Origin::kRecall, .node = all, .when = {.brick = 1}}));
  EXPECT_FALSE(inode_of(*file).may_be_kept());
  EXPECT_TRUE(inode_of(*other).may_be_kept());
}

TEST_F(KernelCoherenceTest, OwnChange_IsInvalidatedOnlyIfTheKernelCanMissIt) {
  using enum wire::Visibility;
  tell(file, 1);
  ASSERT_TRUE(own_change(kReported, 2) && own_change(kImplied, 1));
  EXPECT_THAT(kernel.take(), IsEmpty());
  tell(file, 1);
  ASSERT_TRUE(own_change(kImplied, 2));  // thread 1 may still take in its older reply
  EXPECT_THAT(kernel.take(), ElementsAre("attributes"));
  ASSERT_TRUE(own_change(kHidden, 1));
  EXPECT_THAT(kernel.take(), ElementsAre("attributes"));
}

// A mount has had very many files open.
TEST_F(KernelCoherenceTest, LastOpenEnds_OfThePagesOnlyTheirGrantIsLeft) {
  KernelInode& inode = inode_of(*file);
  const dht::Grant grant{7, 1, 1, true};
  auto one = inode.state().durability(), other = one;
  EXPECT_TRUE(inode.make_pages({}, {}));
  inode.pages()->begin(grant);
  inode.end_open(std::move(one));
  EXPECT_NE(inode.pages(), nullptr);
  inode.end_open(std::move(other));
  EXPECT_EQ(inode.pages(), nullptr);
  EXPECT_TRUE(inode.make_pages({}, {}));
  EXPECT_EQ(inode.pages()->verified_by().sequence, grant.sequence);
}

}  // namespace

}  // namespace voldfs::fuse
