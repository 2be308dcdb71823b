#pragma once

#include <cstddef>
#include <cstdint>

// Every bound of the kernel side.
namespace voldfs::fuse {

inline constexpr size_t kPayloadMax = 1u << 20;  // of one read, write or page of a directory
inline constexpr unsigned kBackgroundMax = 256;  // read-ahead, asynchronous direct requests, mappings' pages in flight
inline constexpr unsigned kReadaheadKib = 2048;  // two reads in flight, if the mount's sysfs file can be written
// Overwrites of one file that a late page cannot undo (page_writes.h). The kernel has queued that page before it
// sends the second of them, so the page's worker would have to stand still during all the others.
inline constexpr size_t kOverwritesMax = 4'096;

// Names in the kernel (name_table.h). Validity and margin together are the longest that a recall takes.
inline constexpr int64_t kNameValidityMaxMs = 3'000;
// The kernel counts a validity from when the calling thread runs again, which may be this much after the reply.
inline constexpr int64_t kNameMarginMs = 500;
inline constexpr int64_t kSharedMs = 180'000;  // a directory's names get no validity for this long after a recall
// Two for each present name, of some 70 bytes each; beyond, names get no validity.
inline constexpr size_t kNameNotesMax = 65'536;
inline constexpr size_t kInvalidatingDirectoriesMax = 64;  // each has a thread; beyond, recalled names run out

// Workers. A request that waits for a brick that is down keeps its worker, so the bound is generous; beyond it
// requests wait in the kernel. A worker costs a stack of some 20 KiB, and the buffer pages that it has used.
inline constexpr unsigned kWorkersMax = 1000;
// If more workers than the first number wait for work, one ends, but only once that has been so at the end of
// kCalmRequests since a worker was last made. If more than the second wait, one ends at once. Until then each keeps the
// buffer pages that it has used, 2 MiB at most: to give them back at each request's end would cost more than the
// request.
inline constexpr unsigned kIdleWorkersMax = 4, kIdleWorkersInBurstMax = 32;
inline constexpr unsigned kCalmRequests = 1'000;
// Address space; sanitizers and regular expressions of libraries need some.
inline constexpr size_t kWorkerStackBytes = 1u << 20;

// Requests for locks that wait, of all processes; beyond: ENOLCK. Over io_uring each has a worker that waits with it,
// and does not count above.
inline constexpr unsigned kLockWaitsMax = 4'000;

// Over io_uring: files that the kernel is asked about before it has one of them still (ring_transport.cc).
inline constexpr size_t kFilesTriedMax = 64;

// Over io_uring: a worker with a larger reply does not wait with SCHED_IDLE (idle_wait.h), under which it would copy
// it.
inline constexpr size_t kIdleWaitReplyMax = 32u << 10;
// Over io_uring: a worker may leave its queue's CPU for a read of this size.
inline constexpr size_t kSpreadReadMin = 256u << 10;

// Over io_uring: how long the kernel gathers what it forgets, and an INTERRUPT may wait behind that.
inline constexpr int64_t kForgetPauseUs = 2'000;

// Times that other mounts may give a name to another file while one request works on it; then ESTALE.
inline constexpr int kReplacedMax = 100;
inline constexpr int kGroupsMax = 65'536;  // of a process: the kernel's NGROUPS_MAX

// With enable-ino32: files whose numbers are kept apart (ino32.h), in 32 MiB.
inline constexpr size_t kIno32FilesMax = 3'000'000;
// With enable-ino32: offsets of an open directory that outlast a rewind (short_offsets.h).
inline constexpr size_t kShortOffsetsKept = 65'536;

// Traces of forgotten nodes in a mount that is not known to be exported (handle_table.h), of some 140 bytes each.
inline constexpr size_t kTracesMax = 1'048'576;
// Names of a directory among which the file of a handle is looked for, after another mount's rename and a move.
inline constexpr size_t kNamesSearchedMax = 16'384;

// Copies of link stubs that the mount remembers (stub_copies.h).
inline constexpr size_t kStubCopiesMax = 65'536;

// For so long the mount trusts its list of snapshots, and the kernel the attributes in one.
inline constexpr int64_t kSnapshotNewsMs = 1'000;
// After so many new nodes of snapshots, of some 600 bytes each, the kernel is asked to forget the unused ones.
inline constexpr uint32_t kSnapshotNodesMax = 250'000;
// The locks that one file of a snapshot may have, held or waited for. A further one gets ENOLCK.
inline constexpr size_t kSnapshotFileLocksMax = 16'384;

inline constexpr uint32_t kUnmountWaitMs = 10'000;   // for requests in flight, after SIGTERM
inline constexpr int kSyncWaitMs = 30'000;           // for pages of mappings to be written, before that
inline constexpr uint32_t kMountWaitMs = 30'000;     // for the bricks, when mounting
inline constexpr uint32_t kMountWaitCopyMs = 5'000;  // the same, of a map that may be out of date

}  // namespace voldfs::fuse
