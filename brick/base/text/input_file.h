#pragma once

#include <cstddef>
#include <string>

#include "brick/base/result.h"

// Reads whole files, up to a limit. The path may be a symbolic link, a pipe or a device.
namespace voldfs {

// Fails with EFBIG if the file has more than `size_max` bytes.
Result<std::string> read_at_most(const std::string& path, size_t size_max);
// The same for a path that starts at `directory`, with further flags of openat(2).
Result<std::string> read_at_most(int directory, const std::string& path, size_t size_max, int flags = 0);

// Reads a text file that a person may have saved, and removes its byte order mark. The error names the file and the
// cause, such as its size or the encoding UTF-16.
Explained<std::string> read_text_file(const std::string& path, size_t size_max);

// A limit for a message: "16 MiB", "64 KiB" or "100 bytes".
std::string size_limit_text(size_t bytes);

}  // namespace voldfs
