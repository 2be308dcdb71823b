#pragma once

#include <atomic>
#include <condition_variable>
#include <cstdint>
#include <functional>
#include <mutex>
#include <string>

#include "brick/server/state/access_control.h"
#include "brick/server/state/faults.h"
#include "brick/server/state/file_ids.h"
#include "brick/server/state/lease_table.h"
#include "brick/server/state/limits.h"
#include "brick/server/state/lock_table.h"
#include "brick/server/state/metrics.h"
#include "brick/server/state/mount_reports.h"
#include "brick/server/state/payload_pool.h"
#include "brick/server/state/range_locks.h"
#include "brick/server/state/read_grants.h"
#include "brick/server/state/replica_set.h"
#include "brick/server/state/sessions.h"
#include "brick/server/state/snapshot_gate.h"
#include "brick/server/state/snapshot_upkeep.h"
#include "brick/server/state/snapshot_uses.h"
#include "brick/store/disk/calls/disk.h"
#include "brick/store/tables/pins.h"
#include "brick/store/disk/space/reserve.h"
#include "brick/store/tables/store.h"
#include "brick/server/state/map_news.h"
#include "brick/server/state/mover_state.h"
#include "brick/server/state/write_grants.h"
#include "brick/wire/scrub_mailbox.h"

namespace voldfs::store {
class KeepingDisk;
}

namespace voldfs::server {

// What all connections of a brick share. Every member is for any thread.
struct ServerState {
  store::Store& store;
  LockTable& locks;
  Sessions& sessions;
  LeaseTable& leases;
  store::Pins& pins;
  store::Reserve& reserve;
  Metrics& metrics;
  PayloadPool& payloads;
  Faults& faults;
  AccessControl& access;
  const uint64_t incarnation;       // random, of this life of the brick
  const int64_t started_ms;         // boottime_ms()
  ReplicaSet* const set;            // null, unless it is a primary
  store::KeepingDisk& disk;
  store::past::Past& past;          // the disk's
  std::string listens_on{};         // HOST:PORT; written before the first connection
  std::atomic<bool> killed{false};  // a test's kill -9: nothing is written or answered any more

  // What the holders of keys for snapshots use. They are not trusted, so they must not be able to starve the mounts.
  PayloadPool snapshot_reader_payloads{kPayloadBuffers, kSnapshotReaderBuffersMax};
  std::atomic<uint32_t> snapshot_reader_connections{0};

  // As ReplicaSet's.
  bool await_commit() const { return set == nullptr || set->await_commit(); }
  bool is_serving() const { return set == nullptr || set->is_serving(); }
  size_t await_turn(const ReplicaSet::Write& write, size_t bytes) const {
    return set == nullptr ? bytes : set->await_turn(write, bytes);
  }
  // For a wait that keeps the client from being heard or from reclaiming. Its time does not run out meanwhile.
  bool await_commit_for(Session& session) const;

  // Tells every session that the store's map has become newer, if that is urgent.
  void spread_map();
  MapNews map_news{};
  // Queues a notification; its number. 0: the client does not listen, its session has ended.
  uint64_t notify(const std::shared_ptr<Session>& session, wire::Op op, const void* body, size_t body_size,
                  std::string_view name = {});

  // Waits, after a start, until no client can still have cached what an earlier life of the brick has told it: nothing
  // may change before. Returns at once ever after. False: the brick stops.
  bool wait_out_grace();
  void await_grace_end(int64_t within_ms);
  void admit_changes();  // ends those waits, which a primary may do before the grace period ends
  void end_grace();
  void stop();  // ends all waits for grace and for acknowledgements

  // Whether changes, and new locks, still wait for clients of the earlier life (grace_period.h).
  std::atomic<bool> holds_changes{true}, holds_locks{true};
  std::function<void()> on_reclaimed{};  // a session has reclaimed everything; set before the first connection
  std::function<void()> on_limits_awaited{};  // the ledger is asked, and has not heeded the newest map; likewise
  std::atomic<int64_t> reclaimed_ms{0};  // boottime_ms() when a client last reclaimed something
  std::atomic<int64_t> next_resend_log_ms{0};
  std::atomic<int64_t> tests_paths_until_ms{0};  // until then, heartbeats are answered with wire::kReplyFlagTestPath

  std::atomic<bool> stopping{false};

  std::mutex grace_mutex{};
  std::condition_variable grace_ended{};

  MoverState movers{};
  wire::ScrubMailbox scrub_mailbox{};
  WriteGrants writes{};
  ReadGrants reads{leases};
  RangeLocks changed_ranges{};  // from a request's intent until its slot has the reply
  SnapshotGate snapshot_gate{};
  SnapshotUpkeep snapshot_upkeep{past, reserve};
  SnapshotUses snapshot_uses{};
  FileIds file_ids{past};
  MountReports mount_reports{};  // A replica has its own, which outlasts its roles.
};

}  // namespace voldfs::server
