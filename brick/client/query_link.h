#pragma once

#include <memory>
#include <vector>

#include "brick/base/mutex.h"
#include "brick/client/brick_client.h"
#include "brick/client/connection.h"

namespace voldfs::client {

// Asks one brick, or the primary of a set, again and again without a session. It keeps its connections. Any thread.
class QueryLink {
 public:
  QueryLink(BrickAddress address, ClientOptions options) : address_(std::move(address)), options_(std::move(options)) {}

  // Each step has connect_timeout_ms. The request may be sent twice.
  Result<wire::Reply> ask(const wire::Request& request);
  bool leads_to(const BrickAddress& address) const;

 private:
  std::unique_ptr<Connection> take_idle();
  Result<wire::Reply> ask_over(std::unique_ptr<Connection> connection, const wire::Request& request);

  const BrickAddress address_;
  const ClientOptions options_;
  // It is held while idle connections are closed, but never during a request.
  Mutex<LockLevel::kUnordered> mutex_;
  std::vector<std::unique_ptr<Connection>> idle_ GUARDED_BY(mutex_);
};

}  // namespace voldfs::client
