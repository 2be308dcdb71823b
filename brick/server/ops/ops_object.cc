#include "brick/server/ops/ops_object.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/statvfs.h>

#include <algorithm>
#include <cstring>

#include "brick/server/ops/hand_out.h"
#include "brick/server/ops/quota_rules.h"
#include "brick/server/state/session.h"
#include "brick/store/disk/handles/handle.h"
#include "brick/store/entry/object.h"
#include "brick/store/entry/object_io.h"
#include "brick/store/ops/object_attr.h"
#include "brick/store/disk/attributes/xattr.h"
#include "brick/store/entry/object_open.h"
#include "brick/store/tables/counted_inode.h"
#include "brick/store/tables/store.h"
#include "brick/wire/file_state.h"

namespace voldfs::server {

namespace {

Result<store::Object> find(Call& call, const wire::ObjectRef& ref, uint32_t open) {
  return store::find_object(call.store, call.session_id, ref, open, O_RDONLY);
}

// An entry with mode 0 for what is not here; other errors too, for the client asks for each such one alone then.
wire::EntryBody entry_or_absent(Call& call, const wire::ObjectRef& ref) {
  auto object = find(call, ref, 0);
  if (object) {
    if (auto entry = store::entry_of(call.store, *object)) return *entry;
  }
  wire::EntryBody absent{};
  absent.object = ref;
  return absent;
}

// After an error the client reads as usual, and meets it then.
void add_content(Call& call, const wire::EntryBody& opened) {
  const bool reads_itself = call.request.header.flags & wire::kRequestFlagTakesDescriptor;
  if (reads_itself || opened.attr.size == 0 || opened.attr.size > wire::kOpenContentMax) return;
  const auto file = store::find_file(call.store, call.session_id, opened.object, 0, O_RDONLY | O_NOATIME);
  std::vector<std::byte> content(opened.attr.size);
  if (!file || store::read_file(*file, content, 0, false) != content.size()) return;
  call.reply.data = std::move(content);
  call.reply.header.flags |= wire::kReplyFlagContent;
}

}  // namespace

Result<void> op_getattr(Call& call) {
  auto body = call.request.as<wire::ObjectBody>();
  if (!body) return fail(body.error());
  auto object = find(call, body->object, body->open);
  if (!object) return fail(object.error());
  auto entry = store::entry_of(call.store, *object);
  auto kinds = store::xattr_kinds(object->fd());
  if (!entry || !kinds) return fail(entry ? kinds.error() : entry.error());
  store::note_xattrs(*kinds, entry->attr);
  call.reply.set_body(*entry);
  return {};
}

Result<void> op_getattr_many(Call& call) {
  const std::span<const std::byte> refs = call.request.data;
  const size_t count = refs.size() / sizeof(wire::ObjectRef);
  if (refs.size() % sizeof(wire::ObjectRef) != 0) return fail(EPROTO);
  if (count * sizeof(wire::EntryBody) > call.reply.data_room.size()) return fail(E2BIG);
  for (size_t i = 0; i < count; ++i) {
    wire::ObjectRef ref;
    std::memcpy(&ref, refs.data() + i * sizeof ref, sizeof ref);
    const wire::EntryBody entry = entry_or_absent(call, ref);
    std::memcpy(call.reply.data_room.data() + i * sizeof entry, &entry, sizeof entry);
  }
  call.reply.header.data_size = static_cast<uint32_t>(count * sizeof(wire::EntryBody));
  return {};
}

Result<void> answer_changed(Call& call, const store::Object& object, const Result<store::Counted>& done) {
  if (!done) return fail(done.error());
  auto entry = store::entry_of(call.store, object);
  if (!entry) return fail(entry.error());
  if (*done) entry->dir = **done;
  call.reply.set_body(*entry);
  return {};
}

Result<void> op_setattr(Call& call) {
  auto body = call.request.as<wire::SetattrBody>();
  if (!body) return fail(body.error());
  auto object = find(call, body->object, body->open);
  if (!object) return fail(object.error());
  const auto caller = store::Credentials::of(call.request.header);
  const bool resizes = object->is_file() && (body->valid & wire::kSetSize);
  const auto set_counted = [&] {
    const auto hole = resizes ? std::optional(guard_hole(call, *object, body->attr.size)) : std::nullopt;
    store::CountedInode counted(resizes ? &call.store.quotas() : nullptr, object->fd());
    return counted.admit_size(body->attr.size).and_then([&] {
      return store::set_attr(call.store, *object, *body, caller);
    });
  };
  return answer_changed(call, *object, set_counted());
}

Result<void> op_readlink(Call& call) {
  auto body = call.request.as<wire::ObjectBody>();
  if (!body) return fail(body.error());
  auto object = find(call, body->object, body->open);
  if (!object) return fail(object.error());
  auto target = store::read_link(*object);
  if (!target) return fail(target.error());
  const auto bytes = std::as_bytes(std::span(*target));
  call.reply.data.assign(bytes.begin(), bytes.end());
  return {};
}

Result<void> op_open(Call& call) {
  auto body = call.request.as<wire::OpenBody>();
  if (!body) return fail(body.error());
  const bool reclaim = (call.request.header.flags & wire::kRequestFlagReclaim) != 0;
  if (reclaim != (body->open != 0)) return fail(EINVAL);
  auto opened = store::open_file(call.store, call.session_id, body->object, body->flags, body->open,
                                 store::Credentials::of(call.request.header));
  if (!opened) return fail(opened.error());
  auto entry = store::entry_of(call.store, opened->object);
  if (!entry) {
    // Nobody would ever close it; what the close says changes nothing about the error to tell.
    (void)call.store.open_files().close(call.session_id, opened->number);
    return fail(entry.error());
  }
  entry->open = opened->number;
  // The client's handle may be from before the brick got or lost its replicas.
  if (wire::ObjectRef& file = entry->object; reclaim)
    file.handle = call.store.handles().make(opened->object.fd(), file.id, entry->type).value_or(file.handle);
  call.reply.set_body(*entry);
  if ((body->flags & wire::kOpenWithContent) || (call.request.header.flags & wire::kRequestFlagFileState))
    add_content(call, *entry);
  return {};
}

namespace {

// Not even in .voldfs/open, where files without one are kept for those who have them open.
bool has_no_name(int fd) {
  struct stat stat;
  return ::fstat(fd, &stat) == 0 && stat.st_nlink == 0;
}

Result<void> release(Call& call, uint32_t open) {
  auto closed = call.store.open_files().close(call.session_id, open);
  if (!closed) return fail(closed.error());
  if (call.server == nullptr) return {};
  const Id id = (*closed)->id;
  if (has_no_name((*closed)->fd.get()) && !call.store.open_files().is_open(id)) call.server->leases.gone(id);
  take_back(*call.server, std::move(*closed), true);
  return {};
}

}  // namespace

Result<void> release_all(Call& call, std::span<const std::byte> numbers) {
  uint32_t open;
  if (numbers.size() % sizeof open != 0) return fail(EPROTO);
  Result<void> closed;
  for (size_t at = 0; at < numbers.size(); at += sizeof open) {
    std::memcpy(&open, numbers.data() + at, sizeof open);
    const auto one = release(call, open);
    if (closed) closed = one;
  }
  return closed;
}

Result<void> op_release(Call& call) {
  auto body = call.request.as<wire::OpenRef>();
  if (!body) return fail(body.error());
  const wire::RequestHeader& header = call.request.header;
  const bool is_unheard = body->open == 0 && call.session != nullptr;  // of a request that its client has given up
  const auto first =
      release(call, is_unheard ? call.session->opened_by(header.slot, header.sequence - 1).open : body->open);
  const auto others = release_all(call, call.request.data);
  if (call.request.header.flags & wire::kRequestFlagResend) return {};  // the first one did it
  return first ? others : first;
}

Result<void> op_flags_get(Call& call) {
  auto body = call.request.as<wire::ObjectBody>();
  if (!body) return fail(body.error());
  auto object = find(call, body->object, body->open);
  if (!object) return fail(object.error());
  auto flags = store::get_flags(*object);
  if (!flags) return fail(flags.error());
  call.reply.set_body(wire::OffsetReply{*flags});
  return {};
}

Result<void> op_flags_set(Call& call) {
  auto body = call.request.as<wire::SetattrBody>();
  if (!body) return fail(body.error());
  auto object = find(call, body->object, body->open);
  if (!object) return fail(object.error());
  return answer_changed(call, *object, store::set_flags(call.store, *object, body->attr_flags, body->change));
}

Result<void> op_statfs(Call& call) {
  const auto space = call.store.space();
  if (!space) return fail(space.error());
  const struct statvfs& found = *space;
  wire::StatfsReply reply{};
  reply.file_system = call.store.file_system_id();
  reply.blocks = found.f_blocks, reply.blocks_free = found.f_bfree, reply.blocks_available = found.f_bavail;
  reply.files = found.f_files, reply.files_free = found.f_ffree;
  reply.block_size = static_cast<uint32_t>(found.f_frsize);
  reply.name_max = wire::kNameMax;
  reply.reserve_blocks = found.f_blocks / 100 * call.store.min_free_percent();
  call.reply.set_body(reply);
  return {};
}

}  // namespace voldfs::server
