#pragma once

#include <cstddef>
#include <functional>

#include "brick/base/result.h"
#include "brick/store/disk/calls/disk.h"
#include "brick/store/disk/mapping/store_fault.h"

namespace voldfs::store {

// Makes the stores into a mapping of mapped_file.h, so that they reach the other replicas. Until attach(), and on a
// plain brick, it only stores. Any thread, but the caller orders the stores into the same bytes.
class MappedWriter {
 public:
  // `memory` maps `path` below `dot`, or is volatile if there is no such file. The calling thread's disk outlives this
  // object.
  Result<void> attach(int dot, const char* path, const void* memory) {
    memory_ = static_cast<const std::byte*>(memory);
    if (!disk().is_replicated()) return {};
    const auto key = disk().key_at(dot, path);
    if (!key) return key.error().code == ENOENT ? Result<void>() : fail(key.error());
    disk_ = &disk();
    file_ = *key;
    return {};
  }

  // Runs `change`, which stores only into the `size` bytes at `first`. It waits while a replica set blocks updates.
  template <class Change>
  void store(const void* first, size_t size, const Change& change) const {
    const auto* const bytes = static_cast<const std::byte*>(first);
    if (disk_ == nullptr) change();
    else disk_->store_mapped(file_, static_cast<uint64_t>(bytes - memory_), {bytes, size}, std::cref(change));
    remove_file_if_private(memory_);
  }

 private:
  Disk* disk_ = nullptr;
  InodeKey file_;
  const std::byte* memory_ = nullptr;
};

}  // namespace voldfs::store
