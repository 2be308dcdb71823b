#include "brick/replica/role/primary.h"

#include <spdlog/spdlog.h>

#include <algorithm>

#include "brick/base/disk/disk_health.h"
#include "brick/replica/net/limits.h"
#include "brick/store/disk/calls/credentials.h"

namespace voldfs::replica {

namespace {

std::unique_ptr<NameSuspects> name_suspects_of(const Term& term) {
  auto dirty = term.context.copy.journal().dirty_at_power_cut();
  if (!dirty || !term.follows_total_power_loss || term.context.owed_scrub_at_start)
    return std::make_unique<NameSuspects>();
  // A forced promotion may have lost any change.
  if (term.first_view.voters.size() == 1) return std::make_unique<NameSuspects>();
  return std::make_unique<NameSuspects>(std::move(*dirty), InodeKey{term.first_view.term, 0});
}

}  // namespace

Primary::Primary(Context& context, const View& elected)
    : context_(context),
      first_position_{elected.term, context.copy.journal().state().position.index + 1},
      term_(
          context, elected, [this] { disk_failed(); }, damage_),
      membership_(term_),
      damage_(term_, membership_, verifier_, disk_, damage_hooks()),
      disk_(context.copy.tree(), term_.sequencer, damage_, &term_.deferred, name_suspects_of(term_)),
      verifier_(term_, membership_, damage_) {}

DamageResponse::Hooks Primary::damage_hooks() {
  const auto hand_over = [this](const Id& successor, bool demands_heal) {
    demands_heal_ = demands_heal;
    request_step_down({"its copy differs", successor});
  };
  return {[this](const Id& successor) { step_down_abruptly("it has met damage", successor); }, hand_over,
          [this] { with_server(&server::BrickServer::recall_all_grants); }};
}

Explained<server::BrickServer*> Primary::start(server::BrickServerOptions options, int64_t elected_ms) {
  if (const auto begun = term_.sequencer.begin_term(term()); !begun)
    return explain(context_.directory->complaint("cannot write its journal", begun.error()));
  membership_.start();
  context_.reach.begin_term();
  const View& view = term_.first_view;
  options.primary = {context_.directory, &context_.access, &disk_, this, view.boot, view.owes_scrub, elected_ms};
  auto server = server::BrickServer::start(std::move(options));
  if (!server) return explain(server.error());
  checkpoint_thread_.start("checkpoints", [this] { checkpoint_periodically(); });
  const WriterLock lock(server_mutex_);
  server_ = std::move(*server);
  return server_.get();
}

void Primary::drain(const StepDown& step_down) {
  checkpoint_thread_.stop();
  block_replies();
  damage_.cancel();
  if (step_down.is_abrupt) term_.sequencer.cut();
  else stop_server();
  // No reply has depended on the records that a secondary still lacks after this wait. That secondary gets them from
  // the successor, or is healed.
  if (term_.lasts_in(context_.voter.state())) term_.commits.drain(context_.timeouts.silence_ms);
}

void Primary::stop() {
  block_replies();
  checkpoint_thread_.join();
  damage_.cancel();
  verifier_.stop();
  membership_.stop();
  {
    const WriterLock lock(server_mutex_);
    server_.reset();
  }
  if (std::exchange(has_stopped_, true)) return;
  // These writes come last, so that the successor does not wait for this replica's disk. No heal starts before stop()
  // has returned.
  if (const auto lost_conflict = membership_.lost_conflict())
    context_.copy.accept_repair(lost_conflict->items,
                                "A change could not be applied to the other copies, and they were judged intact.");
  if (demands_heal_) context_.copy.journal().demand_heal({});
}

std::optional<MountReach::Successor> Primary::better_reached(bool assumes_all_follow) const {
  if (!context_.reach.is_any_searching_elsewhere() || !is_serving()) return std::nullopt;
  const SetGoal goal = goal_of(*context_.directory);
  std::vector<Id> candidates;
  for (const MemberState& member : membership_.members()) {
    const Id& voter = member.peer.voter;
    if (member.can_take_over() && goal.stays(voter) && context_.voter.is_dialed_by(voter)) candidates.push_back(voter);
  }
  std::map<Id, std::string> heard;
  with_server([&](const server::BrickServer& server) { heard = server.heard_mounts(kMountSilenceMs); });
  if (assumes_all_follow)
    for (auto& [client, address] : heard) address.clear();
  return context_.reach.better_reached(candidates, heard, context_.access.policy()->servers);
}

void Primary::step_down_if_cut_off() {
  const bool is_cut_off = better_reached(/*assumes_all_follow=*/true).has_value();
  const int64_t now_ms = boottime_ms();
  // After a pause of this process, it is not known what the mounts have done meanwhile.
  if (now_ms - std::exchange(cut_off_seen_ms_, is_cut_off ? now_ms : 0) > kMountSilenceMs) cut_off_since_ms_ = now_ms;
  if (!is_cut_off) return;
  with_server([](const server::BrickServer& server) { server.ask_for_path_tests(); });
  if (now_ms - cut_off_since_ms_ < context_.timeouts.cut_off_ms()) return;
  auto successor = better_reached(/*assumes_all_follow=*/false);
  if (!successor) return;
  spdlog::warn("primary_cut_off term={} hosts={} reason=\"their mounts reach another replica, but not this one\"",
               term(), successor->hosts);
  const StepDown step_down{"its mounts do not reach it", successor->voter};
  context_.reach.step_down_for(std::move(*successor));
  request_step_down(step_down);
}

// A secondary that serves no reads has no evidence about its disk. If another disk has been slow too, all of them may
// be slow, so the role stays.
void Primary::step_down_if_slow_to_read() {
  if (!context_.disk_meter.load(boottime_ms()).reads_slowly || !is_serving()) return;
  const std::vector<MemberState> members = membership_.members();
  const Id successor = best_successor();
  const auto is_better = [&](const MemberState& member) {
    return member.peer.voter == successor && member.can_take_over() && member.slowness == Slowness::kNone &&
           !member.peer.is_provisional && goal_of(*context_.directory).stays(successor) &&
           !context_.reach.has_stepped_down(successor);
  };
  if (std::ranges::any_of(members, &MemberState::reads_slowly) || std::ranges::none_of(members, is_better) ||
      !context_.hand_overs.spend(HandOverCause::kSlowness, kSlowHandOversMax, context_.timeouts.slow_hand_overs_ms()))
    return;
  spdlog::warn("primary_reads_slowly term={} reason=\"its disk needs far longer for a read than a sound one\"", term());
  request_step_down({"its disk is slow to read", successor});
}

std::optional<StepDown> Primary::due_step_down() const {
  const VoterState voter = context_.voter.state();
  if (!term_.lasts_in(voter)) return StepDown{"deposed"};
  if (context_.is_volume_stopping()) return StepDown{"the volume stops"};
  if (const MutexLock lock(step_down_mutex_); requested_) return requested_;
  if (const auto lost_conflict = membership_.lost_conflict())
    return StepDown{"it is outvoted", lost_conflict->successor, true};
  if (const Id full = membership_.indispensable_full_member(); !full.is_none())
    return StepDown{"a secondary is full", full, true};

  const Timeouts& timeouts = context_.timeouts;
  // Read the members first, so that the successor is not chosen from an older view.
  const std::vector<MemberState> members = membership_.members();
  const Id successor = best_successor();
  if (successor.is_none()) return std::nullopt;
  if (!term_.is_intact()) return StepDown{"its disk has failed", successor, true};

  const SetGoal goal = goal_of(*context_.directory);
  if (voter.is_proposing || !has_all_in_sync(*voter.led, goal) || !goal.stays(successor)) return std::nullopt;
  // The voter learns of a view before the membership does, and the replica that has just joined may be the best.
  const auto is_behind = [&](const MemberState& each) { return !each.is_in_sync && goal.stays(each.peer.replica); };
  if (std::ranges::any_of(members, is_behind)) return std::nullopt;
  // A leaving primary waits for the repairs, because it may have been given the role for its intact copy of a file.
  if (!goal.stays(context_.self()) && verifier_.has_no_repair_due()) return StepDown{"it leaves the set", successor};
  for (const MemberState& member : members) {
    const bool is_preferred = member.peer.voter == successor && member.peer.replica == goal.replicas.front().id;
    if (is_preferred && !member.was_slow && member.in_sync_for_ms >= timeouts.stable_ms() &&
        verifier_.has_found_intact(successor) && !context_.reach.has_stepped_down(successor))
      return StepDown{"another is preferred", successor};
  }
  return std::nullopt;
}

void Primary::request_step_down(const StepDown& step_down) {
  {
    const MutexLock lock(step_down_mutex_);
    if (!requested_) requested_ = step_down;
  }
  block_replies();
  context_.review_role();
}

void Primary::step_down_abruptly(const char* reason, const Id& successor) {
  term_.sequencer.cut();
  request_step_down({reason, successor, true});
}

void Primary::with_server(const std::function<void(server::BrickServer&)>& use) const {
  const ReaderLock lock(server_mutex_);
  if (server_) use(*server_);
}

std::optional<Primary::StreamPosition> Primary::position_to_read(const InodeKey& inode) {
  if (!term_.is_intact() || context_.copy.quarantine().mark_of(inode) != Mark::kNone || term_.deferred.has(inode))
    return std::nullopt;
  const Position position = term_.sequencer.settled_position();
  return StreamPosition{position.term, position.index};
}

// The store looks at this replica's file system itself, but does not know how much of its free space is reserved.
std::optional<Primary::Room> Primary::least_room() const {
  std::optional<Room> least = term_.commits.least_room();
  const SharedSpace& shared = context_.copy.tree().shared_space();
  if (shared.unavailable_bytes() == 0) return least;
  const auto own = shared.room();
  if (!own) return least;  // The store gets the same error.
  if (!least) return *own;
  if (own->bytes_free < least->bytes_free) least->bytes = own->bytes, least->bytes_free = own->bytes_free;
  return least;
}

// The server calls this after an error, because reads of metadata bypass the RecordingDisk. EIO alone does not prove
// that the disk has failed, because a damaged record causes EIO on every replica.
void Primary::check_disk(bool is_corrupt, std::string_view name) {
  const store::RootScope root;
  if (disk_health(context_.directory->dot()) != DiskHealth::kOk) return disk_failed();
  if (is_corrupt) damage_.on_corruption(name);
}

void Primary::met_unreadable(int dir, std::string_view name) {
  if (const auto key = context_.copy.tree().key_of(dir))
    damage_.on_unreadable({Item::Kind::kEntry, *key, std::string(name)});
  else damage_.on_corruption(name);
}

// Without a successor the client gets the error.
void Primary::disk_failed() {
  if (const Id successor = best_successor(); !successor.is_none()) step_down_abruptly("its disk has failed", successor);
}

void Primary::checkpoint_periodically() {
  for (int64_t pause_ms = 0; checkpoint_thread_.wait(pause_ms); pause_ms = kCheckpointLookMs) {
    if (!term_.sequencer.is_checkpoint_due() || context_.copy.is_checkpointing()) continue;
    const std::vector<MemberState> members = membership_.members();
    Position released = members.empty() ? Position{} : context_.copy.checkpointed();
    for (const MemberState& member : members) {
      const bool needs_logs = !member.is_in_sync || member.peer.is_provisional;
      released = std::min(released, needs_logs ? Position{} : member.follower.report.checkpointed);
    }
    term_.sequencer.checkpoint(released);
  }
}

}  // namespace voldfs::replica
