#pragma once

#include "brick/base/result.h"
#include "brick/base/unique_fd.h"

// Turns what a system call has just returned into a Result.
namespace voldfs::replica {

inline Result<void> call_result(int returned) { return returned < 0 ? fail_errno() : Result<void>(); }

inline Result<unique_fd> open_result(int returned) {
  if (returned < 0) return fail_errno();
  return unique_fd(returned);
}

}  // namespace voldfs::replica
