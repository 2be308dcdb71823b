#include "fuse/open/second_looks.h"

#include <fcntl.h>

#include <algorithm>
#include <cerrno>
#include <chrono>

#include "brick/base/clock.h"
#include "dht/files/open_file.h"
#include "fuse/protocol/limits.h"

namespace voldfs::fuse {
namespace {

uint64_t hash_of_open(uint32_t thread, const dht::Node& file) { return IdHash{}(file.id()) + thread; }

}  // namespace

void SecondLooks::note(dht::Volume& volume, TaskPool& later, uint32_t thread) {
  std::lock_guard lock(mutex_);
  const bool is_new = !looks_.contains(thread);
  if (thread == 0 || (is_new && looks_.size() == kThreadsMax)) return;
  looks_[thread].end_ms = boottime_ms() + kDueMs;
  used_ = true;
  if (is_new) end_later(volume, later, thread);
}

void SecondLooks::end_later(dht::Volume& volume, TaskPool& later, uint32_t thread) {
  later.run(std::chrono::milliseconds(kDueMs), [this, &volume, &later, thread] {
    std::unique_lock lock(mutex_);
    if (boottime_ms() < looks_.at(thread).end_ms) return end_later(volume, later, thread);
    const auto ended = looks_.extract(thread);
    used_ = !looks_.empty();
    lock.unlock();
    for (const dht::OpenFilePtr& file : ended.mapped().held)
      if (file) volume.release(file, dht::Caller{});
  });
}

bool SecondLooks::is_due(uint32_t thread) {
  if (!used_.load(std::memory_order_relaxed)) return false;
  std::lock_guard lock(mutex_);
  return looks_.contains(thread);
}

bool SecondLooks::must_have_name(uint32_t thread, const dht::Node& file) {
  if (file.removed() || !file.name().parent) return false;  // the kernel knows that it has none
  uint64_t refused = hash_of_open(thread, file);
  if (nameless_[refused % nameless_.size()].compare_exchange_strong(refused, 0)) return false;
  if (!used_.load(std::memory_order_relaxed)) return true;
  std::lock_guard lock(mutex_);
  const auto look = looks_.find(thread);
  return look == looks_.end() || std::ranges::none_of(look->second.held, [&file](const dht::OpenFilePtr& held) {
           return held && held->node().get() == &file;
         });
}

void SecondLooks::note_nameless(uint32_t thread, const dht::Node& file) {
  const uint64_t refused = hash_of_open(thread, file);
  nameless_[refused % nameless_.size()] = refused;
}

dht::OpenFilePtr SecondLooks::hold(uint32_t thread, dht::OpenFilePtr file) {
  std::lock_guard lock(mutex_);
  if (const auto look = looks_.find(thread); look != looks_.end())
    for (dht::OpenFilePtr& held : look->second.held) held.swap(file);
  return file;
}

Result<dht::Entry> SecondLooks::lookup(dht::Volume& volume, const dht::NodePtr& dir, std::string_view name,
                                       const dht::Caller& caller, dht::Grant* missing) {
  for (int tries = 0;; ++tries) {
    auto found = volume.lookup(dir, name, caller, missing);
    if (!found || !found->node->is_file() || !is_due(caller.pid) || tries == kReplacedMax) return found;
    auto file = volume.open(found->node, O_RDONLY, caller);
    if (!file && (file.error().code == ESTALE || file.error().code == ENOENT)) continue;  // it has gone as well
    if (!file) return found;
    if (const dht::OpenFilePtr oldest = hold(caller.pid, *file)) volume.release(oldest, dht::Caller{});
    return found;
  }
}

}  // namespace voldfs::fuse
