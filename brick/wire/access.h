#pragma once

#include <cstdint>
#include <string>
#include <system_error>

#include "brick/base/result.h"
#include "brick/wire/status.h"

// The feature bits and statuses of encryption and access control. They occur only in a sealed handshake (proof.h).
namespace voldfs::wire {

inline constexpr uint64_t kFeatureTls = 16;
// Set by the brick alone: the client has used the previous secret of a rotation.
inline constexpr uint64_t kFeaturePreviousSecret = 32;
// From this bit on, HelloBody::features holds the client's release (brick/base/release.h). It is only ever shown.
inline constexpr unsigned kHelloReleaseShift = 40;

inline constexpr int kAddressRefused = 1020;  // by auth.allow or auth.reject
inline constexpr int kTlsRequired = 1021;     // and one end does not have it

// Why a connection to a brick has failed, as a part of a sentence.
inline std::string connect_error_text(Error error) {
  if (error.code == kAddressRefused)
    return "the volume option auth.allow or auth.reject denies access from this host's address";
  if (error.code == kTlsRequired)
    return "transport.encryption is required, but the brick runs an older release that does not support it";
  if (error.code == kNotPrimary) return "its replica set has no primary";
  return error.is_errno() ? std::generic_category().message(error.code) : "refused";
}

}  // namespace voldfs::wire
