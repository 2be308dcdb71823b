#pragma once

#include <cstddef>
#include <cstdint>

namespace voldfs::replica {

// Keeps a table of the index below the largest file of ext4. A higher serial is EOVERFLOW.
inline constexpr uint64_t kKeySerialMax = uint64_t{1} << 38;
inline constexpr size_t kOpenIndexTablesMax = 16;    // the least recently used one is closed
inline constexpr size_t kKeyCacheSlots = 4096;       // an inode displaces another with the same slot
inline constexpr size_t kAppliedInodesOpenMax = 64;  // the least recently used one is closed
inline constexpr size_t kInFlightStoredMax = 255;    // after a kill, any further inode counts as touched
inline constexpr size_t kFileLockStripes = 1024;
inline constexpr unsigned kHandleTriesMax = 10'000;  // to open an inode, 1 ms apart; then ENOMEM

inline constexpr size_t kRecordedWriteMax = size_t{1} << 20;  // a larger write is short
inline constexpr size_t kUpdateDataMax = size_t{256} << 10;   // a larger write becomes several updates

// Of copy_file_range(2). Less is sent as a write, which saves a round trip. A larger copy is short.
inline constexpr size_t kComparedCopyMin = size_t{128} << 10, kComparedCopyMax = size_t{16} << 20;

inline constexpr size_t kPrefetchedPagesMax = 127;  // under way at once; the others queue
inline constexpr uint64_t kPrefetchedPageBytes = 4096;

// A read of deferred bytes sends whole blocks of this size, so that few pieces remain.
inline constexpr uint64_t kReconciledBlockBytes = uint64_t{64} << 10;
inline constexpr size_t kDeferredPiecesMax = 262'144;
inline constexpr size_t kNameSuspectsMax = 65'536;  // ranges of keys; then they are widened

// Write-back of a file starts once it has kWriteBackFileBytes of new data. When all files together reach one of the
// next two limits, it starts for those with kWriteBackBytesMin, and the smaller ones are left to the kernel.
inline constexpr uint64_t kWriteBackFileBytes = uint64_t{8} << 20;
inline constexpr uint64_t kWriteBackTotalBytes = uint64_t{64} << 20;
inline constexpr size_t kWriteBackFilesMax = 4096;
inline constexpr uint64_t kWriteBackBytesMin = uint64_t{128} << 10;

}  // namespace voldfs::replica
