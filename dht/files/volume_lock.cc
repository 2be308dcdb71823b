#include <thread>
#include <utility>

#include "dht/files/file_call.h"
#include "dht/files/file_ops.h"
#include "dht/files/lock_waits.h"

// F_GETLK. Taking and releasing locks is in lock_waits.h.
namespace voldfs::dht {

Result<LockRequest> find_conflict(Rpc& rpc, const LockWaits& locks, const OpenFilePtr& file, const LockRequest& request,
                                  const Caller& caller) {
  wire::LockBody body = locks.body(*file, request);
  body.flags = wire::kLockTest;
  const auto make = [&body](const wire::ObjectRef& object, uint32_t open) {
    body.object = object, body.open = open;
    return wire::Request(wire::Op::kLock, body);
  };
  for (int conflicts = 1;; ++conflicts) {
    const auto reply = call_file(rpc, file, false, make, caller);
    if (!reply) return fail(reply.error());
    const auto found = reply->body<wire::LockBody>();
    if (!found) return fail(found.error());
    // As in LockWaits::is_left_over().
    const bool may_be_left_over = found->type != wire::LockType::kUnlock && found->owner.client == body.owner.client &&
                                  file->node()->state().was_closed_lately();
    if (!may_be_left_over || conflicts == LockWaits::kRefusalsMax)
      return LockRequest{found->kind, found->type, found->owner.owner, found->start, found->end, found->pid};
    std::this_thread::sleep_for(LockWaits::kCloseDelay);
  }
}

}  // namespace voldfs::dht
