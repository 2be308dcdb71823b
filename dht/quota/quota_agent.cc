#include "dht/quota/quota_agent.h"

#include <spdlog/spdlog.h>

#include "brick/base/clock.h"
#include "dht/components.h"
#include "dht/quota/missed_renames.h"
#include "dht/quota/rename_watch.h"
#include "dht/volume.h"

namespace voldfs::dht {
namespace {

constexpr int64_t kUsagePollMs = 1'000;
constexpr uint32_t kMenderMountMs = 3'000;
constexpr int64_t kMenderRestFactor = 4;  // the pause after a pass, in multiples of its duration
constexpr int64_t kMenderRetryMaxMs = 60'000;
constexpr int64_t kLostRetryMs = 30'000;  // for a directory without a path, which may be amid a rename

}  // namespace

QuotaAgent::QuotaAgent(const UsageExchange::Brick& brick, client::ClientOptions options, uint32_t patience_ms)
    : ordinal_(brick.ordinal),
      options_(std::move(options)),
      exchange_(std::make_shared<UsageExchange>(brick, options_, patience_ms)) {
  poller_.start("quota_agent", [this] { poll(); });
}

QuotaAgent::~QuotaAgent() {
  ask_to_stop();
  exchange_->stop();
  poller_.join();
  if (has_mender_) stop_limit_.enforce();
}

void QuotaAgent::ask_to_stop() {
  poller_.stop();
  mender_.stop();
}

void QuotaAgent::poll() {
  do {
    const auto map = exchange_->follow_map();
    if (!map || map->bricks.size() == 1 || map->quotas.limits.empty()) continue;
    exchange_->refresh();
    if (!std::exchange(has_mender_, true)) mender_.start("quota_paths", [this] { watch_paths(); });
  } while (poller_.wait(kUsagePollMs));
}

void QuotaAgent::watch_paths() {
  RenameWatch watch(*exchange_);
  std::pair<uint64_t, uint32_t> mended_for;  // the table's generation and its newest quota
  int64_t retry_ms = 0, rest_until_ms = 0, lost_until_ms = 0;
  for (int64_t pause_ms = 0; mender_.wait(pause_ms); pause_ms = kUsagePollMs) {
    const auto map = exchange_->follow_map();
    if (!map || map->quotas.limits.empty()) continue;
    const std::pair wanted(map->quotas.generation, map->quotas.limits.back().number);
    if (wanted.second == kWholeVolume) continue;
    if (map->quotas.nests && !watch.poll()) mended_for = {};
    const int64_t begun_ms = boottime_ms();
    std::vector<Id> missed = watch.strays();
    if (begun_ms >= lost_until_ms) strays_.lost.clear(), lost_until_ms = begun_ms + kLostRetryMs;
    std::erase_if(missed, [this](const Id& id) { return strays_.lost.contains(id); });
    const bool is_whole = wanted != mended_for && begun_ms >= rest_until_ms;
    if (!is_whole && (missed.empty() || (retry_ms != 0 && begun_ms < rest_until_ms))) continue;
    if (const auto mended = mend_paths(*map, is_whole ? std::nullopt : std::optional<std::span<const Id>>(missed))) {
      if (is_whole) mended_for = wanted;
      watch.forget(missed);
      retry_ms = 0;
    } else {
      if (retry_ms == 0) spdlog::info("quota_paths_unchecked reason=\"{}\"", mended.error());
      retry_ms = std::min(retry_ms + kUsagePollMs, kMenderRetryMaxMs);
    }
    const int64_t ended_ms = boottime_ms();
    rest_until_ms = std::max(rest_until_ms, ended_ms + retry_ms + kMenderRestFactor * (ended_ms - begun_ms));
  }
  stop_limit_.note_ended();
}

Explained<void> QuotaAgent::mend_paths(const VolumeMap& map, std::optional<std::span<const Id>> ids) {
  VolumeOptions options;
  options.client = options_;
  options.client.cancel = stop_limit_.token_for(map);
  options.client.client = wire::client_without_cache();
  options.client.on_brick_down = client::OnBrickDown::kError;
  const auto volume = Volume::open(map, options_.secret, std::move(options), kMenderMountMs);
  if (!volume) return explain(volume.error());
  const Namespace& names = (*volume)->components().names;
  const auto mended = ids ? mend_missed_renames(names, ordinal_, strays_, *ids, mender_.stop_token())
                          : mend_missed_renames(names, ordinal_, strays_, mender_.stop_token());
  return mended.map_error([](Error error) { return std::generic_category().message(error.code); });
}

}  // namespace voldfs::dht
