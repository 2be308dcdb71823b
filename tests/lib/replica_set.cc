#include "tests/lib/replica_set.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <string_view>
#include <thread>
#include <utility>

#include "tests/lib/eventually.h"
#include "tests/lib/programs.h"

namespace voldfs::test {
namespace {

constexpr std::chrono::seconds kSettleTimeMax{90};    // an election after a power loss may wait for 30 s
constexpr std::chrono::milliseconds kStatusPoll{40};  // a status costs a replica some work
constexpr int kIdlePolls = 3;

template <class Condition>
bool poll_replicas(const Condition& condition) {
  const auto check = [&condition] {
    if (condition()) return true;
    std::this_thread::sleep_for(kStatusPoll * time_scale());
    return false;
  };
  return eventually(check, kSettleTimeMax);
}

}  // namespace

Replicas replicas_of_environment() {
  // NOLINTNEXTLINE(concurrency-mt-unsafe): tests change the environment only before they start threads
  const char* const given = std::getenv("VOLDFS_TEST_REPLICAS");
  if (given == nullptr) return Replicas::kNone;
  const std::string_view text = given;
  if (text == "2") return Replicas::kTwo;
  if (text == "arbiter") return Replicas::kArbiter;
  if (text == "3") return Replicas::kThree;
  std::fprintf(stderr, "VOLDFS_TEST_REPLICAS is '%s', and not 2, arbiter or 3\n", given);
  std::abort();
}

ReplicaSet::ReplicaSet(const dht::BrickEntry& brick, Replicas replicas) {
  entries_.push_back({Id::random(), brick.node, brick.host, brick.port, brick.unix_socket, brick.path});
  if (replicas == Replicas::kNone) return;
  add();
  if (replicas != Replicas::kTwo) add(replicas == Replicas::kArbiter);
}

ReplicaSet::~ReplicaSet() {
  for (size_t i = 0; i < size() && !expects_damage_; ++i) {
    std::error_code is_absent;
    for (const auto& file : std::filesystem::directory_iterator(path(i) / ".voldfs/quarantine", is_absent)) {
      if (file.path().filename().string().starts_with("disputed-") && file.path().extension() == ".json")
        ADD_FAILURE() << "a false alarm on replica " << i << ": " << read_text(file.path());
    }
  }
}

ReplicaEntry ReplicaSet::add(bool is_witness) {
  ReplicaEntry entry = entries_.front();
  entry.id = Id::random();
  entry.port = ports_.emplace_back(bind_loopback()).port;
  entry.path += "-r" + std::to_string(size());
  if (!entry.unix_socket.empty()) entry.unix_socket = entry.path + ".sock";
  entry.is_witness = is_witness;
  std::filesystem::create_directory(entry.path);
  return entries_.emplace_back(std::move(entry));
}

void ReplicaSet::start(size_t index) { launch(index, index == 0 && !std::exchange(is_founded_, true)); }

void ReplicaSet::wipe(size_t index) {
  kill(index);
  for (const auto& entry : std::filesystem::directory_iterator(path(index))) std::filesystem::remove_all(entry);
  std::error_code is_mount_point;
  std::filesystem::remove(path(index), is_mount_point);  // with its extended attributes
  std::filesystem::create_directory(path(index));
}

void ReplicaSet::start_all() {
  for (size_t i = 0; i < size(); ++i)
    if (!is_running(i)) start(i);
}

void ReplicaSet::kill_all() {
  for (size_t i = 1; i <= size(); ++i) kill((last_primary_ + i) % size());  // the primary last: nobody takes over
}

nlohmann::json ReplicaSet::status(size_t index) {
  return brick_status(index).value("replica", nlohmann::json::object());
}

nlohmann::json ReplicaSet::peer_status(size_t index) {
  const nlohmann::json peers = status(primary()).value("peers", nlohmann::json::array());
  for (const nlohmann::json& peer : peers)
    if (peer.at("id") == entries_.at(index).id.uuid()) return peer;
  return nlohmann::json::object();
}

std::string ReplicaSet::describe() {
  std::string text;
  for (size_t i = 0; i < size(); ++i) text += path(i).filename().string() + ": " + status(i).dump() + "\n";
  return text;
}

std::optional<size_t> ReplicaSet::find_primary() {
  for (size_t i = 0; i < size(); ++i) {
    const size_t index = (last_primary_ + i) % size();
    if (!status(index).value("serves", false)) continue;
    last_primary_ = index;
    return index;
  }
  return std::nullopt;
}

size_t ReplicaSet::primary() {
  EXPECT_TRUE(poll_replicas([this] { return find_primary().has_value(); })) << "no replica serves:\n" << describe();
  return last_primary_;
}

size_t ReplicaSet::secondary() {
  const size_t serving = primary();
  for (size_t i = 0; i < size(); ++i)
    if (i != serving && !entries_[i].is_witness && is_running(i)) return i;
  ADD_FAILURE() << "there is no secondary:\n" << describe();
  return serving;
}

std::vector<nlohmann::json> ReplicaSet::settled_positions() {
  if (meanwhile) meanwhile();
  const std::optional<size_t> serving = find_primary();
  if (!serving) return {};
  const nlohmann::json led = status(*serving);
  if (!led.value("settled", false)) return {};
  std::vector<nlohmann::json> positions;
  // The primary may not have noticed yet that one of them has died or restarted.
  for (const nlohmann::json& id : led.at("view").at("in_sync")) {
    const auto entry =
        std::ranges::find(entries_, id.get<std::string>(), [](const auto& each) { return each.id.uuid(); });
    const nlohmann::json own = status(static_cast<size_t>(entry - entries_.begin()));
    if (own.value("condition", "") != "exact" || own.at("view") != led.at("view")) return {};
    positions.push_back(own.at("position"));
  }
  return positions;
}

bool ReplicaSet::await_settled() {
  return poll_replicas([this] { return !settled_positions().empty(); });
}

bool ReplicaSet::await_swept() {
  return poll_replicas([this] { return !settled_positions().empty() && status(last_primary_).value("swept", false); });
}

bool ReplicaSet::await_idle() {
  std::vector<nlohmann::json> before;
  int unchanged = 0;
  return poll_replicas([&] {
    std::vector<nlohmann::json> now = settled_positions();
    const bool are_level = !now.empty() && std::equal(now.begin() + 1, now.end(), now.begin());
    unchanged = are_level && now == before ? unchanged + 1 : 0;
    before = std::move(now);
    return unchanged >= kIdlePolls;
  });
}

}  // namespace voldfs::test
