#pragma once

#include "brick/base/background_thread.h"
#include "dht/quota/missed_renames.h"
#include "dht/quota/usage_exchange.h"
#include "dht/repair/stop_limit.h"

namespace voldfs::dht {

// Does for one brick's quotas what takes a client of the volume (docs/design/quotas.md). It keeps the other bricks'
// figures fresh, and mends missed renames: those that it is told of, and all at its start, after each new quota, and
// after another brick's restart. Made and stopped by one thread.
class QuotaAgent {
 public:
  static constexpr uint32_t kPatienceMs = 500;

  QuotaAgent(const UsageExchange::Brick& brick, client::ClientOptions options, uint32_t patience_ms = kPatienceMs);
  ~QuotaAgent();

  // For the brick's server, which may keep it longer than this object lives.
  std::shared_ptr<wire::QuotaPeers> peers() const { return exchange_; }
  // Has the threads begin nothing new. Returns at once.
  void ask_to_stop();

 private:
  void poll();
  void watch_paths();
  // No `ids`: of all directories.
  Explained<void> mend_paths(const VolumeMap& map, std::optional<std::span<const Id>> ids);

  const uint16_t ordinal_;
  const client::ClientOptions options_;
  const std::shared_ptr<UsageExchange> exchange_;
  bool has_mender_ = false;  // the poller's own, until it has ended
  StrayCopies strays_;       // the mender's own
  StopLimit stop_limit_;
  BackgroundThread mender_, poller_;
};

}  // namespace voldfs::dht
