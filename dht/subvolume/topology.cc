#include "dht/subvolume/topology.h"

#include <spdlog/spdlog.h>

#include <algorithm>
#include <utility>

#include "brick/base/clock.h"
#include "brick/base/config/volume_options.h"
#include "brick/client/routes.h"

namespace voldfs::dht {

namespace {

constexpr std::chrono::milliseconds kClosePeriod{100};  // between two attempts, while requests use a subvolume

// By address.
std::map<std::string, std::string> node_names_of(const VolumeMap& map) {
  std::map<std::string, std::string> names;
  for (const BrickEntry& brick : map.bricks) {
    if (brick.state == BrickState::kGone) continue;
    for (const ReplicaEntry& member : brick.members()) names.emplace(member.host, member.node);
  }
  return names;
}

client::OnBrickDown on_down_of(const VolumeMap& map, const VolumeOptions& options) {
  if (!map.started) return client::OnBrickDown::kStopped;
  if (options.on_brick_down) return *options.on_brick_down;
  const auto wanted = kOnBrickDownOption.stored(map.options);
  if (wanted == BrickDownChoice::kWait) return client::OnBrickDown::kWait;
  if (wanted == BrickDownChoice::kError) return client::OnBrickDown::kError;
  return options.client.on_brick_down;
}

uint32_t down_timeout_ms_of(const VolumeMap& map, const VolumeOptions& options) {
  if (options.down_timeout_ms) return *options.down_timeout_ms;
  const auto seconds = kBrickDownTimeoutOption.stored(map.options);
  return seconds && *seconds <= UINT32_MAX / 1000 ? *seconds * 1000 : options.client.down_timeout_ms;
}

Result<wire::Reply> call_if_up(Subvolume& subvolume, wire::Request request) {
  Caller quick;
  quick.only_if_up = true;
  return subvolume.call(std::move(request), quick, nullptr, {});
}

std::shared_ptr<const client::ClientOptions> client_options_of(
    client::ClientOptions options, const std::function<std::shared_ptr<const VolumeMap>()>& map) {
  options.requires_tls = [map] { return kEncryptionOption.in(map()->options) == EncryptionChoice::kRequired; };
  return std::make_shared<const client::ClientOptions>(std::move(options));
}

}  // namespace

Topology::Topology(VolumeOptions options)
    : options_(std::move(options)), client_options_(client_options_of(options_.client, [this] { return map(); })) {}

void Topology::start(VolumeMap map, Subscribe subscribe) {
  subscribe_ = std::move(subscribe);
  {
    const MutexLock lock(mutex_);
    map_text_ = map.to_json();
    map_ = std::make_shared<const VolumeMap>(std::move(map));
    apply(*map_);
  }
  if (options_.heed_map) options_.heed_map(*this->map());
}

void Topology::stop() {
  map_watch_.stop();
  closings_.stop();
  decltype(subvolumes_) ending;  // they end after the mutex is released, because their threads take it
  const MutexLock lock(mutex_);
  ending.swap(subvolumes_);
}

std::shared_ptr<const VolumeMap> Topology::map() const {
  const MutexLock lock(mutex_);
  return map_;
}

uint32_t Topology::dir_copies() const { return kDirCopiesOption.in(map()->options); }

SubvolumeId Topology::hashed(const wire::DirRecord& dir, std::string_view name) const {
  const auto current = map();
  const Layout* layout = current->layout(dir.epoch);
  return layout ? layout->place(dir.id, name) : SubvolumeId{0};
}

SubvolumeId Topology::choose_backup(const Layout& layout, const Id& parent, std::string_view name,
                                    SubvolumeId home) const {
  if (dir_copies() < 2) return 0;
  const auto current = map();
  for (const SubvolumeId ordinal : layout.rank(parent, name, current->task ? layout.targets().size() : 2)) {
    const BrickEntry* brick = current->brick(ordinal);
    if (ordinal != home && (!current->task || (brick && brick->state == BrickState::kActive))) return ordinal;
  }
  return 0;
}

SubvolumeId Topology::ordinal_of(const Id& brick) const {
  const auto current = map();
  const BrickEntry* entry = current->brick(brick);
  return entry ? entry->ordinal : 0;
}

Id Topology::brick_id(SubvolumeId ordinal) const {
  const auto current = map();
  const BrickEntry* entry = current->brick(ordinal);
  return entry ? entry->id : Id{};
}

std::vector<SubvolumeId> Topology::all_ordinals() const {
  std::vector<SubvolumeId> ordinals;
  const auto current = map();
  for (const BrickEntry& brick : current->bricks)
    if (brick.state != BrickState::kGone) ordinals.push_back(brick.ordinal);
  std::sort(ordinals.begin(), ordinals.end());
  return ordinals;
}

Subvolume* Topology::subvolume(SubvolumeId ordinal) const {
  const MutexLock lock(mutex_);
  const auto found = subvolumes_.find(ordinal);
  return found == subvolumes_.end() ? nullptr : found->second.get();
}

Subvolume* Topology::discover(SubvolumeId ordinal) {
  if (Subvolume* known = subvolume(ordinal); known || ordinal == 0 || is_gone(ordinal)) return known;
  for (const SubvolumeId other : all_ordinals())
    if (Subvolume* found = fetch_map(other) ? subvolume(ordinal) : nullptr) return found;
  return nullptr;
}

void Topology::leave_out_gone(wire::BrickSet& set) const {
  const auto current = map();
  for (const BrickEntry& brick : current->bricks)
    if (brick.state == BrickState::kGone) set.remove(brick.ordinal);
}

bool Topology::is_up(SubvolumeId ordinal) const {
  const Subvolume* found = subvolume(ordinal);
  return found && found->is_up();
}

bool Topology::is_away(SubvolumeId ordinal) const {
  const Subvolume* found = subvolume(ordinal);
  return found && found->down_for_ms() >= away_after_ms;
}

bool Topology::is_any_unclean() const {
  return std::ranges::any_of(all_ordinals(), [this](SubvolumeId ordinal) { return is_unclean(ordinal); });
}

void Topology::note_unclean(SubvolumeId ordinal, bool unclean) {
  // Each reply comes here, so the shared cache line is written only for a change.
  if (is_unclean(ordinal) != unclean) unclean_[ordinal].store(unclean, std::memory_order_relaxed);
}

Result<void> Topology::fetch_map(SubvolumeId ordinal) {
  Subvolume* source = subvolume(ordinal);
  if (!source) return fail(EIO);
  const auto reply = call_if_up(*source, wire::Request(wire::Op::kMapGet));
  if (!reply) return fail(reply.error().code == EHOSTDOWN ? EIO : reply.error().code);
  return adopt_map({reinterpret_cast<const char*>(reply->data.data()), reply->data.size()});
}

void Topology::pass_on_map(SubvolumeId ordinal, const wire::Reply& reply) {
  std::string text;
  {
    const MutexLock lock(mutex_);
    const uint64_t theirs = reply.header.map_version;  // 0: it has not answered
    if (theirs == 0 || theirs >= map_->version) return;
    // Only once, whatever the result is: its disk may be full.
    if (std::exchange(maps_passed_on_[ordinal], map_->version) == map_->version) return;
    text = map_text_;
  }
  const auto done =
      call_if_up(*subvolume(ordinal), wire::Request(wire::Op::kMapPut, std::as_bytes(std::span<const char>(text))));
  spdlog::info("map_passed_on brick={} error={}", ordinal, done ? 0 : done.error().code);
}

Result<void> Topology::adopt_map(std::string_view json) {
  auto found = VolumeMap::parse(json);
  if (!found) {
    spdlog::warn("map_refused reason=\"{}\"", found.error());
    return fail(EPROTO);
  }
  {
    const MutexLock lock(mutex_);
    switch (compare_maps(*map_, *found)) {
      case MapOrder::kNewer: break;
      case MapOrder::kSame: map_text_ = json; return {};
      case MapOrder::kOlder: return {};
      case MapOrder::kSibling:
      case MapOrder::kOtherVolume:
        spdlog::error("map_refused volume={} version={} reason=\"not a successor of the map in use\"",
                      found->volume.uuid(), found->version);
        return fail(EPROTO);
    }
    const int64_t rest_ms = options_.rests_between_limits ? map_rest_ms(*map_, *found) : 0;
    rests_until_ms_ = boottime_ms() + rest_ms - rest_ms * Id::random().bytes[0] / 512;  // not all mounts at once
    map_ = std::make_shared<const VolumeMap>(std::move(*found));
    map_text_ = json;
    apply(*map_);
  }
  if (connects_eagerly_)
    for (const SubvolumeId ordinal : all_ordinals())
      if (Subvolume* each = subvolume(ordinal)) static_cast<void>(each->connect(0));  // goes on in the background
  if (options_.save_map) options_.save_map(json);
  if (options_.heed_map) options_.heed_map(*map());
  return {};
}

// False: the subvolume does not answer, or the map can wait.
bool Topology::probe_map(SubvolumeId ordinal) {
  Subvolume* source = subvolume(ordinal);
  if (!source) return true;
  if (is_map_announced_.exchange(false)) rests_until_ms_ = 0;
  if (boottime_ms() < rests_until_ms_ && source->is_up()) return false;
  const auto take_from = [this](Subvolume& teller) {
    const auto text = teller.probe_map();
    if (text) static_cast<void>(adopt_map(*text));  // it has logged a refusal, which would be the same next time
    return text.has_value();
  };
  if (!is_gone(ordinal) && take_from(*source)) return true;
  // Its news may have been its own removal, and may have displaced that of the others.
  for (const SubvolumeId other : all_ordinals())
    if (other != ordinal && is_up(other) && take_from(*subvolume(other))) break;
  return is_gone(ordinal);
}

client::Notifications Topology::notifications(SubvolumeId ordinal) {
  client::Notifications notify = subscribe_(ordinal);
  notify.map_changed = [this](SubvolumeId from) { map_watch_.behind(from); };
  notify.map_announced = [this] { is_map_announced_ = true; };
  notify.reclaim = [this, reclaim = std::move(notify.reclaim)](SubvolumeId restarted, bool lost) {
    {
      const MutexLock lock(mutex_);
      maps_passed_on_.erase(restarted);
    }
    is_map_announced_ = true;  // it does not announce the map that it starts with
    return reclaim(restarted, lost);
  };
  return notify;
}

void Topology::apply(const VolumeMap& map) {
  if (client_options_->routes) client_options_->routes->set_nodes(node_names_of(map));
  std::vector<SubvolumeId> newly_gone;
  for (const BrickEntry& brick : map.bricks) {
    if (brick.state == BrickState::kGone) {
      if (!gone_[brick.ordinal].exchange(true)) newly_gone.push_back(brick.ordinal);
      has_gone_bricks_ = true;
      note_unclean(brick.ordinal, false);
      continue;
    }
    if (const auto known = subvolumes_.find(brick.ordinal); known != subvolumes_.end())
      known->second->reconfigure(brick);
    else
      subvolumes_.emplace(brick.ordinal, options_.make_subvolume(brick, client_options_, notifications(brick.ordinal)));
  }
  const client::OnBrickDown how = on_down_of(map, options_);
  const uint32_t timeout_ms = down_timeout_ms_of(map, options_);
  for (const auto& [ordinal, each] : subvolumes_)
    each->set_on_down(is_gone(ordinal) ? client::OnBrickDown::kStopped : how, timeout_ms);
  for (const SubvolumeId ordinal : newly_gone)
    if (const auto known = subvolumes_.find(ordinal); known != subvolumes_.end()) close_later(*known->second);
}

// Not at once, because the map may have come to the subvolume's own thread.
void Topology::close_later(Subvolume& gone) {
  closings_.run(kClosePeriod, [this, &gone] {
    if (!gone.close()) close_later(gone);
  });
}

}  // namespace voldfs::dht
