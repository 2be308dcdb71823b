#include "mgmt/member/reconfigurer.h"

#include <future>
#include <map>

#include "mgmt/util/fault_point.h"

namespace voldfs::mgmt {

namespace {

// libraft gives up on a silent new member after 5 s, and accepts no other change until then.
constexpr auto kConfigurationTimeout = std::chrono::seconds(6);

// Starts a change of the configuration, and returns whether it was committed in time.
template <class Start>
bool run_configuration_change(Start start) {
  auto done = std::make_shared<std::promise<Outcome>>();
  auto future = done->get_future();
  start([done](Outcome outcome) { done->set_value(outcome); });
  return future.wait_for(kConfigurationTimeout) == std::future_status::ready && future.get() == Outcome::kCommitted;
}

MemberRole member_role_of(const Peer& peer) {
  return peer.role == PeerRole::kVoter ? MemberRole::kVoter : MemberRole::kStandby;
}

}  // namespace

void Reconfigurer::step(const ConsensusStatus& status) {
  // Before the replay the leader knows only state.json. It would create the cluster again, or undo later changes.
  if (!applier_.has_replayed()) return;
  const auto known = local_.state();
  const Identity me = local_.identity();
  if (!applier_.has_cluster()) return commit_first_entry(*known, me);
  const auto running = log_.get();
  if (running && local_.is_current()) change_configuration(*running, status, *known);
}

void Reconfigurer::commit_first_entry(const ClusterState& known, const Identity& me) const {
  const Peer peer = local_.as_peer(me);
  if (known.cluster.is_none()) {
    proposer_.commit_here(new_command(ClusterInit{me.cluster, me.incarnation, peer}));
    return;
  }
  // This log replaces another. The known state may lack the last entries of that one, so a new incarnation begins.
  const ClusterReplace command{.state = known, .peers = std::vector{peer}, .incarnation = Id::random(), .blank = true};
  proposer_.commit_here(new_command(command, local_.seed_command_id()));
}

// Removals come first. The other changes go round robin, so that a peer that does not take the log delays no other.
void Reconfigurer::change_configuration(Consensus& log, const ConsensusStatus& status, const ClusterState& known) {
  const uint64_t mine = local_.identity().voter;
  std::map<uint64_t, MemberRole> members;
  for (const Member& member : status.members) members[member.voter] = member.role;
  for (const auto& [voter, role] : members) {
    if (known.peer_of_voter(voter) && !known.retired.contains(voter)) continue;
    if (voter == mine) log.transfer(0);
    else run_configuration_change([&, voter = voter](auto done) { log.remove(voter, std::move(done)); });
    return;
  }
  const Peer* next = nullptr;
  bool must_step_down = false;
  for (const auto& [id, peer] : known.peers) {
    if (known.retired.contains(peer.voter)) continue;
    const auto member = members.find(peer.voter);
    const bool matches = member != members.end() && member->second == member_role_of(peer);
    // A node that starts now cannot answer a leader that has not yet moved to its new address.
    if (peer.voter == mine) must_step_down = !matches || local_.locate(peer).address != local_.options().address;
    else if (!matches && (!next || (next->id <= last_failed_ && last_failed_ < id))) next = &peer;
  }
  bool changed = false;
  if (next && members.contains(next->voter)) {
    fault_point("members.assign");
    changed =
        run_configuration_change([&](auto done) { log.assign(next->voter, member_role_of(*next), std::move(done)); });
  } else if (next) {
    changed = run_configuration_change([&](auto done) { log.add(next->voter, std::move(done)); });
  }
  if (next && !changed) last_failed_ = next->id;
  // The leader steps down only when it makes no more progress, because until then there may be no successor.
  if (must_step_down && !changed) log.transfer(0);
}

}  // namespace voldfs::mgmt
