#include "brick/server/ops/ops_session.h"

#include <sys/statvfs.h>
#include <unistd.h>

#include <nlohmann/json.hpp>

#include "brick/base/disk/disk_health.h"
#include "brick/server/ops/directory_status.h"
#include "brick/server/state/server_state.h"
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

json operations_of(const Metrics& metrics) {
  json out = json::object();
  for (const wire::OpInfo& info : wire::all_op_infos()) {
    const OperationMetrics& counts = metrics.operation(info.op);
    const uint64_t count = counts.count.load(std::memory_order_relaxed);
    if (count == 0) continue;
    out[info.name] = {{"count", count},
                      {"errors", counts.errors.load(std::memory_order_relaxed)},
                      {"replayed", counts.replayed.load(std::memory_order_relaxed)},
                      {"microseconds", counts.microseconds.load(std::memory_order_relaxed)},
                      {"p50_us_below", counts.quantile_us(0.5)},
                      {"p99_us_below", counts.quantile_us(0.99)},
                      {"bytes_in", counts.bytes_in.load(std::memory_order_relaxed)},
                      {"bytes_out", counts.bytes_out.load(std::memory_order_relaxed)}};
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

json transport_of(const Session& session) {
  const auto known = session.control_connection();
  const ConnectionInfo connection = known.value_or(ConnectionInfo());
  const char* const transport = connection.is_unix() ? "unix" : connection.is_encrypted ? "tls" : "tcp";
  return {{"address", connection.address},
          {"transport", known ? transport : ""},
          {"encrypted", connection.is_encrypted},
          {"knows_tls", connection.is_sealed},
          {"previous_secret", connection.has_previous_secret}};
}

json clients_of(const Sessions& sessions) {
  json out = json::array();
  const int64_t now = boottime_ms();
  for (const auto& session : sessions.all()) {
    out.push_back({{"client", session->client().hex()},
                   {"host", session->peer()},
                   {"since", session->since()},
                   {"session", session->id()},
                   {"connections", session->connections.load()},
                   {"requests", session->requests.load(std::memory_order_relaxed)},
                   {"microseconds", session->microseconds.load(std::memory_order_relaxed)},
                   {"bytes_in", session->bytes_in.load(std::memory_order_relaxed)},
                   {"bytes_out", session->bytes_out.load(std::memory_order_relaxed)},
                   {"lease_left_ms", session->lease_end() - now},
                   {"reclaiming", session->to_reclaim()},
                   {"internal", wire::caches_nothing(session->client())},
                   {"follows_moves", session->follows_moves()}});
    out.back().update(transport_of(*session));
  }
  return out;
}

}  // namespace

std::string status_document(ServerState& server) {
  const Metrics& metrics = server.metrics;
  json out = {{"listen", server.listens_on},
              {"grace", server.store.in_grace()},
              {"adopting", server.store.directories().has_adopted()},
              {"unclean", server.store.unclean()},
              {"unreadable", server.store.directories().unreadable().list()},
              {"reserve", reserve_of(server.reserve)},
              {"connections", metrics.connections.load()},
              {"connections_refused", metrics.connections_refused.load()},
              {"protocol_errors", metrics.protocol_errors.load()},
              {"sessions_expired", metrics.sessions_expired.load()},
              {"locks", server.locks.count()},
              {"open_files", server.store.open_files().count()},
              {"open_descriptors", server.store.open_files().descriptors()},
              {"leases", leases_of(server.leases)},
              {"descriptors",
               {{"handed_out", metrics.descriptors.load()},
                {"held", server.pins.handed_out()},
                {"pinned", server.pins.pinned()}}},
              {"clients", clients_of(server.sessions)},
              {"operations", operations_of(metrics)}};
  out.update(json(directory_status(server.store.directory(), server.access)));
  if (json mover = json::parse(server.movers.report(), nullptr, false); mover.is_object())
    out["mover"] = std::move(mover);
  return out.dump(-1, ' ', false, json::error_handler_t::replace);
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
    text.family(counter.name, "counter", counter.help);
    for (const auto& session : sessions)
      text.sample(counter.name, label("client", session->client().hex()) + "," + label("host", session->peer()),
                  ((*session).*counter.field).load(std::memory_order_relaxed));
  }
  const LeaseTable::Counters leases = server.leases.counters();
  text.family("recalls_total", "counter", "What clients kept and were asked for back, for another one's change.");
  text.sample("recalls_total", "", leases.recalls);
  text.family("lease_expiries_total", "counter", "Recalls that a client did not answer before its lease ended.");
  text.sample("lease_expiries_total", "", leases.expiries);
  const auto gauge = [&](const char* name, const char* help, uint64_t value) {
    text.family(name, "gauge", help);
    text.sample(name, "", value);
  };
  gauge("clients", "Clients that have a session.", sessions.size());
  gauge("leases", "What clients may keep.", server.leases.size());
  gauge("locks", "File locks held.", server.locks.count());
  gauge("uptime_seconds", "Since the brick's process started.",
        server.store.directory().uptime_s());
  gauge("map_version", "Version of the volume's map that it has.", server.store.map_version());
  const DiskHealth health = disk_health(server.store.dot());
  gauge("disk_read_only", "Whether its file system is read-only.", health == DiskHealth::kReadOnly);
  gauge("disk_failed", "Whether its file system is shut down or answers with I/O errors.",
        health == DiskHealth::kFailed);
  const store::Reserve::Amount held = server.reserve.held(), target = server.reserve.target();
  gauge("reserve_bytes", "Space that it keeps for names and directories.", held.bytes);
  gauge("reserve_target_bytes", "Space that it keeps while its disk has room.", target.bytes);
  gauge("reserve_inodes", "Inodes that it keeps for names and directories.", held.inodes);
  gauge("reserve_target_inodes", "Inodes that it keeps while its disk has room.", target.inodes);
  struct statvfs space;
  if (::fstatvfs(server.store.root(), &space) == 0) {
    gauge("bytes", "Size of its file system.", uint64_t{space.f_blocks} * space.f_frsize);
    gauge("free_bytes", "Free for users.", uint64_t{space.f_bavail} * space.f_frsize);
    gauge("inodes", "Inodes of its file system.", space.f_files);
    gauge("free_inodes", "Inodes free for users.", space.f_favail);
  }
  return text.take();
}

Result<void> op_map_get(Call& call) { return reply_text(call, call.store.map()); }

Result<void> op_map_put(Call& call) {
  const uint64_t before = call.store.map_version();
  const std::string_view document(reinterpret_cast<const char*>(call.request.data.data()), call.request.data.size());
  if (auto put = call.store.put_map(document); !put) return put;
  if (call.server == nullptr) return {};
  call.server->access.refresh_options();
  if (call.store.map_version() != before) call.server->spread_map();
  return {};
}

Result<void> op_status(Call& call) {
  if (call.server == nullptr) return fail(ENOSYS);
  return reply_text(call, status_document(*call.server));
}

}  // namespace voldfs::server
