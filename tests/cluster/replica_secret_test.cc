#include <gtest/gtest.h>

#include <array>
#include <filesystem>
#include <fstream>
#include <nlohmann/json.hpp>

#include "brick/base/config/keyring.h"
#include "tests/lib/cluster.h"
#include "tests/lib/embedded_replicas.h"
#include "tests/lib/eventually.h"

// A rotation of the volume's secret that reaches the replicas at different times.
namespace voldfs::test {
namespace {

class ReplicaSecretFaultSlow : public testing::Test {
 protected:
  // Starts the replicas again, each with a map file and so a keyring of its own.
  void SetUp() override {
    cluster_.stop(1);
    for (size_t i = 0; i < replicas_.size(); ++i) {
      replica::ReplicaOptions options;
      options.server.port = cluster_.replicas(1).entries()[i].port;
      options.server.store.path = cluster_.replicas(1).path(i);
      options.server.store.map_file = homes_.at(i) / "map.json";
      std::ofstream(options.server.store.map_file) << cluster_.map().to_json();
      replicas_.at(i) = replica::Replica::start(options).value();
    }
    ASSERT_TRUE(eventually([&] {
      primary_ = (primary_ + 1) % replicas_.size();
      return status(primary_)["replica"].value("settled", false);
    }));
    view_ = status(primary_)["replica"]["view"];
  }
  nlohmann::json status(size_t index) { return nlohmann::json::parse(replicas_.at(index)->status()); }
  void give(size_t index, const Keyring& keyring) {
    const std::string fresh = homes_.at(index) / "fresh";
    std::ofstream(fresh) << keyring.text();
    std::filesystem::permissions(fresh, std::filesystem::perms::owner_read);
    std::filesystem::rename(fresh, keyring_path(homes_.at(index) / "map.json", cluster_.map().volume));
  }
  // An election or a heal would change the view.
  void expect_undisturbed_for(std::chrono::seconds time) {
    const auto end = std::chrono::steady_clock::now() + time;
    nlohmann::json now;
    const auto is_disturbed = [&] { return now["serves"] != true || now["view"] != view_; };
    eventually([&] {
      now = status(primary_)["replica"];
      return is_disturbed() || std::chrono::steady_clock::now() > end;
    });
    EXPECT_FALSE(is_disturbed()) << now;
  }

  Cluster cluster_{{.bricks = 1, .replicas = Replicas::kThree}};
  std::array<PrivateDirectory, 3> homes_{PrivateDirectory(), PrivateDirectory(), PrivateDirectory()};
  std::array<std::unique_ptr<replica::Replica>, 3> replicas_;
  size_t primary_ = 0;
  nlohmann::json view_;
};

TEST_F(ReplicaSecretFaultSlow, Rotation_WithAndWithoutAPeriod_DisturbsNothing) {
  const Keyring with_period{Secret(32, 0xbb), cluster_.secret(), ::time(nullptr) + 3600};
  for (size_t i = 0; i < replicas_.size(); ++i) give(i, with_period);
  expect_undisturbed_for(std::chrono::seconds(1));

  const Keyring at_once{Secret(32, 0xcc)};
  for (size_t i = 0; i < replicas_.size(); ++i)
    if (i != primary_) give(i, at_once);
  expect_undisturbed_for(std::chrono::seconds(4));  // longer than the election timeout
  give(primary_, at_once);
  expect_undisturbed_for(std::chrono::seconds(12));  // all links are made anew

  // The grace has an end.
  give((primary_ + 1) % replicas_.size(), {Secret(32, 0xdd)});
  EXPECT_TRUE(eventually([&] { return status(primary_)["replica"]["view"]["in_sync"].size() == 2; }));
}

}  // namespace
}  // namespace voldfs::test
