#include "dht/quota/usage_exchange.h"

#include <spdlog/spdlog.h>

#include "brick/client/background_thread.h"
#include "dht/map/brick_address.h"

namespace voldfs::dht {
namespace {

constexpr std::chrono::milliseconds kSilentPeerPause{200};

}  // namespace

UsageExchange::UsageExchange(Brick brick, client::ClientOptions options, uint32_t patience_ms)
    : brick_(std::move(brick)), options_(std::move(options)), patience_(patience_ms) {}

void UsageExchange::stop() {
  std::vector<std::jthread> threads;  // They are joined on return, because they need mutex_ in order to finish.
  {
    const MutexLock following(map_mutex_);
    const MutexLock lock(mutex_);
    stop_.request_stop();
    threads.reserve(peers_.size());
    for (auto& [ordinal, peer] : peers_) threads.push_back(std::move(peer.thread));
  }
  is_asked_.notify_all();
  is_answered_.notify_all();
}

std::shared_ptr<const VolumeMap> UsageExchange::follow_map() {
  const MutexLock following(map_mutex_);
  if (stop_.stop_requested()) return nullptr;
  const uint64_t taken = brick_.maps_taken();
  if (std::exchange(maps_taken_, taken) == taken) return map_;
  const std::string text = brick_.map();
  auto map = text.find("\"quotas\"") == std::string::npos ? VolumeMap() : VolumeMap::parse(text);
  if (!map) {
    spdlog::error("quota_map_unreadable reason=\"{}\"", map.error());
    return map_;
  }
  map_ = map->quotas.enabled ? std::make_shared<const VolumeMap>(std::move(*map)) : nullptr;
  const MutexLock lock(mutex_);
  set_peers(map_.get());
  return map_;
}

void UsageExchange::set_peers(const VolumeMap* map) {
  bricks_ = 1;
  rounds_ = 0;  // nothing is known of a new brick
  for (auto& [ordinal, peer] : peers_) {
    const BrickEntry* const entry = map != nullptr ? map->brick(ordinal) : nullptr;
    if (entry != nullptr && entry->state != BrickState::kGone) continue;
    peer.link.reset();
    forget(peer);
  }
  if (map == nullptr) return;
  client::ClientOptions options = options_;
  options.volume = map->volume;
  options.cancel = stop_.get_token();
  for (const BrickEntry& entry : map->bricks) {
    if (entry.ordinal == brick_.ordinal) own_link_ = std::make_shared<client::QueryLink>(address_of(entry), options);
    if (entry.ordinal == brick_.ordinal || entry.state == BrickState::kGone) continue;
    ++bricks_;
    Peer& peer = peers_[entry.ordinal];
    if (!peer.link || !peer.link->leads_to(address_of(entry)))
      peer.link = std::make_shared<client::QueryLink>(address_of(entry), options);
    if (peer.thread.joinable()) continue;
    peer.thread =
        client::start_background_thread([this, &peer, ordinal = entry.ordinal] { fetch_loop(ordinal, peer); });
    if (!peer.thread.joinable()) maps_taken_ = 0;  // the system has no thread left, so the next call tries again
  }
}

void UsageExchange::fetch_loop(uint16_t ordinal, Peer& peer) {
  ::pthread_setname_np(::pthread_self(), "quota_peer");
  MutexLock lock(mutex_);
  for (bool has_failed = false;;) {
    is_asked_.wait(lock,
                   [&]() REQUIRES(mutex_) { return stop_.stop_requested() || (peer.link && peer.answered < asked_); });
    if (stop_.stop_requested()) return;
    const uint64_t asked = asked_;
    const auto link = peer.link;
    const wire::QuotaBody body{.query = wire::QuotaQuery::kUsage, .id = peer.last.stream, .since = peer.last.sequence};
    lock.unlock();
    const auto reply = link->ask(wire::Request(wire::Op::kQuota, body));
    lock.lock();
    if (link != peer.link) continue;
    const auto taken = reply ? take_report(peer, *reply) : fail(reply.error());
    peer.answered = asked;
    peer.is_silent = !taken;
    is_answered_.notify_all();
    if (!std::exchange(has_failed, !taken) && !taken)
      spdlog::info("quota_peer_silent brick={} error={}", ordinal, taken.error().code);
    if (!taken) is_asked_.wait_for(lock, kSilentPeerPause, [this] { return stop_.stop_requested(); });
  }
}

Result<void> UsageExchange::take_report(Peer& peer, const wire::Reply& reply) {
  const auto report = reply.body<wire::QuotaReport>();
  const auto rows = wire::parse_array<wire::QuotaRow>(reply.owned_data);
  if (!report || !rows) return fail(EPROTO);
  if (report->stream != peer.last.stream) forget(peer);
  for (const wire::QuotaRow& row : *rows)
    sums_[row.number] += row.usage - std::exchange(peer.usage[row.number], row.usage);
  peer.last = *report;
  return {};
}

void UsageExchange::forget(Peer& peer) {
  for (const auto& [number, usage] : std::exchange(peer.usage, {})) {
    sums_[number] -= usage;
    if (sums_[number] == wire::QuotaUsage()) sums_.erase(number);
  }
  peer.last = {};
}

void UsageExchange::refresh() {
  if (!follow_map()) return;
  MutexLock lock(mutex_);
  const uint64_t asked = ++asked_;
  is_asked_.notify_all();
  const auto is_awaited = [asked](const auto& each) {
    return each.second.link && !each.second.is_silent && each.second.answered < asked;
  };
  is_answered_.wait_for(lock, patience_, [&]() REQUIRES(mutex_) {
    return stop_.stop_requested() || std::ranges::none_of(peers_, is_awaited);
  });
  for (auto& each : peers_) {
    if (!is_awaited(each) || stop_.stop_requested()) continue;
    each.second.is_silent = true;
    spdlog::info("quota_peer_late brick={}", each.first);
  }
  rounds_ = std::max(rounds_, asked);
}

UsageExchange::Figure UsageExchange::figure(uint32_t number) const {
  const MutexLock lock(mutex_);
  const auto found = sums_.find(number);
  return {found == sums_.end() ? wire::QuotaUsage() : found->second, rounds_, bricks_};
}

std::vector<wire::QuotaRow> UsageExchange::last_rows(uint16_t ordinal) const {
  std::vector<wire::QuotaRow> rows;
  const MutexLock lock(mutex_);
  if (!peers_.contains(ordinal)) return rows;
  for (const auto& [number, usage] : peers_.at(ordinal).usage) rows.push_back({number, 0, usage});
  return rows;
}

std::vector<uint16_t> UsageExchange::answering() const {
  std::vector<uint16_t> ordinals;
  const MutexLock lock(mutex_);
  for (const auto& [ordinal, peer] : peers_)
    if (peer.link && !peer.is_silent) ordinals.push_back(ordinal);
  return ordinals;
}

Result<wire::Reply> UsageExchange::ask(uint16_t ordinal, const wire::QuotaBody& body, std::span<const std::byte> data) {
  if (!follow_map()) return fail(ENOTCONN);
  MutexLock lock(mutex_);
  std::shared_ptr<client::QueryLink> link = ordinal == brick_.ordinal ? own_link_ : nullptr;
  const bool may_wait = body.query != wire::QuotaQuery::kCharge;  // names do not wait for the brick of their file
  if (const auto peer = peers_.find(ordinal); peer != peers_.end() && (may_wait || !peer->second.is_silent))
    link = peer->second.link;
  lock.unlock();
  return link ? link->ask(wire::Request(wire::Op::kQuota, body, {}, {}, data)) : fail(ENOTCONN);
}

}  // namespace voldfs::dht
