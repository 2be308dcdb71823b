#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <mutex>
#include <string>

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
  void publish(AccessPolicy next);  // REQUIRES: refresh_mutex_

  const store::BrickDirectory& directory_;
  std::mutex refresh_mutex_;                    // taken before mutex_ and the directory's locks
  store::KeyringFiles keyring_files_;           // guarded by refresh_mutex_
  mutable std::mutex mutex_;                    // a leaf
  std::shared_ptr<const AccessPolicy> policy_;  // read with either mutex held, changed with both
  std::atomic<uint64_t> generation_{0};
  std::atomic<bool> is_read_only_{false};

  std::mutex signing_mutex_;  // guards the rest; taken before mutex_ and the directory's locks
  std::string signed_map_;
  uint64_t signed_at_ = 0;  // maps taken
  Secret signed_with_;
};

}  // namespace voldfs::server
