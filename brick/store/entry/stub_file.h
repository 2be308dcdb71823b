#pragma once

#include <string>

#include "brick/base/result.h"
#include "brick/store/tables/directories.h"
#include "brick/store/tables/store.h"
#include "brick/wire/types.h"

namespace voldfs::store {

// Puts a committed stub under the name in one rename(2), over any file that is there. REQUIRES: the name's lock.
Result<void> write_stub(Store& store, const Directory& dir, const std::string& name, wire::Link link);

}  // namespace voldfs::store
