#include "mgmt/member/log_lifecycle.h"

#include <spdlog/spdlog.h>
#include <sys/stat.h>

#include <algorithm>
#include <filesystem>

#include "mgmt/util/fault_point.h"
#include "mgmt/util/files.h"

namespace voldfs::mgmt {

void retire_peers_except(ClusterState& state, const std::set<Id>& keep) {
  for (auto& [id, peer] : state.peers) {
    if (keep.contains(id)) continue;
    state.retired.insert(peer.voter);
    peer.role = PeerRole::kStandby;
  }
}

Explained<void> LogLifecycle::open() {
  const Lock held = lock();
  return start_log();
}

void LogLifecycle::reopen() {
  const Lock held = lock();
  if (log_.is_open()) return;
  const auto opened = start_log();
  if (opened) return;
  spdlog::error("log_not_opened reason=\"{}\"", opened.error());
  log_.set_trouble(opened.error());
}

// Damage must be found now and not at the next start, because all nodes may restart together.
void LogLifecycle::check() {
  const Lock held = try_lock();
  if (!held) return;
  if (was_tampered_with()) {
    log_.close();
    if (auto begun = replace_lost("its files were touched"); !begun)
      spdlog::error("log_not_begun_again reason=\"{}\"", begun.error());
  } else if (const std::string trouble = log_.status().trouble; !trouble.empty()) {
    log_.close();
    log_.set_trouble(trouble);
  }
}

void LogLifecycle::renumber(uint64_t refused_voter) {
  const Lock held = lock();
  Identity next = local_.identity();
  if (next.voter != refused_voter) return;
  next.renumber(random_voter());
  next.standing = Identity::Standing::kJoining;
  spdlog::warn("voter_number_refused voter={} next={}", refused_voter, next.voter);
  log_.close();
  auto done = move_aside("former");
  if (done) done = local_.write_identity(next);
  if (done) {
    local_.set_identity(next);
    done = start_log();
  }
  if (!done) spdlog::error("log_not_begun_again reason=\"{}\"", done.error());
}

Explained<void> LogLifecycle::open_alone(const Lock&) {
  log_.close();
  fault_point("alone.closed");
  return start_log(/*alone=*/true);
}

Explained<void> LogLifecycle::seed(const Lock&, ClusterState state, const Peer& self, const std::string& command_id) {
  Identity me = local_.identity();
  me.node = self.id;
  me.name = self.name;
  me.cluster = state.cluster;
  me.incarnation = Id::random();
  me.voter = random_voter();
  me.standing = Identity::Standing::kNew;
  me.contacts.clear();
  me.contact_api_ports.clear();
  retire_peers_except(state, {me.node});
  log_.close();
  if (auto moved = move_aside("former"); !moved) return moved;
  // The state goes to disk first, because the daemon may end before the log has it.
  const std::string copy = local_.options().conf_dir + "/state.json";
  if (auto written = write_document(copy, {{"node", me.node.uuid()}, {"state", state.to_json()}}, 0600); !written)
    return written;
  if (auto written = local_.write_identity(me); !written) return written;
  const uint64_t version = state.version;
  local_.seed_cluster(me, std::move(state), command_id);
  if (auto opened = start_log(); !opened) return opened;
  spdlog::warn("cluster_begun_anew cluster={} node={} version={}", me.cluster.uuid(), me.name, version);
  return {};
}

void LogLifecycle::leave(const Lock&) {
  const Identity before = local_.identity();
  spdlog::warn("left_out cluster={} next=\"a cluster of its own\"", before.cluster.uuid());
  log_.close();
  if (auto moved = move_aside("former"); !moved) spdlog::error("log_not_set_aside reason=\"{}\"", moved.error());
  fault_point("leave.aside");
  Identity next = Identity::make(before.name);
  next.node = before.node;
  local_.leave_cluster(std::move(next));
  if (auto opened = start_log(); !opened) spdlog::error("log_not_begun reason=\"{}\"", opened.error());
}

Explained<void> LogLifecycle::join(const Lock&, const Identity& identity, const std::string& secret) {
  log_.close();
  if (auto moved = move_aside("former"); !moved) return moved;
  fault_point("join.aside");
  if (auto written = local_.write_identity(identity); !written) return written;
  fault_point("join.saved");
  local_.join_cluster(identity, secret);
  if (auto opened = start_log(); !opened) return opened;
  spdlog::info("joining cluster={} voter={}", identity.cluster.uuid(), identity.voter);
  return {};
}

// REQUIRES: no log is open.
Explained<void> LogLifecycle::start_log(bool alone) {
  ConsensusOptions options = consensus_options();
  options.recover = alone;
  if (options.bootstrap) {
    // An interrupted bootstrap may have left a log. No peer has heard of it, so it has promised nothing.
    if (auto moved = move_aside("unfinished"); !moved) return moved;
  }
  if (auto made = make_directories(directory(), 0700); !made) return made;
  applier_.reset();
  auto opened = Consensus::start(options, applier_);
  if (!opened && opened.error().forgotten) return replace_lost(opened.error().sentence);
  if (!opened) return explain(opened.error().sentence);
  struct stat st {};
  directory_inode_ = ::stat(directory().c_str(), &st) == 0 ? st.st_ino : 0;
  directory_watch_ = ForeignHands(directory());
  const Identity identity = local_.mark_log_opened();  // first, so that no thread sees a new node with an open log
  log_.set(std::move(*opened));
  return local_.write_identity(identity);
}

// The new voter number has promised nothing. The node waits until its peers accept that number. A node without peers
// begins a new log from the state that it knows. REQUIRES: no log is open.
Explained<void> LogLifecycle::replace_lost(const std::string& reason) {
  if (auto moved = move_aside("lost"); !moved) return moved;
  const Identity identity = local_.mark_log_lost();
  spdlog::warn("log_lost reason=\"{}\" voter={} next=\"{}\"", reason, identity.voter,
               identity.standing == Identity::Standing::kNew ? "begins a new log from the last known state"
               : identity.contacts.empty()                   ? "waits for voldctl restore"
                                                             : "waits for its peers");
  if (auto written = local_.write_identity(identity); !written) return written;
  listeners_.emit_event("log.lost", {{"reason", reason}}, /*of_the_state=*/false);
  return start_log();
}

// Keeps the last log of each kind for inspection.
Explained<void> LogLifecycle::move_aside(const char* suffix) const {
  std::error_code error;
  const std::string aside = directory() + "." + suffix;
  std::filesystem::remove_all(aside, error);
  if (std::filesystem::exists(directory(), error)) std::filesystem::rename(directory(), aside, error);
  if (error) return explain("Could not move " + directory() + " to " + aside + ": " + error.message() + ".");
  return {};
}

bool LogLifecycle::was_tampered_with() {
  if (!log_.is_open()) return false;
  if (directory_watch_.seen()) return true;
  struct stat st {};
  if (::stat(directory().c_str(), &st) != 0 || st.st_ino != directory_inode_) return true;
  // libraft keeps the term and the vote in two files. At least one exists once it has promised anything.
  return log_.status().term > 0 && ::stat((directory() + "/metadata1").c_str(), &st) != 0 &&
         ::stat((directory() + "/metadata2").c_str(), &st) != 0;
}

ConsensusOptions LogLifecycle::consensus_options() const {
  const NodeOptions& node = local_.options();
  const Identity identity = local_.identity();
  ConsensusOptions options;
  options.directory = directory();
  options.memory_path = node.conf_dir + "/voter.json";
  options.cluster = identity.cluster;
  options.tls = local_.tls();
  options.voter = identity.voter;
  options.listen = {node.address, node.raft_port};
  options.bootstrap = identity.standing == Identity::Standing::kNew;
  options.must_exist = identity.standing == Identity::Standing::kMember;
  options.election_ms = node.election_ms;
  options.heartbeat_ms = std::max(20u, node.election_ms / 30);
  options.resolve = [&local = local_](uint64_t voter) { return local.resolve(voter); };
  options.refuse = [&local = local_](uint64_t voter) { return local.state()->retired.contains(voter); };
  options.cut_off = [&local = local_](uint64_t voter, bool entries) {
    const auto endpoint = local.resolve(voter);
    return endpoint && (cut_off(endpoint->address) || (entries && entries_cut_off(endpoint->address)));
  };
  return options;
}

}  // namespace voldfs::mgmt
