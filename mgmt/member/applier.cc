#include "mgmt/member/applier.h"

#include <malloc.h>

#include "brick/base/clock.h"
#include "mgmt/util/fault_point.h"

namespace voldfs::mgmt {

namespace {

// How long a replayed state that is older than the known one is held back.
constexpr int64_t kOlderStateDelayMs = 10'000;

}  // namespace

void Applier::reset() {
  machine_ = ClusterState();
  local_.mark_stale();
  has_replayed_ = false;
  has_cluster_ = false;
}

void Applier::apply(uint64_t, std::string_view text) {
  const uint64_t version = machine_.version;
  fault_point(local_.is_current() ? "apply.begin" : "replay.begin");
  Effects effects;
  machine_.apply(Json::parse(text, nullptr, false), &effects);
  has_cluster_ = !machine_.cluster.is_none();
  record_disks(effects.new_bricks);
  if (!local_.is_current()) return;
  publish(machine_.version != version);
  fault_point("apply.published");
  if (const Json& event = effects.event; !event.is_null())
    listeners_.emit_event(event.at("type"), event.at("data"), /*of_the_state=*/true);
}

// A new log arrives in parts, and each part looks complete. Two checks find the real end. The state must list this node
// under its present voter number, which was committed before the node was sent anything. The state must also be as new
// as the one known before. That check expires, because the cluster may have gone back to an older state.
void Applier::caught_up() {
  has_replayed_ = true;
  if (local_.is_current()) return;
  const Identity me = local_.identity();
  const Peer* const entry = machine_.peer(me.node);
  if (!entry || entry->voter != me.voter) return;
  if (first_caught_up_ms_ == 0) first_caught_up_ms_ = boottime_ms();
  if (machine_.version < local_.state()->version && boottime_ms() < first_caught_up_ms_ + kOlderStateDelayMs) return;
  publish(/*has_changed=*/true);
  local_.mark_current();  // after publish(), so that the older state never counts as current
  ::malloc_trim(0);       // the parsed commands were several times the size of the state
}

std::string Applier::snapshot() { return machine_.snapshot(); }

Explained<void> Applier::restore(std::string_view snapshot) {
  auto restored = ClusterState::restore(snapshot);
  if (!restored) return explain(restored.error());
  machine_ = std::move(*restored);
  has_cluster_ = !machine_.cluster.is_none();
  if (!local_.is_current()) return {};
  publish(/*has_changed=*/true);
  listeners_.emit_event("cluster.caught-up", {{"version", machine_.version}}, /*of_the_state=*/false);
  return {};
}

// A refused command adds only its result to the state. The change callback is not called for it, because a listener
// that retries the command would wake itself for ever.
void Applier::publish(bool has_changed) {
  if (machine_.cluster.is_none()) return;  // a log that has just begun must not erase the known state
  auto copy = std::make_shared<const ClusterState>(machine_);
  listeners_.publish_change([&] { local_.publish(std::move(copy)); }, has_changed);
}

// The mount points are not part of the state. Only one node needs them, briefly, and an older release would compute a
// different state without them.
void Applier::record_disks(const std::vector<NewBrick>& bricks) {
  if (bricks.empty()) return;
  const Id me = local_.identity().node;
  const MutexLock lock(disks_mutex_);
  for (const NewBrick& brick : bricks) {
    if (brick.disk.has_value() && brick.peer == me) disks_[brick.id] = *brick.disk.held;
  }
}

std::string Applier::take_disk(const Id& brick) {
  const MutexLock lock(disks_mutex_);
  const auto entry = disks_.extract(brick);
  return entry ? entry.mapped() : "";
}

}  // namespace voldfs::mgmt
