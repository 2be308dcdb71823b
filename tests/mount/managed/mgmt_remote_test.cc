#include "tests/lib/mgmt_nodes.h"

// voldctl --remote-host: whom it asks, and what it says when nobody answers there.

namespace voldfs {
namespace {

using namespace test;

class MgmtRemote : public MgmtNodes {
 protected:
  MgmtRemote() { give_secret("machine", 'a'); }

  static bool has(const std::string& text, const std::string& part) { return text.find(part) != std::string::npos; }

  void give_secret(const std::string& machine, char digit) const {
    fs::create_directories(top_ + "/" + machine);
    const std::string file = top_ + "/" + machine + "/secret";
    std::ofstream(file) << std::string(64, digit) << "\n";
    fs::permissions(file, fs::perms::owner_read | fs::perms::owner_write);
  }

  // On a machine that is no node, and has nothing but a secret.
  Output ask(const std::string& host, std::vector<std::string> arguments,
             const std::string& machine = "machine") const {
    const std::string own = top_ + "/" + machine;
    arguments.insert(arguments.begin(), {"voldctl", "--mode=script", "--run-dir=" + own, "--state-dir=" + own,
                                         "--conf-dir=" + own, "--remote-host=" + host});
    return run_program(arguments);
  }
};

TEST_F(MgmtRemote, EveryVerb_IsDoneThere) {
  ASSERT_NO_FATAL_FAILURE(add_nodes(2));
  const std::string &host = nodes_[0].address, backup = top_ + "/backup";
  const std::pair<std::vector<std::string>, std::string> verbs[] = {
      {{"peer", "probe", nodes_[1].address}, "success"},
      {{"peer", "probe", host}, "That host is " + host + " itself"},
      {{"peer", "status"}, "Hostname: " + nodes_[1].address},
      {{"peer", "token"}, std::string(64, 'a')},
      {{"pool", "list"}, host},
      {{"volume", "create", "vol", spec(nodes_[0], "a"), spec(nodes_[1], "b"), "force"}, "success"},
      {{"volume", "start", "vol"}, "success"},
      {{"volume", "set", "vol", "user.x", "y"}, "success"},
      {{"volume", "get", "vol", "user.x"}, "y\n"},
      {{"volume", "info"}, "Status: Started"},
      {{"volume", "list"}, "vol\n"},
      {{"volume", "map", "vol"}, "layouts"},
      {{"volume", "log", "rotate", "vol"}, "success"},
      {{"volume", "stop", "vol"}, "success"},
      {{"backup", backup}, "1 volume"},
      {{"volume", "delete", "vol"}, "success"},
      {{"restore", backup}, "success"},
      {{"webhook", "add", "http://127.0.0.1:1/"}, "success"},
      {{"webhook", "list"}, "127.0.0.1:1"},
      {{"events"}, "volume.created"},
      {{"get-state"}, "user.x"}};
  for (const auto& [verb, wanted] : verbs) {
    const Output output = ask(host, verb);
    EXPECT_EQ(output.code, 0) << verb[0] << " " << output;
    EXPECT_TRUE(has(output.out, wanted)) << verb[0] << " " << output;
  }
  EXPECT_TRUE(fs::exists(backup));
  EXPECT_EQ(ask(host, {"volume", "secret", "vol"}).out, run(nodes_[0], {"volume", "secret", "vol"}));
  EXPECT_EQ(ask(host + ":24107", {"doctor", "--json"}).json().at("nodes").size(), 2u);
  EXPECT_FALSE(has(ask(host, {"pool", "list"}).out, "localhost"));
}

TEST_F(MgmtRemote, NodeWithoutDaemon_AsksAnother) {
  ASSERT_NO_FATAL_FAILURE(add_nodes(2));
  join_all();
  create_volume("vol");
  ASSERT_TRUE(eventually([&] { return all_see("vol\n"); }));
  kill_node(nodes_[0]);
  const auto ask_there = [&](std::vector<std::string> verb) {
    verb.insert(verb.end(), {"--conf-dir=" + nodes_[0].conf(), "--remote-host=" + nodes_[1].address});
    return ctl(nodes_[0], std::move(verb));
  };
  Output output;
  EXPECT_TRUE(eventually([&] { return (output = ask_there({"volume", "list"})).code == 3; })) << output;
  EXPECT_EQ(output.out, "vol\n");
  EXPECT_TRUE(has(output.err, "voldctl: 127.0.0.3: This server cannot reach a majority")) << output;
  const Output change = ask_there({"volume", "set", "vol", "user.x", "y"});
  EXPECT_TRUE(change.code == 1 && has(change.err, "voldctl: 127.0.0.3: volume set: vol: failed: Nothing was changed"))
      << change;
  // This node's files would know.
  kill_node(nodes_[1]);
  for (const std::vector<std::string>& verb : {std::vector<std::string>{"volume", "list"},
                                               {"volume", "status"},
                                               {"volume", "secret", "vol"},
                                               {"doctor"},
                                               {"backup", top_ + "/backup"},
                                               {"volume", "set", "vol", "user.x", "y"}}) {
    output = ask_there(verb);
    EXPECT_TRUE(output.code == 1 && output.out.empty() && has(output.err, "voldctl: 127.0.0.3 does not respond. "))
        << verb[0] << " " << output;
  }
  EXPECT_FALSE(fs::exists(top_ + "/backup"));
}

TEST_F(MgmtRemote, WhatIsInTheWay_IsSaid) {
  ASSERT_NO_FATAL_FAILURE(add_nodes(1));
  const std::string& host = nodes_[0].address;
  give_secret("stranger", 'b');
  fs::create_directories(top_ + "/nothing");
  const auto trouble = [&](const std::string& at, const std::string& machine = "machine") {
    const Output output = ask(at, {"volume", "list"}, machine);
    EXPECT_TRUE(output.code == 1 && output.out.empty()) << output;
    return output.err;
  };
  EXPECT_TRUE(has(trouble("no-such-host.invalid"), "Cannot resolve the host name no-such-host.invalid"));
  EXPECT_TRUE(has(trouble("127.0.0.9"), "127.0.0.9 does not respond. Cannot connect to 127.0.0.9:24107"));
  EXPECT_TRUE(has(trouble(host + ":1"), host + ":1 does not respond. Cannot connect to " + host + ":1."));
  EXPECT_TRUE(has(trouble(host, "stranger"), host + " belongs to another cluster"));
  EXPECT_TRUE(has(trouble(host, "nothing"), "requires the cluster's secret"));
  EXPECT_FALSE(fs::exists(top_ + "/nothing/secret")) << "none is made";
  freeze(nodes_[0]);
  EXPECT_TRUE(has(trouble(host), host + " does not respond."));
  ::kill(nodes_[0].pid, SIGCONT);
  const Output local = ask(host, {"brick", "start", "/x"});
  EXPECT_TRUE(local.code == 2 && has(local.err, "work only locally")) << local;
}

TEST_F(MgmtRemote, NameWithSeveralAddresses_AnyWillDo) {
  ASSERT_NO_FATAL_FAILURE(add_nodes(2));
  std::ofstream("/etc/host.conf") << "multi on\n";
  std::ofstream("/etc/hosts") << "127.0.0.1 several other\n"
                              << nodes_[0].address << " several\n"
                              << nodes_[1].address << " other\n127.0.1.1 own.example\n";
  const Output output = ask("several", {"pool", "list"});
  EXPECT_TRUE(output.code == 0 && has(output.out, nodes_[0].address)) << output;
  // The daemon of this machine does not listen there either.
  for (const char* own : {"localhost", "own.example", "own.example:24107"}) {
    const Output local = ctl(nodes_[0], {std::string("--remote-host=") + own, "pool", "list"});
    EXPECT_TRUE(local.code == 0 && has(local.out, "localhost")) << local;
  }
  EXPECT_EQ(run(nodes_[0], {"peer", "probe", "other"}), "peer probe: success.\n");
}

}  // namespace
}  // namespace voldfs
