#pragma once

#include <string>

#include "dht/route/directories.h"

namespace voldfs::dht {

// Finds a directory's name by listing its parent, for when home has parked it and cannot tell. ENOLINK: it has none.
Result<std::string> search_name(Directories& dirs, const wire::DirRecord& record, const Caller& caller);

}  // namespace voldfs::dht
