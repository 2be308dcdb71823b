#pragma once

#include "brick/store/past/records.h"

namespace voldfs::store::past {

// Frees the blocks of a retained inode that no snapshot reads. A retained inode is a removed file that stays on the
// disk because a snapshot still shows it. `path` is its location relative to `dot`, a descriptor of `.voldfs`, and
// `records` has the paths of its records (the files with its saved old versions) for the last snapshot that shows the
// file. A snapshot's directory of records is called its layer (see keeping_disk.h).
//
// The function truncates the file to the size that it had at that snapshot, and punches holes where the layer has saved
// older chunks of the data. A failure only wastes space, so it is logged and not returned.
//
// On a brick without replicas, a client may have mapped the file, so the function changes nothing if any process has
// the file open. The brick's own descriptor would count too. Set `is_closing` to skip this test when the brick is about
// to close the last descriptor of the file.
//
// REQUIRES: the file's id is locked, no later snapshot shows the file, and the thread has root's credentials.
void trim_retained_inode(int dot, const std::string& path, const RecordPaths& records, bool is_closing = false);

}  // namespace voldfs::store::past
