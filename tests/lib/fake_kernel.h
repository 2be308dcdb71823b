#pragma once

#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "brick/base/mutex.h"
#include "fuse/coherence/kernel.h"

namespace voldfs::test {

// A kernel that has every inode and name, and records what it is told. Any thread.
class FakeKernel final : public fuse::Kernel {
 public:
  Result<bool> invalidate_inode(uint64_t /*node*/, int64_t start, int64_t /*size*/) const override {
    return record(start < 0 ? "attributes" : "pages").map([] { return true; });
  }
  Result<void> invalidate_entry(uint64_t directory, const std::string& name, Entry how) const override {
    return on_entry ? on_entry(directory, name, how) : record((how == Entry::kDrop ? "drop " : "expire ") + name);
  }
  Result<void> store(uint64_t /*node*/, uint64_t /*offset*/, std::span<const std::byte> /*data*/) const override {
    return record("store");
  }
  Result<void> prune(std::span<const uint64_t> /*nodes*/) const override { return record("prune"); }

  // What it was told since the last call.
  std::vector<std::string> take() {
    const MutexLock lock(mutex_);
    return std::exchange(told_, {});
  }

  std::function<Result<void>(uint64_t directory, const std::string& name, Entry how)> on_entry;  // instead of a record
  std::atomic<int> error = 0;

 private:
  Result<void> record(std::string what) const {
    const MutexLock lock(mutex_);
    told_.push_back(std::move(what));
    return error == 0 ? Result<void>() : fail(error.load());
  }

  // No other lock is taken while it is held.
  mutable Mutex<LockLevel::kUnordered> mutex_;
  mutable std::vector<std::string> told_ GUARDED_BY(mutex_);
};

}  // namespace voldfs::test
