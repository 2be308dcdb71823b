#pragma once

#include <atomic>
#include <memory>
#include <string>
#include <vector>

#include "brick/base/background_thread.h"
#include "dht/volume.h"
#include "tools/csi/call/claim_id.h"
#include "tools/csi/call/map_search.h"

namespace voldfs::csi {

// The directory that an id leads to.
struct FoundDirectory {
  std::string path;    // as in ClaimId
  Id tree;             // of the snapshot, or else of the volume
  uint64_t inode = 0;  // as a mount shows it
};

// A volume as one call uses it, without a mount. Nothing is kept between calls, so nothing can be outdated. At the
// deadline its connections are cut, and whatever waits for a brick fails. The call's thread.
class VolumeSession {
 public:
  static Answer<std::unique_ptr<VolumeSession>> open(const Credentials& credentials, const Deadline& deadline);
  static Answer<std::unique_ptr<VolumeSession>> open(const Credentials& credentials, FoundMap found,
                                                     const Deadline& deadline);

  dht::Volume& volume() { return *volume_; }
  const Credentials& credentials() const { return credentials_; }
  // Where a voldmgmt may be, the likeliest first.
  std::vector<std::string> servers() const;
  Deadline deadline() const { return deadline_.load(); }
  // Puts the deadline off to at least so long from now.
  void prolong(int64_t ms) { deadline_ = Deadline{std::max(deadline().at, Deadline::in_ms(ms).at)}; }

  // Follows no symbolic link. NOT_FOUND only if a brick has said so, or the id is of another volume.
  // REQUIRES: the id names no snapshot.
  Answer<dht::NodePtr> find(const ClaimId& id);
  // The same for any id. The whole path is taken literally.
  Answer<FoundDirectory> find_directory(const ClaimId& id);
  // As find_directory(), but if the literal path does not exist, a "#SUFFIX" is left out.
  Answer<FoundDirectory> resolve(const ClaimId& id);
  // The map that the bricks have now.
  Answer<std::shared_ptr<const dht::VolumeMap>> current_map();

 private:
  VolumeSession(Credentials credentials, const Deadline& deadline);

  Answer<FoundDirectory> find_in_snapshot(const ClaimId& id);

  const Credentials credentials_;
  std::string first_server_;
  std::atomic<Deadline> deadline_;
  std::stop_source cut_;
  BackgroundThread timer_;  // also bounds the end of volume_
  std::unique_ptr<dht::Volume> volume_;
};

}  // namespace voldfs::csi
