#include "brick/server/ops/footprint.h"

#include <fcntl.h>

#include <cstring>

#include "brick/wire/op_info.h"

namespace voldfs::server {
namespace {

// The front of the body.
template <class Front>
Front front_of(const wire::RequestView& request) {
  Front front{};
  if (request.header.body_size >= sizeof front) std::memcpy(&front, request.body, sizeof front);
  return front;
}

Footprint footprint_of_name(const wire::RequestView& request, const Id& file = {}) {
  Footprint footprint;
  footprint.names[0] = {front_of<Id>(request), request.name};
  footprint.files[0] = file;
  return footprint;
}

Footprint footprint_of_record(const Id& dir, bool is_for_home) {
  Footprint footprint;
  footprint.record = dir;
  footprint.is_for_home = is_for_home;
  return footprint;
}

// These bodies begin as ObjectBody does. `change`: of a request that changes attributes.
Footprint footprint_of_object(const wire::RequestView& request, std::optional<uint64_t> change = std::nullopt) {
  const auto body = front_of<wire::ObjectBody>(request);
  const bool may_be_directory = change && body.open == 0 && body.object.handle.size == 0;
  Footprint footprint = may_be_directory ? footprint_of_record(body.object.id, *change == 0) : Footprint{};
  footprint.files[0] = body.object.id;
  footprint.is_through_open = body.open != 0;
  return footprint;
}

Footprint footprint_of_rmdir(const wire::RequestView& request) {
  const auto body = front_of<wire::RmdirBody>(request);
  Footprint footprint =
      footprint_of_record(body.id, body.phase == wire::RemovePhase::kBegin || body.phase == wire::RemovePhase::kCommit);
  footprint.names[0] = {body.dir.id, request.name};
  return footprint;
}

}  // namespace

Footprint Footprint::of(const wire::RequestView& request) {
  Footprint footprint;
  switch (wire::info_of(request.op()).reach) {
    case wire::Reach::kDirectory: footprint.read = front_of<wire::DirRef>(request); return footprint;
    case wire::Reach::kName: return footprint_of_name(request);
    case wire::Reach::kNameOfFile: return footprint_of_name(request, front_of<wire::UnlinkBody>(request).expected);
    case wire::Reach::kLink: return footprint_of_name(request, front_of<wire::LinkBody>(request).object.id);
    case wire::Reach::kRmdir: return footprint_of_rmdir(request);
    case wire::Reach::kRename: {
      const auto body = front_of<wire::RenameBody>(request);
      footprint.names = {{{body.from.id, request.name}, {body.to.id, request.name2}}};
      return footprint;
    }
    case wire::Reach::kSettle: {
      const auto body = front_of<wire::SettleBody>(request);
      footprint.names = {{{body.from_dir, request.name}, {body.to_dir, request.name2}}};
      footprint.files[0] = body.object.id;
      return footprint;
    }
    case wire::Reach::kNewName:
      footprint.names[0] = {front_of<wire::TxnRecord>(request).to.dir, request.name2};
      return footprint;
    case wire::Reach::kSetGrow:
      return footprint_of_record(front_of<Id>(request), front_of<wire::SetGrowBody>(request).change == 0);
    case wire::Reach::kRecord: return footprint_of_record(front_of<Id>(request), false);
    case wire::Reach::kUnite:
      footprint = footprint_of_record(front_of<Id>(request), false);
      footprint.names[0] = {front_of<wire::DirRecord>(request).parent, request.name};
      return footprint;
    case wire::Reach::kRoot: return footprint_of_record(kRootId, true);
    case wire::Reach::kSetattr: return footprint_of_object(request, front_of<wire::SetattrBody>(request).change);
    case wire::Reach::kXattr: return footprint_of_object(request, front_of<wire::XattrBody>(request).change);
    case wire::Reach::kObject: return footprint_of_object(request);
    case wire::Reach::kCopyRange: {
      const auto body = front_of<wire::CopyRangeBody>(request);
      footprint.files = {body.to.id, body.from.id};
      footprint.is_through_open = true;
      return footprint;
    }
    case wire::Reach::kOpen:
      footprint.files[0] = front_of<Id>(request);
      footprint.is_through_open = request.op() != wire::Op::kOpen;
      return footprint;
    case wire::Reach::kNone: break;
  }
  return footprint;
}

ChangedBytes bytes_changed_by(const wire::RequestView& request, const wire::ReplyBuilder& reply) {
  constexpr ChangedBytes kAll{0, UINT64_MAX};
  switch (wire::info_of(request.op()).writes) {
    case wire::Writes::kRange: {
      const auto body = front_of<wire::IoBody>(request);
      if (!(body.flags & wire::kIoAppend)) return {body.offset, body.size};
      wire::WriteReply written{};
      if (reply.header.body_size != sizeof written) return kAll;
      std::memcpy(&written, reply.body.data(), sizeof written);
      return {written.offset, written.size};
    }
    case wire::Writes::kAll: return kAll;  // only while a mover that has just begun recalls the grant
    case wire::Writes::kFallocate: {
      const auto body = front_of<wire::FallocateBody>(request);
      return {body.offset, body.length};
    }
    case wire::Writes::kCopyRange: {
      const auto body = front_of<wire::CopyRangeBody>(request);
      return {body.offset_to, body.size};
    }
    case wire::Writes::kFromSize: {
      const auto body = front_of<wire::SetattrBody>(request);
      return body.valid & wire::kSetSize ? ChangedBytes{body.attr.size, UINT64_MAX} : ChangedBytes{};
    }
    case wire::Writes::kIfTruncates: return front_of<wire::OpenBody>(request).flags & O_TRUNC ? kAll : ChangedBytes{};
    case wire::Writes::kNone: break;
  }
  return {};
}

}  // namespace voldfs::server
