#include "brick/server/brick_server.h"

#include <spdlog/spdlog.h>
#include <unistd.h>

#include <algorithm>
#include <condition_variable>
#include <cstring>
#include <list>
#include <thread>

#include "brick/base/config/lock_timeout.h"
#include "brick/base/disk/disk_watch.h"
#include "brick/base/host.h"
#include "brick/base/status/metrics_server.h"
#include "brick/server/net/lane.h"
#include "brick/server/net/listener.h"
#include "brick/server/net/stream_factory.h"
#include "brick/server/ops/hand_out.h"
#include "brick/server/ops/ops_mover.h"
#include "brick/server/ops/ops_quota.h"
#include "brick/server/ops/ops_session.h"
#include "brick/server/ops/slot_recovery.h"
#include "brick/server/state/grace_period.h"
#include "brick/store/disk/state/brick_directory.h"
#include "brick/store/disk/space/reserve.h"
#include "brick/store/entry/txn_log.h"
#include "brick/store/ops/quota_counter.h"
#include "brick/store/past/keeping_disk.h"
#include "brick/store/tables/damage_watch.h"
#include "brick/store/tables/directories.h"
#include "brick/store/tables/lost_folders.h"
#include "brick/store/tables/name_barriers.h"
#include "brick/store/tables/open_files.h"
#include "brick/store/tables/replaced_files.h"
#include "brick/store/tables/walk_cursors.h"

namespace voldfs::server {

namespace {

uint64_t random_number() {
  uint64_t number;
  std::memcpy(&number, Id::random().bytes.data(), sizeof number);
  return number;
}

Explained<std::unique_ptr<store::Store>> open_store(const BrickServerOptions& options, store::KeepingDisk& disk) {
  const auto attach = [&disk](auto directory) { return disk.attach(std::move(directory)); };
  if (!options.primary) return store::Store::open(options.store, attach);
  const BrickServerOptions::Primary& primary = *options.primary;
  const auto least_room = [set = primary.set] { return set->least_room(); };
  return store::Store::open(options.store, {primary.directory, primary.boot, primary.owes_scrub, least_room}, attach);
}

// Logs a change of the disk's health, and refills the reserve. `looks_first`: the first look is done on return. It may
// have to make the whole reserve, for which a failover has no time.
std::unique_ptr<DiskWatch> watch_disk(const std::string& path, int dot, store::Reserve& reserve, bool looks_first) {
  const DiskWatch::Options options{.thread_name = "disk", .period_ms = 500, .looks_first = looks_first};
  return std::make_unique<DiskWatch>(dot, options, [path, &reserve](DiskHealth before, DiskHealth now) {
    if (now != before) {
      if (now == DiskHealth::kOk) spdlog::info("disk_ok path={}", path);
      else spdlog::error("disk_failed path={} disk={} mend=\"{}\"", path, to_string(now), kDiskFaultRemedy);
    }
    if (now == DiskHealth::kOk) reserve.refill();
  });
}

}  // namespace

// Lock order: lanes_mutex before those that are leaves; tick_mutex is taken alone.
struct BrickServer::Impl : LeaseTeller {
  Impl(BrickServerOptions options_in, std::unique_ptr<store::Store> store_in, store::KeepingDisk& disk)
      : options(std::move(options_in)),
        store(std::move(store_in)),
        locks(
            [this](uint64_t session, const wire::LockBody& lock, int error) { tell_wait_ended(session, lock, error); }),
        sessions(store->dot(), store->boot(), options.lease_ms, [this](uint64_t session) { clean_up(session); }),
        leases(options.lease_ms, *this, &pins),
        pins(store->handles(), [this](const Id& id) { unpinned(id); }),
        reserve(store->dot()),
        payloads(kPayloadBuffers, kPayloadBuffersMax),
        own_access(options.primary ? nullptr
                                   : std::make_unique<AccessControl>(store->directory(), options.store.map_file)),
        access(options.primary ? *options.primary->access : *own_access),
        state{*store,
              locks,
              sessions,
              leases,
              pins,
              reserve,
              metrics,
              payloads,
              faults,
              access,
              random_number(),
              boottime_ms(),
              options.primary ? options.primary->set : nullptr,
              disk,
              disk.past()} {}

  uint64_t tell(uint64_t session, const LeaseItem& item, uint64_t sequence) override {
    const auto found = sessions.find(session);
    if (!found) return 0;
    wire::RecallBody recall{};
    recall.object = item.object;
    recall.object_sequence = sequence;
    recall.what =
        (item.what & kLeaseAttr ? wire::kRecallAttr : 0) | (item.what & kLeaseEntries ? wire::kRecallEntries : 0);
    if (!item.name.empty()) recall.what |= wire::kRecallEntry;
    if (item.what & kLeaseOwnerOfNames) recall.what |= wire::kRecallOwner;
    const store::DiskScope scope(&state.disk);  // any thread may recall, and that ends a session that is deaf
    return state.notify(found, wire::Op::kNotifyRecall, &recall, sizeof recall, item.name);
  }

  int64_t believes_until(uint64_t session) override { return sessions.believes_until(session); }

  // A session that is gone without having said so leaves a kernel that believes what it was told, until the lease's
  // end.
  bool await(uint64_t session, uint64_t recall, int64_t deadline) override {
    const auto found = recall != 0 ? sessions.find(session) : nullptr;
    if (found && found->notifications().await_acknowledged(recall, deadline)) return true;
    while (boottime_ms() < deadline && !state.stopping.load()) {
      if (sessions.said_bye(session)) return true;
      std::this_thread::sleep_for(std::chrono::milliseconds(5));
    }
    return false;
  }

  void unpinned(const Id& file) {
    leases.unpinned(file);
    if (store->quotas().is_on()) store->quotas().request_recount();  // it was opened before, and may have grown
  }

  void tell_wait_ended(uint64_t session, wire::LockBody lock, int error) {
    lock.flags = static_cast<uint32_t>(error);
    if (const auto found = sessions.find(session, lock.owner.client)) {
      if (error == 0) found->file().note_locks();
      state.notify(found, wire::Op::kNotifyLock, &lock, sizeof lock);
    }
  }

  // What was read while the file was pinned, and is not granted yet, is not to be.
  void clean_up(uint64_t session) {
    locks.drop_session(session);
    for (auto& file : store->open_files().close_session(session)) take_back(state, std::move(file), false);
  }

  Explained<void> load();
  Explained<void> watch_damage();
  Explained<void> listen();
  void accept_loop();
  void admit(Incoming accepted);
  bool make_room(Peer& peer);  // REQUIRES: lanes_mutex is held
  void housekeeping_loop();
  void housekeep();
  void end_sessions_of_older_mounts();
  void end_sessions_of_revoked_keys();
  void wake_housekeeping();
  void heed_lock_timeout();
  bool has_lock_timeout(const Session& session, int64_t length_ms) const;
  void advance_timers();
  void hold_timers();
  void close_lanes(const std::function<void(Lane&)>& how);

  const BrickServerOptions options;
  const std::unique_ptr<store::Store> store;
  store::QuotaCounter quota_counter{*store};
  std::shared_mutex alive;  // keep_alive()
  LockTable locks;
  Sessions sessions;
  LeaseTable leases;
  store::Pins pins;
  store::Reserve reserve;
  Metrics metrics;
  PayloadPool payloads;
  Faults faults;
  const std::unique_ptr<AccessControl> own_access;  // null at a primary
  AccessControl& access;
  ServerState state;
  Listener listener;
  StreamFactory streams;

  std::mutex lanes_mutex;
  std::list<std::unique_ptr<Lane>> lanes;  // guarded by lanes_mutex
  int64_t next_told_full_ms = 0;           // guarded by lanes_mutex

  std::mutex tick_mutex;
  std::condition_variable tick;
  bool stopping = false, is_woken = false;  // guarded by tick_mutex
  std::atomic<bool> accepting{true};
  std::unique_ptr<GracePeriod> grace;   // housekeeping's
  uint64_t map_version_heeded = 0;      // housekeeping's
  int64_t next_tombstone_sweep_ms = 0;  // housekeeping's
  std::optional<Sessions::LockTimeout> lock_timeout;  // housekeeping's
  std::thread accept_thread, housekeeping_thread;
  std::unique_ptr<MetricsServer> metrics_server;
  std::unique_ptr<DiskWatch> disk_monitor;
};

Explained<std::unique_ptr<BrickServer>> BrickServer::start(BrickServerOptions options) {
  store::Disk* const replicated = options.primary ? options.primary->disk : nullptr;
  auto disk = std::make_unique<store::KeepingDisk>(replicated != nullptr ? *replicated : store::Disk::plain());
  const store::DiskScope scope(disk.get());
  if (options.primary) options.watches_damage = false;  // its disk notices other programs by the ctimes
  auto store = open_store(options, *disk);
  if (!store) return explain(store.error());
  auto impl = std::make_unique<Impl>(std::move(options), std::move(*store), *disk);
  const BrickServerOptions& own = impl->options;
  impl->store->directories().unreadable().set_pacer(impl->store->directory().pacer());
  auto started = impl->load();
  // After the slots' recovery, which changes directories outside of any request.
  if (started && own.watches_damage) started = impl->watch_damage();
  impl->state.on_limits_awaited = [raw = impl.get()] { raw->wake_housekeeping(); };
  if (started && !own.primary) started = impl->listen();
  if (!started) return explain(started.error());
  // The pause of a handover ends with the last reclaim.
  if (own.primary) impl->state.on_reclaimed = [raw = impl.get()] { raw->wake_housekeeping(); };
  impl->housekeeping_thread = std::thread([raw = impl.get()] { raw->housekeeping_loop(); });
  std::unique_ptr<BrickServer> server(new BrickServer(std::move(disk), std::move(impl)));
  spdlog::info("brick_serves brick={} volume={} path={} address={} port={}", server->identity().brick.uuid(),
               server->identity().volume.uuid(), own.store.path, own.listen_address, server->port());
  return server;
}

// Takes up what an earlier life has left.
Explained<void> BrickServer::Impl::load() {
  if (auto loaded = sessions.load(*store, recover_intent); !loaded) {
    return explain("The client sessions of the brick " + options.store.path + " cannot be read (error " +
                   std::to_string(loaded.error().code) + "). Check .voldfs/sessions in the brick.");
  }
  if (auto loaded = load_movers(state); !loaded)
    return explain(store->directory().complaint("cannot read .voldfs/mover", loaded.error()));
  // A new primary serves at once, unless its first requests need the reserve.
  const bool looks_first = !options.primary || reserve.is_needed();
  disk_monitor = watch_disk(options.store.path, store->dot(), reserve, looks_first);
  const auto elected_ms = options.primary ? std::optional(options.primary->elected_ms) : std::nullopt;
  grace = std::make_unique<GracePeriod>(state, options.store.grace_ms, elected_ms);
  return {};
}

Explained<void> BrickServer::Impl::watch_damage() {
  auto watch = store::DamageWatch::open(store->dot(), store->unclean(), [&own = *store] { own.set_unclean(); });
  if (!watch) return explain(store->directory().complaint("cannot memory-map .voldfs/changed", watch.error()));
  store->directories().set_watch(std::move(*watch));
  return {};
}

Explained<void> BrickServer::Impl::listen() {
  auto listening = listener.listen(options.listen_address, options.port, options.unix_socket, options.map_port);
  if (!listening) return listening;
  if (options.all_addresses) listener.listen_on_all_addresses();
  state.listens_on = endpoint_text(options.listen_address, listener.port());
  streams.probe();
  accept_thread = std::thread([this] { accept_loop(); });
  // Monitoring must not keep a brick from serving.
  auto served =
      MetricsServer::start("voldfs/brick/" + store->identity().brick.uuid() + "/" + std::to_string(::getpid()),
                           [this] { return prometheus_document(state); });
  if (served) metrics_server = std::move(*served);
  else spdlog::warn("metrics_not_served error={}", served.error().code);
  return {};
}

BrickServer::BrickServer(std::unique_ptr<store::Disk> disk, std::unique_ptr<Impl> impl)
    : disk_(std::move(disk)), impl_(std::move(impl)) {}

BrickServer::~BrickServer() {
  const store::DiskScope scope(disk_.get());
  stop();
  { const std::lock_guard no_queries(impl_->alive); }
  impl_.reset();
}

uint16_t BrickServer::port() const { return impl_->options.primary ? impl_->options.port : impl_->listener.port(); }
const store::Identity& BrickServer::identity() const { return impl_->store->identity(); }
size_t BrickServer::sessions() const { return impl_->sessions.all().size(); }
void BrickServer::take_connection(Incoming incoming) { impl_->admit(std::move(incoming)); }
void BrickServer::count_refused_connection() { impl_->metrics.connections_refused.fetch_add(1); }

std::map<Id, std::string> BrickServer::heard_mounts(int64_t within_ms) const {
  std::map<Id, std::string> mounts;
  for (const auto& session : impl_->sessions.all()) {
    if (session->loses_frames()) continue;
    const auto connection = session->control_connection();
    if (connection && !wire::caches_nothing(session->client()) && boottime_ms() - session->touched_ms() < within_ms)
      mounts.emplace(session->client(), session->reaches_all() ? std::string() : connection->address);
  }
  return mounts;
}

void BrickServer::ask_for_path_tests() const { impl_->state.tests_paths_until_ms = boottime_ms() + kTestPathsMs; }

Result<void> BrickServer::answer_quota_query(const wire::RequestView& request, wire::ReplyBuilder& reply) {
  const store::DiskScope scope(disk_.get());
  return impl_->state.is_serving() ? answer_quota(*impl_->store, request, reply) : fail(wire::kNotPrimary);
}

std::shared_lock<std::shared_mutex> BrickServer::keep_alive() { return std::shared_lock(impl_->alive); }

void BrickServer::set_quota_peers(std::shared_ptr<wire::QuotaPeers> peers) {
  impl_->store->quotas().set_peers(std::move(peers));
}

BrickServer::Chores BrickServer::chores(uint32_t overdue_ms) const {
  const store::DiskScope scope(disk_.get());
  store::Store& store = *impl_->store;
  const bool is_overdue = store::has_older_txn(store, overdue_ms) || store.replaced_files().has_older(overdue_ms);
  return {store.unclean(), store.directories().has_adopted(), is_overdue,
          impl_->sessions.died(), store.directories().is_damaged()};
}

void BrickServer::adopted_done() { impl_->store->directories().forget_adopted(); }
void BrickServer::scrub_begins() {
  const store::DiskScope scope(disk_.get());
  impl_->store->set_unclean();
  store::DamageWatch* const watch = impl_->store->directories().watch();
  if (watch) watch->scrub_begins();
  if (watch && watch->is_damaged()) recall_all_grants();  // mounts may still show what is gone
}
void BrickServer::scrub_settled() {
  const store::DiskScope scope(disk_.get());
  impl_->store->scrub_settled();
}
void BrickServer::recall_all_grants() {
  for (const auto& session : impl_->sessions.all()) impl_->leases.recall_all(session->id());
}
void BrickServer::scrubbed(bool is_whole) {
  const store::DiskScope scope(disk_.get());
  impl_->store->set_clean(is_whole);
  if (is_whole && impl_->state.set != nullptr && !impl_->store->unclean()) impl_->state.set->scrubbed();
  if (store::DamageWatch* watch = impl_->store->directories().watch()) watch->scrubbed(is_whole);
}
void BrickServer::scrub_unfinished(std::vector<Id> unnamed) {
  const store::DiskScope scope(disk_.get());
  impl_->store->scrub_unfinished(std::move(unnamed));
}
wire::ScrubMailbox& BrickServer::scrub_mailbox() { return impl_->state.scrub_mailbox; }
Pacer& BrickServer::pacer() { return impl_->store->directory().pacer(); }
std::optional<wire::WalkCursor> BrickServer::load_cursor(wire::StoredWalk walk) const {
  const store::DiskScope scope(disk_.get());
  return store::load_cursor(*impl_->store, walk);
}
void BrickServer::save_cursor(wire::StoredWalk walk, const std::optional<wire::WalkCursor>& cursor) {
  const store::DiskScope scope(disk_.get());
  const auto saved = store::save_cursor(*impl_->store, walk, cursor);
  if (!saved) spdlog::info("cursor_unwritten error={}", saved.error().code);
}
uint64_t BrickServer::map_version() const { return impl_->store->map_version(); }
uint64_t BrickServer::maps_taken() const { return impl_->store->directory().maps_taken(); }
std::string BrickServer::map() const { return impl_->store->map(); }
Keyring BrickServer::keyring() const { return impl_->access.policy()->keyring; }
Secret BrickServer::servers_key() const { return impl_->access.policy()->servers_key; }
std::string BrickServer::mover_report() const { return impl_->state.movers.report(); }

uint64_t BrickServer::name_syncs() const { return impl_->store->barriers().syncs(); }
Faults& BrickServer::faults() { return impl_->faults; }
std::string BrickServer::status() const { return status_document(impl_->state); }
std::string BrickServer::prometheus() const { return prometheus_document(impl_->state); }

void BrickServer::cut_connections() {
  std::lock_guard lock(impl_->lanes_mutex);
  for (const auto& lane : impl_->lanes) lane->cut();
}

void BrickServer::end_sessions(const Id& client) {
  const store::DiskScope scope(disk_.get());
  for (const auto& session : impl_->sessions.all()) {
    if (session->client() != client) continue;
    impl_->leases.forget(session->id());
    impl_->sessions.end(session);
  }
}

void BrickServer::stop() {
  const store::DiskScope scope(disk_.get());
  if (!impl_->housekeeping_thread.joinable()) return;
  impl_->state.stop();
  impl_->close_lanes([](Lane& lane) { lane.stop_receiving(); });
  for (const auto& session : impl_->sessions.all()) session->save_lease();
  // A descriptor that was handed out may be written to while the brick is down.
  if (impl_->pins.pinned() != 0) impl_->store->quotas().request_recount();
  impl_->quota_counter.stop(true);
  spdlog::info("brick_stopped brick={}", impl_->store->identity().brick.uuid());
}

void BrickServer::kill() {
  const store::DiskScope scope(disk_.get());
  if (!impl_->housekeeping_thread.joinable()) return;
  impl_->state.killed.store(true);
  impl_->store->abandon();
  impl_->sessions.freeze();
  impl_->state.stop();
  impl_->close_lanes([](Lane& lane) { lane.cut(); });
  impl_->quota_counter.stop(false);
}

// Ends all threads: the accepting one first, so that no lane comes after `how` has been done to all.
void BrickServer::Impl::close_lanes(const std::function<void(Lane&)>& how) {
  metrics_server.reset();  // it reads what is taken down here
  accepting.store(false);
  listener.wake();
  if (accept_thread.joinable()) accept_thread.join();
  listener.close();
  {
    std::lock_guard lock(tick_mutex);
    stopping = true;
  }
  tick.notify_all();
  housekeeping_thread.join();
  state.snapshot_gate.stop();
  state.snapshot_upkeep.stop();
  disk_monitor.reset();
  std::lock_guard lock(lanes_mutex);
  for (const auto& lane : lanes) how(*lane);
  for (const auto& session : sessions.all()) session->notifications().give_up();
  // Who does not take its reply must not hold up the end: it gets it from the brick's next life.
  const int64_t until = boottime_ms() + (options.primary ? kHandoverReplyMs : kLastReplyMs);
  const auto is_finished = [](const auto& lane) { return lane->finished(); };
  while (!std::all_of(lanes.begin(), lanes.end(), is_finished) && boottime_ms() < until)
    std::this_thread::sleep_for(std::chrono::milliseconds(1));
  for (const auto& lane : lanes) lane->cut();
  lanes.clear();  // joins
}

void BrickServer::Impl::accept_loop() {
  ::pthread_setname_np(::pthread_self(), "accept");
  while (accepting.load()) {
    listener.accept([this](Incoming accepted) { admit(std::move(accepted)); });
  }
}

void BrickServer::Impl::admit(Incoming accepted) {
  if (faults.any.load() && faults.refuse_connections.load()) return;
  std::lock_guard lock(lanes_mutex);
  const bool has_room = make_room(accepted.peer);
  if (const int64_t now = boottime_ms(); accepted.peer.is_extra && now >= next_told_full_ms) {
    spdlog::warn("connections_full connections={} peer={}", lanes.size(), accepted.peer.name);
    next_told_full_ms = now + kTellFullMs;
  }
  if (!has_room) {
    metrics.connections_refused.fetch_add(1);
    return;  // the socket closes
  }
  auto lane = std::make_unique<Lane>(state, streams, std::move(accepted));
  if (auto started = lane->start(); !started) {
    spdlog::error("lane_failed error={}: no thread for a connection", started.error().code);
    return;
  }
  lanes.push_back(std::move(lane));
  metrics.connections.store(lanes.size());
}

// False: there is none. Strangers cannot keep others out: the one that has been here longest goes for who comes.
// Whoever may be here has shown it after a few milliseconds.
bool BrickServer::Impl::make_room(Peer& peer) {
  lanes.remove_if([](const auto& lane) { return lane->finished(); });
  const auto is_stranger = [](const auto& lane) { return lane->is_stranger(); };
  const auto strangers = static_cast<size_t>(std::count_if(lanes.begin(), lanes.end(), is_stranger));
  if (!peer.trusted && strangers >= kUnauthenticatedMax) {
    (*std::find_if(lanes.begin(), lanes.end(), is_stranger))->send_away();
    metrics.connections_refused.fetch_add(1);
  }
  if (lanes.size() >= options.connections_max) {
    const int64_t then_us = monotonic_us() - int64_t{options.silent_ms} * 1000;
    const auto silent =
        std::find_if(lanes.begin(), lanes.end(), [&](const auto& lane) { return lane->is_silent_since(then_us); });
    // What a connection is for is known in the handshake, which keeps to the usual number.
    peer.is_extra = silent == lanes.end();
    if (!peer.is_extra) (*silent)->send_away();
  }
  return lanes.size() < options.connections_max + kConnectionsAlways * kSessionsMax + kUnauthenticatedMax;
}

void BrickServer::Impl::housekeeping_loop() {
  ::pthread_setname_np(::pthread_self(), "housekeeping");
  const store::DiskScope scope(&state.disk);
  std::unique_lock lock(tick_mutex);
  for (;;) {
    tick.wait_for(lock, std::chrono::milliseconds(kHousekeepingMs), [this] { return stopping || is_woken; });
    if (stopping) return;
    is_woken = false;
    lock.unlock();
    housekeep();
    lock.lock();
  }
}

void BrickServer::Impl::wake_housekeeping() {
  std::lock_guard lock(tick_mutex);
  is_woken = true;
  tick.notify_all();
}

// Their grants are still waited for, and the handshake refuses them from now on.
void BrickServer::Impl::end_sessions_of_older_mounts() {
  for (const auto& session : sessions.all()) {
    if (session->follows_moves() || session->connections.load() == 0) continue;
    spdlog::warn("session_too_old session={} peer={} reason=\"it cannot follow moved files\"", session->id(),
                 session->peer());
    sessions.end(session);
  }
}

// Their clients cannot come back, so nobody should wait for their locks.
void BrickServer::Impl::end_sessions_of_revoked_keys() {
  const auto policy = access.policy();
  if (!policy->keys.was_ever_used()) return;
  for (const auto& session : sessions.all()) {
    if (!policy->keys.is_revoked(session->key_number())) continue;
    spdlog::info("session_revoked session={} key={} peer={}", session->id(), session->key_number(), session->peer());
    sessions.end(session);
  }
}

void BrickServer::Impl::heed_lock_timeout() {
  lock_timeout.reset();
  const auto seconds = lock_timeout_s(store->map_options());
  if (!seconds) return;
  const int64_t length_ms = int64_t{*seconds} * 1000;
  lock_timeout = {length_ms, [this, length_ms](const Session& each) { return has_lock_timeout(each, length_ms); }};
}

// Without wire::kFeatureNameRecall a client's heartbeats are rare, and its grants last for the whole lease. A restored
// session may be of such a client, but not at a primary.
bool BrickServer::Impl::has_lock_timeout(const Session& session, int64_t length_ms) const {
  // A restored session must not outlast the grace period, or it could claim a lock that another has had since.
  const bool may_claim = state.holds_locks.load() && sessions.had_locks(session.client());
  if (!(session.to_reclaim() ? may_claim : locks.has_any(session.id()))) return false;
  if (length_ms >= options.lease_ms) return true;
  if (state.set != nullptr) return !state.set->is_searching(session.client());
  return session.recalls_names() && !session.to_reclaim();
}

void BrickServer::Impl::advance_timers() {
  metrics.sessions_expired.fetch_add(sessions.expire(lock_timeout));
  if (store->has_moves()) end_sessions_of_older_mounts();
  end_sessions_of_revoked_keys();
  grace->advance();
  if (boottime_ms() >= next_tombstone_sweep_ms) {
    next_tombstone_sweep_ms = boottime_ms() + kTombstoneSweepMs;
    store->age();
  }
}

// While the set does not serve, no client is to blame for its silence.
void BrickServer::Impl::hold_timers() {
  for (const auto& session : sessions.all()) session->touch();
  state.writes.prolong();
  grace->stand_still();
}

void BrickServer::Impl::housekeep() {
  quota_counter.heed_map();
  if (options.watches_damage) store::restore_lost_folders(*store);
  if (state.is_serving()) advance_timers();
  else hold_timers();
  leases.sweep();
  pins.sweep();
  if (const uint64_t version = store->map_version(); version != map_version_heeded) {
    if (map_version_heeded != 0) state.spread_map();  // also when the map file was replaced under us
    map_version_heeded = version;
    heed_lock_timeout();
    state.snapshot_upkeep.heed_map();
    if (options.heed_options && !options.primary) options.heed_options(store->map_options());
  }
  payloads.trim();
  state.snapshot_reader_payloads.trim();
  if (own_access) own_access->refresh_keyring();

  std::lock_guard lock(lanes_mutex);
  for (const auto& lane : lanes) {
    const uint64_t session = lane->session_id();
    if (session != 0 && (!sessions.find(session) || !lane->is_still_admitted())) lane->cut();
    if (const uint32_t key = lane->key_number(); key != 0 && access.policy()->keys.is_revoked(key)) lane->cut();
  }
  lanes.remove_if([](const auto& lane) { return lane->finished(); });
  metrics.connections.store(lanes.size());
}

}  // namespace voldfs::server
