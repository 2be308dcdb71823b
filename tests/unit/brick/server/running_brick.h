#pragma once

#include <gtest/gtest.h>
#include <sys/stat.h>

#include <atomic>
#include <chrono>
#include <fstream>
#include <functional>
#include <memory>
#include <string>
#include <thread>

#include "brick/base/clock.h"
#include "brick/client/brick_client.h"
#include "brick/client/connection.h"
#include "brick/server/brick_server.h"
#include "brick/store/disk/calls/credentials.h"
#include "brick/wire/status.h"
#include "tests/lib/eventually.h"
#include "tests/lib/loopback.h"
#include "tests/lib/failing_call.h"
#include "tests/unit/brick/server/backend.h"
#include "tests/unit/brick/store/scratch_directory.h"

namespace voldfs::server {

using test::eventually;

// A brick server in this process, on a scratch directory, and clients of it.
class RunningBrick {
 public:
  explicit RunningBrick(Backend backend) : RunningBrick(20'000, backend) {}
  explicit RunningBrick(uint32_t lease_ms = 20'000, Backend backend = Backend::kRing) : backend_(backend) {
    store::RootScope root;
    const std::string path = scratch_ / "brick";
    EXPECT_EQ(0, ::mkdir(path.c_str(), 0755));
    const std::string map = scratch_ / "map.json";
    std::ofstream(map) << R"({"format": 1, "volume": {"id": ")" << volume.hex() << R"(", "name": "test"},)"
                       << R"("incarnation": ")" << Id::random().hex() << R"(", "version": 1, "root_home": 1,)"
                       << R"("bricks": [{"id": ")" << brick.hex() << R"(", "ordinal": 1, "path": ")" << path
                       << R"("}], "layouts": [{"epoch": 1}]})";
    std::ofstream(map + ".secret") << std::string(64, 'a') << "\n";
    EXPECT_EQ(0, ::chmod((map + ".secret").c_str(), 0600));
    options.store.path = path, options.store.map_file = map, options.store.init = true;
    options.store.min_free_percent = 0, options.store.grace_ms = 10'000;
    options.port = reserved_.port;
    options.unix_socket = scratch_ / "socket";
    options.lease_ms = lease_ms;
    start();
  }

  void start() {
    Explained<std::unique_ptr<BrickServer>> started;
    const auto run = [&] { started = BrickServer::start(options); };
    if (backend_ == Backend::kRing) run();
    else test::with_failing_call({SYS_io_uring_setup, EPERM}, run);
    if (!started) {
      ADD_FAILURE() << started.error();
      return;
    }
    server = std::move(*started);
  }
  void kill() {
    server->kill();
    server.reset();
  }

  client::BrickAddress address(bool unix_socket = false) const {
    return {brick, 1, "127.0.0.1", options.port, unix_socket ? options.unix_socket : ""};
  }
  client::ClientOptions client_options() const {
    client::ClientOptions out;
    out.volume = volume;
    out.client = Id::random();
    out.secret.assign(32, 0xaa);
    return out;
  }
  // For a test that writes frames to the socket itself.
  client::ClientOptions options_without_tls() const {
    client::ClientOptions out = client_options();
    out.offers_tls = false;
    return out;
  }
  std::unique_ptr<client::BrickClient> connect(client::Notifications notifications = {},
                                               const std::function<void(client::ClientOptions&)>& change = {},
                                               bool unix_socket = false) {
    auto own = std::make_shared<client::ClientOptions>(client_options());
    if (change) change(*own);
    return std::make_unique<client::BrickClient>(address(unix_socket), std::move(own), std::move(notifications));
  }

  const Id volume = Id::random(), brick = Id::random();
  BrickServerOptions options;
  std::unique_ptr<BrickServer> server;

 private:
  const Backend backend_;
  const test::Loopback reserved_ = test::bind_loopback();  // its port, also while it is down
  store::ScratchDirectory scratch_;
};

}  // namespace voldfs::server
