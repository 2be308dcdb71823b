#include "brick/server/ops/keeping_rules.h"

#include <fcntl.h>

#include "brick/base/clock.h"
#include "brick/server/ops/footprint.h"
#include "brick/server/ops/read_only.h"
#include "brick/store/entry/object.h"
#include "brick/store/past/keeping_disk.h"
#include "brick/wire/hints.h"
#include "brick/wire/status.h"

namespace voldfs::server {
namespace {

constexpr int64_t kDeallocationSliceMs = 250;
constexpr uint64_t kBatchesOfFileMax = 6;  // A mount gathers at most this many batches for one file.
// This is enough for the small records of all requests that run at once.
constexpr uint64_t kRecordSpaceBytes = uint64_t{1} << 20, kRecordSpaceInodes = 64;

// Saving data stops when free space falls to min-free. The records of a rebalance stop at three quarters of min-free,
// and those of users' changes at half. So files can still be removed, and the rest is left for operations that have
// been promised to complete.
constexpr uint64_t kMoverFloorQuarters = 3, kUserFloorQuarters = 2;

// Returns how many records fit above the floor, if each takes an inode and a block. The result is negative if free
// space is already below the floor.
int64_t records_above_floor(const ServerState& server, const struct statvfs& space, uint64_t quarters) {
  const auto above = [&](uint64_t free, uint64_t total, uint64_t least) {
    const uint64_t min_free = std::max(total * server.store.min_free_percent() / 100, 2 * least);
    return static_cast<int64_t>(std::min<uint64_t>(free, INT64_MAX)) - static_cast<int64_t>(min_free * quarters / 4);
  };
  const int64_t blocks = above(space.f_bavail, space.f_blocks, kRecordSpaceBytes / space.f_frsize);
  return space.f_files == 0 ? blocks : std::min(blocks, above(space.f_favail, space.f_files, kRecordSpaceInodes));
}

// Even an operation that must complete leaves half of the reserve, which the deletion of a snapshot may need.
bool has_space_for_records(const ServerState& server, bool may_refuse, bool is_move, uint64_t data_bytes) {
  if (store::is_under_loan()) {
    const store::Reserve::Amount held = server.reserve.held(), target = server.reserve.target();
    return !may_refuse && held.bytes >= target.bytes / 2 && held.inodes >= target.inodes / 2;
  }
  const auto space = server.store.space();
  if (!space || (!may_refuse && data_bytes == 0)) return true;  // Writing the record reports any error.
  if (!may_refuse) return space->f_bavail >= data_bytes / space->f_frsize;
  // Gathered writes have been acknowledged, and must still fit.
  const uint64_t bytes = data_bytes + kRecordSpaceBytes + uint64_t{wire::kGatheredBytesMax} * server.writes.holders();
  if (data_bytes != 0 && !server.store.has_room_for_data(bytes)) return false;
  return records_above_floor(server, *space, is_move ? kMoverFloorQuarters : kUserFloorQuarters) >= 0;
}

// A mount removes a file's stub first. If the removal of the file itself failed after that, it would leave an orphan.
// So this function refuses somewhat earlier than has_space_for_records() would for that removal.
bool has_space_to_unlink(ServerState& server, const Session& session, const wire::ObjectRef& object) {
  const store::Reserve& reserve = server.reserve;
  const store::Reserve::Amount held = reserve.held(), target = reserve.target();
  const bool has_space =
      reserve.is_supported()
          ? (held.bytes >= target.bytes * 5 / 8 && held.inodes >= target.inodes * 5 / 8) || !reserve.is_needed()
          : has_space_for_records(server, /*may_refuse=*/true, /*is_move=*/false, 0);
  if (has_space) return true;
  const auto file = store::find_object(server.store, session.id(), object, 0, O_RDONLY);
  struct stat inode {};
  if (!file || ::fstat(file->fd(), &inode) != 0) return true;  // The handler reports the error.
  const auto status =
      store::past::CopyOnWrite(server.past, {object.id}).save_status(store::past::RecordKey::file(object.id));
  return status && (!status->is_in_snapshot() || status->removal_frees_space(inode));
}

// Returns the file that the request truncates or punches, or nullopt if it deallocates nothing.
std::optional<wire::ObjectBody> file_deallocated_by(const wire::RequestView& request) {
  switch (request.op()) {
    case wire::Op::kSetattr:
      if (const auto body = request.as<wire::SetattrBody>(); body && (body->valid & wire::kSetSize))
        return wire::ObjectBody{body->object, body->open, 0};
      return std::nullopt;
    case wire::Op::kOpen:
      if (const auto body = request.as<wire::OpenBody>(); body && body->open == 0 && (body->flags & O_TRUNC))
        return wire::ObjectBody{body->object, 0, 0};
      return std::nullopt;
    case wire::Op::kFallocate:
      if (const auto body = request.as<wire::FallocateBody>();
          body && (body->mode & (FALLOC_FL_PUNCH_HOLE | FALLOC_FL_ZERO_RANGE)))
        return wire::ObjectBody{body->object, body->open, 0};
      return std::nullopt;
    default: return std::nullopt;
  }
}

}  // namespace

bool may_show_in_snapshot(const wire::OpInfo& operation) {
  if (operation.op == wire::Op::kMover || operation.op == wire::Op::kMapPut) return false;
  return operation.recalls() || operation.space == wire::Space::kNewName || operation.space == wire::Space::kUpkeep;
}

bool may_refuse_for_snapshot(const wire::RequestView& request, const Id& client) {
  const bool prepares_name = request.op() == wire::Op::kMaterialize || request.op() == wire::Op::kSetGrow;
  return begins_change(request) || (prepares_name && !wire::caches_nothing(client));
}

store::past::KeepingScope::Rules keeping_rules(const ServerState& server, bool may_refuse, bool is_move) {
  return {is_move, [&server, may_refuse, is_move](uint64_t data_bytes) {
            return has_space_for_records(server, may_refuse, is_move, data_bytes);
          }};
}

uint64_t pieces_of_gathered(ServerState& server, const Id& file) {
  // Each extent may touch two chunks in addition to those that it fills.
  constexpr uint64_t kBatchBytes = 2 * store::past::kChunkBytes * wire::kWriteBackExtentsMax + wire::kDataMax;
  constexpr uint64_t kFileBytes = kBatchesOfFileMax * kBatchBytes;
  if (!server.past.layers.is_keeping()) return 0;
  const auto status = store::past::CopyOnWrite(server.past, {file}).save_status(store::past::RecordKey::file(file));
  if (status && !status->is_in_snapshot()) return 0;
  return status && status->kind == store::past::SaveStatus::Kind::kStateSaved ? std::min(status->size, kFileBytes)
                                                                              : kFileBytes;
}

Result<uint64_t> record_budget_for_mover(const ServerState& server) {
  if (!server.past.layers.is_keeping()) return UINT64_MAX;
  return server.store.space().map([&](const struct statvfs& space) {
    return static_cast<uint64_t>(std::max<int64_t>(records_above_floor(server, space, kMoverFloorQuarters), 0));
  });
}

int prepare_keeping(ServerState& server, const Session& session, const wire::RequestView& request,
                    wire::ReplyBuilder& reply) {
  if (!server.past.layers.is_keeping()) return 0;
  const bool is_read_only = server.access.is_read_only() || server.past.layers.is_mirror();
  if (is_read_only && !session.is_internal()) return 0;
  // These requests create no record, but the steps after them should not have to wait for space.
  if (request.op() == wire::Op::kTxnPrepare || request.op() == wire::Op::kTxnMark)
    return has_space_for_records(server, /*may_refuse=*/true, /*is_move=*/false, 0) ? 0 : ENOSPC;
  if (request.op() == wire::Op::kGetattr) {
    const auto body = request.as<wire::ObjectBody>();
    return body && (body->flags & wire::kGetattrBeforeUnlink) && !has_space_to_unlink(server, session, body->object)
               ? ENOSPC
               : 0;
  }
  const auto deallocated = file_deallocated_by(request);
  if (!deallocated) return 0;
  const auto file = store::find_file(server.store, session.id(), deallocated->object, deallocated->open, O_RDWR);
  if (!file) return 0;  // The handler reports the error.
  const ChangedBytes bytes = bytes_changed_by(request, reply);
  const uint64_t end = bytes.offset + std::min(bytes.size, UINT64_MAX - bytes.offset);
  const store::past::KeepingScope scope(keeping_rules(server, /*may_refuse=*/true));
  // The oldest mounts do not know kHeld.
  for (const int64_t until_ms = boottime_ms() + kDeallocationSliceMs;
       boottime_ms() < until_ms || !session.follows_moves();) {
    if (server.stopping.load()) return wire::kGrace;
    const SnapshotGate::Pass pass(server.snapshot_gate);
    const auto is_saved = server.disk.prepare_deallocation(file->fd(), bytes.offset, end);
    // The handler encounters any other failure again, and reports it.
    if (is_saved != false) return is_saved == fail(ENOSPC) ? ENOSPC : 0;
  }
  server.snapshot_gate.note_long_copy();
  reply.set_body(wire::HeldBody{server.store.identity().ordinal, {}});
  return wire::kHeld;
}

}  // namespace voldfs::server
