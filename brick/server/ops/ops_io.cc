#include <fcntl.h>
#include <sys/stat.h>
#include <xxhash.h>

#include <algorithm>
#include <cstring>
#include <numeric>

#include "brick/server/ops/operations.h"
#include "brick/server/ops/quota_rules.h"
#include "brick/server/ops/slot_recovery.h"
#include "brick/server/state/server_state.h"
#include "brick/store/disk/handles/handle.h"
#include "brick/store/entry/object.h"
#include "brick/store/entry/object_io.h"
#include "brick/store/entry/unshare.h"
#include "brick/store/ops/object_attr.h"
#include "brick/store/past/past.h"
#include "brick/store/tables/store.h"
#include "brick/wire/file_state.h"

// Operations on the data of files.
namespace voldfs::server {

namespace {

Result<store::Object> find_file(Call& call, const wire::ObjectRef& ref, uint32_t open, int flags) {
  return store::find_file(call.store, call.session_id, ref, open, flags);
}

store::WriteHow write_how(const wire::IoBody& body, const store::Object& file) {
  store::WriteHow how;
  how.append = (body.flags & wire::kIoAppend) != 0;
  how.data_sync = (body.flags & wire::kIoDataSync) != 0;
  how.sync = (body.flags & wire::kIoSync) != 0;
  how.direct = (body.flags & wire::kIoDirect) != 0;
  if (const auto& open = file.open()) {
    how.sync |= (open->flags & O_SYNC) == O_SYNC;
    how.data_sync |= (open->flags & O_DSYNC) != 0;
  }
  return how;
}

void answer_written(Call& call, const store::Written& written) {
  wire::WriteReply reply{};
  reply.offset = written.offset, reply.size = written.size, reply.attr = written.attr;
  call.reply.set_body(reply);
}

uint64_t size_or_zero(const store::Object& file) {
  struct stat stat;
  return ::fstat(file.fd(), &stat) == 0 ? static_cast<uint64_t>(stat.st_size) : 0;
}

// A replicated brick takes no new blocks below min-free, because a secondary that cannot apply a write leaves the set.
// Nor does one with snapshots, whose records need the rest.
bool stops_at_min_free(const Call& call) {
  return call.store.is_replicated() || (call.server != nullptr && call.server->past.layers.is_keeping());
}

// No `offset`: at the file's end.
Result<void> check_room_for(const Call& call, const store::Object& file, const std::optional<uint64_t>& offset,
                            uint64_t size) {
  if (!stops_at_min_free(call) || call.store.has_room_for_data(size)) return {};
  return store::is_allocated(file.fd(), offset ? *offset : size_or_zero(file), size) ? Result<void>() : fail(ENOSPC);
}

size_t await_turn(const Call& call, const ReplicaSet::Write& write, size_t bytes) {
  return call.server != nullptr ? call.server->await_turn(write, bytes) : bytes;
}

// `detail` follows the data's hash in the intent's name.
Intent write_intent(const Call& call, const store::Object& file, uint64_t at, std::span<const std::byte> detail) {
  const std::span<const std::byte> data = call.request.data;
  Intent intent;
  intent.op = static_cast<uint16_t>(wire::Op::kWrite);
  intent.object = file.id();
  intent.offset = at;
  intent.size = data.size();
  // The file may grow by something else: another write, a truncation, or what a process with its descriptor appends.
  const uint64_t hash = XXH3_64bits(data.data(), data.size());
  std::memcpy(intent.name, &hash, sizeof hash);
  std::ranges::copy(detail, reinterpret_cast<std::byte*>(intent.name) + sizeof hash);
  intent.name_size = static_cast<uint16_t>(sizeof hash + detail.size());
  // How the next life finds the file; without it the write cannot be decided there.
  if (auto handle = call.store.handles().make(file.fd(), file.id(), file.type())) {
    std::memcpy(intent.name2, &*handle, sizeof *handle);
    intent.name2_size = sizeof *handle;
  }
  return intent;
}

Intent append_intent(const Call& call, const store::Object& file, uint64_t at) {
  const std::span<const std::byte> data = call.request.data;
  Intent intent = write_intent(call, file, at, data.first(std::min<size_t>(data.size(), 64)));
  if (call.server != nullptr && !call.server->pins.is_pinned(file.id())) intent.flags = kAppendsAlone;
  return intent;
}

Intent positioned_intent(const Call& call, const store::Object& file, const wire::IoBody& body) {
  Intent intent = write_intent(call, file, kPositionedWrite, std::as_bytes(std::span(&body.offset, 1)));
  intent.flags = body.flags & wire::kIoKillPrivileges;
  return intent;
}

// By a read, so that the file system's own rules for the time of access hold.
Result<void> set_time_of_access(const store::Object& file) {
  std::byte first{};
  return store::read_file(file, {&first, 1}, 0, false).map([](size_t) {});
}

}  // namespace

Result<void> op_read(Call& call) {
  auto body = call.request.as<wire::IoBody>();
  if (!body) return fail(body.error());
  if (body->size > call.reply.data_room.size()) return fail(EINVAL);
  auto file = find_file(call, body->object, body->open, O_RDONLY);
  if (!file) return fail(file.error());
  const bool direct = (body->flags & wire::kIoDirect) != 0;
  auto size = store::read_file(*file, call.reply.data_room.first(body->size), body->offset, direct);
  if (!size) return fail(size.error());
  call.reply.header.data_size = static_cast<uint32_t>(*size);
  return {};
}

Result<void> op_write(Call& call) {
  auto body = call.request.as<wire::IoBody>();
  if (!body) return fail(body.error());
  if (body->size != call.request.data.size()) return fail(EPROTO);
  auto file = find_file(call, body->object, body->open, O_RDWR);
  if (!file) return fail(file.error());
  // A write does not fail for the time of an earlier read.
  if (body->flags & wire::kIoWasRead) static_cast<void>(set_time_of_access(*file));
  const store::WriteHow how = write_how(*body, *file);
  std::optional offset(body->offset);
  if (how.append) offset.reset();
  if (auto room = check_room_for(call, *file, offset, body->size); !room) return room;
  auto caller = store::Credentials::of(call.request.header);
  caller.plain = (body->flags & wire::kIoKillPrivileges) != 0;
  const store::AppendNote note{[&](uint64_t at) { call.note.write(append_intent(call, *file, at)); },
                               [&](const store::Written& written) {
                                 answer_written(call, written);
                                 call.note.done(call.reply);
                               }};
  await_turn(call, {monotonic_us(), body->size, /*is_divisible=*/false}, body->size);
  const store::HoleGuard hole = guard_hole(call, *file, offset.value_or(0));
  // Done twice, even a positioned write would undo what others have written in between.
  if (!how.append) call.note.write(positioned_intent(call, *file, *body));
  auto written = store::write_file(call.store, *file, call.request.data, body->offset, how, caller, note);
  if (!written) return fail(written.error());
  if (!how.append) note.done(*written);
  return {};
}

// The application has been told that all of it is written, so a short write goes on until it meets its error.
Result<void> op_write_back(Call& call) {
  const auto body = call.request.as<wire::WriteBackBody>();
  if (!body) return fail(body.error());
  std::span<const std::byte> rest = call.request.data;
  if (std::accumulate(std::begin(body->sizes), std::end(body->sizes), uint64_t{0}) != rest.size()) return fail(EPROTO);
  if (body->valid & ~wire::kSetWithData) return fail(EINVAL);
  const auto file = find_file(call, body->object, body->open, O_RDWR);
  if (!file) return fail(file.error());
  const auto caller = store::Credentials::of(call.request.header);
  const ReplicaSet::Write write{monotonic_us(), rest.size(), /*is_divisible=*/true};
  for (size_t extent = 0; extent < wire::kWriteBackExtentsMax; ++extent) {
    for (uint32_t done = 0; done < body->sizes[extent];) {
      const auto piece = rest.first(await_turn(call, write, body->sizes[extent] - done));
      const store::HoleGuard hole = guard_hole(call, *file, body->offsets[extent] + done);
      const auto written = store::write_file(call.store, *file, piece, body->offsets[extent] + done, {}, caller, {});
      if (!written || written->size == 0) return fail(written ? Error(EIO) : written.error());
      done += written->size;
      rest = rest.subspan(written->size);
    }
  }
  if (body->valid == 0) return {};
  const wire::SetattrBody change{body->object, body->open, body->valid, body->attr, 0, 0, 0};
  return store::set_attr(call.store, *file, change, caller).map([](const store::Counted&) {});
}

Result<void> op_access(Call& call) {
  const auto body = call.request.as<wire::AccessBody>();
  if (!body) return fail(body.error());
  const auto file = find_file(call, body->object, 0, O_RDONLY);
  const auto attr = file ? store::attr_of(call.store, *file) : fail(file.error());
  if (!attr) return fail(attr.error());
  if (attr->ctime != body->ctime || attr->ctime_ns != body->ctime_ns) return {};
  return set_time_of_access(*file);
}

Result<void> op_fsync(Call& call) {
  auto body = call.request.as<wire::IoBody>();
  if (!body) return fail(body.error());
  auto object = store::find_object(call.store, call.session_id, body->object, body->open, O_RDONLY);
  if (!object) return fail(object.error());
  return store::sync_object(*object, (body->flags & wire::kFsyncDataOnly) != 0);
}

Result<void> op_fallocate(Call& call) {
  auto body = call.request.as<wire::FallocateBody>();
  if (!body) return fail(body.error());
  auto file = find_file(call, body->object, body->open, O_RDWR);
  if (!file) return fail(file.error());
  const auto caller = store::Credentials::of(call.request.header);
  const bool allocates = (body->mode & ~uint32_t{FALLOC_FL_KEEP_SIZE | FALLOC_FL_ZERO_RANGE}) == 0;
  if (auto room = allocates ? check_room_for(call, *file, body->offset, body->length) : Result<void>(); !room)
    return room;
  {
    const bool may_extend = allocates && (body->mode & FALLOC_FL_KEEP_SIZE) == 0;
    const store::HoleGuard hole = guard_hole(call, *file, may_extend ? body->offset : 0);
    store::CountedInode counted(&call.store.quotas(), file->fd());
    if (auto room = admit_allocation(call.store, counted, *body); !room) return room;
    if (auto done = store::allocate(*file, body->mode, body->offset, body->length, caller); !done) return done;
  }
  if (auto done = store::unshare_long_range(call.store, *file, body->mode, body->offset, body->length, caller); !done)
    return done;
  auto entry = store::entry_of(call.store, *file);
  if (!entry) return fail(entry.error());
  call.reply.set_body(*entry);
  return {};
}

Result<void> op_lseek(Call& call) {
  auto body = call.request.as<wire::LseekBody>();
  if (!body) return fail(body.error());
  auto file = find_file(call, body->object, body->open, O_RDONLY);
  if (!file) return fail(file.error());
  auto offset = store::seek_data(*file, body->whence, body->offset);
  if (!offset) return fail(offset.error());
  call.reply.set_body(wire::OffsetReply{*offset});
  return {};
}

Result<void> op_copy_range(Call& call) {
  auto body = call.request.as<wire::CopyRangeBody>();
  if (!body) return fail(body.error());
  if (body->flags != 0) return fail(EINVAL);  // none is defined (copy_file_range(2))
  auto from = find_file(call, body->from, body->open_from, O_RDONLY);
  if (!from) return fail(from.error());
  auto to = find_file(call, body->to, body->open_to, O_RDWR);
  if (!to) return fail(to.error());
  if (stops_at_min_free(call)) {
    const uint64_t there = std::max(size_or_zero(*from), body->offset_from) - body->offset_from;
    if (auto room = check_room_for(call, *to, body->offset_to, std::min(body->size, there)); !room) return room;
  }
  const store::HoleGuard hole = guard_hole(call, *to, body->offset_to);
  auto written = store::copy_range(call.store, *from, body->offset_from, *to, body->offset_to, body->size,
                                   store::Credentials::of(call.request.header));
  if (!written) return fail(written.error());
  answer_written(call, *written);
  return {};
}

}  // namespace voldfs::server
