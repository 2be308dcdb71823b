#include "brick/server/ops/ops_session.h"

#include <sys/statvfs.h>
#include <unistd.h>

#include <nlohmann/json.hpp>

#include "brick/base/disk/disk_health.h"
#include "brick/base/release.h"
#include "brick/server/ops/directory_status.h"
#include "brick/server/state/server_state.h"
#include "brick/store/disk/state/brick_directory.h"
#include "brick/store/tables/directories.h"
#include "brick/store/tables/open_files.h"

namespace voldfs::server {

namespace {

using nlohmann::json;

Result<void> reply_text(Call& call, std::string_view text) {
  if (text.size() > wire::kDataMax) return fail(EFBIG);
  const auto* bytes = reinterpret_cast<const std::byte*>(text.data());
  call.reply.data.assign(bytes, bytes + text.size());
  return {};
}

std::map<std::string, status::Operation> operations_of(const Metrics& metrics) {
  std::map<std::string, status::Operation> out;
  for (const wire::OpInfo& info : wire::all_op_infos()) {
    const OperationMetrics& counts = metrics.operation(info.op);
    if (counts.count == 0) continue;
    out[info.name] = {counts.count,        counts.errors,           counts.replayed,
                      counts.microseconds, counts.quantile_us(0.5), counts.quantile_us(0.99),
                      counts.bytes_in,     counts.bytes_out};
  }
  return out;
}

json leases_of(const LeaseTable& leases) {
  const LeaseTable::Counters counters = leases.counters();
  return {{"held", leases.size()},
          {"granted", counters.granted},
          {"refused", counters.refused},
          {"recalls", counters.recalls},
          {"expiries", counters.expiries}};
}

json reserve_of(const store::Reserve& reserve) {
  const store::Reserve::Amount held = reserve.held(), target = reserve.target();
  return {
      {"bytes", held.bytes}, {"target_bytes", target.bytes}, {"inodes", held.inodes}, {"target_inodes", target.inodes}};
}

status::Client client_of(const Session& session) {
  const auto known = session.control_connection();
  const ConnectionInfo connection = known.value_or(ConnectionInfo());
  const char* const transport = connection.is_unix() ? "unix" : connection.is_encrypted ? "tls" : "tcp";
  return {.client = session.client().hex(),
          .host = session.peer(),
          .address = connection.address,
          .transport = std::string(known ? transport : ""),
          .since = session.since(),
          .lease_left_ms = session.lease_end() - boottime_ms(),
          .connections = session.connections,
          .session = session.id(),
          .requests = session.requests,
          .microseconds = session.microseconds,
          .bytes_in = session.bytes_in,
          .bytes_out = session.bytes_out,
          .reclaiming = session.to_reclaim(),
          .internal = session.is_internal(),
          .follows_moves = session.follows_moves(),
          .encrypted = connection.is_encrypted,
          .knows_tls = connection.is_sealed,
          .previous_secret = connection.has_previous_secret,
          .version = known ? release_text(connection.release) : status::Optional<std::string>(),
          .loses_frames = session.loses_frames(),
          .key = session.key_number() != 0 ? uint64_t{session.key_number()} : status::Optional<uint64_t>()};
}

}  // namespace

std::string status_document(ServerState& server) {
  const Metrics& metrics = server.metrics;
  status::Brick out = directory_status(server.store.directory(), server.access);
  if (!out.listen.has_value()) out.listen = server.listens_on;
  out.adopting = server.store.directories().has_adopted();
  out.unclean = server.store.unclean();
  out.unreadable = server.store.directories().unreadable().list();
  out.open_files = server.store.open_files().count();
  if (server.store.directory().has_snapshots()) out.snapshots = server.snapshot_upkeep.status();
  out.pinned_files = server.pins.pinned();
  out.longest_request_ms = metrics.requests.longest_ms();
  out.operations = operations_of(metrics);
  std::vector<status::Client>& clients = out.clients.held.emplace();
  for (const auto& session : server.sessions.all()) clients.push_back(client_of(*session));
  out.troubled_mounts = server.mount_reports.current(boottime_ms());
  status::read_value(json::parse(server.movers.report(), nullptr, false), out.mover);
  // For developers. Management does not pass these on.
  out.origin.unknown.merge(json::object_t{
      {"grace", server.store.in_grace()},
      {"reserve", reserve_of(server.reserve)},
      {"connections", metrics.connections.load()},
      {"connections_refused", metrics.connections_refused.load()},
      {"protocol_errors", metrics.protocol_errors.load()},
      {"sessions_expired", metrics.sessions_expired.load()},
      {"locks", server.locks.count()},
      {"open_descriptors", server.store.open_files().descriptors()},
      {"leases", leases_of(server.leases)},
      {"descriptors", {{"handed_out", metrics.descriptors.load()}, {"held", server.pins.handed_out()}}}});
  return out.to_wire();
}

std::string prometheus_document(ServerState& server) {
  const store::Identity& identity = server.store.identity();
  Exposition text("voldfs_brick_",
                  label("brick", identity.brick.uuid()) + "," + label("volume", identity.volume.uuid()));
  server.metrics.expose(text);
  const auto sessions = server.sessions.all();
  using Field = std::atomic<uint64_t> Session::*;
  struct Counter {
    const char* name;
    Field field;
    const char* help;
  };
  constexpr Counter kCounters[] = {
      {"client_requests_total", &Session::requests, "Requests of a client that is connected."},
      {"client_microseconds_total", &Session::microseconds, "How long they took together, from receipt to reply."},
      {"client_received_bytes_total", &Session::bytes_in, "Payload received from it."},
      {"client_sent_bytes_total", &Session::bytes_out, "Payload sent to it."}};
  for (const Counter& counter : kCounters) {
    text.family(counter.name, counter.help);
    for (const auto& session : sessions)
      text.sample(label("client", session->client().hex()) + "," + label("host", session->peer()),
                  ((*session).*counter.field).load(std::memory_order_relaxed));
  }
  const LeaseTable::Counters leases = server.leases.counters();
  text.add("recalls_total", "What clients kept and were asked for back, for another one's change.", leases.recalls);
  text.add("lease_expiries_total", "Recalls that a client did not answer before its lease ended.", leases.expiries);
  text.add("clients", "Clients that have a session.", sessions.size());
  text.add("leases", "What clients may keep.", server.leases.size());
  text.add("locks", "File locks held.", server.locks.count());
  text.add("uptime_seconds", "Since the brick's process started.", server.store.directory().uptime_s());
  text.add("map_version", "Version of the volume's map that it has.", server.store.map_version());
  expose_jobs(text, server.store.directory().pacer().jobs());
  const DiskHealth health = disk_health(server.store.dot());
  text.add("disk_read_only", "Whether its file system is read-only.", health == DiskHealth::kReadOnly);
  text.add("disk_failed", "Whether its file system is shut down or answers with I/O errors.",
           health == DiskHealth::kFailed);
  const store::Reserve::Amount held = server.reserve.held(), target = server.reserve.target();
  text.add("reserve_bytes", "Space that it keeps for names and directories.", held.bytes);
  text.add("reserve_target_bytes", "Space that it keeps while its disk has room.", target.bytes);
  text.add("reserve_inodes", "Inodes that it keeps for names and directories.", held.inodes);
  text.add("reserve_target_inodes", "Inodes that it keeps while its disk has room.", target.inodes);
  struct statvfs space;
  if (::fstatvfs(server.store.root(), &space) == 0) {
    text.add("bytes", "Size of its file system.", uint64_t{space.f_blocks} * space.f_frsize);
    text.add("free_bytes", "Free for users.", uint64_t{space.f_bavail} * space.f_frsize);
    text.add("inodes", "Inodes of its file system.", space.f_files);
    text.add("free_inodes", "Inodes free for users.", space.f_favail);
  }
  return text.take();
}

Result<void> op_map_get(Call& call) {
  return reply_text(call, call.server != nullptr ? call.server->access.map_for_clients() : call.store.map());
}

Result<void> op_map_put(Call& call) {
  const uint64_t before = call.store.map_version();
  const std::string_view document(reinterpret_cast<const char*>(call.request.data.data()), call.request.data.size());
  if (auto put = call.store.put_map(document); !put) return put;
  if (call.server == nullptr) return {};
  call.server->access.refresh_options();
  if (call.store.map_version() != before) call.server->spread_map();
  return {};
}

Result<void> op_echo(Call& call) {
  call.reply.data.assign(call.request.data.begin(), call.request.data.end());
  return {};
}

Result<void> op_mount_report(Call& call) {
  if (call.server == nullptr) return fail(ENOSYS);
  const std::string_view json(reinterpret_cast<const char*>(call.request.data.data()), call.request.data.size());
  return call.server->mount_reports.take(json, boottime_ms());
}

Result<void> op_status(Call& call) {
  if (call.server == nullptr) return fail(ENOSYS);
  return reply_text(call, status_document(*call.server));
}

}  // namespace voldfs::server
