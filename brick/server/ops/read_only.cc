#include "brick/server/ops/read_only.h"

#include <fcntl.h>

#include "brick/wire/op_info.h"

namespace voldfs::server {
namespace {

// REQUIRES: the request has its operation's shape.
template <class Body>
Body checked_body(const wire::RequestView& request) {
  return request.as<Body>().value_or(Body{});
}

}  // namespace

bool begins_change(const wire::RequestView& request) {
  switch (wire::info_of(request.op()).read_only) {
    case wire::ReadOnly::kRefused: return true;
    case wire::ReadOnly::kByOpenFlags:
      return (request.header.flags & wire::kRequestFlagReclaim) == 0 &&
             (checked_body<wire::OpenBody>(request).flags & (O_ACCMODE | O_TRUNC)) != O_RDONLY;
    case wire::ReadOnly::kByUnlinkFlags:
      return (checked_body<wire::UnlinkBody>(request).flags & wire::kUnlinkOffHash) == 0;
    case wire::ReadOnly::kByPhase: {
      const wire::RemovePhase phase = checked_body<wire::RmdirBody>(request).phase;
      return phase == wire::RemovePhase::kWhole || phase == wire::RemovePhase::kBegin;
    }
    // With `change`, a directory's copy follows its home.
    case wire::ReadOnly::kSetattrAtHome: return checked_body<wire::SetattrBody>(request).change == 0;
    case wire::ReadOnly::kXattrAtHome: return checked_body<wire::XattrBody>(request).change == 0;
    case wire::ReadOnly::kAllowed: break;
  }
  return false;
}

}  // namespace voldfs::server
