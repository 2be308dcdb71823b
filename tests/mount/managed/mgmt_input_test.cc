#include <gmock/gmock.h>
#include <sys/socket.h>
#include <sys/stat.h>

#include <array>

#include "brick/base/text/json_limits.h"
#include "brick/base/unique_fd.h"
#include "mgmt/net/http.h"
#include "tests/lib/loopback.h"
#include "tests/mount/managed/mgmt_words.h"

// What the programs make of files, arguments and requests as people type and save them.
namespace voldfs::test {
namespace {

using testing::HasSubstr;
using testing::Not;

class MgmtInputTest : public MgmtWords {
 protected:
  std::string saved(const std::string& name, const std::string& content) const {
    std::ofstream(top_ + "/" + name) << content;
    return top_ + "/" + name;
  }

  mgmt::HttpReply request(const std::string& method, const std::string& path, const std::string& body = "") const {
    return mgmt::http_call({nodes_[0].dir + "/run/voldmgmt.socket", "", 0, nullptr}, method, path, body, 30'000)
        .value();
  }

  static void expect_failure(const Output& output, int code, const std::string& cause) {
    EXPECT_EQ(output.code, code) << output;
    EXPECT_THAT(output.err, HasSubstr(cause));
  }

  // Answers one request with 204, and returns it.
  static std::string receive_post(int listener) {
    const timeval limit{40, 0};
    ::setsockopt(listener, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit);
    const unique_fd client(::accept(listener, nullptr, nullptr));
    std::string post;
    std::array<char, 4096> buffer;
    for (ssize_t size = 0;
         !post.ends_with("\"}") && (size = ::recv(client.get(), buffer.data(), buffer.size(), 0)) > 0;)
      post.append(buffer.data(), size);
    const std::string_view answer = "HTTP/1.1 204 No Content\r\n\r\n";
    ::send(client.get(), answer.data(), answer.size(), MSG_NOSIGNAL);
    return post;
  }
};

TEST_F(MgmtInputTest, WrongFlag_ExitsWith2) {
  for (const char* program : {"voldmgmt", "voldbrick", "voldcheck", "voldfs"}) {
    expect_failure(run_program({program, "--nonsense"}), 2, "unknown flag \"--nonsense\"");
    expect_failure(run_program({program, "--flagfile", top_ + "/none"}), 2, "No such file");
  }
  const auto with_file = [&](const std::string& text) {
    return run_program({"voldmgmt", "--flagfile=" + saved("a,b", text), "--version"});
  };
  EXPECT_EQ(with_file("\xef\xbb\xbf# flags\r\n--name = abc \r\n--nohelp\r\n").code, 0);
  expect_failure(with_file("\xef\xbb\xbf# flags\n--nmae=abc\n"), 2, "line 2: unknown flag \"--nmae\". Did you mean");
  expect_failure(with_file("--map_port=70000\n"), 2, "line 1: \"70000\" is not a valid value for --map_port");
  expect_failure(with_file("--name\n"), 2, "line 1: --name requires a value");
  expect_failure(with_file("--flagfile=" + top_ + "/a,b\n"), 2, "include each other");
  expect_failure(run_program({"voldmgmt", "--listen=nowhere"}), 2, "--listen");
}

// systemd would start the daemon again without end after any other status.
TEST_F(MgmtInputTest, ValueThatCanNeverWork_ExitsWith2) {
  const std::string long_path = "/" + std::string(120, 'x');
  const auto brick = [&](const std::string& flag) {
    return run_program({"voldbrick", "--path=" + top_, "--listen=127.0.0.2:24200", flag});
  };
  expect_failure(brick("--listen=localhost:24200"), 2, "--listen requires a numeric IPv4 or IPv6 address");
  expect_failure(brick("--listen=300.1.1.1:24200"), 2, "--listen requires a numeric IPv4 or IPv6 address");
  expect_failure(brick("--unix=" + long_path), 2, "--unix is too long");
  const auto node = [&](const std::string& flag) {
    return run_program({"voldmgmt", "--listen=127.0.0.2:24107", "--state_dir=" + top_ + "/var",
                        "--conf_dir=" + top_ + "/etc", "--run_dir=" + top_ + "/run", flag});
  };
  expect_failure(node("--raft_port=24107"), 2, "must use different ports");
  expect_failure(node("--state_dir=" + saved("file", "")), 2, "is not a directory");
  expect_failure(node("--run_dir=" + long_path), 2, "--run_dir is too long");
  expect_failure(node("--run_dir=" + top_ + "/caf\xe9"), 2, "is not UTF-8");
}

TEST_F(MgmtInputTest, Arguments_StayAsTyped) {
  ASSERT_NO_FATAL_FAILURE(add_nodes(1));
  create_volume("vol");
  for (const char* value : {"[prod]", R"(["a","b"])", "[]", "++", "{}", "", "-y", "--json", "--", "\x01x"}) {
    run(nodes_[0], {"volume", "set", "vol", "user.x", "--", value});
    EXPECT_EQ(json_of(nodes_[0], {"volume", "get", "vol", "user.x"}).at("options").at("user.x"), value);
  }
  const std::string map = top_ + "/map.json";
  const Output made = run_program({"voldctl", "map", "create", "--out=" + map, "--unix-dir=", "v", "127.0.0.1:/b"});
  ASSERT_EQ(made.code, 0) << made;
  EXPECT_EQ(Json::parse(read_text(map)).at("bricks").at(0).at("unix"), "");
  EXPECT_EQ(run_program({"voldctl", "map", "place", map, "[a,b]"}).out, "[a,b]: Brick1 127.0.0.1:/b\n");
}

TEST_F(MgmtInputTest, TextThatCannotBeKept_IsRefusedWithASentence) {
  ASSERT_NO_FATAL_FAILURE(add_nodes(1));
  create_volume("vol");
  const Node& node = nodes_[0];
  expect_failure(ctl(node, {"volume", "set", "vol", "user.x", "caf\xe9"}), 1, R"("caf\xE9" is not UTF-8)");
  expect_failure(ctl(node, {"volume", "create", "v", spec(node, "b\n--init"), "force"}), 1, "control character");
  expect_failure(ctl(node, {"volume", "get", "all", "all"}), 1, "Specify a single volume");
  expect_failure(ctl(node, {"volume", "map", "all"}), 1, "Specify a single volume");
  expect_failure(run_program({"voldctl", "map", "create", "--out=" + top_ + "/m", "v", "127.0.0.1:/\xe9"}), 1, "UTF-8");
  // The refusal shortens this key inside its last character, and is then part of the state.
  expect_failure(ctl(node, {"volume", "set", "vol", std::string(125, 'k') + "\xc3\xa9", "x"}), 1, "There is no option");
  run(node, {"backup", top_ + "/backup"});
}

TEST_F(MgmtInputTest, BrickPath_WithSpacesAndShellSyntax_IsServedAndCompletedAsText) {
  ASSERT_NO_FATAL_FAILURE(add_nodes(1));
  const std::string name = "b #1 $(touch RAN) ", brick = spec(nodes_[0], name);
  run(nodes_[0], {"volume", "create", "vol", brick, "force"});
  run(nodes_[0], {"volume", "start", "vol"});
  EXPECT_NE(brick_pid(nodes_[0].brick(name)), 0);
  run(nodes_[0], {"volume", "log", "rotate", "vol", brick + "/"});
  const Output completed = run_program({"bash", "-c", R"sh(
    cd "$1" && export PATH=$2:$PATH VOLDFS_RUN_DIR=$3 && . "$4"
    _init_completion() { words=(voldctl volume log rotate vol ""); cword=5; cur=; }
    __ltrim_colon_completions() { :; }
    _voldctl
    eval "printf '%s\n' ${COMPREPLY[*]}")sh",
                                        "bash", top_, programs(), nodes_[0].dir + "/run",
                                        std::string(VOLDFS_SOURCE_DIR) + "/tools/packaging/completion/voldctl"});
  EXPECT_EQ(completed.out, brick + "\n") << completed;
  EXPECT_FALSE(fs::exists(top_ + "/RAN"));
}

TEST_F(MgmtInputTest, Backup_ReplacesOnlyRegularFiles) {
  ASSERT_NO_FATAL_FAILURE(add_nodes(1));
  create_volume("vol");
  const auto backup = [&](const std::string& name) { return ctl(nodes_[0], {"backup", top_ + "/" + name}); };
  ASSERT_EQ(::mkfifo((top_ + "/fifo").c_str(), 0600), 0);
  fs::create_symlink("missing", top_ + "/dangling");
  fs::create_symlink(saved("file", "old"), top_ + "/link");
  fs::create_symlink("/proc/self/fd/1", top_ + "/stdout");
  expect_failure(backup("fifo"), 1, "is a FIFO");
  expect_failure(backup("dangling"), 1, "is a symbolic link");
  expect_failure(backup(""), 1, "is a directory");
  EXPECT_EQ(backup("link").code, 0);
  EXPECT_EQ(backup("stdout").json().at("state"), Json::parse(read_text(top_ + "/file")).at("state"));
  EXPECT_TRUE(fs::is_fifo(top_ + "/fifo"));
  for (const char* link : {"/dangling", "/link", "/stdout"}) EXPECT_TRUE(fs::is_symlink(top_ + link)) << link;
  const Output relative = shell("cd " + top_ + " && export VOLDFS_RUN_DIR=" + nodes_[0].dir +
                                "/run && voldctl backup b && sed -i 's/$/\\r/' b && voldctl -y restore b");
  EXPECT_EQ(relative.code, 0) << relative;
}

TEST_F(MgmtInputTest, Json_BeyondTheLimitsOrMalformed_IsRefusedWithASentence) {
  ASSERT_NO_FATAL_FAILURE(add_nodes(1));
  const std::string deep = R"({"checksum":"0","state":)" + std::string(500'000, '[') + std::string(500'000, ']') + "}";
  expect_failure(ctl(nodes_[0], {"restore", saved("deep", deep)}), 1, "nested more than 128 levels");
  expect_failure(run_program({"voldctl", "map", "show", "/dev/zero"}), 1, "larger than 1 MiB");
  std::string wide = R"({"x":[)";
  for (size_t i = 0; i < kRequestJson.values_max; ++i) wide += "{},";
  EXPECT_THAT(request("POST", "/v1/commands", wide + "0]}").body, HasSubstr("more than 500000 values"));
  EXPECT_EQ(request("POST", "/v1/commands", std::string(kRequestJson.size_max + 1, ' ')).status, 413);
  const mgmt::HttpReply huge = request("POST", "/v1/restore", std::string(kStateRequestJson.size_max + 1, ' '));
  EXPECT_EQ(huge.status, 413);
  EXPECT_THAT(huge.body, HasSubstr("larger than 64 MiB"));
  EXPECT_THAT(request("POST", "/v1/commands", "{}").body, HasSubstr(R"(\"op\" is missing)"));
  EXPECT_THAT(request("POST", "/v1/commands", R"({"op":1})").body, HasSubstr(R"(\"op\" must be a string)"));
  expect_failure(ctl(nodes_[0], {"volume", "start", std::string(4097, 'v')}), 1, "at most 4096 bytes");
  expect_failure(ctl(nodes_[0], {"volume", "reset", "v", std::string(4097, 'k')}), 1, "at most 4096 bytes");
  EXPECT_THAT(request("GET", "/v1/events?after=x").body, HasSubstr("not a whole number"));
  EXPECT_EQ(request("GET", "/v1/volumes/caf%E9").status, 404);
}

TEST_F(MgmtInputTest, Webhook_WithPasswordAndQuery_GetsEventsAndIsLoggedWithoutThePassword) {
  ASSERT_NO_FATAL_FAILURE(add_nodes(1));
  const Loopback listener = bind_loopback();
  ASSERT_EQ(::listen(listener.socket.get(), 16), 0);
  run(nodes_[0], {"webhook", "add", "http://me:p%40ss@127.0.0.1:" + std::to_string(listener.port) + "?a=b+c"});
  run(nodes_[0], {"webhook", "add", "http://me:hidden@127.0.0.1:1/"});
  create_volume("vol");
  const std::string post = receive_post(listener.socket.get());
  EXPECT_THAT(post, HasSubstr("POST /?a=b+c HTTP/1.1"));
  EXPECT_THAT(post, HasSubstr("Authorization: Basic bWU6cEBzcw=="));
  EXPECT_TRUE(eventually([&] { return has(logs(), "url=http://me:***@127.0.0.1:1/"); }));
  EXPECT_THAT(logs(), Not(HasSubstr("hidden")));
}

TEST_F(MgmtInputTest, Webhook_BesideOneThatNeverAnswers_GetsItsEventsAtOnce) {
  constexpr size_t kEvents = 10;
  ASSERT_NO_FATAL_FAILURE(add_nodes(1));
  create_volume("vol");
  const Loopback silent = bind_loopback(), listener = bind_loopback();
  for (const Loopback* each : {&silent, &listener}) ASSERT_EQ(::listen(each->socket.get(), 64), 0);
  for (const Loopback* each : {&silent, &listener})
    run(nodes_[0], {"webhook", "add", "http://127.0.0.1:" + std::to_string(each->port)});
  for (size_t i = 0; i < kEvents; ++i) {
    const std::string value = "value" + std::to_string(i);
    run(nodes_[0], {"volume", "set", "vol", "user.x", value});
    std::string post = receive_post(listener.socket.get());
    if (has(post, "volume.created")) post = receive_post(listener.socket.get());
    EXPECT_THAT(post, HasSubstr(value));
  }
  const std::string log = logs();
  size_t given_up = 0;
  for (size_t at = 0; (at = log.find("webhook_not_posted", at)) != std::string::npos; ++at) ++given_up;
  EXPECT_LT(given_up, kEvents - 1) << "each event has waited for the silent webhook";
}

}  // namespace
}  // namespace voldfs::test
