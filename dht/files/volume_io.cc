#include <algorithm>
#include <cstring>

#include "brick/wire/file_state.h"
#include "dht/files/durable_names.h"
#include "dht/files/file_call.h"
#include "dht/files/file_ops.h"

// The content of open files. Requests of up to wire::kDataMax bytes each, one after the other.
namespace voldfs::dht {

Result<size_t> read_file(Rpc& rpc, const OpenFilePtr& file, uint64_t offset, std::span<std::byte> into,
                         const Caller& caller, uint32_t io_flags) {
  size_t done = 0;
  while (done < into.size()) {
    const auto piece = into.subspan(done, std::min<size_t>(into.size() - done, wire::kDataMax));
    const auto reply = call_file(
        rpc, file, false,
        [&](const wire::ObjectRef& object, uint32_t open) {
          return wire::Request(wire::Op::kRead, wire::IoBody{object, open, io_flags, offset + done,
                                                             static_cast<uint32_t>(piece.size()), 0});
        },
        file->while_locked(caller), piece);
    if (!reply) return fail(reply.error());  // a short read would pass for the end of the file
    const size_t got = reply->data.size();
    if (got > piece.size()) return fail(EPROTO);
    if (got > 0 && reply->data.data() != piece.data()) std::memcpy(piece.data(), reply->data.data(), got);
    done += got;
    if (got < piece.size()) break;  // the end of the file
  }
  return done;
}

// A piece that fails after others were written is told by the number of those, as write(2) does; the caller
// meets the error when it goes on.
Result<wire::WriteReply> write_file(Rpc& rpc, const OpenFilePtr& file, uint64_t offset, std::span<const std::byte> data,
                                    uint32_t io_flags, const Caller& caller, Grant& write_grant) {
  if (file->sync_failed()) return fail(EIO);
  // An append lands beyond the size of every read grant, where any write counts.
  const OwnWrites::Range range{offset, offset + data.size()};
  const OwnWrites::Write writing(file->own_writes(), {&range, 1});
  wire::WriteReply all{};
  all.offset = offset;
  do {
    const auto piece = data.subspan(all.size, std::min<size_t>(data.size() - all.size, wire::kDataMax));
    const auto reply = call_file(
        rpc, file, true,
        [&](const wire::ObjectRef& object, uint32_t open) {
          wire::Request request(
              wire::Op::kWrite,
              wire::IoBody{object, open, io_flags, offset + all.size, static_cast<uint32_t>(piece.size()), 0}, {}, {},
              piece);
          // Synchronous and direct writes come in long runs without a stat, so the brick is spared that work.
          if (io_flags & wire::kIoGather) request.header().flags |= wire::kRequestFlagFileState;
          return request;
        },
        file->while_locked(caller));
    const auto written = reply ? reply->body<wire::WriteReply>() : fail(reply.error());
    if (!written) return all.size > 0 ? Result<wire::WriteReply>(all) : fail(written.error());
    if (written->size > piece.size()) return fail(EPROTO);
    if (all.size == 0) all.offset = written->offset;
    all.size += written->size;
    all.attr = written->attr;
    write_grant = write_grant_of(*reply);
    if (written->size < piece.size()) break;
  } while (all.size < data.size());
  return all;
}

Result<void> sync_file(const Namespace& ns, const OpenFilePtr& file, bool data_only, const Caller& caller) {
  if (file->sync_failed()) return fail(EIO);
  const uint64_t begun = file->durability().begin_sync();
  wire::Reply refusal;
  const auto reply = call_file(
      ns.rpc, file, false,
      [&](const wire::ObjectRef& object, uint32_t open) {
        return wire::Request(wire::Op::kFsync,
                             wire::IoBody{object, open, data_only ? wire::kFsyncDataOnly : 0, 0, 0, 0});
      },
      file->while_locked(caller), {}, &refusal);
  if (reply && reply->asked_brick == file->brick()) file->durability().end_sync(begun, reply->header.verifier);
  const auto safe = file->take_loss();
  if (!reply) {
    // By the brick's own word alone: one that is away has lost nothing yet, and tells by its verifier if it has.
    const Error said(static_cast<int>(refusal.header.status));
    if (said.code != 0 && said.is_errno()) file->set_sync_failed();
    return fail(reply.error());
  }
  return safe ? make_name_durable(ns, file->node(), file->brick(), caller) : safe;
}

// Names are durable where they are: on every brick of the set. One that is down is waited for if this mount has changed
// any there since the last fsync, for it must tell if that is lost. What others have changed there is on its way to the
// disk without us, or lost already.
Result<void> sync_directory(const Namespace& ns, const NodePtr& dir, const Caller& caller) {
  if (dir->removed()) return {};
  wire::IoBody body{};
  body.object.id = dir->id();
  const auto sync = [&](uint16_t) { return wire::Request(wire::Op::kFsync, body); };
  const uint64_t changes = dir->directory().changes.count();
  const uint16_t home = dir->record().home;
  uint16_t own = 0;
  for (const Answer& answer : ns.rpc.ask(set_of(dir), sync, unless_down(caller))) {
    const uint16_t brick = answer.ordinal;
    Result<void> done = answer.status;
    const bool is_down = !done && done.error().code == EHOSTDOWN;
    if (is_down && !dir->directory().changes.has_unsynced(brick)) continue;
    if (is_down) done = ns.rpc.call(brick, sync(brick), caller).map([](const wire::Reply&) {});
    // In the set, but not made there yet: nothing to make durable.
    if (!done && done.error().code != wire::kDirAbsent) return done;
    dir->directory().changes.note_synced(brick, changes);
    if (brick == home) own = home;
  }
  return make_name_durable(ns, dir, own, caller);
}

Result<Entry> allocate_file(const Namespace& ns, const OpenFilePtr& file, uint32_t mode, uint64_t offset,
                            uint64_t length, const Caller& caller) {
  const auto reply = call_file(
      ns.rpc, file, true,
      [&](const wire::ObjectRef& object, uint32_t open) {
        return wire::Request(wire::Op::kFallocate, wire::FallocateBody{object, open, mode, offset, length});
      },
      file->while_locked(caller));
  return entry_of_node(ns, file->node(), reply, file->brick());
}

Result<uint64_t> seek_file(Rpc& rpc, const OpenFilePtr& file, uint64_t offset, uint32_t whence, const Caller& caller) {
  const auto reply = call_file(
      rpc, file, false,
      [&](const wire::ObjectRef& object, uint32_t open) {
        return wire::Request(wire::Op::kLseek, wire::LseekBody{object, open, whence, offset});
      },
      caller);
  if (!reply) return fail(reply.error());
  const auto found = reply->body<wire::OffsetReply>();
  if (!found) return fail(found.error());
  return found->offset;
}

// EXDEV: the files are on different bricks; the kernel then copies by reading and writing.
Result<wire::WriteReply> copy_between(Rpc& rpc, const OpenFilePtr& from, uint64_t offset_from, const OpenFilePtr& to,
                                      uint64_t offset_to, uint64_t size, const Caller& caller) {
  if (from->brick() != to->brick()) return fail(EXDEV);
  if (from->lock_lost()) return fail(EIO);
  const auto copy = [&](const wire::ObjectRef& object, uint32_t open) {
    wire::CopyRangeBody body{};
    const OpenFile::Address source = from->address();
    body.from = source.object, body.open_from = source.open, body.offset_from = offset_from;
    body.to = object, body.open_to = open, body.offset_to = offset_to;
    body.size = size;
    return wire::Request(wire::Op::kCopyRange, body);
  };
  const auto reply = call_file(rpc, to, true, copy, to->while_locked(caller));
  if (!reply) return fail(from->brick() != to->brick() ? Error(EXDEV) : reply.error());  // one may have moved meanwhile
  return reply->body<wire::WriteReply>();
}

}  // namespace voldfs::dht
