#include <sys/file.h>

#include <limits>
#include <memory>
#include <utility>

#include "brick/base/clock.h"
#include "dht/files/open_file.h"
#include "fuse/protocol/limits.h"
#include "fuse/ops/operations.h"
#include "fuse/ops/reply.h"
#include "fuse/ops/snapshot_operations.h"
#include "fuse/transport/transport.h"
#include "fuse/transport/workers.h"

// fcntl(2) record locks, open-file-description locks (which the kernel sends as record locks of another owner) and
// flock(2). A wait gives its worker back: the request is parked, and answered by whoever learns the outcome.
namespace voldfs::fuse {
namespace {

constexpr uint64_t kEnd = std::numeric_limits<int64_t>::max();

wire::LockType wire_type(short type) {
  switch (type) {
    case F_RDLCK: return wire::LockType::kRead;
    case F_WRLCK: return wire::LockType::kWrite;
    default: return wire::LockType::kUnlock;
  }
}

dht::Volume::LockRequest lock_request(const fuse_file_info& info, const struct flock& lock) {
  dht::Volume::LockRequest out{};
  out.kind = wire::LockKind::kPosix;
  out.type = wire_type(lock.l_type);
  out.owner = info.lock_owner;
  out.start = static_cast<uint64_t>(lock.l_start);
  out.end = lock.l_len == 0 ? kEnd : static_cast<uint64_t>(lock.l_start + lock.l_len - 1);
  out.pid = static_cast<uint32_t>(lock.l_pid);
  return out;
}

}  // namespace

Result<void> getlk(Request& request, fuse_ino_t, fuse_file_info* info, struct flock* lock) {
  const auto found = request.volume().test_lock(open_file(info), lock_request(*info, *lock), request.caller());
  if (!found) return fail(found.error());
  struct flock out {};
  out.l_whence = SEEK_SET;
  switch (found->type) {
    case wire::LockType::kRead: out.l_type = F_RDLCK; break;
    case wire::LockType::kWrite: out.l_type = F_WRLCK; break;
    case wire::LockType::kUnlock: out.l_type = F_UNLCK; break;
  }
  out.l_start = static_cast<off_t>(found->start);
  out.l_len = found->end >= kEnd ? 0 : static_cast<off_t>(found->end - found->start + 1);
  out.l_pid = static_cast<pid_t>(found->pid);
  return request.reply_lock(out);
}

namespace {

// A request that its worker has left to whoever learns the outcome.
struct Parked {
  using Handle = std::unique_ptr<fuse_req, decltype(&fuse_reply_none)>;  // freed unanswered if the mount ends first

  Mount& mount;
  uint64_t unique, ticket;
  uint32_t thread;  // that waits for it
  std::shared_ptr<Handle> handle;
  std::shared_ptr<Channel> channel;
  uint32_t opcode = Request::raw->opcode;

  void reply(int error) const {
    mount.interrupts.end(unique);
    ReplyChannel reply_through(channel);
    const int code = error ? to_errno(Error(error)) : 0;
    mount.failed_calls.note(opcode, code, boottime_ms());
    fuse_reply_err(handle->release(), code);
  }
};

// The end of a request for a lock. Who has got it is to see what others have written before.
void answer(const Parked& request, const dht::OpenFilePtr& file, const dht::Volume::LockRequest& lock, int error) {
  if (error != 0 || lock.type == wire::LockType::kUnlock) return request.reply(error);
  request.mount.caches->verify_pages(file, request.ticket, request.thread, [request] { request.reply(0); });
}

// Counts a request that may wait in Mount::lock_waits. ENOLCK.
Result<void> admit_wait(Mount& mount) {
  // Over a ring the worker waits with it, and what gives the lock back may be the next request.
  if (mount.over_io_uring && !WorkerBuffers::current().is_followed()) return fail(ENOLCK);
  if (++mount.lock_waits <= kLockWaitsMax) return {};
  --mount.lock_waits;
  return fail(ENOLCK);
}

Parked park(Request& request, bool may_wait, bool& interrupted) {
  const Parked parked{request.mount(),
                      request.unique(),
                      request.volume().next_ticket(),
                      request.caller().pid,
                      std::make_shared<Parked::Handle>(nullptr, fuse_reply_none),
                      ReplyChannel::current()};
  parked.handle->reset(request.park(parked.ticket, may_wait, interrupted));
  return parked;
}

SnapshotLocks::Record record_of(const fuse_file_info& info, const struct flock& lock) {
  const dht::Volume::LockRequest asked = lock_request(info, lock);
  return {asked.owner, info.fh, asked.start, asked.end, asked.pid};
}

Result<void> take_lock(Request& request, const dht::OpenFilePtr& file, const dht::Volume::LockRequest& lock,
                       bool wait) {
  const bool waits = wait && lock.type != wire::LockType::kUnlock;
  if (auto admitted = waits ? admit_wait(request.mount()) : Result<void>(); !admitted) return admitted;
  dht::Volume& volume = request.volume();
  dht::Caller caller = request.caller();
  // The lock goes even if its writes have failed.
  const auto written = lock.type == wire::LockType::kUnlock ? volume.write_back(file, caller) : Result<void>();
  caller.interrupted = nullptr;  // the request's flag does not outlive its worker's turn
  bool interrupted = false;
  const Parked parked = park(request, waits, interrupted);
  const uint64_t ticket = parked.ticket;
  volume.lock(file, lock, wait, caller, ticket, [parked, file, lock, waits, written](int error) {
    if (waits) --parked.mount.lock_waits;
    answer(parked, file, lock, written ? error : written.error().code);
  });
  if (interrupted) volume.cancel_lock(ticket);
  return {};
}

}  // namespace

Result<void> setlk(Request& request, fuse_ino_t, fuse_file_info* info, struct flock* lock, int wait) {
  return take_lock(request, open_file(info), lock_request(*info, *lock), wait != 0);
}

Result<void> flock(Request& request, fuse_ino_t, fuse_file_info* info, int operation) {
  dht::Volume::LockRequest lock{};
  lock.kind = wire::LockKind::kFlock;
  // The open itself. The kernel's number of it is the address of its structure, which the next open may have before we
  // are told of the close.
  lock.owner = open_file(info)->id();
  lock.start = 0, lock.end = kEnd;
  lock.pid = request.caller().pid;
  switch (operation & ~LOCK_NB) {
    case LOCK_SH: lock.type = wire::LockType::kRead; break;
    case LOCK_EX: lock.type = wire::LockType::kWrite; break;
    case LOCK_UN: lock.type = wire::LockType::kUnlock; break;
    default: return fail(EINVAL);
  }
  return take_lock(request, open_file(info), lock, !(operation & LOCK_NB));
}

Result<void> in_snapshot::getlk(Request& request, const Node& file, fuse_ino_t, fuse_file_info* info,
                                struct flock* lock) {
  const auto found = request.mount().snapshots->locks.find_record(file.inode_number(), record_of(*info, *lock));
  struct flock out {};
  out.l_whence = SEEK_SET;
  out.l_type = F_UNLCK;
  if (!found || lock->l_type != F_WRLCK) return request.reply_lock(out);
  out.l_type = F_RDLCK;
  out.l_start = static_cast<off_t>(found->start);
  out.l_len = found->end >= kEnd ? 0 : static_cast<off_t>(found->end - found->start + 1);
  out.l_pid = static_cast<pid_t>(found->pid);
  return request.reply_lock(out);
}

Result<void> in_snapshot::setlk(Request& request, const Node& file, fuse_ino_t, fuse_file_info* info,
                                struct flock* lock, int) {
  if (lock->l_type == F_WRLCK) return fail(EBADF);  // from an NFS server; the kernel refuses a local process
  SnapshotLocks& locks = request.mount().snapshots->locks;
  return locks.set_record(file.inode_number(), record_of(*info, *lock), lock->l_type == F_RDLCK).and_then([&] {
    return request.reply_ok();
  });
}

Result<void> in_snapshot::flock(Request& request, const Node& file, fuse_ino_t, fuse_file_info* info, int operation) {
  const bool waits = (operation & (LOCK_NB | LOCK_UN)) == 0;
  if (auto admitted = waits ? admit_wait(request.mount()) : Result<void>(); !admitted) return admitted;
  SnapshotLocks& locks = request.mount().snapshots->locks;
  bool interrupted = false;
  const Parked parked = park(request, waits, interrupted);
  locks.flock(file.inode_number(), info->fh, operation, parked.ticket, [parked, waits](int error) {
    if (waits) --parked.mount.lock_waits;
    parked.reply(error);
  });
  if (interrupted) locks.cancel(parked.ticket);
  return {};
}

}  // namespace voldfs::fuse
