#pragma once

#include <gtest/gtest.h>

#include <array>
#include <filesystem>
#include <fstream>
#include <nlohmann/json.hpp>

#include "brick/base/config/replica_json.h"
#include "brick/client/connection.h"
#include "brick/replica/net/gateway.h"
#include "brick/server/ops/directory_status.h"
#include "brick/server/state/replica_set.h"
#include "tests/lib/eventually.h"
#include "tests/lib/loopback.h"
#include "tests/lib/private_directory.h"

namespace voldfs::replica {

// A replica set whose answers a test decides.
class FakeReplicaSet : public server::ReplicaSet {
 public:
  bool await_commit() override {
    ++waiting;
    EXPECT_TRUE(test::eventually([this] { return is_deposed || (commits && serves); }));
    --waiting;
    return !is_deposed;
  }
  bool is_serving() const override { return serves && !is_deposed; }
  std::optional<Room> least_room() const override {
    return is_full ? std::optional(Room{1U << 30U, 4096, 1000, 900}) : std::nullopt;
  }
  std::optional<StreamPosition> position_to_read(const store::InodeKey&) override { return std::nullopt; }
  void note_small_request(const Thread&) override {}
  void note_large_batch(const Thread&) override {}
  size_t await_turn(const Write&, size_t bytes) override { return bytes; }
  void check_disk(bool, std::string_view) override {}
  void met_unreadable(int, std::string_view) override {}
  void count_transfer(size_t /*bytes*/) override {}
  void count_upload(const std::string& /*address*/, size_t /*bytes*/) override {}
  bool is_searching(const Id&) const override { return false; }
  void scrubbed() override { ++scrubs; }

  std::atomic<bool> commits{true}, serves{true}, is_deposed{false}, is_full{false};
  std::atomic<int> waiting{0}, scrubs{0};
};

// The directories and gateways of two replicas. The first can run a primary's server, and nothing is replicated.
class GatewayFixture : public testing::Test {
 protected:
  using Kind = wire::ConnectionKind;
  struct Member {
    const Id id = Id::random();
    const test::Loopback reserved = test::bind_loopback();
    server::BrickServerOptions options;
    std::shared_ptr<store::BrickDirectory> directory;
    std::unique_ptr<server::AccessControl> access;
    std::atomic<int> maps_heard{0};
    std::unique_ptr<Gateway> gateway;
  };

  GatewayFixture() {
    std::vector<ReplicaEntry> entries;
    for (Member& member : members_) {
      const std::string home = scratch_.path() + '/' + std::to_string(entries.size());
      server::BrickServerOptions& options = member.options;
      options.store.path = home + "/brick", options.store.map_file = home + "/map", options.unix_socket = home + "/s";
      options.port = member.reserved.port;
      options.store.grace_ms = options.lease_ms = 600'000;
      std::filesystem::create_directories(options.store.path);
      write_private(options.store.map_file + ".secret", std::string(64, 'a'));
      entries.push_back({member.id, "", "127.0.0.1", options.port, options.unix_socket, options.store.path});
    }
    map_ = {{"format", 2}, {"incarnation", Id::random().uuid()}, {"version", 1}, {"root_home", 1}};
    map_["volume"]["id"] = volume_.uuid();
    map_["bricks"][0] = {{"id", brick_.uuid()}, {"ordinal", 1}, {"path", entries[0].path}};
    plain_map_ = map_;
    map_["bricks"][0]["replicas"] = replicas_to_json(entries);
    map_["version"] = 2;
  }
  ~GatewayFixture() override { stop_server(); }

  static int error_of(const auto& result) { return result ? 0 : result.error().code; }
  static void write_private(const std::string& path, const std::string& text) {
    std::ofstream(path + ".new") << text;
    std::filesystem::permissions(path + ".new", std::filesystem::perms::owner_read);
    std::filesystem::rename(path + ".new", path);
  }

  void open_replica(Member& member) const {
    write_private(member.options.store.map_file, map_.dump());
    const auto made = store::Store::init(member.options.store);
    ASSERT_TRUE(made) << made.error();
    member.directory = store::BrickDirectory::open(member.options.store).value();
    store::Identity identity = member.directory->identity();
    identity.replica = make_voter_id(member.id);
    ASSERT_TRUE(member.directory->set_identity(identity));
    member.access = std::make_unique<server::AccessControl>(*member.directory, member.options.store.map_file);
  }

  // Its links send every message back.
  void start_gateway(Member& member) {
    if (!member.directory) open_replica(member);
    Gateway::Handlers handlers;
    handlers.view = [this, &member] { return wire::ViewBody{7, first_.id, member.id, set_.is_serving(), {}}; };
    handlers.status = [&member] { return server::directory_status(*member.directory, *member.access).to_wire(); };
    handlers.command = [](std::string_view text) { return "did " + std::string(text); };
    handlers.map_changed = [&member] { ++member.maps_heard; };
    handlers.link = [](LinkKind kind, Link& link) {
      if (!link.send(static_cast<uint16_t>(kind), {std::as_bytes(std::span(link.peer().bytes))})) return;
      while (const auto message = link.receive(INT64_MAX))
        if (!link.send(message->type, {message->payload})) return;
    };
    member.gateway = Gateway::start(member.options, *member.directory, *member.access, handlers).value();
  }

  // Takes the place of the server that runs.
  void start_server(int64_t elected_ms = boottime_ms(), bool owes_scrub = false) {
    stop_server();
    if (!first_.gateway) start_gateway(first_);
    set_.is_deposed = false, set_.commits = true;
    server::BrickServerOptions options = first_.options;
    options.primary = {first_.directory, first_.access.get(), nullptr, &set_, boot_, owes_scrub, elected_ms};
    auto started = server::BrickServer::start(options);
    ASSERT_TRUE(started) << started.error();
    server_ = std::move(*started);
    first_.gateway->set_server(server_.get());
  }
  void stop_server() {
    if (first_.gateway) first_.gateway->set_server(nullptr);
    set_.is_deposed = true;
    server_.reset();
  }

  client::BrickAddress address_of(const Member& member, bool unix_socket = false) const {
    return {brick_, 1, "127.0.0.1", member.options.port, unix_socket ? member.options.unix_socket : ""};
  }
  client::ClientOptions new_client() const {
    client::ClientOptions options;
    options.volume = volume_, options.client = Id::random(), options.connect_timeout_ms = kPatienceMs;
    options.secret.assign(32, 0xaa);
    return options;
  }
  Result<std::string> ask(const Member& member, wire::Op op, const std::string& text = {}) const {
    return client::ask(address_of(member), new_client(), op, std::as_bytes(std::span(text))).map([](const auto& data) {
      return std::string(reinterpret_cast<const char*>(data.data()), data.size());
    });
  }
  std::string next_map() {
    map_["version"] = map_["version"].get<int>() + 1;
    return map_.dump();
  }

  static constexpr uint32_t kPatienceMs = 30'000;
  const Id volume_ = Id::random(), brick_ = Id::random();
  Id boot_ = Id::random();
  test::PrivateDirectory scratch_;
  nlohmann::json map_, plain_map_;
  FakeReplicaSet set_;
  std::array<Member, 2> members_;
  Member &first_ = members_[0], &second_ = members_[1];
  std::unique_ptr<server::BrickServer> server_;
};

}  // namespace voldfs::replica
