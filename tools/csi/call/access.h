#pragma once

#include <sys/types.h>

#include <optional>
#include <string>

#include "tools/csi/call/answer.h"
#include "tools/csi/call/credentials.h"
#include "tools/csi/call/grpc.h"

namespace voldfs::csi {

// kubelet passes only the first of a volume's access modes. With this attribute set to "true", a mode for readers does
// not make the mount read-only, because the volume has a mode for writers too.
inline constexpr char kWritableAttribute[] = "writable";

// How a claim is to be mounted: a VolumeCapability that this driver supports.
struct Access {
  // INVALID_ARGUMENT if it is incomplete or malformed. The code for what is not supported depends on the call.
  static Answer<Access> parse(const v1::VolumeCapability& capability, Code unsupported = Code::INVALID_ARGUMENT);

  // Checks a volume's attributes, and applies them. INVALID_ARGUMENT: one is unknown or has a wrong value.
  Answer<void> take_attributes(Fields attributes);

  bool is_read_only() const;

  v1::VolumeCapability::AccessMode::Mode mode{};
  std::string options;      // as for mount.voldfs(8)
  unsigned long flags = 0;  // MS_* among them
  std::optional<gid_t> group;
  bool is_writable_in_any_mode = false;  // by kWritableAttribute
};

bool is_reader_mode(v1::VolumeCapability::AccessMode::Mode mode);

// Whether a node may publish the claim only once.
bool is_exclusive_mode(v1::VolumeCapability::AccessMode::Mode mode);

// Only that the required fields are there.
Answer<void> check_complete(const v1::VolumeCapability& capability);

// Refuses all settings but those that Kubernetes adds by itself. `kind` is for the message, as in "parameter".
Answer<void> check_no_settings(const Fields& settings, const std::string& kind);

}  // namespace voldfs::csi
