#include "brick/server/ops/changed_directories.h"

#include <cstring>

#include "brick/store/disk/attributes/attr.h"

namespace voldfs::server {
namespace {

// Those that change an object of any kind, and a directory by that.
bool changes_attributes(wire::Op op) {
  return op == wire::Op::kSetattr || op == wire::Op::kFlagsSet || op == wire::Op::kSetxattr ||
         op == wire::Op::kRemovexattr;
}

// What kSetGrow has answered, as it is now.
void tell_grown(store::Store& store, wire::ReplyBuilder& reply, std::vector<LeaseItem>& told) {
  wire::EntryBody entry;
  if (reply.header.body_size != sizeof entry) return;  // it was refused
  std::memcpy(&entry, reply.body.data(), sizeof entry);
  const auto directory = store.directories().cached(entry.object.id);
  const auto attr = directory ? store::get_attr(directory->fd()) : fail(ENOENT);
  if (!attr) return;
  entry.attr = *attr;
  entry.dir = directory->record();
  reply.set_body(entry);
  told.push_back({entry.object.id, kLeaseAttr});
}

void append(const wire::DirAfter& after, wire::ReplyBuilder& reply) {
  const auto* bytes = reinterpret_cast<const std::byte*>(&after);
  reply.data.insert(reply.data.end(), bytes, bytes + sizeof after);
  reply.header.flags |= wire::kReplyFlagDirectories;
}

}  // namespace

std::optional<wire::DirAfter> look_at(const store::Directory& directory) {
  const auto attr = store::get_attr(directory.fd());
  if (!attr) return std::nullopt;
  const wire::DirRecord record = directory.record();
  return wire::DirAfter{directory.id(), *attr, record.subdirectories, record.times_change};
}

void tell_directories(store::Store& store, const wire::RequestView& request, std::span<const LeaseItem> changed,
                      wire::ReplyBuilder& reply, std::vector<LeaseItem>& told) {
  if (request.op() == wire::Op::kSetGrow) return tell_grown(store, reply, told);  // its payload is something else
  const bool may_be_files = changes_attributes(request.op());
  for (const LeaseItem& item : changed) {
    if (!(item.what & kLeaseEntries) && !may_be_files) continue;
    const auto directory = store.directories().cached(item.object);
    const auto after = directory ? look_at(*directory) : std::nullopt;
    if (after) told.push_back({item.object, kLeaseAttr});
    if (after || !may_be_files) append(after.value_or(wire::DirAfter{item.object, {}, 0, 0}), reply);
  }
}

void name_directories(const wire::RequestView& request, std::span<const LeaseItem> changed, wire::ReplyBuilder& reply) {
  for (const LeaseItem& item : changed)
    if ((item.what & kLeaseEntries) || changes_attributes(request.op())) append({item.object, {}, 0, 0}, reply);
}

}  // namespace voldfs::server
