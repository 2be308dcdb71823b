#include "brick/client/query_link.h"

#include "brick/client/ask_replicas.h"

namespace voldfs::client {

Result<wire::Reply> QueryLink::ask(const wire::Request& request) {
  if (auto kept = take_idle()) {  // the brick may have closed it, or be primary no more
    auto reply = ask_over(std::move(kept), request);
    if (reply || reply.error().code == ETIMEDOUT) return reply;
  }
  const auto endpoint = address_.replicas.empty()
                            ? address_
                            : find_primary(address_, options_).map([&](size_t at) { return address_.of_replica(at); });
  if (!endpoint) return fail(endpoint.error());
  auto fresh = Connection::open(*endpoint, options_, ConnectionKind::kAsk, 0);
  if (!fresh) return fail(fresh.error());
  return ask_over(std::move(*fresh), request);
}

bool QueryLink::leads_to(const BrickAddress& address) const {
  const auto place = [](const BrickAddress& of) { return std::tie(of.host, of.port, of.unix_socket, of.replicas); };
  return place(address) == place(address_);
}

std::unique_ptr<Connection> QueryLink::take_idle() {
  const MutexLock lock(mutex_);
  if (idle_.empty()) return nullptr;
  auto connection = std::move(idle_.back());
  idle_.pop_back();
  return connection;
}

Result<wire::Reply> QueryLink::ask_over(std::unique_ptr<Connection> connection, const wire::Request& request) {
  auto reply = connection->ask_within(wire::Request(request), options_.connect_timeout_ms);  // writes to the header
  const MutexLock lock(mutex_);
  if (!reply) idle_.clear();
  else if (idle_.size() < options_.connections_max) idle_.push_back(std::move(connection));
  return reply;
}

}  // namespace voldfs::client
