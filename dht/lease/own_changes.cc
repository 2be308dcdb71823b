#include "dht/lease/own_changes.h"

#include <cstddef>

#include "brick/wire/ops.h"

namespace voldfs::dht {
namespace {

Id id_at(const wire::Request& request, size_t offset) {
  const auto body = request.body();
  return body.size() >= offset + sizeof(Id) ? Id::from_bytes(body.data() + offset) : Id{};
}

}  // namespace

std::array<Id, 2> files_changed_by(const wire::Request& request, const wire::Reply& reply) {
  switch (static_cast<wire::Op>(request.header().op)) {
    case wire::Op::kSetattr:  // the object's id comes first in the body of each
    case wire::Op::kReadlink:
    case wire::Op::kOpen:
    case wire::Op::kWrite:
    case wire::Op::kFallocate:
    case wire::Op::kSetxattr:
    case wire::Op::kRemovexattr:
    case wire::Op::kFlagsSet:
    case wire::Op::kSettle: return {id_at(request, 0)};
    case wire::Op::kCopyRange: return {id_at(request, offsetof(wire::CopyRangeBody, to))};
    case wire::Op::kPark: return {id_at(request, offsetof(wire::UnlinkBody, expected))};
    case wire::Op::kCreate:
    case wire::Op::kUnlink:
    case wire::Op::kLink:
    case wire::Op::kTxnUnmark:
      if (const auto entry = reply.body<wire::EntryBody>()) return {entry->object.id};
      break;
    case wire::Op::kRename:
      if (const auto done = reply.body<wire::RenameReply>()) return {done->moved.object.id, done->replaced.object.id};
      break;
    case wire::Op::kTxnDecide:
    case wire::Op::kTxnCommit:
      if (const auto txn = reply.body<wire::TxnRecord>()) return {txn->object.object, txn->replaced.object};
      break;
    default: break;
  }
  return {};
}

KernelsView kernels_view_after(const wire::Request& request, const wire::Reply& reply) {
  switch (static_cast<wire::Op>(request.header().op)) {
    case wire::Op::kSetattr:
    case wire::Op::kReadlink:
    case wire::Op::kOpen:
    case wire::Op::kCreate:
    case wire::Op::kWrite:
    case wire::Op::kCopyRange:
    case wire::Op::kLink: return KernelsView::kNew;
    case wire::Op::kFlagsSet:
    case wire::Op::kTxnUnmark:
    case wire::Op::kPark: return KernelsView::kUnchanged;
    case wire::Op::kFallocate:  // one that fails keeps what it has got
      return reply.header.status == 0 ? KernelsView::kAsksAgain : KernelsView::kUnchanged;
    case wire::Op::kUnlink:  // perhaps of another file than the kernel has looked up; with an id, perhaps a cleanup
      return id_at(request, offsetof(wire::UnlinkBody, expected)).is_none() ? KernelsView::kAsksAgain
                                                                            : KernelsView::kUnchanged;
    default: return KernelsView::kAsksAgain;
  }
}

}  // namespace voldfs::dht
