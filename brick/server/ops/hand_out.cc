#include "brick/server/ops/hand_out.h"

#include <fcntl.h>
#include <linux/fs.h>
#include <spdlog/spdlog.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/xattr.h>

#include <cstring>

#include "brick/server/ops/beside_opens.h"
#include "brick/store/disk/state/brick_directory.h"
#include "brick/store/disk/attributes/xattr.h"
#include "brick/store/tables/open_files.h"
#include "brick/store/tables/pins.h"
#include "brick/store/tables/quota_ledger.h"

namespace voldfs::server {
namespace {

bool opens(wire::Op op) { return op == wire::Op::kOpen || op == wire::Op::kCreate || op == wire::Op::kTmpfile; }

bool is_writable(int flags) { return (flags & O_ACCMODE) != O_RDONLY; }

// A write has to take these away, which depends on who writes: such a file's writes all come here. One that has just
// been made has no capability.
bool has_privileges(int fd, wire::Op op, const wire::EntryBody& entry) {
  if (entry.attr.mode & (S_ISUID | S_ISGID)) return true;
  if (op != wire::Op::kOpen && !entry.existed) return false;
  return store::may_have_capability(fd);
}

// The client's kernel does not know of that flag, and would let the file be mapped for writing: by this open, or by a
// later one beside it.
bool is_append_only(int fd, const wire::EntryBody& entry) {
  int flags = 0;
  return (entry.attr.flags & wire::kAttrProtected) &&
         (::ioctl(fd, FS_IOC_GETFLAGS, &flags) < 0 || (flags & FS_APPEND_FL));
}

// As hand_out(), for an open that has no descriptor of its own.
bool note_beside(ServerState& server, const Session& session, const wire::ObjectRef& object,
                 std::shared_ptr<store::OpenFile> file, wire::ReplyBuilder& reply) {
  const bool pins = count_if_beside(server, object, *file);
  if (file->is_beside && server.store.open_files().find(session.id(), file->number) != file) {  // the session has ended
    uncount_beside(server, std::move(file));
    return false;
  }
  const LeaseItem item{object.id, kLeaseAttr};
  if (pins) reply.withheld |= !server.leases.changed(session.id(), {&item, 1});
  return pins;
}

}  // namespace

bool hand_out(ServerState& server, const std::shared_ptr<Session>& session, const wire::RequestView& request,
              wire::ReplyBuilder& reply) {
  const bool takes_descriptor = (request.header.flags & wire::kRequestFlagTakesDescriptor) != 0;
  const bool reclaimed = (request.header.flags & wire::kRequestFlagReclaim) != 0;
  if (!(takes_descriptor || reclaimed) || !opens(request.op())) return false;
  if (reply.header.body_size != sizeof(wire::EntryBody)) return false;
  wire::EntryBody entry;
  std::memcpy(&entry, reply.body.data(), sizeof entry);
  auto file = server.store.open_files().find(session->id(), entry.open);
  if (!file || entry.type != wire::ObjectType::kFile) return false;
  // A reclaim does not say whether its open is beside a descriptor.
  if (reclaimed ? !takes_descriptor : server.store.directory().has_snapshots())
    return note_beside(server, *session, entry.object, std::move(file), reply);
  if (!reclaimed && (has_privileges(file->fd.get(), request.op(), entry) || is_append_only(file->fd.get(), entry)))
    return false;

  if (!reclaimed &&
      (server.movers.logs.is_intact(file->id) || server.movers.holds.find(file->id, wire::HoldKind::kCopy)))
    return false;  // it is being moved
  // Not for reading either: the kernel would map a later open for writing by way of this descriptor, unpinned.
  if (!reclaimed && server.store.quotas().is_on()) return false;
  // Of its own: the open may end before the reply has left. Without room for it the client has an open without a
  // descriptor.
  unique_fd copy = reclaimed ? unique_fd() : server.store.open_files().copy_for_client(*file);
  if (!reclaimed && !copy) return false;

  const bool writable = is_writable(file->flags);
  if (writable && server.set != nullptr) {  // it was handed out before the brick got its replicas
    spdlog::error("writes_not_replicated file={} peer={} mend=\"close the file, then verify the replicas\"",
                  file->id.hex(), session->peer());
  }
  if (!file->handed_out.load()) {
    server.pins.add(entry.object, writable);
    file->handed_out.store(true);
  }
  if (server.store.open_files().find(session->id(), entry.open) != file) {  // the session has just ended
    take_back(server, std::move(file), false);
    return false;
  }
  if (writable) {
    const LeaseItem item{entry.object.id, kLeaseAttr};
    reply.withheld |= !server.leases.changed(session->id(), {&item, 1});
  }
  if (reclaimed) return writable;
  server.metrics.descriptors.fetch_add(1, std::memory_order_relaxed);
  reply.header.flags |= wire::kReplyFlagDescriptor;
  reply.descriptor = std::move(copy);
  return writable;
}

void take_back(ServerState& server, std::shared_ptr<store::OpenFile> closed, bool released) {
  server.writes.open_ended(closed->session, closed->id, closed->number);
  if (!closed->handed_out.exchange(false)) return uncount_beside(server, std::move(closed));
  const Id id = closed->id;
  const int flags = closed->flags;
  closed.reset();
  server.pins.remove(id, flags, released);
}

}  // namespace voldfs::server
