#include "mgmt/member/node.h"

#include <spdlog/spdlog.h>
#include <malloc.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <future>

#include "brick/base/clock.h"
#include "brick/base/json_input.h"
#include "mgmt/state/command_event.h"
#include "mgmt/util/fault_point.h"
#include "mgmt/util/files.h"
#include "mgmt/util/secret.h"

// The node's life with its log: opening it, losing it, taking what it says. Its driver: node_driver.cc. Commands:
// node_commands.cc. New peers: node_probe.cc.
//
// Happy path: open() -> open_log() -> the log's thread applies entries -> state() changes. Losing the log: open_log()
// learns of it from Consensus (forgotten), or the driver sees it; replace_lost_log() takes a new voter number, which
// has promised nothing, and either waits for the cluster to accept it, or, for a cluster of one, begins a new log with
// the state that is known.

namespace voldfs::mgmt {

namespace fs = std::filesystem;

namespace {

constexpr auto kReadyTimeout = std::chrono::seconds(10);
constexpr int kNodeTimeoutMs = 700;

// Of a node without others. It begins a log with what it knows. If that is nothing, and bricks were served here, it has
// lost a cluster's state, and they are no strays: it waits for `voldctl restore`.
Identity::Standing standing_alone(const ClusterState& known, const std::string& conf_dir) {
  if (!known.cluster.is_none()) return Identity::Standing::kNew;
  std::error_code ignored;
  for (const auto& file : fs::directory_iterator(conf_dir + "/bricks", ignored))
    if (file.path().extension() == ".conf") return Identity::Standing::kJoining;
  return Identity::Standing::kNew;
}

}  // namespace

Json new_command(const std::string& op, Json fields, const std::string& id) {
  fields["id"] = id.empty() ? Id::random().uuid() : id;
  fields["op"] = op;
  return fields;
}

Explained<std::unique_ptr<Node>> Node::start(NodeOptions options) {
  std::unique_ptr<Node> node(new Node(std::move(options)));
  if (auto opened = node->open(); !opened) return explain(opened.error());
  node->driver_ = std::thread([self = node.get()] { self->drive(); });
  // A cluster of one is ready when its daemon is.
  if (node->log_status().members.size() == 1) {
    std::unique_lock lock(node->mutex_);
    node->wake_.wait_for(lock, kReadyTimeout,
                         [&] { return node->state_is_current_ && !node->state_->cluster.is_none(); });
  }
  return node;
}

Node::~Node() {
  {
    const std::lock_guard lock(mutex_);
    stopping_ = true;
    changed_ = nullptr;
    told_ = nullptr;
  }
  wake_.notify_all();
  if (driver_.joinable()) driver_.join();
  close_log();
}

Explained<void> Node::open() {
  for (const std::string& directory : {options_.state_dir, options_.conf_dir, options_.run_dir}) {
    const mode_t mode = directory == options_.state_dir ? 0700 : 0755;
    if (auto made = make_directories(directory, mode); !made) return made;
  }
  auto secret = load_or_make_secret(options_.conf_dir + "/secret");
  if (!secret) return explain(secret.error());
  auto identity =
      load_or_make_identity(options_.conf_dir + "/node.json", options_.state_dir + "/node.json", options_.name);
  if (!identity) return explain(identity.error());
  {
    const std::lock_guard lock(mutex_);
    take_secret(*secret);
    identity_ = *identity;
    // What is known before the log says more; every read is answered from the first moment.
    for (const std::string& directory : {options_.state_dir, options_.conf_dir}) {
      const auto document = read_document(directory + "/state.json");
      auto known = ClusterState::from_json(document ? document->value("state", Json()) : Json());
      if (!known || known->cluster != identity->cluster || known->version <= state_->version) continue;
      state_ = std::make_shared<const ClusterState>(std::move(*known));
      state_written_ms_ = written_ms(directory + "/state.json");
    }
    if (identity_.standing != Identity::Standing::kMember && identity_.contacts.empty())
      identity_.standing = standing_alone(*state_, options_.conf_dir);
    auto begun = read_document(recovery_path());
    if (begun) recovery_ = std::move(*begun);
    else if (begun.error().code != ENOENT)
      spdlog::error("recovery_not_resumed path={} error={}", recovery_path(), begun.error().code);
  }
  const std::lock_guard change(change_log_);
  return open_log();
}

ConsensusOptions Node::log_options(const Identity& identity) const {
  ConsensusOptions options;
  options.directory = log_dir();
  options.memory_path = options_.conf_dir + "/voter.json";
  options.cluster = identity.cluster;
  options.tls = tls_;
  options.voter = identity.voter;
  options.listen = {options_.address, options_.raft_port};
  options.bootstrap = identity.standing == Identity::Standing::kNew;
  options.must_exist = identity.standing == Identity::Standing::kMember;
  options.election_ms = options_.election_ms;
  options.heartbeat_ms = std::max(20u, options_.election_ms / 30);
  options.resolve = [this](uint64_t voter) { return resolve(voter); };
  options.refuse = [this](uint64_t voter) { return state()->retired.contains(voter); };
  options.cut_off = [this](uint64_t voter, bool entries) {
    const auto endpoint = resolve(voter);
    return endpoint && (cut_off(endpoint->address) || (entries && entries_cut_off(endpoint->address)));
  };
  return options;
}

// REQUIRES: change_log_ is held, and no log is open.
Explained<void> Node::open_log(bool recover) {
  ConsensusOptions options;
  {
    const std::lock_guard lock(mutex_);
    options = log_options(identity_);
  }
  options.recover = recover;
  if (options.bootstrap) {
    // Cut off before: nobody has been promised anything by a log that nobody has heard of.
    if (auto gone = set_log_aside("unfinished"); !gone) return gone;
  }
  if (auto made = make_directories(log_dir(), 0700); !made) return made;
  machine_ = ClusterState();
  state_is_current_ = false;
  log_is_replayed_ = false;
  has_no_cluster_ = true;
  auto opened = Consensus::start(options, *this);
  if (!opened && opened.error().forgotten) return replace_lost_log(opened.error().sentence);
  if (!opened) return explain(opened.error().sentence);
  struct stat st {};
  log_inode_ = ::stat(log_dir().c_str(), &st) == 0 ? st.st_ino : 0;
  log_hands_ = ForeignHands(log_dir());
  Identity identity;
  {
    const std::lock_guard lock(mutex_);
    log_ = std::move(*opened);
    log_trouble_.clear();
    if (identity_.standing == Identity::Standing::kNew) identity_.standing = Identity::Standing::kMember;
    identity = identity_;
  }
  return save(identity);
}

// The log again, with this node as its only member. REQUIRES: change_log_ is held.
Explained<void> Node::open_log_alone() {
  close_log();
  fault_point("alone.closed");
  return open_log(true);
}

// The log is lost or damaged. REQUIRES: change_log_ is held, and no log is open.
Explained<void> Node::replace_lost_log(const std::string& why) {
  if (auto aside = set_log_aside("lost"); !aside) return aside;
  Identity identity;
  {
    const std::lock_guard lock(mutex_);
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
    identity = identity_;
  }
  spdlog::warn("log_lost reason=\"{}\" voter={} next=\"{}\"", why, identity.voter,
               identity.standing == Identity::Standing::kNew ? "begins a new log from the last known state"
               : identity.contacts.empty()                   ? "waits for voldctl restore"
                                                             : "waits for its peers");
  if (auto saved = save(identity); !saved) return saved;
  tell("log.lost", {{"reason", why}}, false);
  return open_log();
}

// Its number is refused for ever, and the others go on: with another number it gets their log. By the driver.
void Node::take_new_number(uint64_t refused) {
  const std::lock_guard change(change_log_);
  Identity next = identity();
  if (next.voter != refused) return;
  next.renumber(random_voter());
  next.standing = Identity::Standing::kJoining;
  spdlog::warn("voter_number_refused voter={} next={}", refused, next.voter);
  close_log();
  auto done = set_log_aside("former");
  if (done) done = save(next);
  if (done) {
    const std::lock_guard lock(mutex_);
    identity_ = next;
  }
  if (done) done = open_log();
  if (!done) spdlog::error("log_not_begun_again reason=\"{}\"", done.error());
}

// Kept, for a human to look at; one of each kind.
Explained<void> Node::set_log_aside(const char* suffix) {
  std::error_code error;
  const std::string aside = log_dir() + "." + suffix;
  fs::remove_all(aside, error);
  if (fs::exists(log_dir(), error)) fs::rename(log_dir(), aside, error);
  if (error) return explain("Could not move " + log_dir() + " to " + aside + ": " + error.message() + ".");
  return {};
}

Explained<void> Node::save(const Identity& identity) {
  return save_identity(identity, options_.conf_dir + "/node.json", options_.state_dir + "/node.json");
}

Explained<void> Node::save_secret(const std::string& secret) {
  return write_file(options_.conf_dir + "/secret", to_hex(secret) + "\n", 0600);
}

// One that was removed under a running daemon. Not one that differs: it is the next one, for when the daemons are
// restarted.
void Node::mend_secret() {
  const std::string path = options_.conf_dir + "/secret";
  if (::access(path.c_str(), F_OK) == 0 || errno != ENOENT) return;
  const std::unique_lock change(change_log_, std::try_to_lock);  // whoever has it may be taking another secret
  if (change && save_secret(secret())) spdlog::warn("secret_mended path={}", path);
}

// REQUIRES: change_log_ is held, or the driver has ended.
void Node::close_log() {
  std::shared_ptr<Consensus> closing;
  {
    const std::lock_guard lock(mutex_);
    closing.swap(log_);
  }
  // Whoever holds it still waits for an answer at most.
  while (closing && closing.use_count() > 1) std::this_thread::sleep_for(std::chrono::milliseconds(1));
}

std::shared_ptr<Consensus> Node::log() const {
  const std::lock_guard lock(mutex_);
  return log_;
}

// Whoever has come to a decision by what this log said, and has change_log_ now, looks whether another thread was
// faster. Not held meanwhile, for close_log() waits for whoever holds it.
bool Node::is_still_open(const std::weak_ptr<Consensus>& looked_at) const {
  const auto running = log();
  return running && running == looked_at.lock();
}

std::shared_ptr<const ClusterState> Node::state() const {
  const std::lock_guard lock(mutex_);
  return state_;
}

Identity Node::identity() const {
  const std::lock_guard lock(mutex_);
  return identity_;
}

HttpServer::Credentials Node::credentials() const {
  const std::lock_guard lock(mutex_);
  return {tls_, api_token(secret_)};
}

std::string Node::secret() const {
  const std::lock_guard lock(mutex_);
  return secret_;
}

std::shared_ptr<const Tls> Node::tls_of(const std::string& secret) const {
  return std::make_shared<const Tls>(secret, options_.name, options_.address);
}

void Node::take_secret(const std::string& secret) {
  secret_ = secret;
  tls_ = tls_of(secret);
}

ConsensusStatus Node::log_status() const {
  const auto running = log();
  return running ? running->status() : ConsensusStatus{};
}

void Node::await_applied() const {
  if (const auto running = log()) running->await_applied();
}

bool Node::leading() const { return log_status().leading; }

std::string Node::log_trouble() const {
  const std::lock_guard lock(mutex_);
  return log_trouble_;
}

bool Node::is_full() const {
  struct statvfs space {};
  return ::statvfs(options_.state_dir.c_str(), &space) == 0 && space.f_bfree * space.f_frsize < kSegmentSize;
}

// While the log is being changed nobody can tell.
bool Node::log_is_empty() const {
  const auto running = log();
  return running && running->status().last_index == 0;
}

bool Node::votes() const {
  const uint64_t mine = identity().voter;
  const ConsensusStatus status = log_status();
  return std::any_of(status.members.begin(), status.members.end(),
                     [&](const Member& member) { return member.voter == mine && member.role == MemberRole::kVoter; });
}

Knowledge Node::knowledge() const {
  const ConsensusStatus status = log_status();
  if (status.leader != 0 && state_is_current_ && !recovering()) return {true, 0};
  const auto known_ms = status.led_until_ms != 0 ? status.led_until_ms : state_written_ms_;
  return {false, known_ms ? boottime_ms() - *known_ms : -1};
}

void Node::on_change(std::function<void()> changed) {
  const std::lock_guard calling(calling_);
  const std::lock_guard lock(mutex_);
  changed_ = std::move(changed);
}

// The log's thread.

void Node::apply(uint64_t, std::string_view text) {
  const Json command = Json::parse(text, nullptr, false);
  const auto before = state();  // as machine_ is, once it is live
  const uint64_t version = machine_.version;
  fault_point(state_is_current_ ? "apply.begin" : "replay.begin");
  const Json result = machine_.apply(command);
  has_no_cluster_ = machine_.cluster.is_none();
  if (result.value("ok", false) && command.at("op") == "volume-create") note_disks(command);
  if (!state_is_current_) return;
  publish(machine_.version != version);
  fault_point("apply.published");
  if (machine_.version == version) return;  // refused, or done before
  if (const Json event = event_of(*before, command, result); !event.is_null())
    tell(event.at("type"), event.at("data"), true);
}

// Not in the state: it is of use to one node, for a moment, and programs of an earlier version would have another state
// without it.
void Node::note_disks(const Json& command) {
  const std::lock_guard lock(mutex_);
  for (const Json& brick : command.at("bricks")) {
    const auto disk = brick.find("disk");
    if (disk != brick.end() && disk->is_string() && brick.at("peer") == identity_.node.uuid())
      disks_[Id::parse(brick.at("id").get<std::string>()).value()] = disk->get<std::string>();
  }
}

std::string Node::take_disk(const Id& brick) {
  const std::lock_guard lock(mutex_);
  const auto node = disks_.extract(brick);
  return node ? node.mapped() : "";
}

// A log that begins anew comes in parts, and each looks whole. The first ones do not have this node's place in the
// cluster, by the voter number that it has now: that was agreed upon before it was sent anything. And what it knew
// before tells how much there is to come; unless the cluster has been taken back to an earlier state.
void Node::caught_up() {
  log_is_replayed_ = true;
  if (state_is_current_) return;
  const Identity me = identity();
  const Peer* const place = machine_.peer(me.node);
  if (!place || place->voter != me.voter) return;
  constexpr int64_t kEarlierStateMs = 10'000;
  if (behind_since_ms_ == 0) behind_since_ms_ = boottime_ms();
  if (machine_.version < state()->version && boottime_ms() < behind_since_ms_ + kEarlierStateMs) return;
  publish();
  {
    const std::lock_guard lock(mutex_);
    state_is_current_ = true;  // only now: what is shown as current is
  }
  wake_.notify_all();
  ::malloc_trim(0);  // the documents that the state was made from are several times its size
}

std::string Node::snapshot() { return machine_.snapshot(); }

Explained<void> Node::restore(std::string_view snapshot) {
  auto restored = ClusterState::restore(snapshot);
  if (!restored) return explain(restored.error());
  machine_ = std::move(*restored);
  has_no_cluster_ = machine_.cluster.is_none();
  if (state_is_current_) publish();
  if (state_is_current_) tell("cluster.caught-up", {{"version", machine_.version}}, false);
  return {};
}

void Node::on_event(Told told) {
  const std::lock_guard calling(calling_);
  const std::lock_guard lock(mutex_);
  told_ = std::move(told);
}

void Node::tell(const std::string& type, Json data, bool of_the_state) {
  const std::lock_guard calling(calling_);
  Told told;
  {
    const std::lock_guard lock(mutex_);
    told = told_;
  }
  if (told) told(type, std::move(data), of_the_state);
}

// `differs`: else there is a new result of a command at most, and nobody is woken: who tries again what was refused
// would never come to rest.
void Node::publish(bool differs) {
  if (machine_.cluster.is_none()) return;  // a log that has just begun takes nothing away from what is known
  auto next = std::make_shared<const ClusterState>(machine_);
  const std::lock_guard calling(calling_);
  std::function<void()> changed;
  {
    const std::lock_guard lock(mutex_);
    state_ = std::move(next);
    if (differs) changed = changed_;
  }
  wake_.notify_all();
  if (changed) changed();
}

std::optional<Endpoint> Node::resolve(uint64_t voter) const {
  const std::lock_guard lock(mutex_);
  const Peer* const peer = state_->peer_of_voter(voter);
  const auto contact = identity_.contacts.find(voter);
  if (contact != identity_.contacts.end() && (!peer || state_ == outdated_.lock())) return contact->second;
  return peer ? std::optional(Endpoint{peer->address, peer->raft_port}) : std::nullopt;
}

Peer Node::self(const Identity& identity) const {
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

Explained<Json> Node::call_peer(const Peer& peer, const std::string& method, const std::string& path, const Json& body,
                                int timeout_ms, bool* sent) const {
  const HttpTarget target{"", peer.address, peer.api_port, credentials().tls, nullptr, sent};
  const auto reply = http_call(target, method, path, body.is_null() ? "" : dump_json(body), timeout_ms);
  if (!reply) return explain(reply.error());
  return parse_json(reply->body, kStateJson, "The answer of peer " + peer.name);
}

Explained<Json> Node::ping(const Peer& peer, int timeout_ms) const {
  auto answer = call_peer(peer, "GET", "/v1/local/ping", nullptr, timeout_ms);
  if (answer && answer->value("node", Json::object()).value("node", "") != peer.id.uuid())
    return explain("Another node answers at the address of peer " + peer.name + ".");
  return answer;
}

std::vector<std::string> Node::unreachable_peers() const {
  const auto known = state();
  const Identity me = identity();
  std::vector<std::pair<std::string, std::future<bool>>> pings;
  for (const auto& [id, peer] : known->peers) {
    if (id == me.node || known->retired.contains(peer.voter)) continue;
    pings.emplace_back(peer.name, std::async(std::launch::async,
                                             [this, peer = peer] { return ping(peer, kNodeTimeoutMs).has_value(); }));
  }
  std::vector<std::string> missing;
  for (auto& [name, answered] : pings) {
    if (!answered.get()) missing.push_back(name);
  }
  return missing;
}

}  // namespace voldfs::mgmt
