#include "brick/server/ops/redo.h"

#include <fcntl.h>
#include <sys/xattr.h>
#include <xxhash.h>

#include <algorithm>
#include <cstring>
#include <optional>

#include "brick/server/ops/operations.h"
#include "brick/server/state/server_state.h"
#include "brick/store/disk/attributes/xattr.h"
#include "brick/store/disk/handles/handle.h"
#include "brick/store/entry/object.h"

namespace voldfs::server {

namespace {

// None: the request changes no single object, or is a directory's at a member, where its counter orders the changes.
Id object_changed_by(const wire::RequestView& request) {
  const auto unless_counted = [](const auto& body) { return body.change == 0 ? body.object.id : Id{}; };
  const auto object_of = [](const auto& body) { return body.object.id; };
  switch (request.op()) {
    case wire::Op::kSetattr:
    case wire::Op::kFlagsSet: return request.as<wire::SetattrBody>().map(unless_counted).value_or(Id{});
    case wire::Op::kSetxattr:
    case wire::Op::kRemovexattr: return request.as<wire::XattrBody>().map(unless_counted).value_or(Id{});
    case wire::Op::kFallocate: return request.as<wire::FallocateBody>().map(object_of).value_or(Id{});
    case wire::Op::kWrite: return request.as<wire::IoBody>().map(object_of).value_or(Id{});
    case wire::Op::kWriteBack: return request.as<wire::WriteBackBody>().map(object_of).value_or(Id{});
    case wire::Op::kCopyRange: return request.as<wire::CopyRangeBody>().value_or(wire::CopyRangeBody{}).to.id;
    case wire::Op::kOpen: {
      const auto body = request.as<wire::OpenBody>();
      return body && body->open == 0 && (body->flags & O_TRUNC) ? body->object.id : Id{};
    }
    default: return {};
  }
}

// Opens end with the process, and the client's handle may be from before the brick got or lost its replicas.
void refer_by_handle(const Call& call, wire::ObjectRef& object, uint32_t& open) {
  if (open == 0) return;
  const auto file = call.store.open_files().find(call.session_id, open);
  if (!file || file->id != object.id) return;  // the request fails, now and later
  object.handle = call.store.handles().make(file->fd.get(), file->id, wire::ObjectType::kFile).value_or(object.handle);
  open = 0;
}

template <class Body>
void put_body(const Call& call, Intent& intent) {
  static_assert(sizeof(wire::RequestHeader) + sizeof(Body) <= sizeof intent.name);
  Body body = call.request.as<Body>().value_or(Body{});
  if constexpr (std::is_same_v<Body, wire::CopyRangeBody>) {
    refer_by_handle(call, body.from, body.open_from);
    refer_by_handle(call, body.to, body.open_to);
  } else {
    refer_by_handle(call, body.object, body.open);
  }
  std::memcpy(intent.name + sizeof(wire::RequestHeader), &body, sizeof body);
  intent.name_size = sizeof(wire::RequestHeader) + sizeof body;
}

// Older releases read any kSetattr as "count the directory's change, and let the client repeat it".
void note_request(const Call& call, const Id& object) {
  const wire::RequestView& request = call.request;
  Intent intent;
  intent.op = static_cast<uint16_t>(wire::Op::kSetattr);
  intent.object = object;
  std::memcpy(intent.name, &request.header, sizeof request.header);
  switch (request.op()) {
    case wire::Op::kSetattr:
    case wire::Op::kFlagsSet: put_body<wire::SetattrBody>(call, intent); break;
    case wire::Op::kFallocate: put_body<wire::FallocateBody>(call, intent); break;
    case wire::Op::kCopyRange: put_body<wire::CopyRangeBody>(call, intent); break;
    case wire::Op::kOpen: put_body<wire::OpenBody>(call, intent); break;
    case wire::Op::kSetxattr: {
      // Whether a new attribute is there tells all, so its handler notes an intent of its own. So does a removal's.
      if (request.as<wire::XattrBody>().value_or(wire::XattrBody{}).flags & XATTR_CREATE) return;
      put_body<wire::XattrBody>(call, intent);
      std::string text(request.name);
      const auto start = request.data.first(std::min(request.data.size(), sizeof intent.name2));
      text.append(reinterpret_cast<const char*>(start.data()), start.size());
      intent.name2_size = static_cast<uint16_t>(text.copy(intent.name2, sizeof intent.name2));
      intent.size = XXH3_64bits(request.data.data(), request.data.size());
      break;
    }
    default: return;
  }
  call.note.write(intent);
}

// A value that does not fit into the intent is on the object, if the request has happened.
Result<std::vector<std::byte>> value_to_set(store::Store& store, const Intent& intent,
                                            const wire::RequestView& request) {
  const auto noted = std::as_bytes(std::span(intent.name2, intent.name2_size)).subspan(request.name.size());
  if (noted.size() == request.header.data_size) return std::vector(noted.begin(), noted.end());
  const auto body = request.as<wire::XattrBody>();
  const auto object = body ? store::find_object(store, 0, body->object, 0, O_RDONLY) : fail(body.error());
  auto value = object ? store::read_xattr(object->fd(), std::string(request.name).c_str()) : fail(object.error());
  return !value || XXH3_64bits(value->data(), value->size()) == intent.size ? value : fail(ENODATA);
}

}  // namespace

Result<void> run_redoable(Call& call, const std::function<Result<void>()>& handler) {
  const Id object = object_changed_by(call.request);
  if (object.is_none()) return handler();
  const wire::Op op = call.request.op();
  RangeLocks::Range range{object, op != wire::Op::kWriteBack};  // its grant keeps other writers away
  if (const auto write = call.request.as<wire::IoBody>(); op == wire::Op::kWrite && write)
    range = {object, (write->flags & wire::kIoAppend) != 0, write->offset, write->size};
  std::optional<RangeLocks::Guard> lock;
  if (call.server != nullptr) lock.emplace(call.server->changed_ranges, range);
  if (op == wire::Op::kWrite || op == wire::Op::kWriteBack) return handler();
  note_request(call, object);
  auto result = handler();
  call.reply.header.op = call.request.header.op;
  if (result) call.note.done(call.reply);
  else call.note.withdraw();
  return result;
}

Result<void> redo(store::Store& store, uint64_t session, const Intent& intent, wire::ReplyBuilder& reply) {
  wire::RequestView request;
  std::memcpy(&request.header, intent.name, sizeof request.header);
  if (intent.name_size != sizeof request.header + request.header.body_size || intent.name_size > sizeof intent.name ||
      intent.name2_size > sizeof intent.name2 || request.header.name_size > intent.name2_size)
    return fail(EPROTO);
  request.body = reinterpret_cast<const std::byte*>(intent.name) + sizeof request.header;
  request.name = {intent.name2, request.header.name_size};
  if (object_changed_by(request).is_none()) return fail(EPROTO);
  const auto value =
      request.op() == wire::Op::kSetxattr ? value_to_set(store, intent, request) : std::vector<std::byte>();
  if (!value) return fail(value.error());
  request.data = *value;
  LockTable no_locks({});
  SlotNote nowhere;
  Call call{request, reply, store, no_locks, nullptr, session, {}, nowhere};
  reply.header.op = request.header.op;
  return find_operation(request.op())->handler(call);
}

}  // namespace voldfs::server
