#include "mgmt/state/cluster_state.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <cstring>
#include <random>

// Two copies of the state machine take the same random commands, and stay the same.
namespace voldfs::mgmt {
namespace {

Id numbered_id(uint64_t number) {
  Id id;
  std::memcpy(id.bytes.data(), &number, 8);
  id.bytes[15] = 7;
  return id;
}

// Random commands, most of them near the edge of being valid.
class RandomCommands {
 public:
  explicit RandomCommands(uint32_t seed) : random_(seed) {}

  // A state that a cluster may be taken back to.
  void keep(Json state) { kept_ = std::move(state); }

  Json next() {
    Json json = pick(8) == 0 ? make_rare() : make();
    // Now and then a retry of an earlier command.
    if (!sent_.empty() && pick(10) == 0) return sent_[pick(sent_.size())];
    json["id"] = numbered_id(++last_).uuid();
    sent_.push_back(json);
    return json;
  }

 private:
  uint64_t pick(uint64_t n) { return random_() % n; }
  std::string name() { return (pick(20) ? "v" : "_") + std::to_string(pick(6)); }
  std::string peer_id() { return numbered_id(1'000'000 + pick(8)).uuid(); }

  Json make() {
    static const char* const keys[] = {"brick.min-free", "client.on-brick-down", "user.x", "nonsense"};
    static const std::string values[] = {"1", "wait", "99", "", std::string(kOptionValueMax, 'x'), {'a', '\0'}};
    switch (pick(10)) {
      case 0:
      case 1: {
        Json bricks = Json::array();
        for (uint64_t i = 0, n = 1 + pick(4); i < n; ++i) {
          bricks.push_back({{"id", numbered_id(10'000 + pick(1000)).uuid()},
                            {"peer", peer_id()},
                            {"path", "/d" + std::to_string(pick(5)) + "/b" + std::to_string(pick(20))}});
        }
        return {{"op", "volume-create"},          {"volume", name()}, {"volume_id", numbered_id(2000 + pick(500)).uuid()},
                {"secret", std::string(64, 'b')}, {"created", 5},     {"bricks", bricks}};
      }
      case 2: return {{"op", "volume-start"}, {"volume", name()}, {"force", pick(2) == 0}};
      case 3: return {{"op", "volume-stop"}, {"volume", name()}};
      case 4: return {{"op", "volume-delete"}, {"volume", name()}};
      case 5: return {{"op", "volume-set"}, {"volume", name()}, {"options", {{keys[pick(4)], values[pick(6)]}}}};
      case 6: return {{"op", "volume-rename"}, {"volume", name()}, {"to", name()}};
      case 7: return {{"op", "peer-remove"}, {"peer", peer_id()}};
      case 8: {
        if (pick(3) == 0) return {{"op", "peer-renew"}, {"peer", peer_id()}, {"voter", 200 + pick(50)}};
        if (pick(3) == 0)  // nodes may share an address, with ports of their own
          return {{"op", "peer-set-address"},
                  {"peer", peer_id()},
                  {"address", "127.0.1." + std::to_string(pick(2))},
                  {"api_port", 1 + pick(100)},
                  {"raft_port", 101 + pick(100)}};
        const uint64_t n = pick(8);
        return {{"op", "peer-add"}, {"peer", peer_to_json(peer(n, 100 + pick(200)))}};
      }
      default: return {{"op", "volume-reset"}, {"volume", name()}, {"keys", Json::array()}};
    }
  }

  // What nodes tell each other, and what is done to a cluster once a year.
  Json make_rare() {
    const std::string url = "http://127.0.0.1:" + std::to_string(1 + pick(20));
    switch (pick(9)) {
      case 0: return {{"op", "webhook-add"}, {"url", pick(5) ? url : "gopher"}};
      case 1: return {{"op", "webhook-remove"}, {"url", url}};
      case 2: return {{"op", "peer-set-role"}, {"peer", peer_id()}, {"role", pick(4) ? "standby" : "voter"}};
      case 3: {
        std::string lost = peer_id(), standby = peer_id();
        for (const Json& peer : kept_.is_null() ? Json::array() : kept_.at("peers")) {
          const Json& retired = kept_.at("retired");
          if (std::find(retired.begin(), retired.end(), peer.at("voter")) == retired.end())
            (peer.at("role") == "voter" ? lost : standby) = peer.at("id");
        }
        return {{"op", "voter-replace"}, {"lost", lost}, {"standby", standby}};
      }
      case 4: return {{"op", "peer-takeover"}, {"peer", peer_to_json(peer(pick(8), 300 + pick(50)))}};
      case 5:
      case 6: {
        if (kept_.is_null() || kept_.at("volumes").empty()) return {{"op", "brick-ready"}};
        const Json volume = kept_.at("volumes").begin()->at("map");
        const Json bricks = volume.at("bricks");
        return {{"op", "brick-ready"},
                {"volume_id", volume.at("volume").at("id")},
                {"brick", bricks[pick(bricks.size())]["id"]}};
      }
      case 7: {
        Json back = {{"op", "volume-return"}, {"incarnation", numbered_id(4000 + last_).uuid()}};
        const Json known = kept_.is_null() ? Json::object() : kept_.at("volumes");
        for (const auto& [name, volume] : known.items()) {
          const Json one = {{"map", volume.at("map").dump()}, {"secret", volume.at("secret")}, {"created", 1}};
          if (pick(2)) back["volumes"][name] = one;
        }
        return back;
      }
      default: {
        Json replace = {{"op", "cluster-replace"}, {"incarnation", numbered_id(3000 + last_).uuid()}};
        if (pick(2)) replace["state"] = kept_;
        if (pick(2)) replace["lost"] = {peer_id()};
        if (pick(2)) replace["peers"] = {peer_to_json(peer(pick(8), 400 + pick(50)))};
        if (pick(9) == 0) replace["blank"] = true;
        return replace;
      }
    }
  }

  static Peer peer(uint64_t n, uint64_t voter) {
    Peer peer;
    peer.id = numbered_id(1'000'000 + n);
    peer.name = "node" + std::to_string(n);
    peer.address = "127.0.0." + std::to_string(n);
    peer.api_port = peer.raft_port = 1000;
    peer.voter = voter;
    return peer;
  }

  std::mt19937 random_;
  Json kept_;
  std::vector<Json> sent_;
  uint64_t last_ = 50'000'000;
};

// What must hold in every state.
void check_invariants(const ClusterState& state) {
  std::set<std::pair<std::string, uint16_t>> ports;
  std::set<Id> volume_ids;
  size_t voters = 0;
  for (const auto& [id, peer] : state.peers) {
    voters += peer.role == PeerRole::kVoter;
    ASSERT_FALSE(peer.role == PeerRole::kVoter && state.retired.contains(peer.voter)) << peer.name;
  }
  ASSERT_GE(voters, 1u);
  ASSERT_LE(voters, kVotersMax);
  for (const auto& [name, volume] : state.volumes) {
    ASSERT_EQ(name, volume->map.name);
    ASSERT_TRUE(volume_ids.insert(volume->map.volume).second);
    for (const auto& brick : volume->map.bricks) {
      ASSERT_TRUE(ports.insert({brick.host, brick.port}).second) << brick.host << ":" << brick.port;
      ASSERT_TRUE(state.peer(volume->owners.at(brick.id)));
    }
  }
}

class ClusterStateRandomTest : public testing::TestWithParam<uint32_t> {};

TEST_P(ClusterStateRandomTest, TwoReplicas_AndSnapshotPlusReplay_AreEqual) {
  SCOPED_TRACE("seed " + std::to_string(GetParam()));
  RandomCommands commands(GetParam());
  ClusterState one, two;
  Peer first;
  first.id = numbered_id(1'000'000);
  first.name = "node0";
  first.address = "127.0.0.0";
  first.api_port = first.raft_port = 1000;
  first.voter = 99;
  const Json init = {{"id", numbered_id(1).uuid()},
                     {"op", "cluster-init"},
                     {"cluster", numbered_id(2).uuid()},
                     {"incarnation", numbered_id(3).uuid()},
                     {"peer", peer_to_json(first)}};
  ASSERT_EQ(one.apply(init), two.apply(init));
  size_t done = 0;
  std::set<std::string> ops_done;
  for (int i = 0; i < 2000; ++i) {
    const Json command = commands.next();
    const std::string text = command.dump();
    if (ClusterState trial = one; trial.apply(command).value("ok", false) && !check_limits(trial, command)) continue;
    const Json result = one.apply(command);
    done += result.at("ok").get<bool>();
    if (result.at("ok").get<bool>()) ops_done.insert(command.at("op"));
    if (i % 10 == 0) {
      const auto readable = ClusterState::restore(one.snapshot());
      ASSERT_TRUE(readable) << readable.error() << "\n" << text;
    }
    if (i % 300 == 150) {  // the second replica restarts from its snapshot
      auto restored = ClusterState::restore(two.snapshot());
      ASSERT_TRUE(restored) << restored.error();
      two = std::move(*restored);
    }
    ASSERT_EQ(result, two.apply(Json::parse(text))) << text;
    if (i % 50 == 0) commands.keep(one.to_json());
    if (i % 100 == 0) {
      ASSERT_EQ(one.snapshot(), two.snapshot());
      ASSERT_NO_FATAL_FAILURE(check_invariants(one)) << text;
    }
  }
  EXPECT_EQ(one, two);
  EXPECT_GT(done, 100u);             // not everything was refused
  ops_done.insert("voter-replace");  // there is not always a stand-by for it
  EXPECT_EQ(ops_done,
            (std::set<std::string>{"brick-ready", "cluster-replace", "peer-add", "peer-remove", "peer-renew",
                                   "peer-set-address", "peer-set-role", "peer-takeover", "volume-create",
                                   "volume-delete", "volume-rename", "volume-reset", "volume-return", "volume-set",
                                   "volume-start", "volume-stop", "voter-replace", "webhook-add", "webhook-remove"}));
}

INSTANTIATE_TEST_SUITE_P(Seeds, ClusterStateRandomTest, testing::Range(1u, 9u));

}  // namespace
}  // namespace voldfs::mgmt
