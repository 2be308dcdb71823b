#include "brick/server/ops/changed_file.h"

#include <fcntl.h>

#include <span>

#include "brick/store/entry/object.h"
#include "brick/wire/file_state.h"

namespace voldfs::server {
namespace {

Result<store::Object> find_changed_object(store::Store& store, uint64_t session, const wire::RequestView& request) {
  const auto find = [&](const auto& body) {
    return store::find_object(store, session, body.object, body.open, O_RDONLY);
  };
  if (request.op() == wire::Op::kSetattr) return request.as<wire::SetattrBody>().and_then(find);
  if (request.op() == wire::Op::kWriteBack) return request.as<wire::WriteBackBody>().and_then(find);
  if (request.op() == wire::Op::kWrite) return request.as<wire::IoBody>().and_then(find);
  return fail(EINVAL);
}

}  // namespace

void tell_changed_file(store::Store& store, uint64_t session, const wire::RequestView& request,
                       const std::function<bool(const Id& file)>& is_pinned, wire::ReplyBuilder& reply,
                       std::vector<LeaseItem>& told) {
  if (!(request.header.flags & wire::kRequestFlagFileState)) return;
  const auto object = find_changed_object(store, session, request);
  if (!object || object->directory() || is_pinned(object->id())) return;
  const auto attr = store::attr_of(store, *object);
  if (!attr) return;
  const auto bytes = std::as_bytes(std::span(&*attr, 1));
  reply.data.assign(bytes.begin(), bytes.end());
  reply.header.flags |= wire::kReplyFlagAttributes;
  told.push_back({object->id(), kLeaseAttr | kLeaseOwner});
}

}  // namespace voldfs::server
