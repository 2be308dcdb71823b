#pragma once

#include <cstdint>
#include <string>

#include "dht/volume.h"

namespace voldfs::dht {

// Applies the options storage.owner-uid and storage.owner-gid to the volume's root. The root's home brick does that
// when it starts and when they change. It acts as a client, so that the other bricks and the caches of mounts follow.
//
// The maintenance's thread only.
class RootOwner {
 public:
  explicit RootOwner(uint16_t ordinal) : ordinal_(ordinal) {}

  // Takes the brick's newest map. It is parsed only if it has changed.
  void heed(const std::string& map_text);
  bool is_due() const { return is_due_; }
  // The change stays due after an error.
  Result<void> apply(Volume& volume);

 private:
  static constexpr uint32_t kUnchanged = UINT32_MAX;  // as for chown(2)

  const uint16_t ordinal_;
  size_t map_hash_ = 0;
  uint32_t uid_ = kUnchanged, gid_ = kUnchanged;
  bool is_due_ = false;
};

}  // namespace voldfs::dht
