#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "brick/base/result.h"

// Lists of servers in a mount's source and options. The results are names, or addresses as canonical_host() writes
// them.
namespace voldfs {

// SERVER[,SERVER...]. An IPv6 address may be in brackets.
Explained<std::vector<std::string>> parse_servers(std::string_view text);

// SERVER[:SERVER...], as backup-volfile-servers has it. An IPv6 address is in brackets unless it stands alone. Commas
// separate servers too.
Explained<std::vector<std::string>> parse_backup_servers(std::string_view text);

}  // namespace voldfs
