#include <gtest/gtest.h>

#include <string>
#include <thread>
#include <vector>

#include "tests/unit/brick/server/raw_frames.h"
#include "tests/unit/brick/server/running_brick.h"
#include "tests/unit/brick/server/server_requests.h"

// Clients that take all connections or open files that there are: others get theirs.
namespace voldfs::server {
namespace {

using wire::Op;

// Reads of a file that the brick holds until end(), each over a connection of its own. The first `fitting` come one
// after the other: of handshakes at the same time the brick may let in one more or less.
class HeldReads {
 public:
  HeldReads(Faults& faults, client::BrickClient& client, uint32_t open, uint32_t count, uint32_t fitting)
      : faults_(faults) {
    faults.dial(Op::kRead).hold_before = count;
    for (uint32_t i = 0; i < count; ++i) {
      readers_.emplace_back([&client, open] {
        std::vector<std::byte> data(100);
        EXPECT_TRUE(client.call(read_request(open, 0, 100), kRoot, data));
      });
      EXPECT_TRUE(eventually([&] { return faults.held == std::min(i + 1, fitting); }));
    }
  }
  void end() {
    faults_.release = true;
    for (std::thread& reader : readers_) reader.join();
  }

 private:
  Faults& faults_;
  std::vector<std::thread> readers_;
};

// It has all connections that there are, and more requests than that.
TEST(HostileClients, OneWithAllConnections_OthersAreLetIn) {
  constexpr uint32_t kConnections = 8, kReaders = 12;
  RunningBrick brick;
  brick.server.reset();
  brick.options.connections_max = kConnections;
  brick.start();
  const auto busy =
      brick.connect({}, [](client::ClientOptions& options) { options.connections_max = 2 * kConnections; });
  const uint32_t open = must_create(*busy, "busy");
  Faults& faults = brick.server->faults();
  HeldReads reads(faults, *busy, open, kReaders, kConnections - 1);  // one is for control
  const auto other = brick.connect();
  EXPECT_TRUE(other->connect(kSoonMs));
  must_create(*other, "other");
  EXPECT_EQ(kConnections - 1, faults.held);
  reads.end();
}

// Only over a new connection can it go on, though its client has others.
TEST(HostileClients, TooManyConnections_RequestThatHasLostItsOwnGetsAnothersPlace) {
  constexpr uint32_t kConnections = 3;
  RunningBrick brick;
  brick.server.reset();
  brick.options.connections_max = kConnections + 1;  // one is for control
  brick.start();
  const auto client = brick.connect({}, [](client::ClientOptions& options) {
    options.connections_max = kConnections, options.idle_close_ms = 3'600'000;
  });
  const uint32_t open = must_create(*client, "file");
  Faults& faults = brick.server->faults();
  HeldReads reads(faults, *client, open, kConnections, kConnections);
  reads.end();
  const auto other = brick.connect();
  must_create(*other, "other");
  faults.dial(Op::kCreate).cut_before = 1;
  must_create(*client, "another");
}

TEST(HostileClients, OneThatOpensWithoutEnd_IsENFILEAndOthersOpen) {
  RunningBrick brick;
  brick.server.reset();
  brick.options.store.opens_max = 12;
  brick.start();
  const auto greedy = brick.connect(), other = brick.connect();
  const auto create = [](client::BrickClient& client, int i) {
    const auto made = client.call(create_request("file" + std::to_string(i)), kRoot);
    return made ? 0 : made.error().code;
  };
  int opens = 0;
  while (create(*greedy, opens) == 0 && opens < 100) ++opens;
  EXPECT_EQ(6, opens);
  EXPECT_EQ(ENFILE, create(*greedy, opens));
  wire::NameBody body{};
  body.dir.id = kRootId, body.dir.epoch = 1;
  const auto refused = other->call(wire::Request(Op::kLookup, body, "file" + std::to_string(opens)), kRoot);
  ASSERT_FALSE(refused);  // nor was it made
  EXPECT_EQ(ENOENT, refused.error().code);
  wire::OpenBody open{};
  open.object = other->call(wire::Request(Op::kLookup, body, "file0"), kRoot)->body<wire::EntryBody>()->object;
  EXPECT_TRUE(other->call({Op::kOpen, open}, kRoot));
  EXPECT_EQ(ENFILE, greedy->call({Op::kOpen, open}, kRoot).error().code);
  EXPECT_EQ(0, create(*other, opens));
}

}  // namespace
}  // namespace voldfs::server
