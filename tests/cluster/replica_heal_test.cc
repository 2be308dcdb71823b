#include <fcntl.h>
#include <gtest/gtest.h>

#include <atomic>
#include <nlohmann/json.hpp>
#include <random>
#include <thread>

#include "tests/lib/cluster.h"
#include "tests/lib/embedded_replicas.h"
#include "tests/lib/eventually.h"
#include "tests/lib/seed.h"

// Heal and verification of real bricks, with their stubs, transactions, tombstones and sessions.
namespace voldfs::test {
namespace {

// There are few names, so many operations are refused. Returns the errno.
int change_volume_at_random(dht::Volume& volume, std::mt19937_64& random) {
  const auto name = [&] { return std::string(1, "abcdef"[random() % 6]); };
  const auto directory = [&] {
    const auto found = volume.lookup(volume.root(), "dir-" + name(), kRoot);
    return found ? found->node : volume.root();
  };
  const dht::NodePtr dir = directory();
  switch (random() % 8) {
    case 0: return code(volume.mkdir(dir, "dir-" + name(), 0755, kRoot));
    case 1: return code(volume.rmdir(dir, "dir-" + name(), kRoot));
    case 2: return code(volume.rename(dir, "dir-" + name(), volume.root(), "dir-" + name(), 0, kRoot));
    case 3: return code(volume.rename(dir, name(), directory(), name(), 0, kRoot));
    case 4: return code(volume.unlink(dir, name(), kRoot));
    case 5: {
      const auto found = volume.lookup(dir, name(), kRoot);
      return found ? code(volume.link(found->node, directory(), name(), kRoot)) : code(found);
    }
    default: break;
  }
  const auto opened = volume.create(dir, name(), 0644, O_RDWR, kRoot);
  if (!opened) return code(opened);
  const std::string data(1 + random() % 50'000, static_cast<char>(random()));
  const int written = code(volume.write(opened->file, random() % 400'000, std::as_bytes(std::span(data)), 0, kRoot));
  const int flushed = code(volume.flush(opened->file, kRoot));
  volume.release(opened->file, kRoot);
  return written != 0 ? written : flushed;
}

// Returns the result, the refusal, or nothing if `primary` has lost its role.
nlohmann::json verify_at(Cluster& cluster, uint16_t brick, size_t primary) {
  nlohmann::json result;
  const auto has_ended = [&] {
    result = cluster.replicas(brick).status(primary)["verification"];
    return result["running"] != true;
  };
  EXPECT_TRUE(eventually(has_ended));  // one that an earlier primary has begun
  if (auto answer = cluster.command(brick, primary, {{"command", "verify"}}); answer.contains("error")) return answer;
  EXPECT_TRUE(eventually(has_ended));
  return result;
}

// A primary takes a very busy CPU for a slow link, and hands over. Only that excuses a verification that fails.
void expect_clean_verification(Cluster& cluster, uint16_t brick) {
  EmbeddedReplicas& set = cluster.replicas(brick);
  nlohmann::json result;
  for (bool is_due = true; is_due;) {
    ASSERT_TRUE(set.await_settled()) << set.describe();
    const size_t primary = set.primary();
    const auto term = [&] { return set.status(primary).at("view").at("term").get<uint64_t>(); };
    const uint64_t began_in = term();
    result = verify_at(cluster, brick, primary);
    is_due = !result.value("error", "no result").empty() && eventually([&] { return term() != began_in; });
  }
  EXPECT_EQ(result["error"], "");
  EXPECT_GT(result["inodes"], 10);
  EXPECT_EQ(result["differences"].dump(), "[]");
}

TEST(ReplicaHealFaultSlow, ReplicasFailInTurnUnderChanges_EachHealLeavesNoDifference) {
  const uint64_t seed = begin_with_seed();
  Cluster cluster({.bricks = 2, .down_timeout_ms = 60'000, .replicas = Replicas::kThree});
  std::atomic<int> changes = 0;
  std::jthread writer([&, volume = cluster.mount()](const std::stop_token& stop) {
    for (std::mt19937_64 random(seed); !stop.stop_requested();) {
      const int error = change_volume_at_random(*volume, random);
      ASSERT_TRUE(error == 0 || error == ENOENT || error == EEXIST || error == ENOTEMPTY) << error;
      if (error == 0) ++changes;
    }
  });
  const auto await_changes = [&] { return eventually([&, enough = changes + 50] { return changes >= enough; }); };
  std::mt19937_64 random(~seed);
  for (size_t round = 0; round < 6 && !HasFailure(); ++round) {
    const auto brick = static_cast<uint16_t>(1 + round % 2);
    const size_t victim = round % 3;
    EmbeddedReplicas& set = cluster.replicas(brick);
    ASSERT_TRUE(await_changes());
    switch (random() % 3) {
      case 0: set.kill(victim); break;
      case 1: set.crash_host(victim); break;
      default: set.wipe(victim);
    }
    ASSERT_TRUE(await_changes());
    set.start(victim);
    expect_clean_verification(cluster, brick);
  }
  writer = {};
  EXPECT_EQ(cluster.check(), "");
}

}  // namespace
}  // namespace voldfs::test
