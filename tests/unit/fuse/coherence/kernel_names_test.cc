#include "brick/base/mutex.h"
#include "fuse/coherence/kernel_names.h"

#include <gtest/gtest.h>

#include <atomic>
#include <future>
#include <memory>
#include <string>
#include <vector>

#include "tests/lib/eventually.h"
#include "tests/lib/fake_kernel.h"

namespace voldfs::fuse {
namespace {

class KernelNamesTest : public testing::Test {
 protected:
  static constexpr int64_t kNeverMs = 600'000;  // a validity that outlasts the test
  using Sent = std::vector<std::string>;

  ~KernelNamesTest() override { unlock_.set_value(); }

  void start(bool can_expire = true) {
    kernel_.on_entry = [this](uint64_t dir, const std::string& name, Kernel::Entry how) -> Result<void> {
      if (dir == node_number(nullptr, *locked_)) unlocked_.wait();
      const MutexLock lock(mutex_);
      sent_.push_back((how == Kernel::Entry::kDrop ? "drop " : "expire ") + name);
      sent_at_ = kernel_ms();
      return error_ == 0 ? Result<void>() : fail(error_.load());
    };
    names_ = std::make_unique<KernelNames>(KernelLink{kernel_, nullptr},
                                           KernelNames::Options{[this] { return may_wait_.load(); }, can_expire});
  }
  // Returns when the name runs out, at the earliest.
  int64_t tell(const dht::NodePtr& dir, int64_t validity_ms) {
    const int64_t now = kernel_ms();
    file_->set_name(dir, "f");
    EXPECT_EQ(names_->table().tell({dir->id(), "f"}, {file_->id()}, validity_ms, now), validity_ms);
    return now + validity_ms + kNameMarginMs;
  }
  KernelNames::Done done() {
    return [this] {
      done_at_ = kernel_ms();
      ++completed_;
    };
  }
  bool completes() {
    return test::eventually([this] { return completed_ == 1; });
  }
  Sent sent() {
    const MutexLock lock(mutex_);
    return sent_;
  }
  static dht::NodePtr node(wire::ObjectType type) { return std::make_shared<dht::Node>(Id::random(), type); }

  const dht::NodePtr dir_ = node(wire::ObjectType::kDirectory), locked_ = node(wire::ObjectType::kDirectory);
  const dht::NodePtr file_ = node(wire::ObjectType::kFile);
  test::FakeKernel kernel_;
  std::promise<void> unlock_;
  const std::shared_future<void> unlocked_ = unlock_.get_future().share();
  std::atomic<int> error_ = 0, completed_ = 0;
  std::atomic<bool> may_wait_ = true;
  std::atomic<int64_t> done_at_ = 0, sent_at_ = 0;
  // No other lock is taken while it is held.
  Mutex<LockLevel::kUnordered> mutex_;
  Sent sent_ GUARDED_BY(mutex_);
  std::unique_ptr<KernelNames> names_;
};

TEST_F(KernelNamesTest, Drop_NameNotCached_CompletesAtOnce) {
  start();
  tell(dir_, kNeverMs);
  names_->drop(dir_, "other", done());
  EXPECT_EQ(completed_, 1);
  EXPECT_EQ(sent(), Sent{});
}

TEST_F(KernelNamesTest, Drop_CachedName_CompletesWithTheNotification) {
  start();
  tell(dir_, kNeverMs);
  names_->drop(dir_, "f", done());
  ASSERT_TRUE(completes());
  EXPECT_EQ(sent(), Sent{"drop f"});
  names_->drop(dir_, "f", done());
  EXPECT_EQ(completed_, 2);
}

TEST_F(KernelNamesTest, Drop_DirectoryLocked_CompletesWhenTheNameRunsOut) {
  start();
  const int64_t until = tell(locked_, 1);
  names_->drop(locked_, "f", done());
  ASSERT_TRUE(completes());
  EXPECT_GE(done_at_, until);
  EXPECT_EQ(sent(), Sent{});
}

TEST_F(KernelNamesTest, Drop_AnotherDirectoryLocked_DoesNotWaitForIt) {
  start();
  tell(locked_, kNeverMs);
  ASSERT_EQ(names_->table().tell({dir_->id(), "g"}, {}, kNeverMs, kernel_ms()), kNeverMs);
  names_->drop(locked_, "f", [] { ADD_FAILURE() << "the locked directory's recall has completed"; });
  names_->drop(dir_, "g", done());
  ASSERT_TRUE(completes());
  EXPECT_EQ(sent(), Sent{"drop g"});
  error_ = EIO;  // so that it does not complete when the test ends either
}

TEST_F(KernelNamesTest, Drop_NotificationFails_CompletesOnlyWhenTheNameRunsOut) {
  start();
  error_ = ENOMEM;
  const int64_t until = tell(dir_, 1);
  names_->drop(dir_, "f", done());
  ASSERT_TRUE(completes());
  EXPECT_GE(done_at_, until);
}

TEST_F(KernelNamesTest, Drop_WhileABrickIsDown_SendsNothing) {
  start();
  may_wait_ = false;
  const int64_t until = tell(dir_, 1);
  names_->drop(dir_, "f", done());
  ASSERT_TRUE(completes());
  EXPECT_GE(done_at_, until);
  EXPECT_EQ(sent(), Sent{});
}

TEST_F(KernelNamesTest, ExpireNamesOf_ExpiresAfterTheMargin_AndNeverDrops) {
  start();
  const int64_t until = tell(dir_, kNeverMs);
  names_->expire_names_of(file_, done());
  ASSERT_TRUE(completes());
  EXPECT_EQ(sent(), Sent{"expire f"});
  EXPECT_GE(sent_at_, until - kNeverMs);
}

TEST_F(KernelNamesTest, ExpireNamesOf_KernelCannotExpire_WaitsForTheName) {
  start(false);
  const int64_t until = tell(dir_, 100);
  names_->expire_names_of(file_, done());
  ASSERT_TRUE(completes());
  EXPECT_GE(done_at_, until);
  EXPECT_EQ(sent(), Sent{});
}

TEST_F(KernelNamesTest, AwaitCurrent_ReturnsForTheRightObject_OrWithTheRecall) {
  start();
  tell(dir_, kNeverMs);
  names_->await_current(dir_->id(), "f", file_->id());
  auto waiter = std::async(std::launch::async, [this] {
    names_->await_current(dir_->id(), "f", Id::random());
    return sent();
  });
  names_->drop(dir_, "f", done());
  EXPECT_EQ(waiter.get(), Sent{"drop f"});
}

}  // namespace
}  // namespace voldfs::fuse
