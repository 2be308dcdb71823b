#include "mgmt/member/local_state.h"

#include <filesystem>

#include "mgmt/util/files.h"
#include "mgmt/util/secret.h"

namespace voldfs::mgmt {

namespace {

// The standing of a node that has neither a log nor peers. It begins a log with the state that it knows. If it knows
// none but has served bricks, it has lost a cluster's state. A new cluster would remove those bricks as strays, so the
// node waits for `voldctl restore`.
Identity::Standing standing_alone(const ClusterState& known, const std::string& conf_dir) {
  if (!known.cluster.is_none()) return Identity::Standing::kNew;
  std::error_code ignored;
  for (const auto& file : std::filesystem::directory_iterator(conf_dir + "/bricks", ignored))
    if (file.path().extension() == ".conf") return Identity::Standing::kJoining;
  return Identity::Standing::kNew;
}

}  // namespace

Explained<void> LocalState::load() {
  for (const std::string& directory : {options_.state_dir, options_.conf_dir, options_.run_dir}) {
    const mode_t mode = directory == options_.state_dir ? 0700 : 0755;
    if (auto made = make_directories(directory, mode); !made) return made;
  }
  auto secret = load_or_make_secret(secret_path());
  if (!secret) return explain(secret.error());
  auto identity =
      load_or_make_identity(options_.conf_dir + "/node.json", options_.state_dir + "/node.json", options_.name);
  if (!identity) return explain(identity.error());
  const MutexLock lock(mutex_);
  secret_ = *secret;
  tls_ = make_tls(*secret);
  identity_ = *identity;
  for (const std::string& directory : {options_.state_dir, options_.conf_dir}) {
    const auto document = read_document(directory + "/state.json");
    auto known = ClusterState::from_json(document ? document->value("state", Json()) : Json());
    if (!known || known->cluster != identity->cluster || known->version <= state_->version) continue;
    state_ = std::make_shared<const ClusterState>(std::move(*known));
    loaded_state_written_ms_ = written_ms(directory + "/state.json");
  }
  if (identity_.standing != Identity::Standing::kMember && identity_.contacts.empty())
    identity_.standing = standing_alone(*state_, options_.conf_dir);
  return {};
}

std::shared_ptr<const ClusterState> LocalState::state() const {
  const MutexLock lock(mutex_);
  return state_;
}

std::optional<Json> LocalState::result_of(const std::string& command_id) const {
  const auto id = Id::parse(command_id);
  const auto known = state();
  const Json* result = id ? known->result_of(*id) : nullptr;
  return result ? std::optional(*result) : std::nullopt;
}

void LocalState::publish(std::shared_ptr<const ClusterState> state) {
  {
    const MutexLock lock(mutex_);
    state_ = std::move(state);
  }
  changed_.notify_all();
}

void LocalState::mark_current() {
  {
    const MutexLock lock(mutex_);
    is_current_ = true;
  }
  changed_.notify_all();
}

bool LocalState::await(std::chrono::milliseconds timeout,
                       const std::function<bool(const ClusterState&)>& condition) const {
  MutexLock lock(mutex_);
  return changed_.wait_for(lock, timeout, [&]() REQUIRES(mutex_) { return condition(*state_); });
}

void LocalState::await_version(uint64_t version, std::chrono::milliseconds timeout) const {
  await(timeout, [&](const ClusterState& state) { return state.version >= version; });
}

std::optional<Json> LocalState::await_result(const Id& command_id, std::chrono::milliseconds timeout) const {
  std::optional<Json> result;
  await(timeout, [&](const ClusterState& state) {
    const Json* found = state.result_of(command_id);
    if (found) result = *found;
    return found != nullptr;
  });
  return result;
}

void LocalState::await_wakeup(std::chrono::milliseconds timeout) const {
  MutexLock lock(mutex_);
  changed_.wait_for(lock, timeout);
}

Identity LocalState::identity() const {
  const MutexLock lock(mutex_);
  return identity_;
}

Peer LocalState::as_peer(const Identity& identity) const {
  Peer peer;
  peer.id = identity.node;
  peer.name = identity.name;
  peer.address = options_.address;
  peer.api_port = options_.api_port;
  peer.raft_port = options_.raft_port;
  peer.brick_port_first = options_.brick_port_first;
  peer.voter = identity.voter;
  return peer;
}

std::string LocalState::secret() const {
  const MutexLock lock(mutex_);
  return secret_;
}

std::shared_ptr<const Tls> LocalState::tls() const {
  const MutexLock lock(mutex_);
  return tls_;
}

HttpServer::Credentials LocalState::credentials() const {
  const MutexLock lock(mutex_);
  return {tls_, api_token(secret_)};
}

std::shared_ptr<const Tls> LocalState::make_tls(const std::string& secret) const {
  return std::make_shared<const Tls>(secret, options_.name, options_.address);
}

Explained<void> LocalState::write_identity(const Identity& identity) const {
  return save_identity(identity, options_.conf_dir + "/node.json", options_.state_dir + "/node.json");
}

Explained<void> LocalState::write_secret(const std::string& secret) const {
  return write_file(secret_path(), to_hex(secret) + "\n", 0600);
}

void LocalState::set_identity(Identity identity) {
  const MutexLock lock(mutex_);
  identity_ = std::move(identity);
}

Identity LocalState::mark_log_opened() {
  const MutexLock lock(mutex_);
  if (identity_.standing == Identity::Standing::kNew) identity_.standing = Identity::Standing::kMember;
  return identity_;
}

Identity LocalState::mark_log_lost() {
  const MutexLock lock(mutex_);
  const ClusterState& known = *state_;
  size_t others = 0;
  for (const auto& [id, peer] : known.peers) others += id != identity_.node && !known.retired.contains(peer.voter);
  for (const auto& [voter, endpoint] : identity_.contacts)
    others += voter != identity_.voter && !known.retired.contains(voter);
  identity_.renumber(random_voter());
  identity_.standing = Identity::Standing::kJoining;
  if (others == 0) {
    identity_.contacts.clear();
    identity_.contact_api_ports.clear();
    identity_.standing = standing_alone(known, options_.conf_dir);
  }
  return identity_;
}

std::optional<Identity> LocalState::refresh_identity() {
  const MutexLock lock(mutex_);
  const Peer* me = state_->peer(identity_.node);
  if (state_->cluster != identity_.cluster || !me || me->voter != identity_.voter) return std::nullopt;
  if (state_ == older_than_contacts_.lock()) return std::nullopt;
  identity_.standing = Identity::Standing::kMember;
  identity_.incarnation = state_->incarnation;
  identity_.name = me->name;
  identity_.contacts.clear();
  identity_.contact_api_ports.clear();
  for (const auto& [id, peer] : state_->peers) {
    if (state_->retired.contains(peer.voter)) continue;
    identity_.contacts[peer.voter] = {peer.address, peer.raft_port};
    identity_.contact_api_ports[peer.voter] = peer.api_port;
  }
  return identity_;
}

void LocalState::join_cluster(Identity identity, const std::string& secret) {
  const MutexLock lock(mutex_);
  identity_ = std::move(identity);
  secret_ = secret;
  tls_ = make_tls(secret);
  state_ = std::make_shared<const ClusterState>();
}

void LocalState::leave_cluster(Identity identity) {
  const MutexLock lock(mutex_);
  identity_ = std::move(identity);
  state_ = std::make_shared<const ClusterState>();
}

void LocalState::seed_cluster(Identity identity, ClusterState state, const std::string& command_id) {
  const MutexLock lock(mutex_);
  identity_ = std::move(identity);
  seed_command_id_ = command_id;
  state_ = std::make_shared<const ClusterState>(std::move(state));
}

std::string LocalState::seed_command_id() const {
  const MutexLock lock(mutex_);
  return seed_command_id_;
}

void LocalState::clear_seed_command_id() {
  const MutexLock lock(mutex_);
  seed_command_id_.clear();
}

std::optional<Endpoint> LocalState::resolve(uint64_t voter) const {
  const MutexLock lock(mutex_);
  const Peer* const peer = state_->peer_of_voter(voter);
  const auto contact = identity_.contacts.find(voter);
  const bool by_contact = contact != identity_.contacts.end() && (!peer || state_ == older_than_contacts_.lock());
  if (!by_contact && !peer) return std::nullopt;
  Endpoint endpoint = by_contact ? contact->second : Endpoint{peer->address, peer->raft_port};
  if (const auto found = detours_.find(voter); found != detours_.end()) {
    const Detour& detour = found->second;
    if (endpoint.address == detour.from.address && endpoint.port == detour.from.raft_port)
      endpoint = {detour.to.address, detour.to.raft_port};
  }
  return endpoint;
}

Peer LocalState::contact(uint64_t voter) const {
  const MutexLock lock(mutex_);
  Peer peer;
  const auto endpoint = identity_.contacts.find(voter);
  const auto port = identity_.contact_api_ports.find(voter);
  if (endpoint == identity_.contacts.end() || port == identity_.contact_api_ports.end()) return peer;
  peer.address = endpoint->second.address;
  peer.api_port = port->second;
  peer.raft_port = endpoint->second.port;
  peer.voter = voter;
  return peer;
}

void LocalState::copy_contacts(const Identity& source) {
  const MutexLock lock(mutex_);
  if (identity_.voter != source.voter) return;
  identity_.contacts = source.contacts;
  identity_.contact_api_ports = source.contact_api_ports;
}

void LocalState::adopt_contacts(const Json& peer_state) {
  const MutexLock lock(mutex_);
  // The log may have delivered the same state while the peer was asked. That state must not count as older.
  const bool is_same_incarnation = peer_state.value("incarnation", "") == state_->incarnation.uuid();
  if (is_same_incarnation && peer_state.value("version", uint64_t{0}) <= state_->version) return;
  if (peer_state.value("cluster", "") != identity_.cluster.uuid()) return;
  if (identity_.take_contacts(peer_state.at("peers"))) older_than_contacts_ = state_;
}

Peer LocalState::locate(Peer peer) const {
  const MutexLock lock(mutex_);
  const auto found = detours_.find(peer.voter);
  if (found == detours_.end() || !is_same_place(peer, found->second.from)) return peer;
  peer.address = found->second.to.address;
  peer.api_port = found->second.to.api_port;
  peer.raft_port = found->second.to.raft_port;
  return peer;
}

std::vector<Detour> LocalState::detours() const {
  const MutexLock lock(mutex_);
  std::vector<Detour> all;
  all.reserve(detours_.size());
  for (const auto& [voter, detour] : detours_) all.push_back(detour);
  return all;
}

void LocalState::add_detour(const Detour& detour) {
  const MutexLock lock(mutex_);
  detours_[detour.from.voter] = detour;
}

void LocalState::drop_detour(const Detour& detour) {
  const MutexLock lock(mutex_);
  std::erase_if(detours_,
                [&](const auto& entry) { return entry.second.from == detour.from && entry.second.to == detour.to; });
}

}  // namespace voldfs::mgmt
