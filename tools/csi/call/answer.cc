#include "tools/csi/call/answer.h"

#include <system_error>

namespace voldfs::csi {

Refusal failure(const std::string& doing, Error error) {
  const int code = error.is_errno() ? error.code : EIO;
  const std::string text = "Cannot " + doing + ": " + std::generic_category().message(code) + ".";
  switch (code) {
    case ENOSPC:
    case EDQUOT: return {Code::RESOURCE_EXHAUSTED, text};
    case EROFS:
    case EPERM:
    case ENOTDIR: return {Code::FAILED_PRECONDITION, text};
    case EIO:
    case ETIMEDOUT:
    case ENOTCONN:
    case EHOSTDOWN: return {Code::UNAVAILABLE, text + " A brick may be offline. See `voldctl volume status`."};
    default: return {Code::UNAVAILABLE, text};  // the caller tries again, and assumes nothing
  }
}

}  // namespace voldfs::csi
