#include <gmock/gmock.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <sys/xattr.h>

#include <algorithm>
#include <cctype>
#include <csignal>
#include <cstring>
#include <sstream>

#include "brick/base/unique_fd.h"
#include "dht/map/volume_map.h"
#include "mgmt/net/http.h"
#include "tests/lib/mgmt_nodes.h"

// Nodes whose address changes, whose clock jumps, and whose bricks systemd runs.

namespace voldfs {
namespace {

using namespace test;

class MgmtPlacesFault : public MgmtNodes {
 protected:
  Output set(const Node& node, const std::string& value) {
    return ctl(node, {"volume", "set", "vol", "user.x", value});
  }
  bool has(const Node& node, const std::string& value) {
    return ctl(node, {"volume", "get", "vol", "user.x"}).out.find(value) != std::string::npos;
  }
  // What a daemon says that does not start with this --listen, and leaves nothing behind.
  std::string refusal_of(const std::string& listen) {
    const std::string top = top_ + "/refused";
    const Output refused = shell("timeout 20 voldmgmt --listen=" + listen + " --state_dir=" + top +
                                 " --conf_dir=" + top + " --run_dir=" + top + " --log_dir=" + top);
    EXPECT_EQ(refused.code, 2) << refused;
    EXPECT_FALSE(fs::exists(top));
    return refused.err;
  }
};

TEST_F(MgmtPlacesFault, SetAddress_OfEachOfTwo_ClusterGoesOn) {
  ASSERT_NO_FATAL_FAILURE(add_nodes(2));
  join_all();
  create_volume("vol");
  for (size_t i : {1, 0}) {
    SCOPED_TRACE(i);
    Node& node = nodes_[i];
    const std::string before = node.address, now = "127.0.1." + std::to_string(i + 2);
    // When it says so, both know, and the node may be moved.
    const Output agreed = ctl(nodes_[0], {"peer", "set-address", before, now});
    ASSERT_EQ(agreed.code, 0) << agreed;
    ASSERT_EQ(agreed.err, "") << agreed;
    kill_node(node);
    node.address = now;
    ASSERT_NO_FATAL_FAILURE(start_node(node));
    Output last;
    EXPECT_TRUE(eventually([&] { return (last = set(nodes_[1 - i], "to" + now)).code == 0; })) << last;
    EXPECT_TRUE(eventually([&] { return has(node, "to" + now); }));
    for (const Node& each : nodes_) {
      const auto map = dht::VolumeMap::parse(run(each, {"volume", "map", "vol"}));
      ASSERT_TRUE(map);
      EXPECT_EQ(map->bricks[i].host, now);
    }
  }
  // Bricks are served where the map says.
  run(nodes_[0], {"volume", "start", "vol"});
  EXPECT_TRUE(eventually([&] {
    return ctl(nodes_[1], {"volume", "status", "vol"}).out.find(" N ") == std::string::npos;
  }));
  for (const Node& node : nodes_) {
    const Output listens = shell("ss -ltnH src " + node.address + ":24200");
    EXPECT_NE(listens.out.find("LISTEN"), std::string::npos) << listens;
  }
}

TEST_F(MgmtPlacesFault, SetAddress_AfterAllHaveMoved_OnOneNodeIsEnough) {
  ASSERT_NO_FATAL_FAILURE(add_nodes(3));
  join_all();
  create_volume("vol");
  const std::vector<Node> before = nodes_;
  for (const Node& node : nodes_)
    ASSERT_TRUE(
        eventually([&] { return read_text(node.state() + "/state.json").find("vol-brick") != std::string::npos; }));
  for (Node& node : nodes_) kill_node(node);
  for (Node& node : nodes_) {
    node.address.replace(0, 7, "127.0.1");
    ASSERT_NO_FATAL_FAILURE(start_node(node));
  }
  Output last = ctl(nodes_[0], {"peer", "set-address", before[1].address, nodes_[2].address});
  EXPECT_EQ(last.code, 1) << "another node answers there\n" << last;
  const auto tell = [&](size_t i) {
    last = ctl(nodes_[0], {"peer", "set-address", before[i].address, nodes_[i].address});
    return last.out;
  };
  ASSERT_TRUE(eventually([&] { return tell(0) == "peer set-address: noted\n"; })) << last;
  EXPECT_EQ(last.code, 3);
  ASSERT_TRUE(eventually([&] { return tell(1).find("success") != std::string::npos; })) << last;
  ASSERT_TRUE(eventually([&] { return !tell(2).empty() && last.code == 0; })) << last;
  EXPECT_TRUE(eventually([&] {
    const auto map = dht::VolumeMap::parse(ctl(nodes_[2], {"volume", "map", "vol"}).out);
    return map && std::ranges::equal(map->bricks, nodes_, {}, &dht::BrickEntry::host, &Node::address);
  }));
}

TEST_F(MgmtPlacesFault, Probe_OfAReinstalledPeer_AdvisesToReplaceIt) {
  ASSERT_NO_FATAL_FAILURE(add_nodes(2));
  join_all();
  reinstall(nodes_[1]);
  const Output refused = ctl(nodes_[0], {"peer", "probe", nodes_[1].address});
  EXPECT_EQ(refused.code, 1);
  EXPECT_NE(refused.err.find("--replace=" + nodes_[1].address), std::string::npos) << refused;
}

// It would look for the node where it was.
TEST_F(MgmtPlacesFault, SetAddress_PeerIsDown_IsSaidAndNotComplete) {
  ASSERT_NO_FATAL_FAILURE(add_nodes(3));
  join_all();
  kill_node(nodes_[2]);
  const std::string behind = "These peers have not received the change yet: " + nodes_[2].address + ".";
  const Output renamed = ctl(nodes_[0], {"peer", "rename", nodes_[1].address, "second"});
  EXPECT_EQ(renamed.code, 3) << renamed;
  EXPECT_NE(renamed.err.find(behind + "\n"), std::string::npos) << renamed;
  const Output moved = ctl(nodes_[0], {"peer", "set-address", "second", "127.0.1.3"});
  EXPECT_EQ(moved.code, 3) << moved;
  EXPECT_NE(moved.err.find(behind + " Do not move the peer until they have"), std::string::npos) << moved;
}

TEST_F(MgmtPlacesFault, SetAddress_WithAnotherPort_ClusterGoesOn) {
  ASSERT_NO_FATAL_FAILURE(add_nodes(2));
  join_all();
  create_volume("vol");
  Node& node = nodes_[1];
  run(nodes_[0], {"peer", "set-address", node.address, node.address + ":25107"});
  kill_node(node);
  node.api_port = 25107;
  ASSERT_NO_FATAL_FAILURE(start_node(node));
  Output last;
  EXPECT_TRUE(eventually([&] { return (last = set(nodes_[0], "there")).code == 0; })) << last;
  EXPECT_TRUE(eventually([&] { return has(node, "there"); }));
  EXPECT_TRUE(eventually([&] { return (last = ctl(nodes_[0], {"peer", "status"})).code == 0; })) << last;
}

// Whoever leads reaches it, and is answered where it was before. Another stand-by has stayed where it was.
TEST_F(MgmtPlacesFault, StandbyIsAwayWhileTheVotersMove_FindsThemByAnyPeerThatItKnows) {
  ASSERT_NO_FATAL_FAILURE(add_nodes(4));
  join_all();
  create_volume("vol");
  Node& standby = nodes_[3];
  for (const Node* node : {&nodes_[2], &standby}) run(nodes_[0], {"peer", "set-role", node->address, "standby"});
  for (const bool frozen : {false, true}) {
    SCOPED_TRACE(frozen ? "frozen" : "restarted");
    const std::string value = frozen ? "frozen" : "restarted";
    if (frozen) freeze(standby);
    else kill_node(standby);
    for (size_t i : {0, 1}) {
      const std::string now = (frozen ? "127.0.0." : "127.0.1.") + std::to_string(i + 2);
      Output agreed;
      ASSERT_TRUE(eventually([&] {
        agreed = ctl(nodes_[2], {"peer", "set-address", nodes_[i].address, now});
        return agreed.out.find("success") != std::string::npos;
      })) << agreed;
      kill_node(nodes_[i]);
      nodes_[i].address = now;
      ASSERT_NO_FATAL_FAILURE(start_node(nodes_[i]));
    }
    Output last;
    ASSERT_TRUE(eventually([&] { return (last = set(nodes_[0], value)).code == 0; })) << last;
    if (frozen) ::kill(standby.pid, SIGCONT);
    else ASSERT_NO_FATAL_FAILURE(start_node(standby));
    EXPECT_TRUE(eventually([&] { return has(standby, value); })) << ctl(standby, {"volume", "get", "vol", "user.x"});
    EXPECT_TRUE(eventually([&] { return (last = set(standby, value + "-itself")).code == 0; })) << last;
  }
}

// Peers and mounts would look for the node in themselves.
TEST_F(MgmtPlacesFault, AddressOfNoHostInParticular_IsRefused) {
  ASSERT_NO_FATAL_FAILURE(add_nodes(1));
  const std::string why = " is a wildcard address. Specify the address at which";
  for (const std::string address : {"0.0.0.0", "::"}) {
    const std::string refused = refusal_of((address == "::" ? "[::]" : address) + ":24107");
    EXPECT_NE(refused.find("voldmgmt: --listen: " + address + why), std::string::npos) << refused;
    const Output moved = ctl(nodes_[0], {"peer", "set-address", nodes_[0].address, address});
    EXPECT_EQ(moved.code, 1) << moved;
    EXPECT_NE(moved.err.find("peer set-address: failed: " + address + why), std::string::npos) << moved;
  }
}

TEST_F(MgmtPlacesFault, ListenWithoutAPort_IsRefused) {
  for (const std::string listen : {"127.0.0.2", "127.0.0.2:1", "127.0.0.2:65536", "127.0.0.2:24107x"}) {
    const std::string refused = refusal_of(listen);
    EXPECT_NE(refused.find("voldmgmt: --listen=" + listen + " is invalid. Use ADDRESS:PORT"), std::string::npos)
        << refused;
  }
}

TEST_F(MgmtPlacesFault, FlagsEdited_AreHeededOrSaid) {
  ASSERT_NO_FATAL_FAILURE(add_nodes(1));
  create_volume("vol");
  Node& node = nodes_[0];
  kill_node(node);
  node.api_port = 25107;
  add_flag("--brick_port_first=25300");
  ASSERT_NO_FATAL_FAILURE(start_node(node));
  const auto port_of = [&](const std::string& volume) {
    return dht::VolumeMap::parse(run(node, {"volume", "map", volume})).value().bricks[0].port;
  };
  ASSERT_TRUE(eventually([&] {
    return ctl(node, {"pool", "list", "--json"}).json().at("peers")[0].at("brick_port_first") == 25300;
  }));
  create_volume("later");
  EXPECT_EQ(port_of("later"), 25300);
  EXPECT_EQ(port_of("vol"), 24200);
  // Its peers would look for it where it was.
  const auto doctor = [&] { return ctl(node, {"doctor", "--conf-dir=" + node.conf()}).out; };
  EXPECT_NE(doctor().find("voldmgmt listens on 127.0.0.2:25107, but the cluster expects it at 127.0.0.2:24107."),
            std::string::npos)
      << doctor();
  EXPECT_NE(doctor().find("-> To update the address, run: voldctl peer set-address 127.0.0.2 127.0.0.2:25107"),
            std::string::npos)
      << doctor();
  EXPECT_TRUE(eventually(
      [&] { return read_text(node.dir + "/daemon.log").find("peers_look_elsewhere") != std::string::npos; }));
  run(node, {"peer", "set-address", "127.0.0.2", "127.0.0.2:25107"});
  EXPECT_EQ(doctor().find("expects it at"), std::string::npos) << doctor();
}

// As with two interfaces: which of them the default route leaves by may differ from one boot to the next.
TEST_F(MgmtPlacesFault, NoListenFlag_NodeStaysWhereItIsKnown) {
  const auto route_from = [](const std::string& address) {
    const Output done =
        shell("ip address replace " + address + "/32 dev lo && ip route replace default dev lo src " + address);
    EXPECT_EQ(done.code, 0) << done;
  };
  add_flag("--listen=");
  route_from("10.9.0.1");
  ASSERT_NO_FATAL_FAILURE(add_nodes(1));
  Node& node = nodes_[0];
  const auto listens = [&] { return shell("ss -ltnH 'sport = :24107'").out; };
  EXPECT_NE(listens().find("10.9.0.1:24107"), std::string::npos) << listens();
  ASSERT_TRUE(eventually([&] { return read_text(node.conf() + "/node.json").find("10.9.0.1") != std::string::npos; }));
  const auto restart = [&] {
    kill_node(node);
    start_node(node);
  };
  route_from("10.9.0.2");
  ASSERT_NO_FATAL_FAILURE(restart());
  EXPECT_NE(listens().find("10.9.0.1:24107"), std::string::npos) << listens();
  // An interface that is up late is waited for.
  EXPECT_EQ(shell("ip address del 10.9.0.1/32 dev lo").code, 0);
  std::thread late([&] {
    EXPECT_TRUE(
        eventually([&] { return read_text(node.dir + "/daemon.log").find("address_missing") != std::string::npos; }));
    EXPECT_EQ(shell("ip address add 10.9.0.1/32 dev lo").code, 0);
  });
  restart();
  late.join();
  EXPECT_NE(listens().find("10.9.0.1:24107"), std::string::npos) << listens();
  // A host that has moved is not lost.
  EXPECT_EQ(shell("ip address del 10.9.0.1/32 dev lo").code, 0);
  ASSERT_NO_FATAL_FAILURE(restart());
  EXPECT_NE(listens().find("10.9.0.2:24107"), std::string::npos) << listens();
  const std::string name = ctl(node, {"pool", "list", "--json"}).json().at("peers")[0].at("name");
  const std::string mend = "peer set-address " + name + " 10.9.0.2:24107";
  const auto doctor = [&] { return ctl(node, {"doctor", "--conf-dir=" + node.conf()}).out; };
  EXPECT_NE(doctor().find("-> To update the address, run: voldctl " + mend), std::string::npos) << doctor();
  EXPECT_EQ(shell("ip address add 10.9.0.1/32 dev lo").code, 0);
  EXPECT_NE(doctor().find("-> This server has the expected address. To use it, remove any other --listen from "
                          "/etc/voldfs/voldmgmt.conf, and run: systemctl restart voldmgmt"),
            std::string::npos)
      << doctor();
  run(node, {"peer", "set-address", name, "10.9.0.2"});
  EXPECT_EQ(doctor().find("expects it at"), std::string::npos) << doctor();
  ASSERT_TRUE(eventually([&] { return read_text(node.conf() + "/node.json").find("10.9.0.2") != std::string::npos; }));
  ASSERT_NO_FATAL_FAILURE(restart());
  EXPECT_NE(listens().find("10.9.0.2:24107"), std::string::npos) << listens();
}

TEST_F(MgmtPlacesFault, ClockJumps_NobodyLosesTheLeadAndDoctorSaysSo) {
  const fs::path shim = fs::read_symlink("/proc/self/exe").parent_path() / "libjumping_clock.so";
  ASSERT_TRUE(fs::exists(shim)) << shim;
  // Built with the address sanitizer, a program otherwise insists on coming before what is preloaded.
  const char* sanitizer = ::getenv("ASAN_OPTIONS");
  const std::string asan_options = (sanitizer ? std::string(sanitizer) + ":" : "") + "verify_asan_link_order=0";
  wrap_ = [&](const Node& node) {
    return std::vector<std::string>{"/usr/bin/env", "ASAN_OPTIONS=" + asan_options, "LD_PRELOAD=" + shim.string(),
                                    "VOLDFS_TEST_CLOCK=" + node.dir + "/clock"};
  };
  ASSERT_NO_FATAL_FAILURE(add_nodes(3));
  join_all();
  create_volume("vol");
  const auto leader = [&] {
    for (const Node& node : nodes_) {
      const auto metrics =
          mgmt::http_call({node.dir + "/run/voldmgmt.socket", "", 0, nullptr}, "GET", "/metrics", "", 20'000);
      if (metrics && metrics->body.find("voldfs_mgmt_leading 1") != std::string::npos) return node.address;
    }
    return std::string();
  };
  const std::string before = leader();
  ASSERT_NE(before, "");
  // The leader's, too: to the year 2100, and to 1970.
  for (const char* jump : {"2400000000", "-1700000000", "0"}) {
    for (const Node& node : nodes_) {
      std::ofstream(node.dir + "/clock.new") << jump;
      fs::rename(node.dir + "/clock.new", node.dir + "/clock");
      EXPECT_EQ(set(node, jump).code, 0);
      if (std::string(jump) != "0" && node.address == nodes_[0].address) {
        const Output doctor = ctl(nodes_[1], {"doctor", "--conf-dir=" + nodes_[1].dir + "/etc"});
        EXPECT_NE(doctor.out.find("The clock of " + node.address), std::string::npos) << doctor;
      }
    }
    EXPECT_EQ(leader(), before);
  }
  for (const Node& node : nodes_) EXPECT_TRUE(eventually([&] { return has(node, "0"); }));
}

// Daemons with the capabilities that the unit leaves them, or fewer; and another user's directory, with a brick in it
// that was of a volume once.
class MgmtCapabilitiesFault : public MgmtPlacesFault {
 protected:
  MgmtCapabilitiesFault() {
    std::istringstream unit(read_text(std::string(VOLDFS_SOURCE_DIR) + "/tools/packaging/systemd/voldmgmt.service.in"));
    for (std::string line; std::getline(unit, line);) {
      if (!line.starts_with("CapabilityBoundingSet=")) continue;
      std::istringstream names(line.substr(line.find('=') + 1));
      for (std::string name; names >> name;) {
        std::ranges::transform(name, name.begin(), [](unsigned char c) { return static_cast<char>(std::tolower(c)); });
        capabilities_.push_back(name.substr(std::strlen("cap_")));
      }
    }
    const std::string bin = top_ + "/bin";
    fs::create_directories(bin);
    std::ofstream(bin + "/systemctl") << "#!/bin/bash\necho \"$*\" >>" << top_ << "/asked\n";
    fs::permissions(bin + "/systemctl", fs::perms::all);
    fs::create_directories(former_ + "/dir");
    EXPECT_EQ(::setxattr(former_.c_str(), "trusted.voldfs.id", "x", 1, 0), 0);
    EXPECT_EQ(::chown(others_.c_str(), 12345, 12345), 0);
    EXPECT_EQ(::chmod(others_.c_str(), 0700), 0);
    add_flag("--brick_manager=systemd");
    wrap_ = [this, bin](const Node&) {
      std::string left = "-all";
      for (const std::string& each : capabilities_)
        if (each != without_) left += ",+" + each;
      return std::vector<std::string>{"/usr/bin/setpriv", "--bounding-set=" + left, "--no-new-privs", "/usr/bin/env",
                                      "PATH=" + bin + ":/usr/bin:/bin:/usr/sbin:/sbin"};
    };
  }
  Output create(const Node& node, const std::string& brick) {
    return ctl(node, {"volume", "create", "vol", node.address + ":" + brick, "force"});
  }

  const std::string others_ = top_ + "/others", former_ = others_ + "/former";
  std::vector<std::string> capabilities_;
  std::string without_;
};

TEST_F(MgmtCapabilitiesFault, ThoseOfTheUnit_AreEnough) {
  ASSERT_NO_FATAL_FAILURE(add_nodes(1));
  const Node& node = nodes_[0];
  EXPECT_NE(read_text("/proc/" + std::to_string(node.pid) + "/status").find("CapEff:\t0000000000200002"),
            std::string::npos);
  const Output refused = create(node, former_);
  EXPECT_NE(refused.err.find("it contains files of another volume"), std::string::npos) << refused;
  const Output created = create(node, others_ + "/brick");
  EXPECT_EQ(created.code, 0) << created;
  const pid_t starting =
      spawn({std::string(VOLDFS_BINARY_DIR) + "/voldctl", "--mode=script", "--run-dir=" + node.dir + "/run",
             "--state-dir=" + node.state(), "volume", "start", "vol"},
            "/dev/null", "/dev/null");
  EXPECT_TRUE(eventually([&] { return read_text(top_ + "/asked").starts_with("enable --now --no-block voldbrick@"); }))
      << read_text(node.dir + "/daemon.log");
  ::kill(starting, SIGKILL);  // nobody serves the brick, and it waits for that
  ::waitpid(starting, nullptr, 0);
  EXPECT_TRUE(fs::is_directory(others_ + "/brick"));
  EXPECT_EQ(std::distance(fs::directory_iterator(node.dir + "/etc/bricks"), fs::directory_iterator()),
            2);  // its flags, and the note of its directory
  const Output doctor = ctl(node, {"doctor", "--conf-dir=" + node.dir + "/etc"});
  EXPECT_THAT(doctor.out,
              testing::ContainsRegex("no voldbrick process is running|is offline. For the cause, see systemctl"));
  EXPECT_EQ(doctor.out.find("Permission denied"), std::string::npos) << doctor;
  std::istringstream log(read_text(node.dir + "/daemon.log"));
  for (std::string line; std::getline(log, line);) {
    if (line.find("[error]") == std::string::npos) continue;
    EXPECT_THAT(line, testing::HasSubstr("is offline. For the cause, see systemctl"));
  }
}

TEST_F(MgmtCapabilitiesFault, WithoutOneOfTheUnit_BricksAreNotKnownOrNotMade) {
  EXPECT_FALSE(capabilities_.empty());
  for (const std::string& each : capabilities_) {
    SCOPED_TRACE(each);
    without_ = each;
    ASSERT_NO_FATAL_FAILURE(add_nodes(1));
    const Node& node = nodes_.back();
    const bool is_known = create(node, former_).err.find("it contains files of another volume") != std::string::npos;
    EXPECT_FALSE(is_known && create(node, others_ + "/" + each).code == 0);
  }
}

// With a stand-in for systemctl, which notes in top_/asked what it was asked, and does what the unit says. While there
// is a file top_/busy, it does not come back from a stop.
class MgmtSystemdFault : public MgmtPlacesFault {
 protected:
  MgmtSystemdFault() {
    const std::string bin = top_ + "/bin";
    fs::create_directories(bin);
    std::ofstream(bin + "/systemctl")
        << "#!/bin/bash\ncd " << top_ << "; echo \"$*\" >>asked\n"
        << "unit=${@: -1}; id=${unit#voldbrick@}; id=${id%.service}\n"
        << "case $1 in\n"
        << "enable) setsid " << VOLDFS_BINARY_DIR
        << "/voldbrick --flagfile=2/etc/bricks/$id.conf </dev/null >/dev/null 2>&1 & echo $! >$id.pid ;;\n"
        << "disable) kill $(cat $id.pid); while [ -e busy ]; do sleep 0.1; done ;;\nesac\n";
    fs::permissions(bin + "/systemctl", fs::perms::all);
    add_flag("--brick_manager=systemd");
    wrap_ = [bin](const Node&) {
      return std::vector<std::string>{"/usr/bin/env", "PATH=" + bin + ":/usr/bin:/bin:/usr/sbin:/sbin"};
    };
  }
};

TEST_F(MgmtSystemdFault, UnitIsEnabledAndDisabled) {
  ASSERT_NO_FATAL_FAILURE(add_nodes(1));
  create_volume("vol");
  run(nodes_[0], {"volume", "start", "vol"});
  const auto map = dht::VolumeMap::parse(run(nodes_[0], {"volume", "map", "vol"}));
  ASSERT_TRUE(map);
  const std::string unit = "voldbrick@" + map->bricks[0].id.uuid() + ".service";
  EXPECT_EQ(read_text(top_ + "/asked"), "enable --now --no-block " + unit + "\n");
  // It logs to the journal, and its unit reads the flags from where they are.
  const std::string conf = read_text(nodes_[0].dir + "/etc/bricks/" + map->bricks[0].id.uuid() + ".conf");
  EXPECT_EQ(conf.find("--log_file"), std::string::npos) << conf;
  EXPECT_NE(read_text(std::string(VOLDFS_SOURCE_DIR) + "/tools/packaging/systemd/voldbrick@.service.in")
                .find("--flagfile=/etc/voldfs/bricks/%i.conf"),
            std::string::npos);
  // A daemon that comes back starts nothing.
  kill_node(nodes_[0]);
  ASSERT_NO_FATAL_FAILURE(start_node(nodes_[0]));
  run(nodes_[0], {"volume", "set", "vol", "user.x", "1"});
  run(nodes_[0], {"volume", "stop", "vol"});
  EXPECT_EQ(read_text(top_ + "/asked"),
            "enable --now --no-block " + unit + "\ndisable --now --no-block " + unit + "\n");
}

// The former brick's flags are still there, with its directory in them, when another one is served in that.
TEST_F(MgmtSystemdFault, VolumeMadeAnewInTheDirectoryOfADeletedOne_ItsBrickIsLeftAlone) {
  ASSERT_NO_FATAL_FAILURE(add_nodes(1));
  const Node& node = nodes_[0];
  const std::string brick = node.brick("vol-brick");
  create_volume("vol");
  run(node, {"volume", "start", "vol"});
  const std::string former =
      node.conf() + "/bricks/" + dht::VolumeMap::parse(run(node, {"volume", "map", "vol"})).value().bricks[0].id.uuid();
  std::ofstream(top_ + "/busy") << "";
  run(node, {"volume", "stop", "vol"});
  ASSERT_TRUE(eventually([&] { return brick_pid(brick) == 0; }));
  run(node, {"volume", "delete", "vol"});
  fs::remove_all(brick);
  create_volume("vol");
  run(node, {"volume", "start", "vol"});
  const pid_t pid = brick_pid(brick);
  EXPECT_NE(pid, 0);
  fs::remove(top_ + "/busy");
  EXPECT_TRUE(eventually([&] { return !fs::exists(former + ".conf"); })) << read_text(node.dir + "/daemon.log");
  EXPECT_EQ(brick_pid(brick), pid);
}

// Where `journalctl --priority=err` looks for it.
TEST_F(MgmtSystemdFault, RefusedBrick_IsAnErrorInTheJournal) {
  const sockaddr_un journal{AF_UNIX, "/run/systemd/journal/socket"};
  fs::create_directories(fs::path(journal.sun_path).parent_path());
  fs::remove(journal.sun_path);
  const unique_fd fd(::socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0));
  ASSERT_EQ(::bind(fd.get(), reinterpret_cast<const sockaddr*>(&journal), sizeof journal), 0);
  const Output refused =
      shell("JOURNAL_STREAM=$(stat -Lc %d:%i /proc/self/fd/2) voldbrick --path=/nothing --listen=127.0.0.2:24200");
  EXPECT_EQ(refused.code, 1) << refused;
  std::string entry(4096, '\0');
  EXPECT_GT(::recv(fd.get(), entry.data(), entry.size(), MSG_DONTWAIT), 0) << refused;
  EXPECT_NE(entry.find("MESSAGE=brick_refused"), std::string::npos) << entry;
  EXPECT_NE(entry.find("PRIORITY=3\n"), std::string::npos) << entry;
}

}  // namespace
}  // namespace voldfs
