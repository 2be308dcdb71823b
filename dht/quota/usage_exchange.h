#pragma once

#include <functional>
#include <map>
#include <thread>
#include <unordered_map>

#include "brick/base/mutex.h"
#include "brick/client/query_link.h"
#include "brick/wire/quota_peers.h"
#include "dht/map/volume_map.h"

namespace voldfs::dht {

// One brick's knowledge of what the others have in each quota. Every other brick is asked by a thread of its own, so
// that a silent one delays nothing. Any thread.
class UsageExchange final : public wire::QuotaPeers {
 public:
  struct Brick {
    uint16_t ordinal = 0;
    std::function<uint64_t()> maps_taken;
    std::function<std::string()> map;
  };

  // `patience_ms`: for how long refresh() waits.
  UsageExchange(Brick brick, client::ClientOptions options, uint32_t patience_ms);
  ~UsageExchange() override { stop(); }

  Figure figure(uint32_t number) const override;
  std::vector<wire::QuotaRow> last_rows(uint16_t ordinal) const override;
  void refresh() override;
  Result<wire::Reply> ask(uint16_t ordinal, const wire::QuotaBody& body, std::span<const std::byte> data) override;

  uint16_t own_ordinal() const { return brick_.ordinal; }
  // The other bricks that have answered the last time.
  std::vector<uint16_t> answering() const;
  // The brick's newest map. Null: quotas are off.
  std::shared_ptr<const VolumeMap> follow_map();
  // Ends the threads, and all use of `brick`. The figures stay.
  void stop();

 private:
  struct Peer {
    std::shared_ptr<client::QueryLink> link;  // null: it is not asked, and counts for nothing
    wire::QuotaReport last;
    std::unordered_map<uint32_t, wire::QuotaUsage> usage;
    uint64_t answered = 0;  // asked_, as it was when its last request began
    bool is_silent = false;
    std::jthread thread;
  };

  void fetch_loop(uint16_t ordinal, Peer& peer);
  void set_peers(const VolumeMap* map) REQUIRES(map_mutex_, mutex_);
  Result<void> take_report(Peer& peer, const wire::Reply& reply) REQUIRES(mutex_);
  void forget(Peer& peer) REQUIRES(mutex_);

  const Brick brick_;
  const client::ClientOptions options_;
  const std::chrono::milliseconds patience_;
  std::stop_source stop_;

  // It is taken before mutex_, and is held across the callbacks of brick_.
  Mutex<LockLevel::kUnordered> map_mutex_;
  uint64_t maps_taken_ GUARDED_BY(map_mutex_) = 0;
  std::shared_ptr<const VolumeMap> map_ GUARDED_BY(map_mutex_);

  // It is never held during a request.
  mutable Mutex<LockLevel::kUnordered> mutex_;
  ConditionVariable is_asked_, is_answered_;
  std::map<uint16_t, Peer> peers_ GUARDED_BY(mutex_);  // only grows
  std::shared_ptr<client::QueryLink> own_link_ GUARDED_BY(mutex_);
  std::unordered_map<uint32_t, wire::QuotaUsage> sums_ GUARDED_BY(mutex_);
  uint64_t asked_ GUARDED_BY(mutex_) = 0, rounds_ GUARDED_BY(mutex_) = 0;
  size_t bricks_ GUARDED_BY(mutex_) = 1;
};

}  // namespace voldfs::dht
