#include "brick/server/ops/beside_opens.h"

#include <fcntl.h>
#include <sys/stat.h>

#include "brick/server/ops/keeping_rules.h"
#include "brick/store/entry/object.h"
#include "brick/store/past/chunks.h"
#include "brick/wire/status.h"

namespace voldfs::server {
namespace {

bool may_be_beside(const ServerState& server, const Id& file) {
  return server.pins.is_handed_out(file) && server.store.directory().has_snapshots();
}

bool allows_writable_mapping(uint32_t flags) { return (flags & O_ACCMODE) == O_RDWR; }

Result<void> save_whole_file(ServerState& server, int fd, const Id& id) {
  struct stat status {};
  if (::fstat(fd, &status) != 0) return fail_errno();
  const store::past::KeepingScope scope(keeping_rules(server, /*may_refuse=*/true));
  const store::DiskScope below(&server.past.disk);
  store::past::ChangedRange range{
      .fd = fd, .id = id, .end = static_cast<uint64_t>(status.st_size), .deallocates = true};
  if (auto fits = check_space_for_deallocation(server.past, range); !fits) return fits;
  // A store can fill a hole, so holes are saved too, including those that a truncation has cut off since the snapshot.
  range.deallocates = false, range.is_mapped = true, range.end = UINT64_MAX;
  while (range.begin < range.end) {
    if (server.stopping) return fail(wire::kGrace);
    const SnapshotGate::Pass pass(server.snapshot_gate);
    const auto next = save_first_span(server.past, range);
    if (!next) return fail(next.error());
    range.begin = *next;
  }
  return {};
}

}  // namespace

MappableOpen::MappableOpen(ServerState& server, const wire::RequestView& request) : server_(server) {
  const uint16_t flags = request.header.flags & (wire::kRequestFlagTakesDescriptor | wire::kRequestFlagReclaim);
  if (flags != wire::kRequestFlagTakesDescriptor || request.op() != wire::Op::kOpen) return;
  const auto body = request.as<wire::OpenBody>();
  if (!body || !allows_writable_mapping(body->flags) || !may_be_beside(server, body->object.id)) return;
  file_ = body->object;
  server.pins.add(*file_, /*writable=*/true);
}

MappableOpen::~MappableOpen() {
  if (file_) server_.pins.remove(file_->id, O_WRONLY, /*released=*/true);  // Nothing was mapped under this pin.
}

int MappableOpen::keep_file(const Session& session) {
  if (!file_ || server_.access.is_read_only()) return 0;
  // If a snapshot has already passed its last check of the pins, wait until it has created its layer.
  static_cast<void>(SnapshotGate::Pass(server_.snapshot_gate));
  if (!server_.past.layers.is_keeping()) return 0;
  const auto file = store::find_file(server_.store, session.id(), *file_, 0, O_RDONLY);
  const auto saved = file ? save_whole_file(server_, file->fd(), file_->id) : fail(file.error());
  return saved ? 0 : saved.error().code;
}

bool count_if_beside(ServerState& server, const wire::ObjectRef& file, store::OpenFile& open) {
  if (!may_be_beside(server, file.id)) return false;
  const bool pins = allows_writable_mapping(static_cast<uint32_t>(open.flags));
  if (!open.is_beside) {
    server.pins.add(file, pins);
    open.is_beside = true;
  }
  return pins;
}

void uncount_beside(ServerState& server, std::shared_ptr<store::OpenFile> closed) {
  if (!closed->is_beside.exchange(false)) return;
  const Id id = closed->id;
  const bool pins = allows_writable_mapping(static_cast<uint32_t>(closed->flags));
  closed.reset();
  server.pins.remove(id, pins ? O_RDWR : O_RDONLY, /*released=*/true);
}

}  // namespace voldfs::server
