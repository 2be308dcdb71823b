#pragma once

#include <cstdint>

#include "brick/base/id.h"

// The messages by which a mount reads from the secondary on its own host (docs/design/local-reads.md).
namespace voldfs::wire {

// IoBody::flags of a kRead of no bytes: asks for a read grant. A reply that has one has a CopyVersion as its body.
inline constexpr uint32_t kIoReadGrant = 64;
// With it: the mount keeps track of its own kWrite and kWriteBack, so from now on they recall none of this session's
// read grants. An older brick ignores it.
inline constexpr uint32_t kIoTracksWrites = 128;

// A read grant is kept and recalled under this id, because its end leaves the file's other grants valid.
inline Id read_grant_id(Id file) {
  file.bytes.front() ^= 2;
  return file;
}

// Names the content that a file has while a read grant holds.
struct CopyVersion {
  Id file;
  uint64_t key_term, key_serial;  // of its inode
  uint64_t term, index;           // a position of the stream that includes its last change
  uint64_t size;
  int64_t mtime;
  uint32_t mtime_ns;
  uint32_t reserved;
};
static_assert(sizeof(CopyVersion) == 72);

// CopyReadBody::flags: the reader writes other bytes of the file, so it may have grown, and its mtime says nothing.
inline constexpr uint32_t kCopyReadBesideWrites = 1;

// The body of a kRead at a secondary, without a session. ESTALE: the copy is not known to have this version.
struct CopyReadBody {
  CopyVersion version;
  uint64_t offset;
  uint32_t size;  // at most kDataMax
  uint32_t flags;
  uint32_t reserved[2];
};
static_assert(sizeof(CopyReadBody) == 96);

}  // namespace voldfs::wire
