#pragma once

#include <cstddef>
#include <cstdint>

namespace voldfs::replica {

// How a heal runs. Tests make the bounds smaller.
struct HealOptions {
  int64_t silence_ms = 20'000;               // a peer that sends nothing for so long ends the heal
  int64_t freeze_ms = 2'000;                 // a last round that takes longer thaws, and is tried again
  int64_t checkpoint_ms = 30'000;            // between two checkpoints of the target
  size_t work_max = 65'536;                  // inodes, names and ranges in a work list
  size_t batch_steps = 2'048;                // in one message
  uint64_t listing_bytes = size_t{8} << 20;  // a larger directory is compared in several passes
  bool may_defer = false;                    // file data, to a later heal; see HealHost::defer()
  bool reads_first = false;  // the target stays as it is unless the primary can read all that the logs name
};

}  // namespace voldfs::replica
