#pragma once

#include <string>
#include <string_view>

#include "brick/base/result.h"

namespace voldfs::ctl {

enum class BackupOutput { kFile, kStandardOutput };

// Writes a backup to the path that the user named. A regular file is replaced atomically and gets mode 0600. A symbolic
// link stays, and the regular file that it leads to is replaced. A path such as /dev/stdout that leads to standard
// output is written through. Anything else is refused and left as it is.
Explained<BackupOutput> write_backup(const std::string& path, std::string_view content);

}  // namespace voldfs::ctl
