#pragma once

#include "brick/store/past/records.h"

namespace voldfs::store::past {

// Frees the blocks of the removed file at `path` that no snapshot reads: those beyond the size that the layer of
// `records` has kept, and those that its pieces replace. A failure is logged, and only costs room. A file that may
// be mapped is left alone. `is_closing` skips that test, which the brick's own descriptor of the file would fail.
// REQUIRES: the id's lock is held, no later snapshot than that layer's has the file, and the thread acts as root.
void trim_removed_file(int dot, const std::string& path, const RecordPaths& records, bool is_closing = false);

}  // namespace voldfs::store::past
