#include <thread>
#include <utility>

#include "dht/files/file_call.h"
#include "dht/files/lock_waits.h"

// Locks, as the kernel side calls them; lock_waits.h does the work.
namespace voldfs::dht {

uint64_t Volume::next_ticket() { return lock_waits(*impl_).reserve(); }

void Volume::lock(const OpenFilePtr& file, const LockRequest& request, bool wait, const Caller& caller, uint64_t ticket,
                  std::function<void(int error)> granted) {
  lock_waits(*impl_).lock(file, request, wait, caller, ticket, std::move(granted));
}

void Volume::cancel_lock(uint64_t ticket) { lock_waits(*impl_).cancel(ticket); }

Result<Volume::LockRequest> Volume::test_lock(const OpenFilePtr& file, const LockRequest& request,
                                              const Caller& caller) {
  wire::LockBody body = lock_waits(*impl_).body(*file, request);
  body.flags = wire::kLockTest;
  const auto make = [&body](const wire::ObjectRef& object, uint32_t open) {
    body.object = object, body.open = open;
    return wire::Request(wire::Op::kLock, body);
  };
  for (int conflicts = 1;; ++conflicts) {
    const auto reply = call_file(*impl_, file, false, make, caller);
    if (!reply) return fail(reply.error());
    const auto found = reply->body<wire::LockBody>();
    if (!found) return fail(found.error());
    // As in LockWaits::is_left_over().
    const bool may_be_left_over = found->type != wire::LockType::kUnlock && found->owner.client == body.owner.client &&
                                  file->node()->was_closed_lately();
    if (!may_be_left_over || conflicts == LockWaits::kRefusalsMax)
      return LockRequest{found->kind, found->type, found->owner.owner, found->start, found->end, found->pid};
    std::this_thread::sleep_for(LockWaits::kCloseDelay);
  }
}

void Volume::drop_locks(const OpenFilePtr& file, wire::LockKind kind, uint64_t owner, const Caller& caller) {
  lock_waits(*impl_).drop(*file, kind, owner, caller);
}

}  // namespace voldfs::dht
