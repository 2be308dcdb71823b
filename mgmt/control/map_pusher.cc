#include "mgmt/control/map_pusher.h"

#include <spdlog/spdlog.h>
#include <xxhash.h>

#include "brick/base/clock.h"
#include "mgmt/host/conversion.h"

namespace voldfs::mgmt {

namespace {

constexpr uint32_t kPushTimeoutMs = 1'000;
constexpr int64_t kPushRetryMs = 3'000;
constexpr std::chrono::milliseconds kCollectTimeout{100};  // most bricks answer at once

bool reports_other_endpoint(const BrickContact& contact) {
  const auto listen = ask_bricks({contact}, kPushTimeoutMs).of(contact.brick.id).listen;
  return listen.has_value() && *listen != endpoint_of(contact.brick);
}

}  // namespace

uint64_t map_fingerprint(const dht::VolumeMap& map) {
  return XXH3_64bits_withSeed(map.volume.bytes.data(), 16, map.version) ^ XXH3_64bits(map.incarnation.bytes.data(), 16);
}

bool MapPusher::push(const Volume& volume, const BrickInstance& brick, pid_t pid) {
  LastPush& last = last_[brick.id];
  const uint64_t fingerprint = map_fingerprint(volume.map);
  const bool is_same = last.pid == pid && last.fingerprint == fingerprint;
  if (is_same && last.accepted) return true;
  if (in_flight_.contains(brick.id)) return false;  // if that map is older, this one follows
  if (is_same && last.of_other_kind) return false;
  if (is_same && boottime_ms() < last.ended_ms + kPushRetryMs) return false;
  last = {.pid = pid,
          .fingerprint = fingerprint,
          .awaits_unmount = awaits_unmount(brick.id, pid),
          .refusals = is_same ? last.refusals : 0};
  start(volume, brick, is_same);
  return false;
}

void MapPusher::start(const Volume& volume, const BrickInstance& brick, bool is_retry) {
  InFlight& push = in_flight_[brick.id];
  push.contact = {volume.map.volume, volume.secret_for_changes(), brick};
  push.map = volume.map.to_json();
  push.is_retry = is_retry;
  push.result = std::async(std::launch::async, [&push, here = node_address_]() -> Result<void> {
    if (push.contact.brick.set_version != 0) {
      const status::Brick status = ask_bricks({push.contact}, kPushTimeoutMs).of(push.contact.brick.id);
      if (!status.online) return fail(EHOSTDOWN);
      if (status.replica.has_value() != push.contact.brick.is_replica) {
        push.of_other_kind = !is_brick_in_use(status);
        return fail(push.of_other_kind ? ERESTART : EBUSY);
      }
    }
    const auto result = push_map(push.contact, push.map, kPushTimeoutMs);
    // A brick cannot listen at the new address before this node has moved there.
    if (result && push.contact.brick.host == here) push.at_old_address = reports_other_endpoint(push.contact);
    return result;
  });
}

bool MapPusher::collect() {
  const auto deadline = std::chrono::steady_clock::now() + kCollectTimeout;
  const size_t before = in_flight_.size();
  for (auto at = in_flight_.begin(); at != in_flight_.end();) {
    auto& [brick, push] = *at;
    if (push.result.wait_until(deadline) != std::future_status::ready) {
      ++at;
      continue;
    }
    const auto result = push.result.get();
    LastPush& last = last_[brick];
    last.ended_ms = boottime_ms();
    last.accepted = result.has_value();
    last.at_old_address = push.at_old_address;
    last.of_other_kind = push.of_other_kind;
    last.awaits_unmount = !result && result.error().code == EBUSY;
    // One refusal is no error, because another replica may have passed on a map that this node is about to apply.
    if (!result && result.error().code == ESTALE && ++last.refusals == 2)
      spdlog::error(
          "map_refused_by_brick brick={} reason=\"it has a newer map, or one that is no ancestor of this cluster's\"",
          brick.uuid());
    else if (!result && !push.is_retry)
      spdlog::info("map_not_taken brick={} error={}", brick.uuid(), result.error().code);  // it is starting, or hangs
    at = in_flight_.erase(at);
  }
  return in_flight_.size() < before;
}

std::optional<int64_t> MapPusher::accepted_ms(const Id& brick, const dht::VolumeMap& map) const {
  const auto last = last_.find(brick);
  if (last == last_.end() || !last->second.accepted || last->second.fingerprint != map_fingerprint(map))
    return std::nullopt;
  return last->second.ended_ms;
}

bool MapPusher::listens_at_old_address(const Id& brick, pid_t pid) const {
  const auto last = last_.find(brick);
  return last != last_.end() && last->second.pid == pid && last->second.at_old_address;
}

bool MapPusher::is_of_other_kind(const Id& brick, pid_t pid) const {
  const auto last = last_.find(brick);
  return last != last_.end() && last->second.pid == pid && last->second.of_other_kind;
}

bool MapPusher::awaits_unmount(const Id& brick, pid_t pid) const {
  const auto last = last_.find(brick);
  return last != last_.end() && last->second.pid == pid && last->second.awaits_unmount;
}

}  // namespace voldfs::mgmt
