#include "brick/server/ops/read_only.h"

#include <fcntl.h>

namespace voldfs::server {
namespace {

// REQUIRES: the request has its operation's shape.
template <class Body>
Body checked_body(const wire::RequestView& request) {
  return request.as<Body>().value_or(Body{});
}

}  // namespace

bool begins_change(const wire::RequestView& request) {
  using wire::Op;
  switch (request.op()) {
    case Op::kCreate:
    case Op::kMknod:
    case Op::kSymlink:
    case Op::kMkdir:
    case Op::kRename:
    case Op::kLink:
    case Op::kTmpfile:
    case Op::kWrite:
    case Op::kFallocate:
    case Op::kCopyRange:
    case Op::kTxnPrepare:
    case Op::kTxnMark:
    case Op::kTxnDecide: return true;
    case Op::kOpen:
      return (request.header.flags & wire::kRequestFlagReclaim) == 0 &&
             (checked_body<wire::OpenBody>(request).flags & (O_ACCMODE | O_TRUNC)) != O_RDONLY;
    case Op::kUnlink: return (checked_body<wire::UnlinkBody>(request).flags & wire::kUnlinkOffHash) == 0;
    case Op::kRmdir: {
      const wire::RemovePhase phase = checked_body<wire::RmdirBody>(request).phase;
      return phase == wire::RemovePhase::kWhole || phase == wire::RemovePhase::kBegin;
    }
    // With `change`, a directory's copy follows its home.
    case Op::kSetattr:
    case Op::kFlagsSet: return checked_body<wire::SetattrBody>(request).change == 0;
    case Op::kSetxattr:
    case Op::kRemovexattr: return checked_body<wire::XattrBody>(request).change == 0;
    default: return false;
  }
}

}  // namespace voldfs::server
