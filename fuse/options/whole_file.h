#pragma once

#include <string>

#include "brick/base/result.h"

namespace voldfs::fuse {

// Reads a file to its end. `directory` is as for openat(2). EFBIG: the file is larger than kWholeFileMax.
Result<std::string> read_whole_file(int directory, const std::string& path);

}  // namespace voldfs::fuse
