#pragma once

#include <cstdint>
#include <map>
#include <string>

#include "brick/base/config/address_list.h"
#include "brick/base/mutex.h"

namespace voldfs::replica {

// How much the mounts of each host have sent to the primary lately. Any thread.
class UploadMeter {
 public:
  void add(const std::string& address, uint64_t bytes) {
    const MutexLock lock(mutex_);
    bytes_[address] += bytes;
  }

  // Called every kRoleTickMs, it halves all figures in half a second.
  void decay() {
    const MutexLock lock(mutex_);
    for (auto& [address, bytes] : bytes_) bytes = bytes / 8 * 7;
    std::erase_if(bytes_, [](const auto& each) { return each.second == 0; });
  }

  // `host`: an address literal in any spelling.
  uint64_t bytes_from(const std::string& host) const {
    const AddressList wanted = AddressList::parse(host).value_or(AddressList());
    const MutexLock lock(mutex_);
    uint64_t sum = 0;
    for (const auto& [address, bytes] : bytes_) sum += wanted.contains(address) ? bytes : 0;
    return sum;
  }

 private:
  mutable Mutex<LockLevel::kLeaf> mutex_;
  std::map<std::string, uint64_t> bytes_ GUARDED_BY(mutex_);
};

}  // namespace voldfs::replica
