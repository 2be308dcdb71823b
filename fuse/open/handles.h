#pragma once

#include <memory>

#include "dht/volume.h"
#include "fuse/open/backing_files.h"
#include "fuse/coherence/failed_write.h"
#include "fuse/open/short_offsets.h"

namespace voldfs::fuse {

// An open file as the kernel names it (fuse_file_info::fh).
struct FileHandle {
  dht::OpenFilePtr file;
  bool direct = false;        // the kernel keeps no pages of what goes through this open
  bool reads_pages = false;   // from the kernel's cache of this mount
  FailedWrite failed_write;
  BackingFiles::Use backing;  // ends before the brick hears of the open's end
};

struct DirectoryHandle {
  dht::NodePtr node;
  std::shared_ptr<dht::DirStream> stream;
  std::unique_ptr<ShortOffsets> short_offsets;  // null without enable-ino32
};

}  // namespace voldfs::fuse
