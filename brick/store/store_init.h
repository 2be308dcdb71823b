#pragma once

#include "brick/base/result.h"

// What Store::init and Store::open share.
namespace voldfs::store {

// Removes what a kill has left in `.voldfs/tmp`. A directory with something in it is parked.
Result<void> empty_folder(int dir, int parked);
bool has_files(int dir);  // of an open directory; -1: no; yes if it cannot be listed

}  // namespace voldfs::store
