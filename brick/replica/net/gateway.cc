#include "brick/replica/net/gateway.h"

#include <pthread.h>
#include <spdlog/spdlog.h>

#include <algorithm>
#include <atomic>
#include <list>
#include <system_error>
#include <thread>

#include "brick/base/background_thread.h"
#include "brick/base/mutex.h"
#include "brick/replica/net/gateway_connection.h"
#include "brick/replica/net/limits.h"
#include "brick/replica/net/map_relay.h"
#include "brick/server/net/listener.h"

namespace voldfs::replica {

class Gateway::Impl {
 public:
  Impl(server::BrickServerOptions options, store::BrickDirectory& directory, server::AccessControl& access,
       Handlers handlers, int64_t secret_grace_ms)
      : options_(std::move(options)),
        context_{directory, access, std::move(handlers), [this] { apply_map(); }, secret_grace_ms},
        relay_(directory, access),
        maps_applied_(directory.maps_taken()) {}

  Explained<void> start();
  void stop();
  uint16_t port() const { return listener_.port(); }
  void set_server(server::BrickServer* server) {
    const MutexLock lock(context_.server_mutex);
    context_.server = server;
  }

 private:
  struct Served {
    Served(GatewayContext& context, server::Incoming incoming) : connection(context, std::move(incoming)) {}
    GatewayConnection connection;
    std::atomic<bool> is_finished{false};
    std::jthread thread;
  };

  void admit(server::Incoming incoming);
  void cut_oldest_if_full(GatewayConnection::Phase phase, size_t count_max) REQUIRES(served_mutex_);
  void housekeep();
  void apply_map();

  const server::BrickServerOptions options_;
  GatewayContext context_;
  server::Listener listener_;
  MapRelay relay_;
  Mutex<LockLevel::kGateway> map_mutex_;  // This lock is held while a new map is applied.
  uint64_t maps_applied_ GUARDED_BY(map_mutex_);
  Mutex<LockLevel::kGateway> served_mutex_;
  std::list<Served> served_ GUARDED_BY(served_mutex_);  // The oldest connection comes first.
  BackgroundThread accepting_, housekeeping_, relaying_;
};

Explained<void> Gateway::Impl::start() {
  auto listening = listener_.listen(options_.listen_address, options_.port, options_.unix_socket, options_.map_port);
  if (!listening) return listening;
  if (options_.all_addresses) listener_.listen_on_all_addresses();
  if (options_.heed_options) options_.heed_options(context_.directory.map_options());
  accepting_.start("accept", [this] {
    const std::stop_token stop = accepting_.stop_token();
    const std::stop_callback wake(stop, [this] { listener_.wake(); });
    while (!stop.stop_requested()) listener_.accept([this](server::Incoming incoming) { admit(std::move(incoming)); });
  });
  housekeeping_.start("gateway", [this] {
    for (int64_t pause_ms = 0; housekeeping_.wait(pause_ms); pause_ms = server::kHousekeepingMs) housekeep();
  });
  relaying_.start("map_relay", [this] {
    for (int64_t pause_ms = 0; relaying_.wait(pause_ms); pause_ms = kMapRelayMs)
      relay_.run_once(relaying_.stop_token());
  });
  return {};
}

void Gateway::Impl::stop() {
  accepting_.join();
  listener_.close();
  MutexLock lock(served_mutex_);
  std::list<Served> ending = std::exchange(served_, {});
  lock.unlock();
  for (Served& each : ending) each.connection.cut();
  housekeeping_.join();
  relaying_.join();
}

void Gateway::Impl::admit(server::Incoming incoming) {
  const MutexLock lock(served_mutex_);
  served_.remove_if([](const Served& each) { return each.is_finished.load(); });
  cut_oldest_if_full(GatewayConnection::Phase::kHandshake, server::kUnauthenticatedMax);
  cut_oldest_if_full(GatewayConnection::Phase::kQueries, kGatewayQueriesMax);
  cut_oldest_if_full(GatewayConnection::Phase::kLink, kGatewayLinksMax);
  if (served_.size() >= kGatewayThreadsMax) return;  // Dropping `incoming` closes the socket.
  Served& served = served_.emplace_back(context_, std::move(incoming));
  try {
    served.thread = std::jthread([&served] {
      ::pthread_setname_np(::pthread_self(), "connection");
      served.connection.serve();
      served.is_finished.store(true);
    });
  } catch (const std::system_error& error) {
    spdlog::error("lane_failed error={}: no thread for a connection", error.code().value());
    served_.pop_back();
  }
}

// Closes the oldest connection in `phase` if there are too many, so that idle connections cannot lock out new ones.
void Gateway::Impl::cut_oldest_if_full(GatewayConnection::Phase phase, size_t count_max) {
  const auto is_in_phase = [phase](const Served& each) { return each.connection.phase() == phase; };
  if (served_.size() < count_max || static_cast<size_t>(std::ranges::count_if(served_, is_in_phase)) < count_max)
    return;
  if (const auto oldest = std::ranges::find_if(served_, is_in_phase); oldest != served_.end()) oldest->connection.cut();
}

void Gateway::Impl::housekeep() {
  apply_map();  // A client may have stored a new map through the brick server.
  context_.access.refresh_keyring();
  const auto policy = context_.access.policy();
  const MutexLock lock(served_mutex_);
  served_.remove_if([](const Served& each) { return each.is_finished.load(); });
  for (Served& each : served_) each.connection.cut_unless_kept(*policy);
}

void Gateway::Impl::apply_map() {
  const MutexLock lock(map_mutex_);
  const uint64_t taken = context_.directory.maps_taken();
  if (std::exchange(maps_applied_, taken) == taken) return;
  context_.access.refresh_options();
  if (options_.heed_options) options_.heed_options(context_.directory.map_options());
  context_.handlers.map_changed();
}

Explained<std::unique_ptr<Gateway>> Gateway::start(const server::BrickServerOptions& options,
                                                   store::BrickDirectory& directory, server::AccessControl& access,
                                                   Handlers handlers, int64_t secret_grace_ms) {
  std::unique_ptr<Gateway> gateway(
      new Gateway(std::make_unique<Impl>(options, directory, access, std::move(handlers), secret_grace_ms)));
  if (auto started = gateway->impl_->start(); !started) return explain(started.error());
  return gateway;
}

Gateway::Gateway(std::unique_ptr<Impl> impl) : impl_(std::move(impl)) {}
Gateway::~Gateway() { stop(); }

uint16_t Gateway::port() const { return impl_->port(); }
void Gateway::set_server(server::BrickServer* server) { impl_->set_server(server); }
void Gateway::stop() { impl_->stop(); }

}  // namespace voldfs::replica
