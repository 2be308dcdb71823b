#include "dht/repair/maintenance.h"

#include <sys/resource.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <chrono>

#include <spdlog/spdlog.h>

#include "dht/components.h"
#include "dht/map/first_bricks.h"

namespace voldfs::dht {

namespace {

constexpr uint32_t kMountWaitMs = 3'000;
constexpr int kNiceness = 19;

// Such a brick is not in the root's set until it gets a file there, so no mount tells it of the root's attributes.
bool was_added(const std::string& map_text, uint16_t ordinal) {
  if (has_only_first_bricks(map_text)) return false;
  const auto map = VolumeMap::parse(map_text);
  if (!map) return false;  // mount() reports it
  // Or it may be an empty disk in another's place.
  if (const BrickEntry* own = map->brick(ordinal); map->task || (own && own->generation != 0)) return true;
  const std::vector<Target>& first = map->layouts.front().targets();
  return std::ranges::none_of(first, [&](const Target& target) { return target.ordinal == ordinal; });
}

}  // namespace

Maintenance::Maintenance(Brick brick, Options options) : brick_(std::move(brick)), options_(std::move(options)) {
  thread_.start("maintenance", [this] { run(); });
}

void Maintenance::ask_to_stop() {
  stop_ = true;
  thread_.stop();
}

void Maintenance::stop() {
  ask_to_stop();
  stop_limit_.enforce();
  thread_.join();
}

void Maintenance::run() {
  ::setpriority(PRIO_PROCESS, static_cast<id_t>(::gettid()), kNiceness);
  owes_root_ = was_added(brick_.map(), brick_.ordinal);
  root_owner_.heed(brick_.map());
  orphans_.load();
  if (owes_root_ || root_owner_.is_due()) look();
  while (thread_.wait(options_.look_ms)) look();
  scrub_.leave();
  leave();
  stop_limit_.note_ended();
}

void Maintenance::look() {
  const Clock::time_point now = Clock::now();
  const Chores chores = brick_.chores();
  root_owner_.heed(brick_.map());
  orphans_.note_deaths(chores.clients_died);
  const bool something = scrub_.is_owed(chores) || chores.adopted || is_adopting_ || chores.overdue ||
                         orphans_.is_due() || owes_root_ || root_owner_.is_due();
  if (!something) {
    if (volume_ && now - idle_since_ >= std::chrono::milliseconds(options_.leave_ms)) leave();
    return;
  }
  idle_since_ = now;
  // A scrub has its own rests. A brick that came late would need another one.
  const bool is_resting = now < not_before_;
  if (is_resting && !scrub_.wants_look(chores)) return;
  if (auto mounted = mount(); !mounted) {
    if (is_resting) return;
    spdlog::info("maintenance_waits reason=\"{}\"", mounted.error());
    not_before_ = Clock::now() + std::chrono::milliseconds(options_.again_ms);
    return;
  }
  if (auto done = work(chores, is_resting); !done && !is_resting) {
    if (!stop_) spdlog::info("maintenance_unfinished error={}", done.error().code);
    not_before_ = Clock::now() + std::chrono::milliseconds(options_.again_ms);
  }
  idle_since_ = Clock::now();
}

Explained<void> Maintenance::mount() {
  if (volume_) return {};
  auto map = VolumeMap::parse(brick_.map());
  if (!map) return explain(map.error());
  VolumeOptions options;
  options.client = options_.client;
  options.client.cancel = stop_limit_.token_for(*map);
  // So nobody waits for it when this process has died.
  options.client.client = wire::client_without_cache();
  options.client.on_brick_down = client::OnBrickDown::kError;
  auto volume = Volume::open(std::move(*map), brick_.secret, std::move(options), kMountWaitMs);
  if (!volume) return explain(volume.error());
  volume_ = std::move(*volume);
  volume_->components().settle_after_ms = options_.settle_after_ms;
  volume_->components().topology.away_after_ms = options_.away_after_ms;
  mounted_ = true;
  return {};
}

void Maintenance::leave() {
  volume_.reset();
  mounted_ = false;
}

Result<void> Maintenance::work(const Chores& chores, bool is_resting) {
  Housework housework(volume_->components().names, brick_.ordinal, stop_);
  Result<void> result;
  const auto note = [&result](const auto& done) {
    if (!done && result) result = fail(done.error());
  };
  if (owes_root_) {
    const auto refreshed = housework.refresh_root();
    owes_root_ = !refreshed;
    note(refreshed);
  }
  if (root_owner_.is_due()) note(root_owner_.apply(*volume_));
  const Housework::Attendance attendance = housework.attendance();
  if (chores.overdue && !is_resting) note(housework.settle());
  const bool owed_scrub = scrub_.is_owed(chores);
  scrub_.look(volume_->components().names, chores, attendance);
  if (is_resting || scrub_.is_under_way() || attendance != Housework::Attendance::kAll) return result;
  if ((chores.adopted || is_adopting_) && !stop_) note(adopt(housework, chores));
  // What has no name before the scrub may have one behind it.
  if (!owed_scrub && !stop_) note(orphans_.work(housework));
  return result;
}

Result<void> Maintenance::adopt(Housework& housework, const Chores& chores) {
  Pacer::Job job(*brick_.pacer, JobKind::kAdoption);
  const auto adopted = housework.adopt([&](const Housework::Step& step) {
    job.set_progress(share_before(step.position));
    return job.pace([this] { return !stop_; });
  });
  // The brick reports "adopting" until a walk has succeeded. One more walk takes what was met during that one.
  const bool is_done = adopted && *adopted;
  if (is_done && chores.adopted) brick_.adopted_done();
  is_adopting_ = !is_done || chores.adopted;
  if (!adopted) return fail(adopted.error());
  return is_done ? Result<void>() : fail(EAGAIN);
}

}  // namespace voldfs::dht
