#pragma once

#include "brick/base/result.h"
#include "brick/base/unique_fd.h"

// Converts between a Result and the convention of system calls, which return -1 and set errno.
namespace voldfs {

inline Result<void> call_result(int returned) { return returned < 0 ? fail_errno() : Result<void>(); }

inline Result<unique_fd> open_result(int returned) {
  if (returned < 0) return fail_errno();
  return unique_fd(returned);
}

inline int with_errno(Error error) {
  errno = error.code;
  return -1;
}

template <class T>
int as_status(const Result<T>& result) {
  return result ? 0 : with_errno(result.error());
}

}  // namespace voldfs
