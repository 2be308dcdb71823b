#pragma once

#include <cstddef>
#include <cstdint>

// The limits and tuning constants of brick/replica/tree (see tree.h).
namespace voldfs::replica {

// The highest serial number of an inode key. It keeps a KeyTable's files below the maximum file size of ext4. Storing a
// higher one fails with EOVERFLOW.
inline constexpr uint64_t kKeySerialMax = uint64_t{1} << 38;
// The number of files that a KeyTable keeps open. It closes the least recently used one first.
inline constexpr size_t kOpenIndexTablesMax = 16;
// The size of the caches in KeyMap and CtimeTable. An inode evicts any other that hashes to the same slot.
inline constexpr size_t kKeyCacheSlots = 4096;
// The number of inodes that a DescriptorCache keeps open. It closes the least recently used one first.
inline constexpr size_t kAppliedInodesOpenMax = 64;
// The number of inodes that InFlight stores in its file. After a kill, any further inode that was being changed counts
// as modified out of band (by another program).
inline constexpr size_t kInFlightStoredMax = 255;
// The number of file locks on a primary. Files whose keys hash to the same stripe share a lock.
inline constexpr size_t kFileLockStripes = 1024;
// How many times open_by_handle_at(2) is tried, 1 ms apart, while it fails with ENOMEM.
inline constexpr unsigned kHandleTriesMax = 10'000;

// The most bytes that one RecordingDisk::pwrite() writes. A larger request results in a short write.
inline constexpr size_t kRecordedWriteMax = size_t{1} << 20;
// The most bytes of data in one update. A larger write is sent as several updates.
inline constexpr size_t kUpdateDataMax = size_t{256} << 10;

// The sizes in bytes for which each replica performs copy_file_range(2) on its own disk. A smaller copy is sent as a
// write, which saves the round trip for comparing the source. A larger request results in a short copy.
inline constexpr size_t kComparedCopyMin = size_t{128} << 10, kComparedCopyMax = size_t{16} << 20;

// The most bytes in one kClone update. A clone takes time for each extent, and all replies wait for it.
inline constexpr size_t kClonedBytesMax = size_t{16} << 20;
// In the limits of the stream, a clone counts as a write of this size.
inline constexpr size_t kCloneChargeBytes = size_t{16} << 10;
// SharedSpace decides this often whether to measure. Unless free space is short, it rests for kSharedSpaceRestFactor
// times as long as the last measurement has taken.
inline constexpr int64_t kSharedSpaceTickMs = 2'000, kSharedSpaceRestFactor = 50;

// The number of reads that a PageReader has in progress at once. Further pages wait in a queue.
inline constexpr size_t kPrefetchedPagesMax = 127;
inline constexpr uint64_t kPrefetchedPageBytes = 4096;

// When a client reads bytes that may still differ between the replicas after a power loss (see DeferredRanges), the
// primary sends whole blocks of this size, so that the remaining ranges do not become fragmented.
inline constexpr uint64_t kReconciledBlockBytes = uint64_t{64} << 10;
// DeferredRanges stops splitting ranges when it has this many.
inline constexpr size_t kDeferredPiecesMax = 262'144;
// When NameSuspects has this many ranges of keys, it widens them instead of adding more.
inline constexpr size_t kNameSuspectsMax = 65'536;

// PageFlusher starts the write-back of a file once the file has kWriteBackFileBytes of new data. When all files
// together reach kWriteBackTotalBytes, or their number reaches kWriteBackFilesMax, it starts the write-back of those
// with at least kWriteBackBytesMin, and leaves the others to the kernel.
inline constexpr uint64_t kWriteBackFileBytes = uint64_t{8} << 20;
inline constexpr uint64_t kWriteBackTotalBytes = uint64_t{64} << 20;
inline constexpr size_t kWriteBackFilesMax = 4096;
inline constexpr uint64_t kWriteBackBytesMin = uint64_t{128} << 10;

}  // namespace voldfs::replica
