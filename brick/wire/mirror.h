#pragma once

#include <algorithm>
#include <cstdint>
#include <span>
#include <string_view>

#include "brick/wire/ops.h"
#include "brick/wire/snapshot.h"

// The messages that a mirror exchanges with its source, and with its own bricks (docs/design/mirrors.md).
namespace voldfs::wire {

// The client that writes to a mirror has an id that starts with these bytes. A brick serves such a client only while
// its list of snapshots names it, so a former writer can do no harm, not even after a promotion.
inline constexpr std::string_view kMirrorWriterPrefix = "mirror";

inline bool is_mirror_writer(const Id& client) {
  return caches_nothing(client) &&
         std::equal(kMirrorWriterPrefix.begin(), kMirrorWriterPrefix.end(), client.bytes.begin());
}

inline Id new_mirror_writer() {
  Id client = client_without_cache();
  std::ranges::copy(kMirrorWriterPrefix, client.bytes.begin());
  return client;
}

// SnapshotQuery::kHashes returns a hash for each block of this size. The last block of a file may be shorter.
inline constexpr uint32_t kHashBlockBytes = 4096;
// The hash of a block of zeros, and of no other block.
inline constexpr uint64_t kHashOfZeros = 0;
uint64_t hash_block(std::span<const std::byte> block, uint64_t seed);

// One query in the payload of SnapshotQuery::kBatch. Its name and its data follow.
struct BatchedQuery {
  SnapshotReadBody body{};
  uint32_t name_size = 0, data_size = 0;
};
static_assert(sizeof(BatchedQuery) == 112);

// One answer in the payload of the reply. Its body, its two texts and its data follow.
struct BatchedAnswer {
  uint32_t status = 0;
  uint16_t body_size = 0, name_size = 0, name2_size = 0, reserved = 0;
  uint32_t data_size = 0;
};
static_assert(sizeof(BatchedAnswer) == 16);

struct BatchReply {
  uint64_t mount_requests = 0;  // A counter that grows while the brick serves mounts.
};

// The reply to SnapshotStep::kSyncFiles. It changes if an empty directory or a copy takes the brick's place.
struct SyncFilesReply {
  Id brick{};
  uint64_t generation = 0;
  // The inode number and birth time of `.voldfs`. They are 0 for a replica set, which heals a replica's loss.
  uint64_t inode = 0, birth_ns = 0;
};
static_assert(sizeof(SyncFilesReply) == 40);

// The data of SnapshotStep::kFollow. Up to kFollowErrorMax bytes of an error message follow.
struct FollowReport {
  uint32_t base = 0, goal = 0;  // As in status::Follower.
  uint64_t bytes_left = 0;
};
static_assert(sizeof(FollowReport) == 16);
inline constexpr size_t kFollowErrorMax = 200;
// The list of snapshots has a fixed size on disk, which bounds both of these.
inline constexpr size_t kFollowersMax = 16, kMirrorTextMax = 18 << 10;

}  // namespace voldfs::wire
