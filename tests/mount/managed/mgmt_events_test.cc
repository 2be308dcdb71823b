#include <sys/socket.h>
#include <sys/wait.h>

#include <atomic>
#include <chrono>
#include <fstream>
#include <thread>
#include <utility>

#include "brick/base/unique_fd.h"
#include "mgmt/net/http.h"
#include "tests/lib/loopback.h"
#include "tests/mount/managed/mgmt_words.h"

// What happens in a cluster, as `voldctl events` and webhooks tell it.

namespace voldfs::test {
namespace {

class MgmtEventsTest : public MgmtWords {};

TEST_F(MgmtEventsTest, Events_FollowedOnOneNode_TellOfAll) {
  ASSERT_NO_FATAL_FAILURE(add_nodes(2));
  join_all();
  const std::string lines = top_ + "/events";
  const pid_t follower = spawn({std::string(VOLDFS_BINARY_DIR) + "/voldctl", "--run-dir=" + nodes_[0].dir + "/run",
                                "--json", "events", "--follow"},
                               lines, top_ + "/events.err");
  create_volume("vol");
  run(nodes_[1], {"volume", "start", "vol"});
  ASSERT_TRUE(eventually([&] { return brick_pid(nodes_[1].brick("vol-brick")) != 0; }));
  const auto told = [&](const std::string& type, const std::string& node) {
    std::ifstream in(lines);
    for (std::string line; std::getline(in, line);) {
      const Json event = Json::parse(line, nullptr, false);
      if (event.is_object() && event.at("type") == type && event.at("node") == node) return true;
    }
    return false;
  };
  const auto tells = [&](const std::string& type, const std::string& node) {
    return eventually([&] { return told(type, node); });
  };
  EXPECT_TRUE(tells("volume.created", nodes_[0].address));
  EXPECT_TRUE(tells("volume.started", nodes_[0].address));
  // Killed when it has been up long enough to have been seen.
  pid_t brick = 0;
  auto since = std::chrono::steady_clock::now();
  ASSERT_TRUE(eventually([&] {
    const pid_t now = brick_pid(nodes_[1].brick("vol-brick"));
    if (std::exchange(brick, now) != now) since = std::chrono::steady_clock::now();
    if (now && std::chrono::steady_clock::now() - since > 2500ms) ::kill(now, SIGKILL);
    return told("brick.down", nodes_[1].address);
  }));
  EXPECT_TRUE(tells("brick.up", nodes_[1].address));
  EXPECT_FALSE(has(read_text(lines), "secret"));
  ::kill(follower, SIGINT);
  ::waitpid(follower, nullptr, 0);
  // Without following: what happened, at once.
  EXPECT_TRUE(has(run(nodes_[0], {"events"}), "volume.created"));
}

// Each holds one of its threads while it waits, and so the daemon lets few of them wait.
TEST_F(MgmtEventsTest, Events_MoreFollowersThanTheDaemonLetsWait_AskNowAndThen) {
  std::atomic<int> asked = 0;
  const auto daemon =
      mgmt::HttpServer::on_unix_socket(top_ + "/voldmgmt.socket", [&](const mgmt::HttpRequest& request) {
        asked += request.path == "/v1/events";
        return mgmt::HttpReply{200, R"({"stream":"s","next":0,"missed":false,"events":[]})"};
      });
  ASSERT_TRUE(daemon) << daemon.error();
  const auto begun = std::chrono::steady_clock::now();
  const pid_t follower = spawn({std::string(VOLDFS_BINARY_DIR) + "/voldctl", "--run-dir=" + top_, "events", "--follow"},
                               "/dev/null", top_ + "/events.err");
  EXPECT_TRUE(eventually([&] { return asked >= 4; })) << read_text(top_ + "/events.err");
  EXPECT_GE(std::chrono::steady_clock::now() - begun, 1500ms);
  ::kill(follower, SIGINT);
  ::waitpid(follower, nullptr, 0);
}

TEST_F(MgmtEventsTest, Webhook_IsPostedEveryEventOnce) {
  ASSERT_NO_FATAL_FAILURE(add_nodes(2));
  join_all();
  const Loopback listener = bind_loopback();
  ASSERT_EQ(::listen(listener.socket.get(), 16), 0);
  std::vector<std::string> posts;
  std::thread server([&] {
    const timeval limit{40, 0};
    ::setsockopt(listener.socket.get(), SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit);
    while (posts.size() < 2) {
      const unique_fd client(::accept(listener.socket.get(), nullptr, nullptr));
      if (!client) return;
      std::string request;
      char buffer[4096];
      while (!has(request, "}}") && !has(request, "\"}")) {
        const ssize_t n = ::recv(client.get(), buffer, sizeof buffer, 0);
        if (n <= 0) break;
        request.append(buffer, static_cast<size_t>(n));
      }
      const std::string answer = "HTTP/1.1 200 OK\r\nContent-Length: 0\r\nConnection: close\r\n\r\n";
      ::send(client.get(), answer.data(), answer.size(), MSG_NOSIGNAL);
      posts.push_back(request);
    }
  });
  const std::string url = "http://127.0.0.1:" + std::to_string(listener.port) + "/hook";
  EXPECT_EQ(ctl(nodes_[1], {"webhook", "add", "ftp://x"}).code, 1);
  EXPECT_EQ(ctl(nodes_[1], {"webhook", "add", "http://x:99999999999/"}).code, 1);
  run(nodes_[1], {"webhook", "add", url});
  EXPECT_EQ(run(nodes_[0], {"webhook", "list"}), url + "\n");
  create_volume("vol");
  run(nodes_[0], {"volume", "set", "vol", "user.x", "y"});
  server.join();
  ASSERT_EQ(posts.size(), 2u);
  EXPECT_TRUE(has(posts[0], "volume.created") && has(posts[0], "POST /hook")) << posts[0];
  EXPECT_TRUE(has(posts[1], "volume.options-set")) << posts[1];  // and not the first again, from another node
  run(nodes_[0], {"webhook", "remove", url});
  EXPECT_EQ(ctl(nodes_[0], {"webhook", "remove", url}).code, 1);
}

}  // namespace
}  // namespace voldfs::test
