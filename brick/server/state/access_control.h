#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <string>

#include "brick/base/mutex.h"
#include "brick/server/state/access_policy.h"
#include "brick/store/disk/state/brick_directory.h"
#include "brick/store/disk/state/keyring_files.h"

namespace voldfs::server {

// Keeps the brick's AccessPolicy in step with its map and its keyring. Any thread.
class AccessControl {
 public:
  // `map_file`: the one that the brick was started with; may be empty.
  AccessControl(const store::BrickDirectory& directory, const std::string& map_file);

  std::shared_ptr<const AccessPolicy> policy() const;
  // For each request, without a lock. The generation is above 0, and grows after each change of policy().
  uint64_t generation() const { return generation_.load(); }
  bool is_read_only() const { return is_read_only_.load(); }

  // The directory's map as clients get it: signed if the policy is guarded, so that they can pass it on.
  std::string map_for_clients();

  // Call after the directory has taken a map.
  void refresh_options();
  // Reads the files of keyring and key, and ends the previous secret when it is due. Blocks on the disk.
  void refresh_keyring();

 private:
  void publish(AccessPolicy next) REQUIRES(refresh_mutex_);

  const store::BrickDirectory& directory_;
  // It is taken before mutex_ and the directory's locks.
  Mutex<LockLevel::kUnordered> refresh_mutex_;
  store::KeyringFiles keyring_files_ GUARDED_BY(refresh_mutex_);
  // No other lock is taken while it is held.
  mutable Mutex<LockLevel::kUnordered> mutex_;
  // Reading requires refresh_mutex_ or mutex_, and writing requires both. GUARDED_BY cannot express that.
  std::shared_ptr<const AccessPolicy> policy_;
  std::atomic<uint64_t> generation_{0};
  std::atomic<bool> is_read_only_{false};

  // It is taken before mutex_ and the directory's locks.
  Mutex<LockLevel::kUnordered> signing_mutex_;
  std::string signed_map_ GUARDED_BY(signing_mutex_);
  uint64_t signed_at_ GUARDED_BY(signing_mutex_) = 0;  // maps taken
  Secret signed_with_ GUARDED_BY(signing_mutex_);
};

}  // namespace voldfs::server
