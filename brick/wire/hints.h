#pragma once

#include <cstdint>

// Hints are request flags that a client can do without. It leaves them out on a connection that lacks the feature.
namespace voldfs::wire {

inline constexpr uint64_t kFeatureHints = 128;

// kWriteBack: a kFsync through the same open follows, and the reply is a SyncReply.
inline constexpr uint16_t kRequestFlagSync = 64;
inline constexpr uint16_t kRequestFlagDataSync = 128;  // the same with kFsyncDataOnly
// No application has asked for this. The brick answers kHeld rather than recall a write grant.
inline constexpr uint16_t kRequestFlagSpeculative = 256;
inline constexpr uint16_t kRequestHints = kRequestFlagSync | kRequestFlagDataSync | kRequestFlagSpeculative;

// In the flags of kGetattr's body, which earlier bricks ignore. The file's stub is about to be removed, and then the
// file. The brick answers ENOSPC if it has no room to keep the file for a snapshot.
inline constexpr uint32_t kGetattrBeforeUnlink = 1;

struct SyncReply {
  uint32_t status;  // of the kFsync
  uint32_t reserved;
};
static_assert(sizeof(SyncReply) == 8);

}  // namespace voldfs::wire
