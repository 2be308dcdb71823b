#pragma once

#include "brick/base/result.h"
#include "brick/store/disk/state/map_document.h"
#include "brick/store/disk/state/store_options.h"

// What Store::init and Store::open share.
namespace voldfs::store {

struct PlaceInMap {
  const MapDocument::Brick* brick = nullptr;
  const ReplicaEntry* replica = nullptr;  // null: the brick has none
};
// Which entry of `map` the directory is or is to be: by the options' ids, else by its path, else by its identity.
Explained<PlaceInMap> find_in_map(const MapDocument& map, const StoreOptions& options);

// Removes what a kill has left in `.voldfs/tmp`. A directory with something in it is parked.
Result<void> empty_folder(int dir, int parked);
bool has_files(int dir);  // of an open directory; -1: no; yes if it cannot be listed

}  // namespace voldfs::store
