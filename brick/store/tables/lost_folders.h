#pragma once

namespace voldfs::store {

class Store;

// Makes the folders of `.voldfs` again that were removed while the brick serves, under the descriptors that the store
// has for them, and rebuilds a lost index. Failures are logged, and the next call tries again. Any thread.
void restore_lost_folders(Store& store);

}  // namespace voldfs::store
