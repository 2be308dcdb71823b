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

constexpr int64_t kErasureSliceMs = 250;
constexpr uint64_t kBatchesOfFileMax = 6;  // that a mount gathers
// Enough for the small records of all requests that run at once.
constexpr uint64_t kRecordRoomBytes = uint64_t{1} << 20, kRecordRoomInodes = 64;

// Data stops at min-free, a mover's records at three quarters of it, and those of users' changes at half. So files can
// still be removed, and the rest is for what has been promised.
constexpr uint64_t kMoverFloorQuarters = 3, kUserFloorQuarters = 2;

// How many records fit above the floor, if each takes an inode and a block. Negative: the disk is below it.
int64_t records_above_floor(const ServerState& server, const struct statvfs& space, uint64_t quarters) {
  const auto above = [&](uint64_t free, uint64_t total, uint64_t least) {
    const uint64_t min_free = std::max(total * server.store.min_free_percent() / 100, 2 * least);
    return static_cast<int64_t>(std::min<uint64_t>(free, INT64_MAX)) - static_cast<int64_t>(min_free * quarters / 4);
  };
  const int64_t blocks = above(space.f_bavail, space.f_blocks, kRecordRoomBytes / space.f_frsize);
  return space.f_files == 0 ? blocks : std::min(blocks, above(space.f_favail, space.f_files, kRecordRoomInodes));
}

// What has been promised leaves half of the reserve, which the deletion of a snapshot may need.
bool has_room_to_keep(const ServerState& server, bool may_refuse, bool is_move, uint64_t data_bytes) {
  if (store::is_under_loan()) {
    const store::Reserve::Amount held = server.reserve.held(), target = server.reserve.target();
    return !may_refuse && held.bytes >= target.bytes / 2 && held.inodes >= target.inodes / 2;
  }
  const auto space = server.store.space();
  if (!space || (!may_refuse && data_bytes == 0)) return true;  // the record meets any error itself
  if (!may_refuse) return space->f_bavail >= data_bytes / space->f_frsize;
  // Gathered writes have been acknowledged, and must still fit.
  const uint64_t bytes = data_bytes + kRecordRoomBytes + uint64_t{wire::kGatheredBytesMax} * server.writes.holders();
  if (data_bytes != 0 && !server.store.has_room_for_data(bytes)) return false;
  return records_above_floor(server, *space, is_move ? kMoverFloorQuarters : kUserFloorQuarters) >= 0;
}

// A mount removes a file's stub first. If the removal of the file itself failed after that, it would leave an orphan.
// So this refuses somewhat earlier than has_room_to_keep() would then.
bool has_room_to_unlink(ServerState& server, const Session& session, const wire::ObjectRef& object) {
  const store::Reserve& reserve = server.reserve;
  const store::Reserve::Amount held = reserve.held(), target = reserve.target();
  const bool has_room =
      reserve.is_supported()
          ? (held.bytes >= target.bytes * 5 / 8 && held.inodes >= target.inodes * 5 / 8) || !reserve.is_needed()
          : has_room_to_keep(server, /*may_refuse=*/true, /*is_move=*/false, 0);
  if (has_room) return true;
  const auto file = store::find_object(server.store, session.id(), object, 0, O_RDONLY);
  struct stat inode {};
  if (!file || ::fstat(file->fd(), &inode) != 0) return true;  // the handler meets the error itself
  const auto need = store::past::Keeper(server.past, {object.id}).need(store::past::RecordKey::file(object.id));
  return need && (!need->is_old() || need->is_outgrown_by(inode));
}

// Nothing: the request erases no bytes.
std::optional<wire::ObjectBody> file_erased_by(const wire::RequestView& request) {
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
            return has_room_to_keep(server, may_refuse, is_move, data_bytes);
          }};
}

uint64_t pieces_of_gathered(ServerState& server, const Id& file) {
  // Each extent may touch two pieces, besides those that it fills.
  constexpr uint64_t kBatchBytes = 2 * store::past::kPieceBytes * wire::kWriteBackExtentsMax + wire::kDataMax;
  constexpr uint64_t kFileBytes = kBatchesOfFileMax * kBatchBytes;
  if (!server.past.layers.is_keeping()) return 0;
  const auto need = store::past::Keeper(server.past, {file}).need(store::past::RecordKey::file(file));
  if (need && !need->is_old()) return 0;
  return need && need->kind == store::past::Need::Kind::kButState ? std::min(need->size, kFileBytes) : kFileBytes;
}

Result<uint64_t> room_for_mover(const ServerState& server) {
  if (!server.past.layers.is_keeping()) return UINT64_MAX;
  return server.store.space().map([&](const struct statvfs& space) {
    return static_cast<uint64_t>(std::max<int64_t>(records_above_floor(server, space, kMoverFloorQuarters), 0));
  });
}

int prepare_keeping(ServerState& server, const Session& session, const wire::RequestView& request,
                    wire::ReplyBuilder& reply) {
  if (!server.past.layers.is_keeping() || server.access.is_read_only()) return 0;
  // These make no record, but the steps after them should not have to wait for room.
  if (request.op() == wire::Op::kTxnPrepare || request.op() == wire::Op::kTxnMark)
    return has_room_to_keep(server, /*may_refuse=*/true, /*is_move=*/false, 0) ? 0 : ENOSPC;
  if (request.op() == wire::Op::kGetattr) {
    const auto body = request.as<wire::ObjectBody>();
    return body && (body->flags & wire::kGetattrBeforeUnlink) && !has_room_to_unlink(server, session, body->object)
               ? ENOSPC
               : 0;
  }
  const auto erased = file_erased_by(request);
  if (!erased) return 0;
  const auto file = store::find_file(server.store, session.id(), erased->object, erased->open, O_RDWR);
  if (!file) return 0;  // as the handler will say
  const ChangedBytes bytes = bytes_changed_by(request, reply);
  const uint64_t end = bytes.offset + std::min(bytes.size, UINT64_MAX - bytes.offset);
  const store::past::KeepingScope scope(keeping_rules(server, /*may_refuse=*/true));
  // The oldest mounts do not know kHeld.
  for (const int64_t until_ms = boottime_ms() + kErasureSliceMs;
       boottime_ms() < until_ms || !session.follows_moves();) {
    if (server.stopping.load()) return wire::kGrace;
    const SnapshotGate::Pass pass(server.snapshot_gate);
    const auto is_kept = server.disk.prepare_erasure(file->fd(), bytes.offset, end);
    if (is_kept != false) return is_kept == fail(ENOSPC) ? ENOSPC : 0;  // the handler meets any other failure again
  }
  server.snapshot_gate.note_long_copy();
  reply.set_body(wire::HeldBody{server.store.identity().ordinal, {}});
  return wire::kHeld;
}

}  // namespace voldfs::server
