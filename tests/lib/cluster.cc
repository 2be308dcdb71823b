#include "tests/lib/cluster.h"

#include <sys/stat.h>
#include <unistd.h>

#include <cstdio>
#include <cstdlib>
#include <fstream>
#include <span>
#include <sstream>
#include <thread>

#include "brick/client/connection.h"
#include "fuse/coherence/kernel_inode.h"
#include "tests/lib/embedded_replicas.h"
#include "tests/lib/mount.h"
#include "tests/lib/servers_key.h"

namespace voldfs::test {

namespace {

constexpr uint32_t kMountWaitMs = 10'000;
constexpr uint32_t kClusterAnswerMs = 60'000;  // to the largest map, under a sanitizer, on a busy machine
constexpr int kClusterCheckMs = 300'000;  // of a very deep tree, under a sanitizer, on a busy machine

[[noreturn]] void abort_test(const std::string& why) {
  std::fprintf(stderr, "cluster: %s\n", why.c_str());
  std::abort();
}

std::string hex(const std::vector<uint8_t>& bytes) {
  static constexpr char kDigits[] = "0123456789abcdef";
  std::string text;
  for (const uint8_t byte : bytes) text += kDigits[byte >> 4], text += kDigits[byte & 15];
  return text;
}

void write_file(const std::filesystem::path& path, const std::string& text) {
  std::ofstream(path) << text;
  if (::chmod(path.c_str(), 0600) != 0) abort_test("cannot write " + path.string());
}

}  // namespace

Cluster::Cluster(const Options& options) : options_(options) {
  for (const Id id : {Id::random(), Id::random()}) secret_.insert(secret_.end(), id.bytes.begin(), id.bytes.end());
  map_.volume = Id::random();
  map_.name = "test";
  map_.incarnation = Id::random();
  map_.root_home = 1;
  map_.options["volume.dir-copies"] = std::to_string(options.dir_copies);
  std::vector<dht::Target> targets;
  for (size_t i = 0; i < options.bricks; ++i) targets.push_back(enlist_brick());
  map_.layouts.emplace_back(1, dht::HashRule::kXxh3Rendezvous1, targets);
  write_file(map_file(), map_.to_json());
  write_file(directory_ / "map.json.secret", hex(secret_) + "\n");
  write_servers_key(map_file(), map_.volume);
  if (options.adopt) return;  // the test puts files there, then starts the bricks
  start_all();
}

Cluster::~Cluster() {
  for (Brick& brick : bricks_) {
    if (brick.server) brick.server->kill();  // nobody waits for the disk, where nothing is to stay
    brick.server.reset();
  }
}

dht::Target Cluster::enlist_brick() {
  dht::BrickEntry entry;
  entry.id = Id::random();
  entry.ordinal = static_cast<uint16_t>(count() + 1);
  entry.node = "local";
  entry.host = "127.0.0.1";
  Loopback reserved = bind_loopback();
  entry.port = reserved.port;
  entry.path = directory_ / ("b" + std::to_string(entry.ordinal));
  map_.bricks.push_back(entry);
  std::filesystem::create_directory(entry.path);
  bricks_.push_back({entry.path, std::move(reserved), {}, nullptr, nullptr});
  if (is_replicated()) {
    replica::ReplicaOptions options;
    options.server = server_options(entry.ordinal);
    options.election_timeout_ms = options_.election_timeout_ms;
    bricks_.back().replicas = std::make_unique<EmbeddedReplicas>(entry, options_.replicas, std::move(options));
    map_.bricks.back().replicas = bricks_.back().replicas->entries();
  }
  return {entry.ordinal, entry.id, entry.weight};
}

uint16_t Cluster::add_brick() {
  const dht::Layout& newest = map_.newest_layout();
  std::vector<dht::Target> targets = newest.targets();
  targets.push_back(enlist_brick());
  map_.layouts.emplace_back(newest.epoch() + 1, newest.rule(), std::move(targets));
  ++map_.version;
  write_file(map_file(), map_.to_json());
  start(count(), true);
  tell_map();
  return count();
}

void Cluster::change_map(const std::function<void(dht::VolumeMap&)>& change) {
  change(map_);
  ++map_.version;
  write_file(map_file(), map_.to_json());
  tell_map();
}

Result<std::vector<std::byte>> Cluster::ask(uint16_t ordinal, uint16_t port, wire::Op op,
                                            const std::string& text) const {
  client::ClientOptions options;
  options.client = Id::random();
  options.volume = map_.volume;
  options.secret = servers_key();
  options.connect_timeout_ms = kClusterAnswerMs;
  client::BrickAddress address;
  address.brick = map_.brick(ordinal)->id;
  address.ordinal = ordinal;
  address.host = map_.brick(ordinal)->host;
  address.port = port;
  return client::ask(address, options, op, std::as_bytes(std::span(text)));
}

nlohmann::json Cluster::command(uint16_t ordinal, size_t replica, const nlohmann::json& request) const {
  const auto answer =
      ask(ordinal, replicas(ordinal).entries().at(replica).port, wire::Op::kReplicaCommand, request.dump());
  if (!answer) return {{"error", "no answer: error " + std::to_string(answer.error().code)}};
  const auto* text = reinterpret_cast<const char*>(answer->data());
  return nlohmann::json::parse(text, text + answer->size());
}

void Cluster::tell_map() {
  const std::string text = map_.to_json();
  for (const dht::BrickEntry& brick : map_.bricks) {
    const auto tell = [&](uint16_t port) {
      if (const auto put = ask(brick.ordinal, port, wire::Op::kMapPut, text); !put)
        abort_test("a brick does not take the new map: error " + std::to_string(put.error().code));
    };
    if (!is_replicated() && serves(brick.ordinal)) tell(brick.port);
    for (size_t i = 0; is_replicated() && i < replicas(brick.ordinal).size(); ++i)
      if (replicas(brick.ordinal).is_running(i)) tell(replicas(brick.ordinal).entries()[i].port);
  }
}

void Cluster::start_all() {
  for (const Brick& brick : bricks_)
    if (brick.replicas) brick.replicas->start_all();  // the sets form side by side
  for (uint16_t ordinal = 1; ordinal <= count(); ++ordinal) start(ordinal, true);
}

server::BrickServerOptions Cluster::server_options(uint16_t ordinal) const {
  const Brick& brick = bricks_.at(ordinal - 1);
  server::BrickServerOptions options;
  options.store.path = brick.path;
  options.store.map_file = map_file();
  options.store.brick = map_.bricks.at(ordinal - 1).id;
  options.store.min_free_percent = 0;
  options.store.grace_ms = options_.grace_ms;
  options.store.boot = brick.boot;
  options.port = brick.reserved.port;
  options.lease_ms = options_.lease_ms;
  return options;
}

void Cluster::start(uint16_t ordinal, bool init, bool is_lost) {
  Brick& brick = bricks_.at(ordinal - 1);
  if (brick.replicas) {
    const auto& listed = map_.brick(ordinal)->replicas;
    for (size_t i = 0; i < brick.replicas->size(); ++i)
      if (!brick.replicas->is_running(i) && std::ranges::count(listed, brick.replicas->entries()[i]) != 0)
        brick.replicas->start(i);
    if (!brick.replicas->await_settled()) abort_test("a set does not settle:\n" + brick.replicas->describe());
    return;
  }
  server::BrickServerOptions options = server_options(ordinal);
  options.store.init = init;
  options.store.is_lost = is_lost;
  auto server = server::BrickServer::start(std::move(options));
  if (!server) abort_test(server.error());
  brick.server = std::move(*server);
}

std::unique_ptr<dht::Volume> Cluster::mount() { return mount(client::OnBrickDown::kWait, options_.down_timeout_ms); }

std::unique_ptr<dht::Volume> Cluster::mount(client::OnBrickDown on_down, uint32_t down_timeout_ms) {
  dht::VolumeOptions options;
  options.client.on_brick_down = on_down;
  options.client.down_timeout_ms = down_timeout_ms;
  options.client.use_unix_sockets = false;
  options.make_node = fuse::make_kernel_inode;  // so that a test can add the kernel as a cache
  auto volume = dht::Volume::open(map_, secret_, std::move(options), kMountWaitMs);
  if (!volume) abort_test(volume.error());
  return std::move(*volume);
}

std::unique_ptr<dht::Volume> Cluster::mount_for_mover() {
  dht::VolumeOptions options;
  options.client.client = wire::client_without_cache();
  options.client.use_unix_sockets = false;
  options.on_brick_down = client::OnBrickDown::kError;
  auto volume = dht::Volume::open(map_, servers_key(), std::move(options), kMountWaitMs);
  if (!volume) abort_test(volume.error());
  return std::move(*volume);
}

server::BrickServer& Cluster::brick(uint16_t ordinal) {
  if (is_replicated()) return *replicas(ordinal).at(replicas(ordinal).primary()).server();
  return *bricks_.at(ordinal - 1).server;
}

bool Cluster::serves(uint16_t ordinal) const {
  return is_replicated() ? replicas(ordinal).find_primary().has_value() : bricks_.at(ordinal - 1).server != nullptr;
}

std::filesystem::path Cluster::brick_path(uint16_t ordinal) const {
  if (is_replicated()) return replicas(ordinal).path(replicas(ordinal).last_primary());
  return directory_ / ("b" + std::to_string(ordinal));
}

void Cluster::stop(uint16_t ordinal) {
  bricks_.at(ordinal - 1).server.reset();
  if (!is_replicated()) return;
  EmbeddedReplicas& set = replicas(ordinal);
  const size_t primary = set.find_primary().value_or(set.last_primary());
  for (size_t i = 1; i <= set.size(); ++i) set.stop((primary + i) % set.size());
}

void Cluster::kill(uint16_t ordinal) {
  if (is_replicated()) return replicas(ordinal).kill(replicas(ordinal).primary());
  brick(ordinal).kill();
  bricks_.at(ordinal - 1).server.reset();
}

void Cluster::restart(uint16_t ordinal) {
  bricks_.at(ordinal - 1).server.reset();
  start(ordinal, false);
}

void Cluster::reboot_host(uint16_t ordinal) {
  if (is_replicated()) replicas(ordinal).crash_host(replicas(ordinal).primary());
  if (bricks_.at(ordinal - 1).server) kill(ordinal);
  bricks_.at(ordinal - 1).boot = Id::random();
  start(ordinal, false);
}

void Cluster::lose_disk(uint16_t ordinal) {
  if (is_replicated()) return replicas(ordinal).wipe(replicas(ordinal).primary()), start(ordinal, true);
  if (bricks_.at(ordinal - 1).server) kill(ordinal);
  const auto permissions = std::filesystem::status(brick_path(ordinal)).permissions();
  std::filesystem::remove_all(brick_path(ordinal));
  std::filesystem::create_directory(brick_path(ordinal));
  std::filesystem::permissions(brick_path(ordinal), permissions);  // `voldctl brick init` gives it the root's
  start(ordinal, true, true);
}

void Cluster::fail_operation(uint16_t ordinal, wire::Op op, int error) {
  brick(ordinal).faults().dial(op).error = error;
}
void Cluster::delay_operation(uint16_t ordinal, wire::Op op, uint32_t delay_ms) {
  brick(ordinal).faults().dial(op).delay_ms = delay_ms;
}

std::string Cluster::check() {
  std::vector<std::string> arguments{"--map=" + map_file().string()};
  if (is_replicated()) arguments.emplace_back("--compare");
  for (const dht::BrickEntry& brick : map_.bricks) {
    const bool is_gone = brick.state == dht::BrickState::kGone;
    if (is_replicated() && !is_gone) {
      start(brick.ordinal, false);
      if (!replicas(brick.ordinal).await_idle()) return "a set stays busy:\n" + replicas(brick.ordinal).describe();
      replicas(brick.ordinal).kill_all();
      for (const ReplicaEntry& entry : brick.replicas)
        if (!entry.is_leaving) arguments.push_back(entry.path);
      continue;
    }
    stop(brick.ordinal);
    if (!is_gone) arguments.push_back(brick.path);
  }
  const std::filesystem::path log = directory_ / "voldcheck.log";
  Process voldcheck("voldcheck", arguments, log);
  const bool ended = wait_until(kClusterCheckMs, [&] { return !voldcheck.is_running(); });
  if (ended && voldcheck.terminate(0) == 0) return "";
  std::ostringstream text;
  text << std::ifstream(log).rdbuf();
  return ended ? text.str() : "voldcheck does not end: " + text.str();
}

std::string Cluster::name_at(uint16_t ordinal, const dht::NodePtr& dir, const std::string& prefix) const {
  for (int i = 0;; ++i) {
    std::string name = prefix + std::to_string(i);
    if (map_.layout(dir->record().epoch)->place(dir->id(), name) == ordinal) return name;
  }
}

void die_after(dht::Volume& volume, int requests) {
  auto left = std::make_shared<std::atomic<int>>(requests);
  volume.components().rpc.before_request = [left](uint16_t, const wire::Request&) -> Result<void> {
    return left->fetch_sub(1) > 0 ? Result<void>{} : fail(EIO);
  };
}

RequestCount::RequestCount(dht::Volume& volume) : volume_(volume), count_(std::make_shared<std::atomic<int>>(0)) {
  volume.components().rpc.before_request = [count = count_, own = std::this_thread::get_id()](
                                               uint16_t, const wire::Request&) -> Result<void> {
    if (std::this_thread::get_id() == own) ++*count;
    return {};
  };
}

RequestCount::~RequestCount() { volume_.components().rpc.before_request = nullptr; }

}  // namespace voldfs::test
