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
  if (owes_root_ || root_owner_.is_due()) look();
  while (thread_.wait(options_.look_ms)) look();
  leave();
  stop_limit_.note_ended();
}

void Maintenance::look() {
  const Clock::time_point now = Clock::now();
  const Chores chores = brick_.chores();
  root_owner_.heed(brick_.map());
  const bool may_have_orphans = chores.clients_died != deaths_seen_ && now >= find_at_;
  const bool something = chores.unclean || owes_scrub_ || chores.adopted || is_adopting_ || chores.overdue ||
                         may_have_orphans || !orphans_.empty() || owes_root_ || root_owner_.is_due();
  if (!something) {
    if (volume_ && now - idle_since_ >= std::chrono::milliseconds(options_.leave_ms)) leave();
    return;
  }
  idle_since_ = now;
  if (now < not_before_) return;
  if (auto mounted = mount(); !mounted) {
    spdlog::info("maintenance_waits reason=\"{}\"", mounted.error());
    not_before_ = Clock::now() + std::chrono::milliseconds(options_.again_ms);
    return;
  }
  Housework housework(volume_->components().names, brick_.ordinal, stop_);
  if (auto done = work(housework, chores); !done) {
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

Result<void> Maintenance::work(Housework& housework, const Chores& chores) {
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
  const bool is_complete = attendance == Housework::Attendance::kAll;
  if (chores.overdue) note(housework.settle());
  bool is_scrubbed = !chores.unclean;
  // Not begun in vain: users wait for its end.
  const bool can_scrub = chores.unclean ? attendance != Housework::Attendance::kIncomplete : owes_scrub_ && is_complete;
  if (can_scrub && Clock::now() >= scrub_at_) {
    if (chores.damaged) housework.keep_names_of_lost_files();
    const auto scrubbed = scrub(housework);
    is_scrubbed = scrubbed.has_value();
    note(scrubbed);
  }
  if ((chores.adopted || is_adopting_) && is_complete && !stop_) {
    auto adopted = housework.adopt();
    note(adopted);
    if (adopted && !*adopted) note(Result<void>(fail(EAGAIN)));
    // The brick reports "adopting" until a walk has succeeded. One more walk takes what was met during that one.
    const bool is_done = adopted && *adopted;
    if (is_done && chores.adopted) brick_.adopted_done();
    is_adopting_ = !is_done || chores.adopted;
  }
  // What has no name before the scrub may have one behind it.
  if (is_complete && is_scrubbed && !stop_) note(look_for_orphans(housework, chores.clients_died));
  return result;
}

Result<void> Maintenance::scrub(Housework& housework) {
  const Clock::time_point begin = Clock::now();
  brick_.scrub_begins();
  std::optional<std::vector<Id>> unnamed;
  auto scrubbed = housework.scrub(&unnamed);
  if (!scrubbed && unnamed) brick_.scrub_unfinished(std::move(*unnamed));
  // A disk may be full or read-only for days.
  const int code = scrubbed ? 0 : scrubbed.error().code;
  if (code == ENOSPC || code == EDQUOT || code == EROFS) scrub_at_ = Clock::now() + (Clock::now() - begin);
  if (!scrubbed) return fail(scrubbed.error());
  owes_scrub_ = !*scrubbed;
  spdlog::info("scrubbed brick={} whole={}", brick_.ordinal, *scrubbed);
  brick_.scrubbed(*scrubbed);
  return {};
}

// Twice, so far apart that whoever had a hand in what was found first has ended his work or is dead.
Result<void> Maintenance::look_for_orphans(Housework& housework, uint64_t clients_died) {
  if (!orphans_.empty()) {
    if (Clock::now() < park_at_) return {};
    auto parked = housework.park_orphans(orphans_);
    if (!parked) return fail(parked.error());
    orphans_.clear();
  }
  if (clients_died == deaths_seen_ || Clock::now() < find_at_) return {};
  const Clock::time_point begin = Clock::now();
  auto found = housework.find_orphans();
  if (!found) return fail(found.error());
  deaths_seen_ = clients_died;
  orphans_ = std::move(*found);
  const Clock::time_point end = Clock::now();
  park_at_ = end + std::chrono::milliseconds(2 * options_.settle_after_ms);
  find_at_ = end + std::max<Clock::duration>(end - begin, std::chrono::milliseconds(options_.orphans_ms));
  return {};
}

}  // namespace voldfs::dht
