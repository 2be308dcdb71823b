#include "fuse/coherence/kernel_names.h"

#include <spdlog/spdlog.h>

#include <chrono>
#include <system_error>

#include "fuse/protocol/limits.h"
#include "fuse/protocol/rate_limit.h"

namespace voldfs::fuse {
namespace {

constexpr std::chrono::milliseconds kFormerDropMax{1'000};

std::chrono::milliseconds time_until(int64_t until) { return std::chrono::milliseconds(until - kernel_ms()); }

// The recall is still right, but it takes until the name's validity has ended.
void warn_not_sent(int error) {
  static RateLimit limit(1'000'000);
  if (uint64_t skipped = 0; limit.allow(&skipped))
    spdlog::warn("name_not_invalidated error={} skipped={}", error, skipped);
}

}  // namespace

void KernelNames::drop(const dht::NodePtr& dir, std::string_view name, Done done) {
  const auto note = table_.recall({dir->id(), name}, kernel_ms());
  if (!note) return done();
  enqueue({dir, std::string(name), Kernel::Entry::kDrop, *note, complete_at(note->until, std::move(done))});
}

void KernelNames::expire_names_of(const dht::NodePtr& node, Done done) {
  dht::Node::Name name = node->name();
  const auto recall =
      name.parent ? table_.recall_owner(node->id(), {name.parent->id(), name.name}, kernel_ms()) : std::nullopt;
  if (!recall) return done();
  auto completion = complete_at(recall->note.until, std::move(done));
  if (!recall->is_of_name || !options_.can_expire) return;
  // An answer that the kernel takes in after the notification would make the name valid again.
  timer_.run(time_until(recall->note.told + kNameMarginMs),
             [this, invalidation = Invalidation{std::move(name.parent), std::move(name.name), Kernel::Entry::kExpire,
                                                recall->note, std::move(completion)}] { enqueue(invalidation); });
}

void KernelNames::drop_former(const dht::NodePtr& dir, std::string_view name, uint32_t thread) {
  constexpr std::chrono::milliseconds kWait{50};
  if (!options_.may_wait_for_lock()) return;
  MutexLock lock(mutex_);
  const auto drop = dropping_for_.insert(thread);
  lock.unlock();
  auto completion = complete_at(kernel_ms() + kFormerDropMax.count(), [this, drop] {
    const MutexLock ending(mutex_);
    dropping_for_.erase(drop);
    name_ended_.notify_all();
  });
  enqueue({dir, std::string(name), Kernel::Entry::kDrop, {}, std::move(completion)});
  lock.lock();
  name_ended_.wait_for(lock, kWait, [&]() REQUIRES(mutex_) { return !dropping_for_.contains(thread); });
}

void KernelNames::await_former(uint32_t thread) {
  MutexLock lock(mutex_);
  name_ended_.wait_for(lock, kFormerDropMax,
                       [&]() REQUIRES(mutex_) { return stopped_ || !dropping_for_.contains(thread); });
}

bool KernelNames::has_names_in(const Id& dir) { return table_.has_names_in(dir, kernel_ms()); }

void KernelNames::await_current(const Id& dir, std::string_view name, const Id& object) {
  MutexLock lock(mutex_);
  while (!stopped_) {
    const auto note = table_.recall_unless({dir, name}, object, kernel_ms());
    if (!note) return;
    name_ended_.wait_for(lock, time_until(note->until));
  }
}

void KernelNames::stop() {
  timer_.stop();
  std::list<std::future<void>> threads;  // each waits for its thread, after the mutex is released
  const MutexLock lock(mutex_);
  stopped_ = true;
  threads.swap(threads_);
  name_ended_.notify_all();
}

std::shared_ptr<KernelNames::Completion> KernelNames::complete_at(int64_t until, Done done) {
  auto completion = std::make_shared<Completion>(std::move(done));
  timer_.run(time_until(until), [completion] { completion->complete(); });
  return completion;
}

void KernelNames::enqueue(Invalidation invalidation) {
  const dht::Node* const dir = invalidation.dir.get();
  const MutexLock lock(mutex_);
  if (stopped_) return;
  if (!queues_.contains(dir)) {
    if (queues_.size() >= kInvalidatingDirectoriesMax) return warn_not_sent(EAGAIN);
    std::erase_if(threads_, [](const std::future<void>& thread) {
      return thread.wait_for(std::chrono::seconds(0)) == std::future_status::ready;
    });
    try {
      threads_.push_back(std::async(std::launch::async, [this, dir] { drain(dir); }));
    } catch (const std::system_error& error) {
      return warn_not_sent(error.code().value());
    }
  }
  queues_[dir].push_back(std::move(invalidation));
}

void KernelNames::drain(const dht::Node* dir) {
  MutexLock lock(mutex_);
  while (!stopped_ && !queues_.at(dir).empty()) {
    const Invalidation next = std::move(queues_.at(dir).front());
    queues_.at(dir).pop_front();
    lock.unlock();
    send(next);
    lock.lock();
    name_ended_.notify_all();
  }
  queues_.erase(dir);
}

void KernelNames::send(const Invalidation& invalidation) {
  if (invalidation.completion->is_complete() || !options_.may_wait_for_lock()) return;
  if (const auto sent =
          link_.kernel.invalidate_entry(link_.number_of(*invalidation.dir), invalidation.name, invalidation.how);
      !sent)
    return warn_not_sent(sent.error().code);
  // This mount may have renamed the dentry first. A rename checks by itself that it has moved the right object
  // (NameTable::renamed()), but it does not know of a new owner.
  const bool has_ended = table_.end({invalidation.dir->id(), invalidation.name}, invalidation.note);
  if (has_ended || invalidation.how == Kernel::Entry::kDrop) invalidation.completion->complete();
}

}  // namespace voldfs::fuse
