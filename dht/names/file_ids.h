#pragma once

#include "dht/node/directory_ids.h"

namespace voldfs::dht {

// The ids of files come in runs too, because a snapshot's records lie in such buckets. Any thread.
inline Id next_file_id() {
  static DirectoryIds ids;
  return ids.next();
}

}  // namespace voldfs::dht
