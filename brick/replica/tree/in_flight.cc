#include "brick/replica/tree/in_flight.h"

#include <algorithm>
#include <array>
#include <atomic>

#include "brick/replica/tree/limits.h"
#include "brick/store/disk/mapping/mapped_file.h"

namespace voldfs::replica {

struct InFlight::File {
  // A key or a position. `second` is 0 while the pair is unused or only partly stored, so a kill never leaves a mix of
  // two values.
  struct Pair {
    std::atomic<uint64_t> term, second;

    void store(uint64_t new_term, uint64_t new_second) {
      second.store(0, std::memory_order_release);
      term.store(new_term, std::memory_order_release);
      second.store(new_second, std::memory_order_release);
    }
  };

  Pair position;
  std::array<Pair, kInFlightStoredMax> inodes;
};

InFlight::~InFlight() {
  if (file_ != nullptr) store::unmap_file(file_, sizeof(File));
}

Result<InFlight::Leftovers> InFlight::open(int folder) {
  static_assert(sizeof(File) == 4096);
  const MutexLock lock(mutex_);
  if (file_ == nullptr) {
    const auto memory = store::map_local_file(folder, "in-flight", sizeof(File));
    if (!memory) return fail(memory.error());
    file_ = static_cast<File*>(*memory);
  }
  Leftovers leftovers;
  if (file_->position.second != 0) leftovers.position = {file_->position.term, file_->position.second};
  for (const File::Pair& inode : file_->inodes)
    if (inode.second != 0) leftovers.inodes.push_back({inode.term, inode.second});
  return leftovers;
}

void InFlight::clear() {
  const MutexLock lock(mutex_);
  for (File::Pair& inode : file_->inodes) inode.store(0, 0);
}

size_t InFlight::add(const InodeKey& inode) {
  const MutexLock lock(mutex_);
  const auto place = static_cast<size_t>(std::ranges::find(inodes_, InodeKey{}) - inodes_.begin());
  if (place == inodes_.size()) inodes_.emplace_back();
  set(place, inode);
  return place;
}

void InFlight::remove(size_t place) {
  const MutexLock lock(mutex_);
  set(place, {});
}

bool InFlight::contains(const InodeKey& inode) const {
  const MutexLock lock(mutex_);
  return std::ranges::find(inodes_, inode) != inodes_.end();
}

void InFlight::set_position(const Position& position) {
  const MutexLock lock(mutex_);
  if (file_ != nullptr) file_->position.store(position.term, position.index);
}

void InFlight::set(size_t place, const InodeKey& inode) {
  inodes_[place] = inode;
  if (file_ != nullptr && place < file_->inodes.size()) file_->inodes[place].store(inode.term, inode.serial);
}

}  // namespace voldfs::replica
