#pragma once

#include <cstdint>

// Replies that describe a file, so that the client's next stat or read needs no request.
namespace voldfs::wire {

inline constexpr uint64_t kFeatureFileState = 1024;

// Asks kSetattr, kWrite and kWriteBack for kReplyFlagAttributes, and a kOpen for writing for the content of a small
// file. The client leaves it out on a connection that lacks the feature.
inline constexpr uint16_t kRequestFlagFileState = 2048;
// The payload is the file's Attr, read after the reply's sequence number was taken.
inline constexpr uint16_t kReplyFlagAttributes = 512;

// In the flags of kWrite's body, which earlier bricks ignore. The application has read the content that the open has
// brought, so the brick sets the time of access before it writes.
inline constexpr uint32_t kIoWasRead = 256;

}  // namespace voldfs::wire
