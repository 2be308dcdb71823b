#include "dht/rebalance/mover.h"

#include <pthread.h>
#include <spdlog/spdlog.h>

#include "dht/map/first_bricks.h"
#include "dht/rebalance/rebalancer.h"
#include "dht/volume.h"

namespace voldfs::dht {
namespace {

constexpr std::chrono::milliseconds kMapPoll{100};
// The pause before a pass that has to wait for something doubles up to these.
constexpr std::chrono::milliseconds kFirstPause{50}, kRecoveryPauseMax{1'000}, kPauseMax{10'000};
constexpr uint32_t kMoverMountWaitMs = 3'000;

}  // namespace

Mover::Mover(Brick brick, client::ClientOptions client)
    : brick_(std::move(brick)), client_(std::move(client)), thread_([this] { run(); }) {}

Mover::~Mover() {
  ask_to_stop();
  stop_limit_.enforce();
  thread_.join();
}

void Mover::ask_to_stop() {
  const MutexLock lock(mutex_);
  stop_ = true;
  changed_.notify_all();
}

bool Mover::sleep(std::chrono::milliseconds duration, uint64_t map_version) {
  const auto until = std::chrono::steady_clock::now() + duration;
  MutexLock lock(mutex_);
  while (!stop_ && brick_.map_version() == map_version) {
    const auto now = std::chrono::steady_clock::now();
    if (now >= until) return true;
    changed_.wait_until(lock, std::min(until, now + kMapPoll));
  }
  return false;
}

// A disk that another has replaced must not act in its name.
bool Mover::has_part_in(const VolumeMap& map) const {
  const BrickEntry* own = map.brick(brick_.ordinal);
  return map.task && own != nullptr && own->state != BrickState::kGone && own->generation <= brick_.generation;
}

void Mover::run() {
  ::pthread_setname_np(::pthread_self(), "mover");
  while (!stop_) {
    const uint64_t version = brick_.map_version();
    const Outcome outcome = work(brick_.map());
    while (sleep(kRecoveryPauseMax, version) && is_done(outcome)) {
    }
  }
  stop_limit_.note_ended();
}

// The mover of a former primary may have been frozen. When it wakes, it reaches this brick like any client, and can
// replace the final report with its own before it learns that it has to stop.
bool Mover::is_done(Outcome outcome) const {
  if (outcome != Outcome::kEnded) return outcome == Outcome::kHasNoPart;
  return Progress::parse(brick_.report()).state != Progress::State::kInProgress;
}

Mover::Outcome Mover::work(const std::string& map_json) {
  if (has_only_first_bricks(map_json)) return Outcome::kHasNoPart;
  auto map = VolumeMap::parse(map_json);
  if (!map) spdlog::debug("mover_waits reason=\"{}\"", map.error());  // the maintenance reports it
  if (!map || !has_part_in(*map)) return Outcome::kHasNoPart;
  VolumeOptions options;
  options.client = client_;
  options.client.cancel = stop_limit_.token_for(*map);
  options.client.client = wire::client_without_cache();  // so nobody waits for it when this process has died
  options.on_brick_down = client::OnBrickDown::kError;
  const auto volume = Volume::open(std::move(*map), brick_.secret, std::move(options), kMoverMountWaitMs);
  if (!volume) {
    spdlog::info("mover_waits reason=\"{}\"", volume.error());
    return Outcome::kUnfinished;
  }
  Components& components = (*volume)->components();
  Rebalancer rebalancer(components, brick_.ordinal, brick_.pacer, stop_);
  for (std::chrono::milliseconds pause = kFirstPause; !stop_;) {
    const uint64_t version = brick_.map_version();
    if (version != components.topology.map()->version && !components.topology.fetch_map(brick_.ordinal))
      return Outcome::kUnfinished;
    if (!has_part_in(*components.topology.map())) return Outcome::kHasNoPart;
    const Rebalancer::Next next = rebalancer.pass();
    if (next == Rebalancer::Next::kNothing) return Outcome::kEnded;
    pause = std::min(pause, next == Rebalancer::Next::kSoon ? kRecoveryPauseMax : kPauseMax);
    const bool has_waited_in_vain = next != Rebalancer::Next::kAtOnce && sleep(pause, version);
    pause = has_waited_in_vain ? 2 * pause : kFirstPause;
  }
  return Outcome::kUnfinished;
}

}  // namespace voldfs::dht
