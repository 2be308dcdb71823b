#pragma once

#include <cstdint>
#include <map>
#include <string>

#include "brick/base/config/address_list.h"
#include "brick/base/mutex.h"

namespace voldfs::replica {

// Measures how much data the mounts on each host have recently sent to the primary. When the primary routes its stream
// through one secondary to the other (see ChainPlanner), it picks the secondary whose server is sending less, because
// that server has more bandwidth left for forwarding.
//
// The threads of the brick server call add(), and the ChainRouter calls decay() and bytes_from(). The counts decay
// exponentially, so they are useful only for comparing hosts. The class is thread-safe.
class UploadMeter {
 public:
  void add(const std::string& address, uint64_t bytes) {
    const MutexLock lock(mutex_);
    bytes_[address] += bytes;
  }

  // Reduces all counts by an eighth. If it is called every kRoleTickMs, the counts halve in about half a second.
  void decay() {
    const MutexLock lock(mutex_);
    for (auto& [address, bytes] : bytes_) bytes = bytes / 8 * 7;
    std::erase_if(bytes_, [](const auto& each) { return each.second == 0; });
  }

  // Returns the count for `host`, which is an IP address in any notation. Returns 0 if it cannot be parsed.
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
